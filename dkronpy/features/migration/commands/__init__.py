"""The commands that migrate jobs from other schedulers: import them, compare their runs, and cut them over."""
