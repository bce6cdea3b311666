"""The records that users see and the store keeps. No I/O, no clock.

Start with `job` (definitions and their state) and `execution`. `records` has the store's small records, `order` and
`session` the messages between processes, and `requests/` the bodies of requests that are not stored as they are.
Records that users write are built with `document` and `fields`; `duration`, `times`, `size` and `executors` parse the
text of their values.
"""
