"""The run history in PostgreSQL."""
