"""A cluster-wide cron that never loses a run.

Throughout the code, a *fire* is a time at which a job is due."""

__version__ = "0.7.0"
