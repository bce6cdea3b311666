"""Connects the migration from other schedulers to a server."""
