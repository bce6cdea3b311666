"""Groups the executions that Dkron or another dkronpy cluster reports into runs, for comparison with this cluster.

An execution is one attempt on one node. The executions of a run share a `run_id`: the time at which the run began."""

import base64
import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from dkronpy.core.model.runs.execution import ExecutionState, Trigger
from dkronpy.core.options.options import GO_TRUE_WORDS
from dkronpy.core.values.units import HOUR, TimeNs
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.model.migration import OUTPUT_TAIL_CHARS, OldRun
from dkronpy.features.migration.sources.dkron.importer import convert_executions, read_time_field

_MAX_LISTED_EXECUTIONS: Final = 100
"""How many executions of a job Dkron keeps, and dkronpy lists unless it is asked for more."""
_ORPHAN_AGE_NS: Final = HOUR
"""Dkron never ends an execution whose node or leader has died. An unfinished execution counts as such an orphan once it
is this old and a later run exists."""
_EXIT_STATUS_PATTERN: Final = re.compile(r"exit status (\d{1,3})\n")
"""What Dkron puts before the output of a command that has failed."""
_OUTPUT_REPLACING_PROCESSORS: Final = ("log", "files", "syslog", "fluent")
"""Dkron's processors that replace the output, unless they `forward` it."""


class NodeRun(NamedTuple):
    """A run on one node, with the number of its attempts."""

    run_id: TimeNs
    attempts: int
    run: OldRun


class PastRuns(NamedTuple):
    """The runs of a job that its schedule or its parents have started, oldest first."""

    runs: tuple[NodeRun, ...]
    since: TimeNs
    """Runs that started up to this time may be missing."""
    waiting: tuple[TimeNs, ...]
    """The groups of the runs that are still to start."""

    @property
    def newest_run_id(self) -> TimeNs:
        return self.runs[-1].run_id if self.runs else 0


def collect_runs(executions: Sequence[Json], job: Json, *, now: TimeNs, more: bool | None = None) -> PastRuns:
    """Return the runs among a job's executions. `job` needs only its name; `more` is whether there are older
    executions, if that is known. Raises ValueError."""
    is_dkronpy = any("state" in execution for execution in executions)
    records = executions if is_dkronpy else convert_executions(executions, job["name"])
    if not all(isinstance(record.get("group"), int) for record in records):
        raise ValueError(f"an execution of {job['name']!r} has no group")
    records = sorted(records, key=lambda record: (record["group"], record.get("attempt") or 0))
    since = 0
    if records and (len(executions) >= _MAX_LISTED_EXECUTIONS if more is None else more):
        # The list is truncated, so its oldest run may lack executions.
        oldest = [record for record in records if record["group"] == records[0]["group"]]
        since = max(records[0]["group"], *(read_time_field(record, "started_at") for record in oldest))
    attempts: dict[tuple[int, str], list[Json]] = {}
    for record in records:
        if record.get("trigger", Trigger.SCHEDULE) in (Trigger.SCHEDULE, Trigger.PARENT):
            attempts.setdefault((record["group"], record.get("node_name") or ""), []).append(record)
    runs: list[NodeRun] = []
    waiting: list[int] = []
    for (run_id, node), run_attempts in attempts.items():
        first = run_attempts[0]
        last = run_attempts[-1]
        started = read_time_field(first, "started_at")
        finished = read_time_field(last, "finished_at")
        if is_dkronpy:
            running = not ExecutionState(last["state"]).is_final
            result = (last.get("exit_code"), last.get("output"))
        else:
            running = not finished and (run_id == records[-1]["group"] or now - run_id < _ORPHAN_AGE_NS)
            result = _parse_result(last, job)
        if running and not started:
            waiting.append(run_id)
        if not started or first.get("attempt") != 1:
            continue
        exit_code, output = result if finished else (None, None)
        run = OldRun(
            started,
            node,
            fire=(read_time_field(first, "fire_time") or None) if first.get("trigger") == Trigger.SCHEDULE else None,
            finished=finished or None,
            success=bool(last.get("success")) if finished else None,
            exit_code=exit_code,
            output=None if output is None else str(output)[-OUTPUT_TAIL_CHARS:],
            running=running,
        )
        runs.append(NodeRun(run_id, len(run_attempts), run))
    return PastRuns(tuple(runs), since, tuple(waiting))


def _parse_result(execution: Json, job: Json) -> tuple[int | None, str | None]:
    """Return the exit code and the output of an execution of Dkron, as far as it has kept them."""
    exit_code = 0 if execution["success"] and job.get("executor") == "shell" else None
    processors = job.get("processors") or {}
    settings = (processors[name] or {} for name in _OUTPUT_REPLACING_PROCESSORS if name in processors)
    if any(str(setting.get("forward")) not in GO_TRUE_WORDS for setting in settings):
        return exit_code, None
    if "output" in execution:
        output = str(execution["output"] or "")
    else:
        output = base64.b64decode(execution["output_base64"] or "").decode(errors="replace")
    if not execution["success"] and (status := _EXIT_STATUS_PATTERN.match(output)):
        return int(status[1]), output[status.end() :]
    return exit_code, output
