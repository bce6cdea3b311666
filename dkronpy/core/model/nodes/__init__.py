"""The members of the cluster, their limits, and the messages between them and the leader."""
