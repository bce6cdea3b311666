"""The commands for jobs, and for the calendars, concurrency groups, secrets and executors that jobs use."""
