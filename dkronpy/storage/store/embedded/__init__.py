"""The embedded store, for a cluster with one server."""
