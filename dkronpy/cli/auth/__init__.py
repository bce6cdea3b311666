"""The commands for roles, tokens and sessions."""
