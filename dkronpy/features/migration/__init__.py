"""Moves jobs here from other schedulers. `sources/` has a folder for each of them.

A source's `importer.py` reads the old jobs, and `importer/plan.py` plans how to write them to a server. While they are
shadows, `cutover/observer.py` on the leader asks for their old runs, and `compare/` matches those with the fires here.
For `dkron take`, `store/moves.py` stores the request, and `cutover/switcher.py` commits a revision under which the
job's fires wait. `cutover/asking.py` sends a question in each node's session. The node checks its limits and its start
lease (`cluster/node/answering.py`), and calls the source's `driver.py` in a child process. The driver stops the job and
returns the time of the cut. `model/switching.py` makes backdated revisions of it, which the leader adopts like any
edit.

A server that starts in a data directory of Dkron takes a shorter route before it is ready. `sources/dkron/data/` reads
the snapshot and the log, `takeover.py` offers them in the store, and `model/takeover.py` picks the server that converts
and writes the jobs."""
