"""The commands that import jobs from other schedulers, compare them and take them over."""
