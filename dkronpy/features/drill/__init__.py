"""Runs failover drills: kills or freezes the leader on request, and reports what that has done to the jobs.

`api.py` checks that the cluster can survive the fault, and creates a *probe* job, whose runs log their starts in a file
on each server. `service.py` on the leader starts `fault_injector.py`, which causes the fault and later undoes it.
`verdict.py` compares the runs that were due with the runs that started, and `service.py` cleans up."""

COMMANDS = {"the cluster": {"drill": "commands"}}
