"""Finds the nodes that a new node should join, by querying a *provider* such as Kubernetes or AWS.

`lines.py` parses the `provider=…` entries of the setting `retry-join`, and `search.py` runs each query in a child
process. Each provider is a module of the same name, whose `find(lookup)` returns endpoints or raises DiscoveryError.
The docstring of `find` describes the provider in the manual."""
