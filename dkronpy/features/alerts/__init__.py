"""Connects alerts to a server."""
