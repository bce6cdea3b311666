"""The store in Consul."""
