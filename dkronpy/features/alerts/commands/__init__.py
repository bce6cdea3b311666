"""The commands for channels, notifications and silences."""
