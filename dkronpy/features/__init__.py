"""The features. A server runs jobs without any of them.

Each has a folder with its records, rules, writers, routes and tasks. Its `feature.py` connects it to the server, and
`agent/features.py` lists it. Its commands, client methods and dashboard views are not here, because they only use the
HTTP API. Fields inside `Job` and `JobState` stay in the core, because they are a stored format.

The rest of the code imports no feature, and meets them at five seams:

1. Kinds of record say what a feature stores, and what becomes of it (`storage/catalog/kinds.py`).
2. The planner has one observer, whose writes share a commit with their cause, and one hold, which keeps fires back
   while another cluster is in charge (`core/planner/seams.py`).
3. Tasks of a term run beside the leader (`cluster/leader/resources.py`).
4. Hooks add to the writes of jobs (`storage/catalog/writing.py`) and to their routes (`api/base/context.py`).
5. Health checks find faults, and have the wording of their alarms (`core/model/faults.py`)."""
