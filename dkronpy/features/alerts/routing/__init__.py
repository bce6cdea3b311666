"""Decides which channels are notified of which outages and alarms. The package does no I/O and reads no clock."""
