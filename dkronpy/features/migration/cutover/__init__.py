"""Moves jobs here from other schedulers: watches what those do, and switches jobs over and back."""
