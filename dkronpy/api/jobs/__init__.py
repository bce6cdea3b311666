"""The routes of jobs, and of the calendars, groups and secrets that they use."""
