"""The run history in the shared key-value store."""
