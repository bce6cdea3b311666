"""Chooses the leader. Raft elects a candidate, which only leads after it has incremented the epoch in the store."""
