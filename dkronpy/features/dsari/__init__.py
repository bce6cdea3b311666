"""Connects the job directory and trigger files to a server."""
