"""Imports and watches the jobs of dsari."""
