"""Reads the data directory of Dkron 2 to 4: Raft's newest snapshot, and the log entries after it."""
