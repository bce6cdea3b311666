"""Wraps the parts of Linux that are needed to run jobs: processes, users, capabilities and mounts."""
