"""Watches the cluster itself, so that one that can't schedule is not silent.

Each node runs its own health checks (`agent/checkup.py`), and `inquiry.py` on every server asks the nodes in turn for
the results. `node_faults.py` joins the faults that have one cause or that many nodes share, and `watchdog.py` adds
those of the whole cluster. `alarms.py` records the faults that last, and their end. The leader then makes notifications
of them (`routing/alarms.py`). If no server can commit one, `standstill.py` sends it directly."""
