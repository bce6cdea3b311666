"""Authentication, and the routes of roles, tokens, sessions and signed links."""
