"""Compares what a job does here with what its old scheduler did. No I/O, no clock."""
