"""Watches the cluster itself, so that users are notified even if it can't schedule jobs.

Each node runs its own health checks (`agent/diagnostics.py`), and `health_poller.py` on every server polls the results.
`node_faults.py` merges faults that have one cause or that many nodes share, and `watchdog.py` adds the faults of the
whole cluster. `alarms.py` stores lasting faults as alarms, which the leader turns into notifications
(`routing/alarms.py`). If no server can commit a notification, `standstill.py` sends a message directly."""
