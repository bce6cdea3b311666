"""The run history in MongoDB."""
