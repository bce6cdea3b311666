"""The graph of dependent jobs, what runs hand on, and which runs of several parents belong together."""
