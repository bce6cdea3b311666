"""Replicates the history of executions. Each server updates its full SQLite copy from a log in the store."""
