"""Polls the old schedulers of migrated jobs, and moves jobs from them to this cluster (a cutover) or back."""
