"""The record of an execution, which is one attempt to run a job on one node.

A run consists of all executions that one trigger or one fire starts. A fire that was skipped or missed is also recorded
as an execution."""

import re
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.runs.chain_record import ChainRecord
from dkronpy.core.model.runs.node_results import Archive, NodeResult
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.values.units import MINUTE, SECOND, DurationNs, TimeNs

DEFAULT_EPHEMERAL_RETENTION_NS: Final = 10 * MINUTE
"""How long the executions of an ephemeral job can be read after the job has deleted itself."""


class ExecutionKey(NamedTuple):
    """Identifies an execution. No key is ever started twice."""

    job: str
    run_id: int
    attempt: int
    node: str

    @property
    def run_key(self) -> tuple[str, int]:
        return self.job, self.run_id

    @property
    def id(self) -> str:
        return execution_id(self.run_id, self.attempt, self.node)

    def with_job(self, job: str) -> ExecutionKey:
        return ExecutionKey(job, self.run_id, self.attempt, self.node)


class Usage(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The processor time of an execution, and the peak memory of its largest process in bytes, if that is known."""

    cpu: DurationNs
    max_memory: int | None = None

    def combine(self, other: Usage | None) -> Usage:
        """Return the sum of the processor times and the larger of the memory peaks."""
        if other is None:
            return self
        return Usage(self.cpu + other.cpu, max(self.max_memory or 0, other.max_memory or 0) or None)


class NodeFilter(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Narrows a job's tags for one run: to these `nodes`, if there are any, and to those with all these `tags`."""

    nodes: tuple[str, ...] = ()
    tags: dict[str, str] = {}
    exempt: tuple[str, ...] = ()
    """The later steps of the chain that it doesn't narrow. They are chosen with the request, because a node that has
    left by the time of a step must not make that step run on all others."""
    ignores_drains: bool = False
    """Whether the `nodes` get the run even if they are drained."""


class SharedContext(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A step's place in the run of its chain, and what it gets from the steps before its parents. Jobs outside the
    chain get none of it."""

    chain: str
    run_id: int = 0
    """That of the chain's run. It is 0 in the history of 0.6.0, whose chains had no runs of their own."""
    stamp: TimeNs = 0
    """The `Job.stamp` of the step in that run."""
    time: TimeNs = 0
    """The scheduled time of that run, if it begins at this step."""
    is_requested: bool = False
    """Whether somebody has asked for that run now, so that no pause or calendar holds its steps."""
    files: tuple[tuple[str, Archive], ...] = ()
    """The files that the parents pass on from earlier jobs, each with its job."""
    lacks_files: bool = False
    """Whether files were lost on the way, or are private."""
    nodes: tuple[str, ...] = ()
    """Where the last steps ran, if this is a handler with `same_node`."""
    failed: str = ""
    """An earlier step that has failed."""
    status: str = ""
    """For a handler, how the chain's run would end if this were all."""
    only: NodeFilter | None = None
    data: dict[str, dict[str, str]] = {}
    """The return data of the steps before the parents, by job and node. It is only added when it is needed, because a
    copy in each record would grow with the square of the steps."""
    labels: dict[str, str] = {}
    """Added with `data`: the names of those steps and of the parents within the chain, by job."""


class NodeChoice(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The nodes of a rerun. Without any, the job's tags pick them. `kept` are other nodes' results that count."""

    nodes: tuple[str, ...] = ()
    kept: tuple[NodeResult, ...] = ()


class ChainStart(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """How the run of a chain begins, unless it is simply at the first step."""

    first: str = ""
    """The step at which it begins. It then only has the steps after that one."""
    named: str = ""
    """The step that the request has named. Its run gets the same id, which the caller has been told."""
    kept: tuple[ParentRun, ...] = ()
    """The runs of an earlier try that still count: those of steps, and of their parents outside the chain."""
    nodes: dict[str, NodeChoice] = {}
    """The steps that are only repeated on some nodes."""
    replaces: tuple[int, int] | None = None
    """An earlier try that was still open: its run id, and how many of its steps had ended."""


class ChainContext(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What a run inherits from the steps before it, and hands on to its dependents."""

    time: TimeNs = 0
    """The scheduled time of the chain's first step."""
    ancestors: dict[str, int] = {}
    """The runs from which it descends: the `run_id` of each, by job."""
    sampled: tuple[str, ...] = ()
    """The ancestors that have run more often than a step could follow. Other branches may have other runs of them."""
    past_time: TimeNs = 0
    """In a backfill or a rerun, the scheduled time of this step and of all later ones."""
    backfill: str = ""
    """The job whose backfill has started the chain."""
    by_hand: bool = False
    """Whether a user has started the chain outside the schedule. A rerun keeps the value of the run that it repeats."""
    rerun_at: TimeNs = 0
    """When the rerun was requested that this step is or follows, or 0."""
    side_runs: tuple[ParentRun, ...] = ()
    """In a rerun, the runs of the branches that are not repeated, for later steps that have several parents."""
    shared: SharedContext | None = None
    lateness: DurationNs = 0
    """The `lateness` of the chain's first step."""
    start: ChainStart | None = None
    """Only the run of a chain with `steps` has this, and doesn't hand it on."""


NO_CHAIN: Final = ChainContext()
_AT_FIRST_STEP: Final = ChainStart()


class ParentStatus(StrEnum):
    """How a parent's run has ended. Only a step of a chain is told of the last three."""

    SUCCESS = "success"
    FAILED = "failed"
    PARTIALLY_FAILED = "partially_failed"
    NOTHING_TO_DO = "nothing_to_do"
    SKIPPED = "skipped"
    BLOCKED = "blocked"
    NOT_NEEDED = "not_needed"


# This class is not in dependency.py, because the runner needs it and must not load that module's validation.
class ParentRun(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run of a parent job that ended at `at`. It has started a dependent job, or waits for the other parents."""

    job: str
    run_id: int = msgspec.field(name="group")
    at: TimeNs = 0
    scheduled_time: TimeNs = 0
    """Releases up to 0.3.0 write neither this field nor the following ones."""
    status: str = ""
    """A `ParentStatus`."""
    parameters: dict[str, str] = {}
    return_data: dict[str, str] = {}
    """The JSON of each node that has returned any."""
    incomplete: bool = False
    """Whether parameters, return data or files were lost, because they were invalid or there was no room for them."""
    chain: ChainContext = NO_CHAIN
    """It is only kept until the dependent job starts."""
    files: tuple[Archive, ...] = ()
    """The files of each node that has left any."""
    nodes: tuple[str, ...] = ()
    """Where it has met the condition. Only a dependent job with `same_node` is told."""
    left_out: tuple[str, ...] = ()
    """The nodes on which it should have met the condition, too."""
    traceparent: str = ""
    """Its span, if runs are traced."""
    failed_nodes: tuple[str, ...] = ()

    @property
    def key(self) -> tuple[str, int]:
        return self.job, self.run_id

    @property
    def ancestry(self) -> dict[str, int]:
        """The `run_id` of this run and of those from which it descends, by job."""
        return self.chain.ancestors | {self.job: self.run_id}


class ExecutionState(StrEnum):
    """The state of an execution. The last seven are final."""

    QUEUED = "queued"
    """A retry waits until `not_before`. A run (attempt 0, no node) or a node's turn waits because of its `reason`."""
    DISPATCHED = "dispatched"
    """The execution is assigned to a node, which has not yet reported its start."""
    RUNNING = "running"
    """The node has started the execution."""
    SUCCESS = "success"
    """The execution succeeded."""
    FAILED = "failed"
    """The execution failed or could not start. After a signal, the exit code is 128 plus the signal's number."""
    TIMED_OUT = "timed_out"
    """The execution was ended because it exceeded its `timeout`."""
    KILLED = "killed"
    """The execution was ended on request, or because it used more memory than allowed."""
    LOST = "lost"
    """The result is unknown, because the node or its runner disappeared. A late result replaces this state."""
    SKIPPED = "skipped"
    """The fire was due, but the leader decided not to run it; `reason` says why."""
    MISSED = "missed"
    """The execution could not start in time."""

    def __init__(self, value: str) -> None:
        # These are no properties, because planning reads them many times for every execution.
        self.is_final = value not in ("queued", "dispatched", "running")
        """Whether the execution has ended. Only `lost` can still be replaced, by the actual result."""
        self.may_have_run = value not in ("skipped", "missed")
        """Whether a process may have run."""


class Trigger(StrEnum):
    """What started a run."""

    SCHEDULE = "schedule"
    MANUAL = "manual"
    """A user started the run, through the API or the command line."""
    PARENT = "parent"
    """The parents' runs met the job's conditions."""
    BACKFILL = "backfill"
    """A fire of the past, run on request."""
    CREATE = "create"
    """The job was created with the query parameter `runoncreate`."""
    FILE = "file"
    """A file in a server's trigger directory."""
    LINK = "link"
    """A signed link."""


FIRE_TRIGGERS = frozenset({Trigger.SCHEDULE, Trigger.BACKFILL})
"""The triggers whose runs belong to a fire."""
AUTOMATIC_TRIGGERS = frozenset({Trigger.SCHEDULE, Trigger.PARENT})
"""The triggers that start a run without a request."""
USER_TRIGGERS = frozenset({Trigger.MANUAL, Trigger.CREATE, Trigger.BACKFILL})
"""The triggers with which users try a job, or make up for its runs."""


class Reason(StrEnum):
    """Why a fire was skipped or missed, why a run is waiting, or why it has succeeded without doing anything."""

    OVERLAP = "overlap"
    """An earlier run of the job is in flight, and the job forbids overlap."""
    PAUSED = "paused"
    """All scheduling was paused."""
    EXCLUDED = "excluded"
    """A calendar or a blackout excludes that time."""
    NO_TARGET = "no_target"
    """No live node has the job's tags, supports its executor and allows the job. `error` has the details."""
    OUTSIDE_WINDOW = "outside_window"
    """The run could not start within the catch-up window."""
    SUPERSEDED = "superseded"
    """A newer run took its place, because of the catch-up policy `latest` or the job's `concurrency`."""
    NOT_WANTED = "not_wanted"
    """The fire was late, and the job's catch-up policy is `none`."""
    TOO_MANY_TARGETS = "too_many_targets"
    """More nodes have the job's tags than one run can use."""
    QUEUE_FULL = "queue_full"
    """The job's queue is full."""
    GROUP_FULL = "group_full"
    """All slots in the job's concurrency groups are taken. Only waiting runs have this reason."""
    ROLLOUT = "rollout"
    """Other nodes of the run go first, because of the job's `rollout`. Only waiting executions have this reason."""
    ROLLOUT_STOPPED = "rollout_stopped"
    """As many nodes have failed as `rollout.stop_after` says, or the run was killed, before this node's turn."""
    NODE_GONE = "node_gone"
    """The node left the cluster or the job's nodes before its turn. The run's other nodes decide its outcome."""
    CANCELLED = "cancelled"
    """The run was cancelled before it started."""
    DELETED = "deleted"
    """The job was deleted while the run waited."""
    NO_REPORT = "no_report"
    """Another scheduler runs the job, and no host has reported the run (yet)."""
    DISABLED = "disabled"
    """The run was queued or triggered, but the job is disabled, or outside `starts_at` and `expires_at`."""
    SHADOW = "shadow"
    """The job is a shadow, whose fires are only recorded."""
    MISSING_DATA = "missing_data"
    """A parent's return data was lost, or a parent's variable that the job uses has no value."""
    BLOCKED = "blocked"
    """An earlier step of the chain has failed or was skipped."""
    NOT_NEEDED = "not_needed"
    """The step's condition was not met, although nothing went wrong."""
    NOTHING_TO_DO = "nothing_to_do"
    """The command has ended with one of the job's exit codes for that. Only successes have this reason."""
    APPROVAL = "approval"
    """A person has to approve the run. Only waiting runs have this reason."""
    REJECTED = "rejected"
    """A person has rejected the run."""
    NO_ANSWER = "no_answer"
    """Nobody has approved or rejected the run in time."""
    JOB_CHANGED = "job_changed"
    """The job was edited or restored before the execution started. So the run's approval no longer holds, or this node
    would have done other work than the run's other nodes."""
    CATCHING_UP = "catching_up"
    """Late runs of the job go first. Only waiting runs have this reason."""
    UNKNOWN_OUTCOME = "unknown_outcome"
    """The execution was due before a backup was restored, and may have run since that backup. It is not repeated."""


_MISSED_REASONS = frozenset(
    {Reason.NO_TARGET, Reason.TOO_MANY_TARGETS, Reason.OUTSIDE_WINDOW, Reason.NOT_WANTED, Reason.NO_REPORT}
    | {Reason.MISSING_DATA, Reason.NO_ANSWER, Reason.JOB_CHANGED}
)
CATCH_UP_REASONS: Final = frozenset({Reason.NO_TARGET, Reason.PAUSED, Reason.EXCLUDED, Reason.CATCHING_UP})
"""A run that has waited for one of these reasons is late, like one after an outage."""


class ReasonDetails(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The details of why a run waits or did not take place. Only the fields for one cause are set. Other runs are
    identified by their `Execution.run_id`."""

    in_flight: int = 0
    """An earlier run that has not ended."""
    step: str = ""
    """Another step of the job's chain, whose run has not ended."""
    ahead: int = 0
    """A run that is ahead in the queue."""
    newer: int = 0
    """The run that replaced this one."""
    full_groups: tuple[str, ...] = ()
    """The job's concurrency groups, of which none has a free slot."""
    calendar: str = ""
    """The calendar that excludes the fire."""
    blackout: bool = False
    """Whether a blackout of the job excludes the fire."""
    executor: str = ""
    """The job's executor, which no node can run."""
    tagged: bool = False
    """With `executor`: whether only nodes with the job's tags count."""
    refusals: str = ""
    """With `executor`: the nodes whose limits forbid the job, and why, in words."""
    nodes: tuple[str, ...] = ()
    """The nodes on which a shadow would have run."""
    otherwise: str = ""
    """The reason why a shadow would not have run anyway."""
    behind: str = ""
    """What limited the cluster while it was behind: `nodes`, `leader`, `store` or `history`. A late run has it, too."""
    missing_data: str = ""
    """What the run lacks from its parents, and the fix, in words."""


class TriggerOrigin(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Who triggered a run, when (`asked`), and the details they gave. `type` is free text; "" means the kind of
    trigger. `data` is a JSON object with further details, or ""."""

    by: str = ""
    asked: TimeNs = 0
    type: str = ""
    description: str = ""
    data: str = ""
    parents: tuple[ParentRun, ...] = ()
    """The parents' runs that started it."""
    chain: ChainContext | None = None
    rerun_of: int = 0
    """The `run_id` of the run that it repeats. A rerun of a rerun names the first run, too."""
    nodes: tuple[str, ...] = ()
    """The nodes of a rerun. Without any, the job's tags pick them."""
    kept: tuple[NodeResult, ...] = ()
    """The results of the nodes that a rerun leaves out. They count towards its own result."""
    traceparent: str = ""
    """The span of the request, whose trace the run continues."""
    only: NodeFilter | None = None

    def __post_init__(self) -> None:
        if self.only is not None and self.nodes == ("dkron_needs_release_0_6",):  # 0.6.0 stores this with each filter.
            msgspec.structs.force_setattr(self, "nodes", ())


class Declined(msgspec.Struct, frozen=True, gc=False):
    """A node that received a dispatch but never started it, and the reason."""

    node: str
    reason: str


class RunApproval(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run's need for approval, and the answer. It only holds for the job's `revision`."""

    revision: TimeNs
    at: TimeNs = 0
    """When the user `by` answered, or 0 if nobody has."""
    by: str = ""
    comment: str = ""
    roles: tuple[str, ...] = ()
    """Whoever answers needs all of these. Without any, it is the role in the job's `approval`."""


class SlotLimits(msgspec.Struct, frozen=True, gc=False, array_like=True, omit_defaults=True):
    """What makes the nodes of a run take turns. It is fixed at the start, so that an edit can't release all at once."""

    at_once: int = 0
    """How many nodes may work at a time, or 0 without a rollout."""
    stop_after: int = 0
    groups: tuple[str, ...] = ()
    """The job's concurrency groups that count for each node."""


RECALLED_ERROR: Final = (
    "it was not started again, because its node had run it before; only the state of that run is known"
)
"""The `error` with which a node answers a repeated dispatch after the store went back to older data. Leaders recognize
such results by this text, so it must not change."""
_LOST_DATA_PATTERN: Final = re.compile(
    r"(RETURN_DATA_FILE|RETURN_FILES_DIR|return[_ ]data(\.\w+)?) (is not kept|can't be read): "
)


def tells_of_lost_data(error: str) -> bool:
    """Return whether an execution's `error` says that its node or the leader has dropped its return data or files."""
    return _LOST_DATA_PATTERN.search(error) is not None


class Execution(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One attempt to run a job on one node.

    `run_id` identifies the run within the job. It is the nominal time of the fire or the time of the trigger, plus as
    many ns as it takes to be unique.

    A skipped or missed fire has attempt 0 and no node. With `count` > 1, the record stands for all fires of the job
    from `run_id` to `last`. If one of several nodes was away, only its execution is `missed`."""

    job: str
    run_id: int = msgspec.field(name="group")
    attempt: int = 0
    node: str = ""
    state: ExecutionState = ExecutionState.DISPATCHED
    reason: str = ""
    trigger: Trigger = Trigger.SCHEDULE
    fire: TimeNs = 0
    """The nominal time, at which the run should have started."""
    decided: TimeNs = 0
    """When the leader created this record."""
    not_before: TimeNs = 0
    """Holds the `deadline` of a run that waits, and after that `released_at`."""
    waited_for: str = ""
    """For a run that had to wait between `decided` and `not_before`: the last reason for that."""
    started: TimeNs | None = None
    finished: TimeNs | None = None
    exit_code: int | None = None
    """The exit status of the process; 128 + signal if a signal ended it. The http executor writes the HTTP status to
    the output instead."""
    error: str = ""
    """Why the execution failed, if no exit code says so: it could not start, ran out of memory, or was lost."""
    ended_by: str = ""
    """The user who killed the execution, or cancelled it while it waited."""
    epoch: int = 0
    """The term of the leader that created the execution."""
    spool: str = ""
    """The id of the node's spool (result directory) for which the dispatch is valid. It is empty until that is sent."""
    env: dict[str, str] = {}
    """The variables given by its trigger or schedule, and the job's parameters."""
    origin: TriggerOrigin | None = None
    """Details of its trigger; None for a fire of the schedule."""
    retry_of: str = ""
    """For a retry on another node: the node of the previous attempt."""
    output_size: int = 0
    """The number of bytes written."""
    output_sha256: str = ""
    """The digest of all bytes written, in hex; empty while it runs."""
    return_data: str = ""
    """Data that the job returned in addition to its output, as JSON, or empty."""
    files_size: int = 0
    """The size of the archive with the files that the job has left, or 0."""
    usage: Usage | None = None
    check: CheckStatus = CheckStatus.NONE
    """The Nagios status. It is empty if the job is not a monitoring check."""
    last: TimeNs = 0
    count: int = 1
    concurrency_group: str = ""
    """The concurrency group in which the run holds a slot while it is in flight."""
    replaced: tuple[str, ...] = ()
    """States that a later result replaced, oldest first: `lost at <ns>: <error>`."""
    reported: str = ""
    """The id that the host gave to an external run. `node` then names the host, which need not be a member."""
    makes_up_for: int = 0
    """If an external run was reported late, the `run_id` of the missed fire that it replaces in the history."""
    obstacle: ReasonDetails | None = None
    """The details of its `reason`, which `error` has in words. Releases up to 0.2.0 only write the words."""
    output_marks: bytes = b""
    """When the lines of its output were written, as encoded `OutputMarks`. Empty if that is unknown."""
    declined: tuple[Declined, ...] = ()
    """The nodes that had this attempt before `node` and could not start it, in that order."""
    approval: RunApproval | None = None
    work: int = 0
    """In the first attempts of a run on several nodes, a checksum of the executor and options that it began with."""
    limits: SlotLimits | None = None
    drained_nodes: tuple[str, ...] = ()
    """In one execution of a run: the nodes that the run has left out, because they were drained when it began."""
    steps: ChainRecord | None = None
    """Only the run of a chain has this, once it has begun. It is one execution without a node."""

    @property
    def key(self) -> ExecutionKey:
        return ExecutionKey(self.job, self.run_id, self.attempt, self.node)

    @property
    def id(self) -> str:
        """`{run_id}-{attempt}-{node}`, or `{run_id}-0` for a fire that did not run."""
        return execution_id(self.run_id, self.attempt, self.node)

    @property
    def archive(self) -> Archive | None:
        return Archive(self.run_id, self.attempt, self.node, self.files_size) if self.files_size else None

    @property
    def without_details(self) -> Execution:
        """The execution without the details of its result, for a store that has no room for them."""
        return replace(
            self,
            error="",
            ended_by="",
            spool="",
            output_sha256="",
            return_data="",
            files_size=0,
            usage=None,
            replaced=(),
            obstacle=None,
            output_marks=b"",
            declined=(),
            work=0,
        )

    @property
    def trigger_type(self) -> str:
        """The type given with the trigger, or else the trigger's kind."""
        return self.origin.type if self.origin is not None and self.origin.type else self.trigger.value

    @property
    def chain(self) -> ChainContext:
        """The run's place in its chain. A run that no parent has started begins one."""
        if self.origin is not None and self.origin.chain is not None:
            return self.origin.chain
        if self.trigger is Trigger.BACKFILL:
            return ChainContext(self.fire, past_time=self.fire, backfill=self.job)
        parents = () if self.origin is None else self.origin.parents  # Releases up to 0.3.0 only store these.
        by_hand = self.trigger in USER_TRIGGERS
        return ChainContext(
            self.fire, {parent.job: parent.run_id for parent in parents}, by_hand=by_hand, lateness=self.lateness
        )

    @property
    def shared(self) -> SharedContext | None:
        """What the run has got from the earlier steps of its chain."""
        return None if self.origin is None or self.origin.chain is None else self.origin.chain.shared

    @property
    def only(self) -> NodeFilter | None:
        """What narrows the job's tags for this run: its own request, or the one that has started its chain."""
        if self.origin is None:
            return None
        inherited = self.shared and self.shared.only
        return self.origin.only or (inherited if inherited and self.job not in inherited.exempt else None)

    @property
    def named_nodes(self) -> tuple[str, ...]:
        """The nodes that the request for this run has named. Each of them gets an outcome."""
        return self.origin.only.nodes if self.origin is not None and self.origin.only is not None else ()

    @property
    def follows_step(self) -> bool:
        """Whether this is a step's part in a run of its chain."""
        shared = self.shared
        return shared is not None and (shared.run_id != 0 or self.trigger is Trigger.PARENT)

    @property
    def start(self) -> ChainStart:
        """For the run of a chain, how it begins."""
        return (self.origin and self.origin.chain and self.origin.chain.start) or _AT_FIRST_STEP

    @property
    def scheduled_time(self) -> TimeNs:
        """The time that the run works for: `fire`, except in a rerun and in the steps after a rerun or a backfill."""
        if self.origin is None:
            return self.fire
        chain = self.chain
        return chain.past_time or (chain.shared and chain.shared.time) or self.fire

    @property
    def chain_time(self) -> TimeNs:
        """The scheduled time of the chain's first step."""
        return self.fire if self.origin is None else self.chain.time

    @property
    def is_for_past(self) -> bool:
        """Whether the run is a rerun or part of a backfill, or a step after one of these."""
        return self.origin is not None and self.chain.past_time != 0

    def has_values_of(self, other: Execution) -> bool:
        """A variable that only one of them has says nothing: the record of a skipped fire has none, and parameters come
        and go."""
        return all(self.env.get(name, value) == value for name, value in other.env.items())

    @property
    def rerun_of(self) -> int:
        """The `run_id` of the run that this one repeats, or 0."""
        return 0 if self.origin is None else self.origin.rerun_of

    @property
    def delay(self) -> DurationNs | None:
        """How late the run started. It is None before the start, for retries, for backfills of past fires, and for
        the later nodes of a rollout."""
        if self.attempt != 1 or self.started is None or self.trigger is Trigger.BACKFILL:
            return None
        if self.waited_for == Reason.ROLLOUT:
            return None
        return max(self.started - (self.due or self.run_id), 0)

    @property
    def due(self) -> TimeNs:
        """When the run should have started: at its nominal time, or when it was approved."""
        return self.fire if self.approval is None else max(self.fire, self.approval.at)

    @property
    def lateness(self) -> DurationNs:
        """How late the fire was that this run or its chain catches up, or 0. Waiting for earlier runs doesn't count."""
        if self.trigger is not Trigger.SCHEDULE:
            return self.origin.chain.lateness if self.origin is not None and self.origin.chain is not None else 0
        if self.decided - self.fire < SECOND and self.waited_for not in CATCH_UP_REASONS:
            return 0
        return 0 if self.attempt > 1 else (self.not_before if self.waited_for else self.decided) - self.fire

    @property
    def start_delay(self) -> DurationNs | None:
        """The delay of a scheduled run. None for runs that something else has triggered."""
        return self.delay if self.trigger is Trigger.SCHEDULE else None

    @property
    def success(self) -> bool:
        return self.state is ExecutionState.SUCCESS

    @property
    def is_planned(self) -> bool:
        """Whether the run was requested for a future time."""
        return self.origin is not None and 0 < self.origin.asked < self.fire

    @property
    def is_recalled(self) -> bool:
        """Whether the node had already run this execution, and only remembered its final state."""
        return self.error.startswith(RECALLED_ERROR)

    @property
    def deadline(self) -> TimeNs:
        """When a run that `is_waiting` gives up, or 0 if it waits without a limit."""
        return self.not_before

    @property
    def released_at(self) -> TimeNs:
        """When an attempt may be dispatched: after a retry's delay, after its run's wait, or else at once."""
        return self.not_before or self.decided

    @property
    def was_sent(self) -> bool:
        """Whether the leader has sent the dispatch to the node."""
        return bool(self.spool)

    @property
    def is_unsent(self) -> bool:
        """Whether the dispatch has yet to be sent, because the node was not connected when the leader chose it."""
        return self.state is ExecutionState.DISPATCHED and not self.spool

    @property
    def is_excused(self) -> bool:
        """Whether its node is gone, so that it doesn't count for the run's outcome."""
        return self.reason == Reason.NODE_GONE

    @property
    def counts_as_missed(self) -> bool:
        """Whether the job should have run but did not: no suitable node was available, or it was too late."""
        if self.state is ExecutionState.MISSED:
            return self.reason != Reason.SUPERSEDED
        return self.state is ExecutionState.SKIPPED and self.reason in _MISSED_REASONS

    @property
    def should_have_run(self) -> bool:
        """Whether the fire was missed, or skipped for a reason that counts as that."""
        return self.state is ExecutionState.MISSED or self.counts_as_missed

    @property
    def is_waiting(self) -> bool:
        """Whether this is the placeholder of a run that waits for its turn or for a node, and has no node yet."""
        return self.state is ExecutionState.QUEUED and not self.attempt

    @property
    def awaits_slot(self) -> bool:
        """Whether the execution has its node, and waits for its turn in a rollout or for a group's slot there."""
        is_queued = self.state is ExecutionState.QUEUED and self.attempt > 0
        return is_queued and self.reason in (Reason.ROLLOUT, Reason.GROUP_FULL)

    @property
    def occupies_node_slots(self) -> bool:
        """Whether it counts in its `node_groups`. A retry keeps the slots, unless it goes to another node."""
        return not self.state.is_final and (self.was_sent or (self.attempt > 1 and not self.retry_of))

    @property
    def node_groups(self) -> tuple[str, ...]:
        return () if self.limits is None else self.limits.groups

    @property
    def is_held(self) -> bool:
        """Whether this is the placeholder of a run that a pause or an exclusion has held back, within its window."""
        return self.reason in (Reason.PAUSED, Reason.EXCLUDED) and self.deadline > 0 and self.is_waiting

    @property
    def takes_turn(self) -> bool:
        """Whether this is the placeholder of a run that was held back, or waits for late runs."""
        return self.reason == Reason.CATCHING_UP or self.is_held

    @property
    def has_output_size(self) -> bool:
        """Whether `output_size` is known. It comes with the result, which a lost execution has never sent."""
        return self.state.is_final and self.state is not ExecutionState.LOST

    @property
    def awaits_approval(self) -> bool:
        return self.approval is not None and not self.approval.at and self.is_waiting


def execution_id(run_id: int, attempt: int, node: str) -> str:
    """Return the id that users see. It is unique within a job."""
    return f"{run_id}-{attempt}-{node}" if node else f"{run_id}-{attempt}"


def parse_execution_id(text: str) -> tuple[int, int, str]:
    """Return (run_id, attempt, node) of an id made by `execution_id`. Raises ValueError for anything else."""
    run_id, _, rest = text.partition("-")
    attempt, _, node = rest.partition("-")
    has_numbers = re.fullmatch("[0-9]{1,19}", run_id) and re.fullmatch("[0-9]{1,9}", attempt)
    if not has_numbers or int(run_id) >= 1 << 63:
        raise ValueError(f"not an execution id: {text[:80]!r}; it is <group>-<attempt>-<node>")
    return int(run_id), int(attempt), node


class OutputChunk(msgspec.Struct, frozen=True, gc=False):
    """A piece of an execution's output; `offset` counts bytes from the first byte of the output."""

    job: str
    run_id: int = msgspec.field(name="group")
    attempt: int
    node: str
    offset: int
    data: bytes

    @property
    def key(self) -> ExecutionKey:
        return ExecutionKey(self.job, self.run_id, self.attempt, self.node)
