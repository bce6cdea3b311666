"""The response objects that several routes share, and the types of their fields. Jobs, executions and members have
Dkron's fields in Dkron's order, followed by dkronpy's own.

Each object is declared once, as a struct `NameSchema` here or beside its route. From it, `.ci/shapes.py` writes the
schema `Name` in openapi.yaml and the client's type, so the docstrings of the struct and its fields are for users. A
field that may be `UNSET` is optional."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Annotated, Any, Final, Literal, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.records import Drain, Pause
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, Reason, Trigger, TriggerOrigin
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.planner.results.counters import usual_duration
from dkronpy.core.values.document import writable_fields
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.history.contract import StoredOutput

# ---- The types of fields. A type with a `title` gets a named schema in openapi.yaml.


def one_of(*values: str, title: str | None = None) -> msgspec.Meta:
    """Return the annotation of a text that is one of these values."""
    return msgspec.Meta(title=title, extra_json_schema={"enum": [*map(str, values)]})


Timestamp = Annotated[str, msgspec.Meta(extra_json_schema={"format": "date-time"})]
Int64 = Annotated[int, msgspec.Meta(extra_json_schema={"format": "int64"})]
RawObject = Annotated[msgspec.Raw, msgspec.Meta(extra_json_schema={"type": "object"})]
_RUN_ID_TEXT: Final = "Identifies a run of a job. It is the run's `group` as text."
RunId = Annotated[str, msgspec.Meta(title="RunId", pattern="^[0-9]{1,19}$", description=_RUN_ID_TEXT)]
StateName = Annotated[ExecutionState, msgspec.Meta(title="State")]
_CHECK_TEXT: Final = "The result of a check (a job with `exit_codes: nagios`). For a job: the worst of its newest run."
CheckResult = Annotated[CheckStatus, msgspec.Meta(title="Check", description=_CHECK_TEXT)]
StatusText = Annotated[str, one_of(*(status.name.lower() for status in MemberStatus))]
_NOT_JOB_PROBLEMS: Final = (OutageKind.FAULT, OutageKind.TEST)
JobProblem = Annotated[OutageKind, one_of(*(kind for kind in OutageKind if kind not in _NOT_JOB_PROBLEMS))]
Availability = Literal["ok", "unavailable"]


def time_or_null(ns: TimeNs | None) -> str | None:
    """Return the time as RFC 3339 text; null for None and 0."""
    return format_rfc3339(ns) if ns else None


def seconds_or_null(ns: DurationNs | None) -> float | None:
    """Return a duration in seconds, to the millisecond."""
    return None if ns is None else round(ns / 1e9, 3)


# ---- Jobs. The fields of their definition are declared by `Job`.

_FIRST_FIELDS: Final = (
    "id", "name", "displayname", "timezone", "schedule", "owner", "owner_email", "success_count", "error_count",
    "last_success", "last_error", "disabled", "tags", "metadata", "retries", "dependent_jobs", "parent_job",
    "processors", "concurrency", "executor", "executor_config", "status", "check", "next", "ephemeral", "starts_at",
    "expires_at", "depends_on",
)  # fmt: skip
"""Dkron's fields in Dkron's order, followed by the first fields that dkronpy added."""
_LAST_FIELDS: Final = (
    "source", "removed_from", "created_at", "updated_at", "running", "waiting", "missed_count", "last_missed",
    "usual_seconds", "flapping", "silenced", "taken_by", "blocked_by", "outage", "applied_set", "pruned", "retired",
    "unfinished_steps",
)  # fmt: skip
_JOB_KEY_ORDER: Final = dict.fromkeys((*_FIRST_FIELDS, *(field.name for field in writable_fields(Job)), *_LAST_FIELDS))
JOB_FIELDS: Final = tuple(_JOB_KEY_ORDER)
"""The fields of a job in the API, in order. New fields of `Job` come after the older ones."""


class JobOutageSchema(msgspec.Struct, frozen=True, gc=False):
    """What is wrong with a job, and since when."""

    problem: JobProblem
    since: Timestamp
    blocked: bool
    """Whether it only waits for a broken job above it, and so has no run."""


class JobStateSchema(TypedDict):
    """The fields of a job besides its definition. They are a dictionary because they are merged with the definition."""

    id: str
    success_count: Int64
    error_count: Int64
    last_success: Timestamp | None
    last_error: Timestamp | None
    dependent_jobs: list[str] | None
    status: JobStatus
    check: CheckResult
    next: Timestamp | None
    created_at: Timestamp | None
    updated_at: Timestamp | None
    running: int
    """Executions that have not ended."""
    waiting: int
    """How many of the `running` executions wait for their turn, for a node or for their retry."""
    missed_count: Int64
    """Runs that should have started but could not: there was no node for them, or it was too late."""
    last_missed: Timestamp | None
    usual_seconds: float | None
    """The median duration of the last five successful runs. Null until there were five."""
    flapping: bool
    """Whether it keeps failing and recovering."""
    silenced: bool
    """Whether a silence or an acknowledgement holds back the job's notifications to all channels now."""
    taken_by: str
    """Who has acknowledged the job's failure; empty if nobody has."""
    blocked_by: list[str]
    """The broken ancestors that keep it from running."""
    outage: JobOutageSchema | None
    """Null unless it is broken now."""
    applied_set: str
    """The set that has applied the job, and may prune it; empty if there is none."""
    pruned: bool
    """Whether it is disabled because its set was applied without it."""
    retired: bool
    """Whether this step or chain was removed, and only stays until the open runs that have it have ended."""
    unfinished_steps: list[str]
    """The steps of a chain that an apply has changed before it was stopped. Runs get the version before that."""


def describe_job(
    job: Job,
    state: JobState,
    *,
    children: Iterable[str],
    next: TimeNs | None,
    running: int,
    waiting: int,
    blocked_by: Iterable[str] = (),
) -> dict[str, Any]:
    """Return a job with its state as a JSON object. `JobStateSchema` explains the arguments."""
    outage = None
    if state.outage is not None and not state.outage.ended:
        since = format_rfc3339(state.outage.since)
        outage = JobOutageSchema(state.outage.problem, since, blocked=state.outage.blocked_by != "")
    current: JobStateSchema = {
        "id": job.name,
        "success_count": state.success_count,
        "error_count": state.error_count,
        "last_success": time_or_null(state.last_success),
        "last_error": time_or_null(state.last_error),
        "dependent_jobs": sorted(children) or None,
        "status": state.status,
        "check": state.check,
        "next": time_or_null(next),
        "created_at": time_or_null(job.created),
        "updated_at": time_or_null(job.since),
        "running": running,
        "waiting": waiting,
        "missed_count": state.missed_count,
        "last_missed": time_or_null(state.last_missed),
        "usual_seconds": seconds_or_null(usual_duration(state)),
        "flapping": state.is_flapping,
        "silenced": False,  # this and the next are set by `ApiHooks.job_fields`
        "taken_by": "",
        "blocked_by": sorted(blocked_by),
        "outage": outage,
        "applied_set": job.applied_set,
        "pruned": job.pruned,
        "retired": job.retired_by != "",
        "unfinished_steps": [],  # `JobJsonCache` knows the stored steps
    }
    return {
        **_JOB_KEY_ORDER,
        **job.to_document(),
        **current,
        "tags": job.tags or None,
        "metadata": job.metadata or None,
        "source": job.source,
        "removed_from": job.removed_from,
    }


# ---- Runs and executions.

_NO_ORIGIN = TriggerOrigin()


class RunSchema(msgspec.Struct, frozen=True, gc=False):
    """Names a run: by its group, and by the same number as text, which no JSON parser rounds."""

    group: Int64
    run_id: RunId


def describe_run(run_id: int) -> RunSchema:
    return RunSchema(run_id, str(run_id))


class ParentRunSchema(msgspec.Struct, frozen=True, gc=False):
    """A parent's run, including all nodes and attempts."""

    job: str
    group: Int64
    run_id: RunId
    finished_at: Timestamp | None
    has_files: bool


def describe_parent_runs(runs: Iterable[ParentRun]) -> list[ParentRunSchema]:
    return [
        ParentRunSchema(run.job, run.run_id, str(run.run_id), time_or_null(run.at), bool(run.files)) for run in runs
    ]


class DeclinedSchema(msgspec.Struct, frozen=True, gc=False):
    """A node that was told to start an execution but did not, and why."""

    node: str
    reason: str


class RunAnswerSchema(msgspec.Struct, frozen=True, gc=False):
    """Who approved or rejected a run, when, and why."""

    by: str
    at: Timestamp | None
    comment: str


class ExecutionSchema(msgspec.Struct, frozen=True, gc=False):
    """One attempt of a run on one node."""

    id: str
    job_name: str
    started_at: Timestamp | None
    finished_at: Timestamp | None
    success: bool
    output: str | UnsetType
    """Bytes that are not UTF-8 are shown as U+FFFD."""
    node_name: str
    group: Int64
    """Identifies the run: the time of its fire or trigger, in ns since the epoch."""
    run_id: RunId
    attempt: int
    output_truncated: bool | UnsetType
    state: StateName
    fire_time: Timestamp | None
    """When it should have started."""
    scheduled_time: Timestamp | None
    """The time that it works for: `fire_time`, except in a rerun and in the steps after a rerun or a backfill."""
    chain_time: Timestamp | None
    """The scheduled time of the first step of its chain."""
    rerun_of: str
    """The `run_id` of the run that it repeats; else empty."""
    decided_at: Timestamp | None
    not_before: Timestamp | None
    """When a retry is due. For a run that has waited: when it was sent to its node. For a run that waits for a node:
    when it gives up."""
    waited_for: str
    """Why the run had to wait between `decided_at` and `not_before`: a `reason`, or empty."""
    reason: Annotated[str, one_of("", *Reason)]
    """Why it was skipped or missed, or what it is waiting for."""
    trigger: Trigger
    trigger_type: str
    """The type given with the trigger; by default the same as `trigger`."""
    trigger_description: str
    trigger_data: RawObject | None
    """Other keys of a trigger file."""
    triggered_by: str
    """Who triggered it: a token's name, a parent's run, a link's id, or the server that read a file."""
    triggered_at: Timestamp | None
    """When it was asked for."""
    exit_code: int | None
    """128 + signal if a signal ended it."""
    error: str
    ended_by: str
    """Who killed it, or cancelled it while it waited."""
    epoch: int
    output_size: int
    """Bytes written in total. Not all of them may be kept."""
    output_sha256: str
    """The SHA-256 of all bytes written."""
    cpu_seconds: float | None
    """Processor time of its processes; null if unknown."""
    max_memory: Int64 | None
    """Peak memory in bytes: of all its processes on a node with cgroups, and elsewhere of the largest. Null if it is
    unknown, or if that one has less than about 40 MB."""
    return_data: msgspec.Raw | None
    """The content of the run's return_data.json or return_data.yaml; null if there is none."""
    has_files: bool
    """Whether it has left files in `$RETURN_FILES_DIR`."""
    check: CheckResult
    last_fire_time: Timestamp | None
    """The last of the fires that this record stands for."""
    count: int
    """How many fires this record stands for."""
    replaced: tuple[str, ...]
    """States that a later result replaced."""
    declined: list[DeclinedSchema]
    """The nodes that had this attempt before and could not start it, in that order."""
    env: dict[str, str]
    concurrency_group: str
    """The concurrency group in which the run holds a slot."""
    parents: list[ParentRunSchema]
    """The parents' runs that started it."""
    delay_seconds: float | None
    """How long after `fire_time` the run started. Null before that, for retries and for backfills."""
    external_id: str
    """The id that the run has in the system that ran it; empty if it ran here."""
    earlier_run_id: str
    """The `run_id` of the earlier run that is or was in its way; else empty."""
    last_line: str | UnsetType = UNSET
    """The last line of the output without colours, at most 300 characters. Of a failed run, it is the last line that
    reports an error, if there is one near the end. Only in lists with `last_line`."""
    found_line: str | UnsetType = UNSET
    """The first line with the text that was searched for. Only in lists with `output` and `last_line`."""
    recovered: bool | UnsetType = UNSET
    """For an execution that did not succeed: whether its job has worked since."""
    would_run_on: tuple[str, ...] | UnsetType = UNSET
    """For a fire of a shadow: the nodes on which it would have run. If there are none, `error` says why."""
    answer: RunAnswerSchema | UnsetType = UNSET
    """Only if its run has waited for approval, and was approved or rejected."""
    retry_of: str | UnsetType = UNSET
    """For a retry on another node: the node of the previous attempt."""
    node_is_away: bool | UnsetType = UNSET
    """Only if it is `dispatched` or `running`, but waits for its node to come back."""
    drained_nodes: tuple[str, ...] | UnsetType = UNSET
    """In one execution of a run: the first 100 nodes that the run has left out because they were drained."""


ExecutionRecord = Annotated[ExecutionSchema, msgspec.Meta(title="ExecutionRecord")]
"""An execution without `output` and `output_truncated`."""


def describe_execution(execution: Execution, output: StoredOutput | None, with_output: bool = True) -> ExecutionSchema:
    """Return an execution for a response, with this part of its `output`, which is None if nothing is stored."""
    origin = execution.origin or _NO_ORIGIN
    obstacle = execution.obstacle
    earlier = obstacle and (obstacle.in_flight or obstacle.ahead)
    text = decode_output(output) if output else ""
    given = execution.approval
    return ExecutionSchema(
        id=execution.id,
        job_name=execution.job,
        started_at=time_or_null(execution.started),
        finished_at=time_or_null(execution.finished),
        success=execution.success,
        output=text if with_output else UNSET,
        node_name=execution.node,
        group=execution.run_id,
        run_id=str(execution.run_id),
        attempt=execution.attempt,
        output_truncated=(output is not None and output.start > 0) if with_output else UNSET,
        state=execution.state,
        fire_time=time_or_null(execution.fire),
        scheduled_time=time_or_null(execution.scheduled_time),
        chain_time=time_or_null(execution.chain_time),
        rerun_of=str(execution.rerun_of or ""),
        decided_at=time_or_null(execution.decided),
        not_before=time_or_null(execution.not_before),
        waited_for=execution.waited_for,
        reason=execution.reason,
        trigger=execution.trigger,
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
        has_files=execution.files_size > 0,
        check=execution.check,
        return_data=msgspec.Raw(execution.return_data.encode()) if execution.return_data else None,
        last_fire_time=time_or_null(execution.last),
        count=execution.count,
        replaced=execution.replaced,
        declined=[DeclinedSchema(each.node, each.reason) for each in execution.declined],
        env=execution.env,
        concurrency_group=execution.concurrency_group,
        parents=describe_parent_runs(origin.parents),
        delay_seconds=seconds_or_null(execution.delay),
        external_id=execution.reported,
        would_run_on=obstacle.nodes if obstacle is not None and execution.reason == Reason.SHADOW else UNSET,
        earlier_run_id=str(earlier) if earlier else "",
        answer=RunAnswerSchema(given.by, time_or_null(given.at), given.comment) if given and given.at else UNSET,
        retry_of=execution.retry_of or UNSET,
        drained_nodes=execution.drained_nodes or UNSET,
    )


def without_output(execution: ExecutionSchema) -> ExecutionSchema:
    """Remove the output's digest and the return data, for a caller who may not see the execution's output."""
    return msgspec.structs.replace(execution, output_sha256="", return_data=None)


def decode_output(output: StoredOutput) -> str:
    """Return output as text. Invalid UTF-8 becomes U+FFFD. If the output begins in the middle of a character, the rest
    of that character is dropped."""
    data = output.data
    if output.start > 0:
        cut = 0
        while cut < min(3, len(data)) and data[cut] & 0xC0 == 0x80:
            cut += 1
        data = data[cut:]
    return data.decode("utf-8", "replace")


# ---- The part of an explanation that says who was notified of a job's failure.


class NotifiedState(StrEnum):
    """Whether a receiver was notified of a job's failure. `knew`: by an earlier message. `waiting`: the message is not
    due yet, or is held back. `not_told`: a rule or the job's definition prevents it. `unknown`: no record says."""

    TOLD = "told"
    KNEW = "knew"
    WAITING = "waiting"
    UNDELIVERED = "undelivered"
    SILENCED = "silenced"
    NOT_TOLD = "not_told"
    UNKNOWN = "unknown"


class ToldReceiverSchema(msgspec.Struct, frozen=True):
    """Whether one receiver was notified of a job's failure, and why."""

    channel: str
    """A channel or `owner`. Empty if the explanation holds for everybody."""
    state: Annotated[NotifiedState, msgspec.Meta(title="Hearing")]
    explanation: str


class ToldSchema(msgspec.Struct, frozen=True):
    """Who was notified that a run went wrong or that the job is blocked, and why the others were not."""

    at: Timestamp
    """When the run was due, or since when the job is blocked."""
    run_id: str
    """Empty if the job is blocked."""
    about: str
    """The failure in a few words."""
    receivers: list[ToldReceiverSchema]


# ---- Members of the cluster, and its pause.


Connection = Literal["gossip", "outbound"]


class MemberSchema(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A node, with serf's key names and protocol numbers."""

    id: str
    Name: str
    Addr: str
    Port: int
    Tags: dict[str, str]
    Status: Annotated[int, msgspec.Meta(ge=min(MemberStatus).value, le=max(MemberStatus).value)]
    ProtocolMin: int = 1
    ProtocolMax: int = 5
    ProtocolCur: int = 2
    DelegateMin: int = 2
    DelegateMax: int = 5
    DelegateCur: int = 4
    statusText: StatusText
    drained: DrainSchema | None
    """When and by whom it was drained; null if it is not drained."""
    limits: NodeLimitsSchema | None
    """What the node's settings allow to run there; null if it has no limits, or is too old to report them."""
    connection: Connection
    """`outbound`: it only dials out, with a key of its own. `gossip`: it has the cluster's key."""
    away_since: Timestamp | None
    """Since when the leader has missed it; null if it is there, or if that is not known."""


class NodeLimitsSchema(msgspec.Struct, frozen=True, gc=False):
    """What a node is reserved for. It gets no other jobs. In each field, null allows everything."""

    users: tuple[str, ...] | None
    """`allow-su`: patterns for the users as which commands may run. Empty: only the agent's user."""
    executors: tuple[str, ...] | None
    """`allow-executors`."""
    commands: int | None
    """The number of entries in `allow-commands`. They are not shown, because they may contain passwords."""


def describe_limits(limits: NodeLimits | None) -> NodeLimitsSchema | None:
    if limits is None:
        return None
    return NodeLimitsSchema(limits.users, limits.executors, None if limits.commands is None else len(limits.commands))


class DrainSchema(msgspec.Struct, frozen=True, gc=False):
    """Who drained a node, and when."""

    since: Timestamp
    by: str
    """The name of a token; `api` if there are none."""


def describe_drain(drain: Versioned[Drain] | None) -> DrainSchema | None:
    return None if drain is None else DrainSchema(format_rfc3339(drain.value.since), drain.value.by)


def describe_connection(member: Member) -> Connection:
    return "outbound" if member.dials_out else "gossip"


def describe_absence(member: Member, mirror: Mirror) -> Timestamp | None:
    if member.is_alive:
        return None
    if member.dials_out:
        return time_or_null(mirror.table(mirror.keys.enrolment)[member.name].value.presence.away_since)
    known = mirror.get(mirror.keys.roster, member.name)
    return None if known is None else time_or_null(known.value.away_since)


def describe_member(member: Member, mirror: Mirror) -> MemberSchema:
    return MemberSchema(
        id=member.name,
        Name=member.name,
        Addr=member.addr,
        Port=member.port,
        Tags=member.tags,
        Status=member.status.value,
        statusText=member.status.name.lower(),
        drained=describe_drain(mirror.drains.get(member.name)),
        limits=describe_limits(member.limits),
        connection=describe_connection(member),
        away_since=describe_absence(member, mirror),
    )


class SkippedJobSchema(msgspec.Struct, frozen=True, gc=False):
    """A job that would have run during a pause. `POST /v1/jobs/JOB/run` runs it now."""

    job: str
    due: Timestamp
    """The first fire that was skipped."""
    urgent: bool
    """Whether it is urgent, or an urgent job runs after it."""
    last: bool
    """Whether its schedule has no further fire."""


class PauseSchema(msgspec.Struct, frozen=True):
    """Whether all scheduling is paused, and if so, since when, why and by whom."""

    paused: bool
    since: Timestamp | UnsetType = UNSET
    reason: str | UnsetType = UNSET
    by: str | UnsetType = UNSET
    standby: bool | UnsetType = UNSET
    """Present if it is paused because the cluster stands by for another one."""
    urgent_jobs: int | UnsetType = UNSET
    """When pausing: how many jobs are urgent, if any. They report skipped fires unless they are silenced."""
    skipped_jobs: int | UnsetType = UNSET
    """When a pause ends: how many jobs would have run during it, if any. Their fires are not caught up."""
    skipped: list[SkippedJobSchema] | UnsetType = UNSET
    """Up to 1,000 of the skipped jobs: first the urgent jobs, then the jobs that have no further fire."""


def describe_pause(pause: Pause | None, *, standby: bool = False) -> PauseSchema:
    if pause is None or not pause.is_active:
        return PauseSchema(paused=False)
    since = format_rfc3339(pause.since)
    return PauseSchema(paused=True, since=since, reason=pause.reason, by=pause.by, standby=standby or UNSET)
