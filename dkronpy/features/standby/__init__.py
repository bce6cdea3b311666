"""Lets a second cluster, the standby, copy the jobs of the active cluster and take over when that fails.

`replicator.py` on the leader polls the other cluster's `api.py` each second for changes. `copier.py` writes the copied
records, and `rules.py` decides from the response, or from its absence, when to take over. Until then, `holder.py` keeps
the leader from starting scheduled runs, and `hooks.py` refuses the requests that belong to the active cluster.
`hold.py` writes the copied states of jobs, and forwards the results of runs that end after a swap of roles."""

COMMANDS = {"the cluster": {"standby": "commands"}}
