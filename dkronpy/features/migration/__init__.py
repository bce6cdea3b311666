"""Migrates jobs to this cluster from other schedulers. `sources/` has a folder for each of these old schedulers.

A source's `importer.py` reads the old jobs, and `importer/plan.py` plans how to write them to a server. A job can begin
as a shadow, whose fires are recorded but start nothing. `cutover/poller.py` on the leader then collects the old
scheduler's runs, and `compare/` matches them with the fires. It also finds out whether the old job has changed since
its import (`model/definitions.py`), and whether the nodes could start the job (`cutover/start_checks.py`).

`dkron cut-over` makes this cluster run the job. `store/migrations.py` stores the request, and
`cutover/coordinator.py` commits a revision of the job under which its fires wait. `cutover/driver_client.py` asks each
node to call the source's `driver.py` in a child process (`cluster/node/migration_requests.py`). The driver stops the
old job and returns the cutover time. `model/cutover_rules.py` turns that time into backdated revisions of the job.

A server that starts in a data directory of Dkron imports it before becoming ready: see `takeover.py`."""

COMMANDS = {
    "data": {
        "import": "commands.imports",
        "compare": "commands.compare",
        "cut-over": "commands.cutover",
        "give-back": "commands.cutover",
    },
}
JOB_COMMANDS = ("commands.shadows",)
