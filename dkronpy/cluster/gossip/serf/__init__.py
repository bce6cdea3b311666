"""Implements serf on top of SWIM's failure detection: tags, graceful leaving, events and queries."""
