"""Connects reports to a server."""
