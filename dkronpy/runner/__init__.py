"""The runner is the process on each node that starts the jobs' processes and keeps their output. It is separate from
the node's main process, the agent, so that jobs survive a restart of the agent.

`runner.py` serves the agent, `executions.py` tracks each execution, and `supervisor.py` watches its processes."""
