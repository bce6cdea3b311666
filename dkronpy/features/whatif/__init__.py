"""Says what a change to jobs, calendars or nodes would do to the runs. It writes nothing.

`api/whatif.py` applies the proposed change to a copy of the definitions. `forecast/comparison.py` compares the runs of
a period before and after it, and `forecast/absences.py` follows them while nodes are out of service. For
`api/timeline.py`, `timeline/` lays out past runs and coming runs as bars, and finds where they overlap."""

COMMANDS = {"jobs": {"whatif": "commands.whatif"}}
