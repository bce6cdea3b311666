"""The records of roles, credentials and the audit log."""
