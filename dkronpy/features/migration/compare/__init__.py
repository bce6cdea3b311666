"""Compares a migrated job's behaviour in this cluster with its runs in the old scheduler, without I/O or a clock."""
