"""Computes what a change to jobs, calendars or nodes would do to the runs of a period."""
