"""Finds the nodes to join by asking a provider, such as Kubernetes or AWS.

`lines.py` reads what users write, and `search.py` asks. Each provider is a module of its name with a function
`find(lookup)`, which only the process in `__main__.py` calls."""
