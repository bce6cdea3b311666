"""The RPC port: authenticated connections between nodes."""
