"""The components that only a server has: a node that keeps the data, serves the API and can become the leader."""
