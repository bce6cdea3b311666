"""Stores the migrations of jobs from other schedulers, and the comparisons with those schedulers."""
