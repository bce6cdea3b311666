"""Lets users see the runs that wait for approval, and answer them.

`api.py` checks who may answer, `store.py` commits the answer with its audit event, and `feature.py` hands it to the
leader. The waiting itself is in `core/planner/starting/approvals.py`, so that no run gets past it without this
feature."""

JOB_COMMANDS = ("commands",)
