"""Imports, watches and switches the timers of systemd."""
