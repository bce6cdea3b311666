"""The commands that define and show jobs, and what jobs use."""
