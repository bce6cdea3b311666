"""Watches what the old schedulers do, and switches jobs over and back."""
