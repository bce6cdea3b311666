"""How the servers agree on a leader: Raft elects one, and the epoch in the store decides."""
