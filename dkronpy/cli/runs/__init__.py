"""The commands that start runs and show their results."""
