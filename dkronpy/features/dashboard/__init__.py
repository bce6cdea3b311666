"""Connects the dashboard to a server."""
