"""Says how far the nodes of a run have come, while a command follows it."""

from collections import defaultdict
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from dkronpy.console.context import CommandContext
from dkronpy.util.plain_text import join_names, sort_naturally

if TYPE_CHECKING:
    from dkronpy.client import Execution

MAX_NAMED_NODES: Final = 3
_STAGES_BY_STATE: Final = {
    "success": "done",
    "running": "running",
    "dispatched": "starting",
    "away": "away",
    "queued": "waiting",
    **dict.fromkeys(("failed", "timed_out", "killed", "lost"), "failed"),
    "missed": "missed",
    "skipped": "skipped",
}
_STAGES_WITH_NAMES: Final = ("running", "starting", "away", "failed", "missed")


def list_last_attempts(run: Sequence[Execution]) -> list[Execution]:
    """Return the newest attempt on each node. A retry on another node replaces the attempt that it repeats."""
    retried = {(each["attempt"] - 1, each.get("retry_of", each["node_name"])) for each in run}
    return [each for each in run if (each["attempt"], each["node_name"]) not in retried]


def warn_of_drained_nodes(context: CommandContext, label: str, run: Sequence[Execution]) -> None:
    if drained := [node for execution in run for node in execution.get("drained_nodes", ())]:
        context.warn(f"{label} left out {join_names(drained)}: drained")


class ProgressPrinter:
    """Prints a line on standard error whenever a node of a run on several nodes gets further."""

    def __init__(self, context: CommandContext, label: str) -> None:
        self._context = context
        self._label = label
        self._printed = ""

    def show(self, run: Sequence[Execution]) -> None:
        if len(last := list_last_attempts(run)) > 1 and (line := _describe_progress(last)) != self._printed:
            self._context.warn(f"{self._label}: {line}")
            self._printed = line


def _describe_progress(last_attempts: Sequence[Execution]) -> str:
    """Return a line such as `4 done, 2 running (web5, web6), 6 waiting`."""
    nodes = defaultdict[str, list[str]](list)
    for execution in last_attempts:
        state = "away" if execution.get("node_is_away") else execution["state"]
        nodes[_STAGES_BY_STATE[state]].append(execution["node_name"])
    parts: list[str] = []
    for stage in dict.fromkeys(_STAGES_BY_STATE.values()):
        if names := sort_naturally(nodes[stage]):
            named = f" ({join_names(names, MAX_NAMED_NODES)})" if stage in _STAGES_WITH_NAMES else ""
            parts.append(f"{len(names)} {stage}{named}")
    return ", ".join(parts)
