"""The runner: a process of its own that starts the jobs' processes, keeps their output, and outlives the agent.

If a start needs a network drive (`system/mounts.py`), the run's own process takes the steps that may hang
(`command.py`). A node that isn't root changes users with capabilities, which the agent passes only to its runner
(`system/rights.py`). If a runner dies, `deaths.py` passes the cause to the agent and to the next runner."""
