"""Names the environment variables with which the leader describes a run to its process."""

from typing import Final

CHAIN_TIME_VARIABLE: Final = "CHAIN_SCHEDULE_TIME"
FAILED_STEP_VARIABLE: Final = "CHAIN_FAILED_STEP"
CHAIN_STATUS_VARIABLE: Final = "CHAIN_STATUS"
NODE_VARIABLE: Final = "DKRON_NODE"
"""Not `DKRON_NODE_NAME`, which is a setting of the agents that a job may start."""
HARMLESS_VARIABLES: Final = frozenset(
    {CHAIN_TIME_VARIABLE, "CHAIN_SCHEDULE_DATE", "SCHEDULE_DATE", "SCHEDULE_TIMEZONE", NODE_VARIABLE}
)
"""The variables in `Dispatch.chain_env` that no user's text can reach, so that every command may have them."""
TRACE_VARIABLE: Final = "TRACEPARENT"
"""The attempt's span, also in `Dispatch.chain_env`. It only has hex digits and dashes, so every command may have it."""

PREVIOUS_RUN_VARIABLES: Final = {
    prefix: tuple(f"{prefix}_{name}" for name in ("RUN_ID", "SCHEDULE_TIME", "START_TIME", "STOP_TIME", "EXIT_CODE"))
    for prefix in ("PREVIOUS", "PREVIOUS_GOOD", "PREVIOUS_BAD")
}

AUTOMATIC_VARIABLES: Final = frozenset[str]().union(
    ("DKRON_JOB_NAME", "DKRON_EXECUTION_ID", "DKRON_FIRE_TIME", "DKRON_ATTEMPT", "DKRON_EPOCH", "ENV_JOB_NAME"),
    ("JOB_NAME", "JOB_GROUP", "RUN_ID", "SCHEDULE_TIME", "CONCURRENCY_GROUP", "DSARI"),
    ("TRIGGER_TYPE", "TRIGGER_KIND", "TRIGGER_BY", "TRIGGER_DESCRIPTION", "TRIGGER_DATA"),
    *PREVIOUS_RUN_VARIABLES.values(),
)
"""Nodes that limit commands accept no other variables, so add a name here one release before it is set."""
TEXT_VARIABLES: Final = (
    *("DKRON_JOB_NAME", "ENV_JOB_NAME", "JOB_NAME", "JOB_GROUP", "CONCURRENCY_GROUP", NODE_VARIABLE),
    *("TRIGGER_TYPE", "TRIGGER_BY", "TRIGGER_DESCRIPTION", FAILED_STEP_VARIABLE),
)
"""The variables that are strings in JSON, even if they read as numbers."""
