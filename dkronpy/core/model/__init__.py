"""The records that users see and the store keeps. No I/O, no clock.

Start with `job.py` (definitions and their state) and `runs/execution.py`. `records.py` has the store's small records,
`nodes/order.py` the messages between processes, and `requests.py` the bodies of requests that are not stored as they
are. Records that users write are built from the types in `core/values/`."""
