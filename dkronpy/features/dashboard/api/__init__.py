"""The routes that serve the dashboard its overview, its events and its saved views."""
