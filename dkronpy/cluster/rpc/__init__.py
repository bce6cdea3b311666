"""Implements the RPC port and the authenticated connections between nodes."""
