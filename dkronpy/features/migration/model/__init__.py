"""Defines the records of migrations and comparisons, and the rules for moving a job between two schedulers."""
