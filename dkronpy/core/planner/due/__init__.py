"""Decides the fires and retries that are due, also when there are more than the cluster can run."""
