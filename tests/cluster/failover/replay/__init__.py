"""Replays of a failover."""
