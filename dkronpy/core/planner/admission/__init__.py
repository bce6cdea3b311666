"""Admission control: runs start only as fast as the cluster handles them.

All work that is due waits in `fair_queue.py`. `turns.py` serves it, as far as the test in `control.py` admits it. That
test reads the measurements in `load.py` and `shares.py`. Only runs that wait for a concurrency group start without a
turn, because the group limits them."""
