"""Starts each kind of work in its turn, or records why it doesn't run. New runs are made in `decisions.py`."""
