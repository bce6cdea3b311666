"""Imports systemd timers as jobs, reads their runs from the journal, and stops them when the cluster takes over."""
