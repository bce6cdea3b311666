"""Writes moves and comparisons to the store."""
