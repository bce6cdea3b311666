"""Names the environment variables with which the leader describes a run to its process."""

import re
from collections.abc import Iterable
from typing import Final

from dkronpy.core.values.placeholders import find_variable_names, without_placeholders

CHAIN_TIME_VARIABLE: Final = "CHAIN_SCHEDULE_TIME"
TIME_VARIABLES: Final = frozenset({CHAIN_TIME_VARIABLE, "CHAIN_SCHEDULE_DATE", "SCHEDULE_DATE", "SCHEDULE_TIMEZONE"})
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

_MENTION_PATTERN: Final = re.compile(r"(\$[{(]?)?\b(PARENT_\w+)(:?[-=+])?", re.ASCII)
_VALUE_NAME_PATTERN: Final = re.compile(r"_(DATA|PARAM)(_|$)|^PARENT_FILES_DIR$")


def find_needed_parent_variables(options: Iterable[str]) -> set[str]:
    """Return the variables with a parent's data, parameters or files that options expand, as in `$PARENT_DATA_ID`.
    A variable is not needed if they also give it a default, as in `${PARENT_DATA_ID:-0}`, or set or test it by name."""
    needed, optional = set[str](), set[str]()
    for text in options:
        if "PARENT_" in text:
            needed.update(name for name in find_variable_names(text) if name.startswith("PARENT_"))
            for dollar, name, operator in _MENTION_PATTERN.findall(without_placeholders(text)):
                is_plain = dollar == "$" or (dollar and not operator)
                (needed if is_plain else optional).add(name)
    return set(filter(_VALUE_NAME_PATTERN.search, needed - optional))
