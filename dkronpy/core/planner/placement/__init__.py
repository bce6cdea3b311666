"""Chooses the nodes on which a run starts."""
