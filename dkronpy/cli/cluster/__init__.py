"""The commands that run a node and operate the cluster."""
