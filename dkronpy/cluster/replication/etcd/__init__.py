"""The etcd that a server runs: its process, its certificates, and the calls that manage it."""
