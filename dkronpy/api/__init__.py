"""The HTTP API of a server. `base/routing.py` explains how routes are declared, and `app.py` puts them together."""
