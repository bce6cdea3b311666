"""Kills or freezes the leader on request, and reports what that has done to the jobs.

`api.py` checks that the cluster can take the fault, and creates a probe job whose runs leave a ledger on each server.
`service.py` on the leader starts `saboteur.py`, a process that causes the fault and later undoes it. `verdict.py`
compares the fires that were due with those that have started, and `service.py` removes what is left of the probe."""
