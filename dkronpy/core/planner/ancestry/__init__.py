"""What runs hand on to their dependents, which runs of several parents belong together, and reruns."""
