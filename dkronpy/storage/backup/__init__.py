"""Backups: one file with everything a cluster stores. It can be restored into any other store and history."""
