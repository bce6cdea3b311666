"""What makes nodes a cluster: settings, gossip, RPC, the election, the leader and replication."""
