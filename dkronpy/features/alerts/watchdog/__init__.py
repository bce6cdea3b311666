"""Watches the cluster itself, so that one that can't schedule is not silent."""
