"""A package, so that shared fixtures end after its last test."""
