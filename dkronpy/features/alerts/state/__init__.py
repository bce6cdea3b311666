"""The leader's in-memory state for alerts, and the rules that it applies. The package has no I/O and no clock."""
