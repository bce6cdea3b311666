"""What runs hand on to their dependents, and which runs of several parents belong together."""
