"""The routes of the cluster, its nodes and its health."""
