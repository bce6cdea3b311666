"""The embedded store and its history on several servers: one server keeps them in SQLite, and more run an etcd.

`server.py` takes a server through its roles, by the rules in `rules.py`."""
