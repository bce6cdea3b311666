"""The optional features of a server. A server runs jobs without any of them.

Each has a folder with its records, rules, writers, routes and tasks. Its `feature.py` connects it to the server, and
`agent/features.py` lists it. Its commands, client methods and dashboard views are not here, because they only use the
HTTP API. Fields inside `Job` and `JobState` stay in the core, because they are a stored format.

The rest of the code imports no feature. It offers five extension points instead:

1. Record kinds declare what a feature stores, and how that is copied and deleted (`storage/catalog/kinds.py`).
2. The planner has one *observer*, whose writes are committed together with the events that cause them, and one *hold*,
   which stops scheduled runs while another cluster is in charge (`core/planner/hooks.py`).
3. Term tasks run for as long as this server is the leader (`cluster/leader/resources.py`).
4. Hooks extend the writes of jobs (`storage/catalog/writing.py`) and their HTTP routes (`api/base/context.py`).
5. Health checks detect faults, and provide the texts of their alarms (`core/model/faults.py`)."""
