"""Implements the leader, the server that decides what runs, commits that, dispatches it, and records the results."""
