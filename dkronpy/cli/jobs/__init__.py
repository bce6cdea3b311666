"""The commands that define and show jobs, and the calendars, concurrency groups, secrets and executors that jobs
use."""
