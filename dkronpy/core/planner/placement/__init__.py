"""Knows the nodes, and chooses those on which a run starts."""
