"""Connects drills to a server."""
