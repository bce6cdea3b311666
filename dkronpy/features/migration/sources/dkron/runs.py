"""What the executions of a Dkron, or of another dkronpy cluster, say about the runs of a job."""

from __future__ import annotations

import base64
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.core.model.runs.execution import State, Trigger
from dkronpy.core.options.options import GO_TRUE
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.model.move import OUTPUT_TAIL, OldRun
from dkronpy.features.migration.sources.dkron.importer import executions_of

_KEPT: Final = 100
"""How many executions of a job Dkron keeps, and dkronpy lists unless it is asked for more."""
_ORPHANED: Final = 3600 * SECOND
"""Dkron never ends an execution whose node or leader has died. After this time (ns), one that later runs have overtaken
counts as such."""
_EXIT: Final = re.compile(r"exit status (\d{1,3})\n")
"""What Dkron puts before the output of a command that has failed."""
_SWALLOWING: Final = ("log", "files", "syslog", "fluent")
"""Dkron's processors that replace the output, unless they `forward` it."""


def time_in(record: Json, key: str) -> int:
    """Return a time (ns) of a job or an execution; 0 if it has none. Raises ValueError."""
    return parse_rfc3339(str(text)) if (text := record.get(key)) else 0


@dataclass(frozen=True)
class NodeRun:
    """A run on one node, with all its attempts. `group` is when (ns) the leader started it."""

    group: int
    attempts: int
    run: OldRun


@dataclass(frozen=True)
class PastRuns:
    """The runs of a job that its schedule or its parents have started, oldest first. Times in ns."""

    runs: tuple[NodeRun, ...]
    since: int
    """Runs that started up to this time may be missing."""
    waiting: tuple[int, ...]
    """The groups of the runs that are still to start."""

    @property
    def newest(self) -> int:
        """The newest group; 0 if there is none."""
        return self.runs[-1].group if self.runs else 0

    def between(self, since: int, until: int) -> tuple[OldRun, ...]:
        """Return the runs that started in (since, until], in that order."""
        runs = (each.run for each in self.runs if since < each.run.started <= until)
        return tuple(sorted(runs, key=lambda run: run.started))


def past_runs(executions: Sequence[Json], job: Json, *, now: int, more: bool | None = None) -> PastRuns:
    """Return the runs among a job's executions. `job` needs only its name; `more` is whether there are older
    executions, if that is known. Raises ValueError."""
    ours = any("state" in execution for execution in executions)
    records = executions if ours else executions_of(executions, job["name"])
    if not all(isinstance(record.get("group"), int) for record in records):
        raise ValueError(f"an execution of {job['name']!r} has no group")
    records = sorted(records, key=lambda record: (record["group"], record.get("attempt") or 0))
    since = 0
    if records and (len(executions) >= _KEPT if more is None else more):
        oldest = [record for record in records if record["group"] == records[0]["group"]]
        since = max(records[0]["group"], *(time_in(record, "started_at") for record in oldest))
    attempts: dict[tuple[int, str], list[Json]] = {}
    for record in records:
        if record.get("trigger", Trigger.SCHEDULE) in (Trigger.SCHEDULE, Trigger.PARENT):
            attempts.setdefault((record["group"], record.get("node_name") or ""), []).append(record)
    runs: list[NodeRun] = []
    waiting: list[int] = []
    for (group, node), tried in attempts.items():
        first, last = tried[0], tried[-1]
        started, finished = time_in(first, "started_at"), time_in(last, "finished_at")
        if ours:
            running, result = not State(last["state"]).final, (last.get("exit_code"), last.get("output"))
        else:
            running = not finished and (group == records[-1]["group"] or now - group < _ORPHANED)
            result = _result(last, job)
        if running and not started:
            waiting.append(group)
        if not started or first.get("attempt") != 1:
            continue
        exit_code, output = result if finished else (None, None)
        run = OldRun(
            started,
            node,
            fire=(time_in(first, "fire_time") or None) if first.get("trigger") == Trigger.SCHEDULE else None,
            finished=finished or None,
            success=bool(last.get("success")) if finished else None,
            exit_code=exit_code,
            output=None if output is None else str(output)[-OUTPUT_TAIL:],
            running=running,
        )
        runs.append(NodeRun(group, len(tried), run))
    return PastRuns(tuple(runs), since, tuple(waiting))


def _result(execution: Json, job: Json) -> tuple[int | None, str | None]:
    """Return the exit code and the output of an execution of Dkron, as far as it has kept them."""
    exit_code = 0 if execution["success"] and job.get("executor") == "shell" else None
    processors = job.get("processors") or {}
    settings = (processors[name] or {} for name in _SWALLOWING if name in processors)
    if any(str(setting.get("forward")) not in GO_TRUE for setting in settings):
        return exit_code, None
    if "output" in execution:
        output = str(execution["output"] or "")
    else:
        output = base64.b64decode(execution["output_base64"] or "").decode(errors="replace")
    if not execution["success"] and (status := _EXIT.match(output)):
        return int(status[1]), output[status.end() :]
    return exit_code, output
