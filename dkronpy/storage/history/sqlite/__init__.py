"""The run history in SQLite, next to the embedded store."""
