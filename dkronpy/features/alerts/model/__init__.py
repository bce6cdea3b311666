"""The records of channels, notifications and silences."""
