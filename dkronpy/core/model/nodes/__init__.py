"""The members of the cluster, their limits, and what they and the leader tell each other."""
