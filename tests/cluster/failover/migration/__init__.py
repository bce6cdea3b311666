"""Migrations to a cluster of several servers."""
