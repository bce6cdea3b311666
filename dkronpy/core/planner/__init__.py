"""Decides which jobs the leader runs, when and where. It does no I/O and reads no clock. Start with `plan.py`.

A fire is a time at which a job is due, and it is decided once its outcome is committed. A step is a set of decisions of
limited size that the leader commits at once. A run's `group` is its id within the job, derived from its time."""
