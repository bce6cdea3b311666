"""The records that users see and the store keeps. This package does no I/O and reads no clock.

Start with `job.py`, `job_state.py` and `runs/execution.py`. `records.py` has the store's small records,
`nodes/messages.py` the messages between processes, and files such as `trigger_requests.py` the request bodies that are
converted before they are stored. Records that users write are built from the field types in `core/values/`."""
