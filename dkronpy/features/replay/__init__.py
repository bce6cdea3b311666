"""Decides a recorded period again with this release, and finds the decisions that would differ.

It runs in `dkron replay`, not in a server. `servers.py` reads a recording through the API, or `backups.py` from a file.
`period.py` goes through its decisions, `scenes.py` puts each to the planner, and `findings.py` holds the differences.

Each decision is made by itself, on a board that shows what the record says about that moment. So one difference never
causes others. Where the record leaves the moment open, every reading of it is tried, and a decision only differs if
none of them leads to the recorded one."""
