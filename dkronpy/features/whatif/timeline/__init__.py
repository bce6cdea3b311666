"""Runs of the past and fires to come on an axis of time, and where they overlap."""
