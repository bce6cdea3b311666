"""Executions, and what is derived from their results."""
