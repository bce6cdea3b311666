"""Replicates the embedded store and the history. A single server uses SQLite, and several servers run an etcd.

`server.py` drives the whole package. A new server requests the status of every server that gossip knows
(`peer_probe.py`), picks one (`rules.py`), and asks it for membership (`joining.py`). If the picked server is still
alone, it starts etcd (`etcd_bootstrap.py`) and copies its records there (`movable_store.py`), without interrupting the
leader. It adds the new server as a learner, which is a member without a vote, and promotes it later
(`membership_manager.py`). From then on, each server supervises its etcd (`member_supervisor.py`), maintains it
(`maintenance.py`), and compares its records with its peers' (`consistency.py`). `diagnostics.py` writes the messages
for operators. The log of a replicated history is outside the keyspace, under `/history/` (`history/log.py`)."""
