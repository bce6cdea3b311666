"""Drills on a real cluster."""
