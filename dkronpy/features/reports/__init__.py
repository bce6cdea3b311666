"""Sends Dkron's reports on each execution, and runs the processors of jobs.

`reporter.py` is a task of the leader's term, which learns when an execution starts and when the history holds its
result. `report.py` provides the values for Dkron's templates, `receivers.py` sends the mails and web hooks, and
`processors/` passes the output on to files and other services. A run stays in the store until its reports are delivered
or given up, so the next leader sends what this one could not."""
