"""Writes channels, silences and alarms to the store."""
