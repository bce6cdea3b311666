"""The optional features of a server. A server runs jobs without any of them.

Each is one folder with its records, rules, writers, routes, tasks and commands:

- Its `feature.py` has the one subclass of `Feature` that connects it to a server.
- Its `__init__.py` says which modules implement its commands, so that `dkron` loads only the one that it needs.
  `COMMANDS` maps each section of the help to commands and their modules. `JOB_COMMANDS` lists the modules that add
  subcommands to `dkron job`. Commands are the only part of a feature that may import `console`.

The client's methods and the dashboard's views are not here, because they only use the HTTP API. Fields inside `Job` and
`JobState` stay in the core, because they are a stored format.

The server imports no feature by name. It offers five extension points instead:

1. Record kinds declare what a feature stores, and how that is copied and deleted (`storage/catalog/kinds.py`).
2. The planner has one *observer*, whose writes are committed together with the events that cause them, and one *hold*,
   which stops scheduled runs while another cluster is in charge. Its *tracing* names the spans of runs
   (`core/planner/hooks.py`).
3. Term tasks run for as long as this server is the leader (`cluster/leader/resources.py`).
4. Hooks extend the writes of jobs (`storage/catalog/writing.py`) and their HTTP routes (`api/base/context.py`).
5. Health checks detect faults, and provide the texts of their alarms (`core/model/faults.py`)."""

FEATURE_NAMES = (
    "alerts",
    "approvals",
    "reports",
    "dsari",
    "standby",
    "whatif",
    "migration",
    "drill",
    "replay",
    "traces",
    "dashboard",
)
"""The folders from which the server and the command line load. A feature may use those before it. Nothing uses
migration, drill, replay and traces, so each can be deleted with its line and the folders of its name in the tests."""
