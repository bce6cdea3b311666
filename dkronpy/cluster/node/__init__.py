"""Runs jobs on a node: receives the leader's dispatches, hands them to the runner process, and returns the results."""
