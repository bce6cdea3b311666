"""Lets a second cluster copy the jobs of the first, and take over from it.

`liaison.py` on the leader asks the other cluster each second for its changes, which `api.py` serves there. `copier.py`
writes the records whose kinds say that a standby carries them, and `rules.py` decides from the response, or from its
absence, when to take over. Until then, `holder.py` keeps fires off the leader's board, and `hooks.py` refuses the
requests that belong to the other cluster. `hold.py` writes the copied states of jobs, and passes on the results of runs
that end after a switch."""
