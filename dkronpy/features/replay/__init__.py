"""Replays a cluster's past scheduling decisions with this release's planner, and finds those that would differ.

For `dkron replay`, `servers.py` reads a recording (the jobs and their executions) through the API, or `backups.py` from
a file. `period.py` goes through its decisions, `scenarios.py` calls the planner for each, and `findings.py` holds the
differences. `rules.py` validates what is stored. Only that runs in servers too, for the alarm in `feature.py`.

Each decision is replayed on its own scheduler state, rebuilt from the recording, so one difference never causes others.
If the recording allows several states, a decision only differs if none of them leads to the recorded outcome."""

COMMANDS = {"data": {"replay": "commands"}}
