"""Sends a report about each execution, as Dkron does, and runs the output processors of jobs.

`reporter.py` runs on the leader, and learns when an execution starts and when its result is in the run history.
`report.py` provides the values for Dkron's templates, `receivers.py` sends the mails and webhooks, and `processors/`
forwards the output to files and other services. A run stays in the store until its reports are delivered or given up,
so the next leader sends any that are left."""
