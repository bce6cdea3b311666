"""Connects a server to the other cluster of a pair."""
