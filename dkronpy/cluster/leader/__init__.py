"""The leading server: plans steps, commits them, sends orders to the nodes, and records the results."""
