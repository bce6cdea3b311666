"""The routes of channels, notifications and silences."""
