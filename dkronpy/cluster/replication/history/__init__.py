"""Replicates the history of executions. Each server keeps a full SQLite copy, and updates it from a log in the
store."""
