"""The JSON of jobs, executions and members: Dkron's fields in Dkron's order, followed by our own."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import msgspec

from dkronpy.catalog.mirror import Versioned
from dkronpy.history.contract import StoredOutput
from dkronpy.model.document import written_fields
from dkronpy.model.execution import Execution, Origin, ParentRun, State
from dkronpy.model.job import Job, JobState
from dkronpy.model.member import Member
from dkronpy.model.records import Drain
from dkronpy.model.times import rfc3339
from dkronpy.planning.counters import usual_duration

_FIRST: Final = (
    "id", "name", "displayname", "timezone", "schedule", "owner", "owner_email", "success_count", "error_count",
    "last_success", "last_error", "disabled", "tags", "metadata", "retries", "dependent_jobs", "parent_job",
    "processors", "concurrency", "executor", "executor_config", "status", "check", "next", "ephemeral", "starts_at",
    "expires_at", "depends_on",
)  # fmt: skip
"""Dkron's fields in Dkron's order, followed by our oldest ones."""
_LAST: Final = (
    "source", "removed_from", "created_at", "updated_at", "running", "waiting", "missed_count", "last_missed",
    "usual_seconds",
)  # fmt: skip
JOB_FIELDS: Final = tuple(dict.fromkeys((*_FIRST, *(field.name for field in written_fields(Job)), *_LAST)))
"""The fields of a job in the API, in order. New fields of `Job` come after the older ones."""
_IN_ORDER: Final = dict.fromkeys(JOB_FIELDS)


def job_shape(
    job: Job, state: JobState, *, children: Iterable[str], next: int | None, running: int, waiting: int
) -> dict[str, Any]:
    """Return a job with its state. `next` is in ns. `running` counts the executions that have not ended; `waiting`
    counts those of them that wait for their turn or for a node."""
    shown: dict[str, Any] = {**_IN_ORDER}
    shown.update(job.document())
    shown |= {
        "id": job.name,
        "tags": job.tags or None,
        "metadata": job.metadata or None,
        "success_count": state.success_count,
        "error_count": state.error_count,
        "last_success": time_or_null(state.last_success),
        "last_error": time_or_null(state.last_error),
        "dependent_jobs": sorted(children) or None,
        "status": state.status,
        "check": state.check,
        "next": time_or_null(next),
        "source": job.source,
        "removed_from": job.removed_from,
        "created_at": time_or_null(job.created),
        "updated_at": time_or_null(job.since),
        "running": running,
        "waiting": waiting,
        "missed_count": state.missed_count,
        "last_missed": time_or_null(state.last_missed),
        "usual_seconds": seconds_or_null(usual_duration(state)),
    }
    return shown


_NO_ORIGIN = Origin()


def triggered(group: int) -> dict[str, int | str]:
    """Return how answers name a run: by its group, and by the same number as text, which no JSON parser rounds."""
    return {"group": group, "run_id": str(group)}


class ParentRunShape(msgspec.Struct, frozen=True, gc=False):
    """A parent's run that started an execution, or waits for other parents."""

    job: str
    group: int
    run_id: str
    finished_at: str | None


def parent_runs(runs: Iterable[ParentRun]) -> list[ParentRunShape]:
    return [ParentRunShape(run.job, run.group, str(run.group), time_or_null(run.at)) for run in runs]


class ExecutionShape(msgspec.Struct, frozen=True, gc=False):
    """One execution. `run_id` is the `group` as text. `output` is omitted where only the record is needed;
    `last_line` is only included on request, and `recovered` only for executions that did not succeed."""

    id: str
    job_name: str
    started_at: str | None
    finished_at: str | None
    success: bool
    output: str | msgspec.UnsetType
    node_name: str
    group: int
    run_id: str
    attempt: int
    output_truncated: bool | msgspec.UnsetType
    state: State
    fire_time: str | None
    decided_at: str | None
    not_before: str | None
    waited_for: str
    reason: str
    trigger: str
    trigger_type: str
    trigger_description: str
    trigger_data: msgspec.Raw | None
    triggered_by: str
    triggered_at: str | None
    exit_code: int | None
    error: str
    ended_by: str
    epoch: int
    output_size: int
    output_sha256: str
    cpu_seconds: float | None
    max_memory: int | None
    return_data: msgspec.Raw | None
    check: str
    last_fire_time: str | None
    count: int
    replaced: tuple[str, ...]
    env: dict[str, str]
    concurrency_group: str
    parents: list[ParentRunShape]
    delay_seconds: float | None
    external_id: str
    last_line: str | msgspec.UnsetType = msgspec.UNSET
    recovered: bool | msgspec.UnsetType = msgspec.UNSET


def execution_shape(execution: Execution, output: StoredOutput | None, *, with_output: bool = True) -> ExecutionShape:
    """Return an execution. `output` is the part of the output to include; None if nothing is stored."""
    origin = execution.origin or _NO_ORIGIN
    return ExecutionShape(
        id=execution.id,
        job_name=execution.job,
        started_at=time_or_null(execution.started),
        finished_at=time_or_null(execution.finished),
        success=execution.success,
        output=(text_of(output) if output else "") if with_output else msgspec.UNSET,
        node_name=execution.node,
        group=execution.group,
        run_id=str(execution.group),
        attempt=execution.attempt,
        output_truncated=(output is not None and output.start > 0) if with_output else msgspec.UNSET,
        state=execution.state,
        fire_time=time_or_null(execution.fire),
        decided_at=time_or_null(execution.decided),
        not_before=time_or_null(execution.not_before),
        waited_for=execution.waited_for,
        reason=execution.reason,
        trigger=execution.trigger.value,
        trigger_type=execution.trigger_type,
        trigger_description=origin.description,
        trigger_data=msgspec.Raw(origin.data.encode()) if origin.data else None,
        triggered_by=origin.by,
        triggered_at=time_or_null(origin.asked),
        exit_code=execution.exit_code,
        error=execution.error,
        ended_by=execution.ended_by,
        epoch=execution.epoch,
        output_size=execution.output_size,
        output_sha256=execution.output_sha256,
        cpu_seconds=None if execution.usage is None else seconds_or_null(execution.usage.cpu),
        max_memory=None if execution.usage is None else execution.usage.max_memory,
        check=execution.check.value,
        return_data=msgspec.Raw(execution.return_data.encode()) if execution.return_data else None,
        last_fire_time=time_or_null(execution.last),
        count=execution.count,
        replaced=execution.replaced,
        env=execution.env,
        concurrency_group=execution.concurrency_group,
        parents=parent_runs(origin.parents),
        delay_seconds=seconds_or_null(execution.delay),
        external_id=execution.reported,
    )


def without_output(shape: ExecutionShape) -> ExecutionShape:
    """Return an execution that was made without output as those see it who may not see what it wrote or returned."""
    return msgspec.structs.replace(shape, output_sha256="", return_data=None)


def text_of(output: StoredOutput) -> str:
    """Return output as text. Invalid UTF-8 becomes U+FFFD. If the output begins in the middle of a character, the rest
    of that character is dropped."""
    data = output.data
    if output.start > 0:
        cut = 0
        while cut < min(3, len(data)) and data[cut] & 0xC0 == 0x80:
            cut += 1
        data = data[cut:]
    return data.decode("utf-8", "replace")


class MemberShape(msgspec.Struct, frozen=True, gc=False):
    """A node, with serf's key names and protocol numbers."""

    id: str
    Name: str
    Addr: str
    Port: int
    Tags: dict[str, str]
    Status: int
    ProtocolMin: int
    ProtocolMax: int
    ProtocolCur: int
    DelegateMin: int
    DelegateMax: int
    DelegateCur: int
    statusText: str
    drained: DrainShape | None


class DrainShape(msgspec.Struct, frozen=True, gc=False):
    """Who drained a node, and when."""

    since: str | None
    by: str


def member_shape(member: Member, drain: Versioned[Drain] | None) -> MemberShape:
    return MemberShape(
        id=member.name,
        Name=member.name,
        Addr=member.addr,
        Port=member.port,
        Tags=member.tags,
        Status=member.status.value,
        ProtocolMin=1,
        ProtocolMax=5,
        ProtocolCur=2,
        DelegateMin=2,
        DelegateMax=5,
        DelegateCur=4,
        statusText=member.status.name.lower(),
        drained=None if drain is None else DrainShape(time_or_null(drain.value.since), drain.value.by),
    )


def time_or_null(ns: int | None) -> str | None:
    """Return the time as RFC 3339 text; null for None and 0."""
    return rfc3339(ns) if ns else None


def seconds_or_null(ns: int | None) -> float | None:
    """Return a duration in seconds, to the millisecond."""
    return None if ns is None else round(ns / 1e9, 3)
