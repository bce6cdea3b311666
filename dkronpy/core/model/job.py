"""A job's definition, and its validation. What changes with every run is in `job_state.py`.

Dkron and dsari are the schedulers whose jobs dkronpy accepts. `docs/develop/extending.md` says how to add a field."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from enum import StrEnum
from typing import Annotated, Any, Final, cast

import msgspec
from msgspec.structs import replace
from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, WithJsonSchema

from dkronpy.client.short_form import MAX_STEPS
from dkronpy.core.model.calendar import Blackouts
from dkronpy.core.model.dependency import MAX_PARENTS, Dependency, Parent, RequiredParents, StepCondition
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import NotifySettings
from dkronpy.core.model.parameter import Parameter, find_parameter_problems
from dkronpy.core.model.retention import JobRetention
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.model.runs.chain_record import ChainStep
from dkronpy.core.options.executors import EXTERNAL_EXECUTOR, needs_this_release
from dkronpy.core.options.hidden_options import hidden_executor_options, mask_hidden_options
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.options.strict import is_unsafe_in_last_release
from dkronpy.core.values.document import READ_ONLY, Document
from dkronpy.core.values.fields import (
    CHOICE,
    MAX_MAP_ENTRIES,
    Duration,
    Env,
    GroupName,
    List,
    LongText,
    MapKey,
    Name,
    Seconds,
    SpecError,
    Text,
    TextMap,
    Time,
    ValueMap,
    WholeSeconds,
    check_name,
    parse_document,
)
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND, DurationNs, TimeNs

MAX_RETRIES: Final = 100
MAX_QUEUED_RUNS: Final = 1000
MAX_SCHEDULES: Final = 20
MAX_CONCURRENCY_GROUPS: Final = 10
MIN_DEFAULT_WINDOW_NS: Final = MINUTE
MAX_DEFAULT_WINDOW_NS: Final = 12 * HOUR
TIMING_FIELDS: Final = (
    "timezone", "schedule", "schedules", "spread", "calendars", "blackouts", "hash", "hash_id", "starts_at",
    "expires_at",
)  # fmt: skip
"""The fields that decide when a job fires."""
_FIELDS_WITHOUT_EFFECT: Final = (
    "since", "same_work_since", "displayname", "notes", "owner", "owner_email", "notify", "grace", "expected",
    "retention", "intended", "applied_set", "empty_concurrency",
)  # fmt: skip
"""The fields that don't change what a run does."""
_STEP_FIELDS: Final = (
    "executor", "executor_config", "tags", "same_node", "rollout", "retries", "processors", "nothing_to_do", "chain",
    "concurrency_groups",
)  # fmt: skip
FENCE_TAG: Final = "dkron_needs_release_0_7"
"""A tag that no node has. The store has it in jobs that the last release would start without heeding a newer field.
Each release needs a name of its own for it, because the last one removes the tag that it knows."""
_FENCE_TAG_OF_0_6: Final = "dkron_needs_release_0_6"
_FENCE_TAG_OF_0_5: Final = "dkron_needs_release"
"""Release 0.5.0 stores this in jobs with `approval` or `same_node`."""


class Concurrency(StrEnum):
    """What happens to a new run while an earlier run of the same job is in flight, no matter what started either."""

    ALLOW = "allow"
    """Start the new run at once. This is the only policy that lets runs of a job overlap."""
    FORBID = "forbid"
    """Skip the new run with the reason `overlap`. A scheduled run waits instead if that run is late or a backfill's."""
    QUEUE_ONE = "queue_one"
    """Start the new run when the earlier one has ended. While it waits, further runs are skipped."""
    QUEUE_NEWEST = "queue_newest"
    """Like `queue_one`, but a triggered run replaces the waiting run. Only scheduled runs are skipped."""
    QUEUE = "queue"
    """Start the new run when all earlier ones have ended. While `queue_limit` runs wait, further runs are skipped."""
    CANCEL_OTHER = "cancel_other"
    """End the earlier run (TERM, then KILL after `kill_grace`), then start the new run. A waiting run is skipped."""
    REPLACE = "replace"
    """Like `cancel_other`, but the earlier one gets KILL at once."""


class CatchupPolicy(StrEnum):
    """Which fires still run when the leader gets to them late, but within the catch-up window."""

    ALL = "all"
    """Every late fire runs, oldest first, unless the cluster stays overloaded for the whole window."""
    LATEST = "latest"
    """Only the newest fire runs. Earlier fires are recorded as missed."""
    NONE = "none"
    """No late fire runs; all are recorded as missed."""


class RetryTarget(StrEnum):
    """Where a retry runs."""

    SAME = "same"
    """On the node of the failed attempt. A lost execution is not retried, so it runs at most once."""
    ANY = "any"
    """On another matching node that has not had the run, unless the job runs on all of them. A lost execution is
    retried too, so the job may run twice."""


class HashMethod(StrEnum):
    """How pseudo-random values, such as that of `H` in a cron field, are derived from the job's name."""

    INDEPENDENT = "independent"
    """Each cron field is hashed separately, so every combination of values is possible."""
    DSARI = "dsari"
    """The job fires exactly when dsari would. Seconds come last in six cron fields and are hashed with five, and
    shortcuts such as `@daily` are hashed too."""


class Catchup(Document, frozen=True, gc=False, omit_defaults=True):
    """How late a fire may run, and which of the late fires do."""

    window: Seconds | None = None
    """How late a fire may start before it is missed. Retries and queued runs only wait this long for a blackout to
    end. The default is half the time to the next fire, from 1 minute to 12 hours. One-time jobs get the 12 hours."""
    policy: Annotated[CatchupPolicy, CHOICE] = CatchupPolicy.ALL
    """Which late fires run. A delay of up to a second counts as on time."""

    @property
    def shortest_window(self) -> DurationNs:
        """The window that every fire has at least. `catchup_window` returns that of a certain fire."""
        return MIN_DEFAULT_WINDOW_NS if self.window is None else self.window

    @property
    def longest_window(self) -> DurationNs:
        """The window of a fire that no other follows."""
        return MAX_DEFAULT_WINDOW_NS if self.window is None else self.window


class RetryPolicy(Document, frozen=True, gc=False, omit_defaults=True):
    """The wait before attempt n+1 is `initial * factor**(n-1)`, but it doesn't grow beyond `maximum`."""

    initial: Seconds = SECOND
    """The delay before the first retry."""
    factor: Annotated[float, Field(ge=1, le=100)] = 2.0
    """Each further delay is multiplied by this number."""
    maximum: Seconds = 300 * SECOND
    """The length at which delays stop growing. If `initial` is longer, every delay is `initial`."""
    on: Annotated[RetryTarget, CHOICE] = RetryTarget.SAME
    """Where a retry runs."""

    def delay_after(self, attempt: int) -> DurationNs:
        # The limits on the base and the exponent keep the power within the range of a float.
        grown = self.initial * min(self.factor, 100.0) ** min(attempt - 1, 60)
        return max(int(min(grown, self.maximum)), self.initial)


class ScheduleEntry(Document, frozen=True, gc=False, omit_defaults=True):
    """One of several schedules of a job."""

    schedule: Annotated[str, Field(min_length=1)]
    """A schedule in any format."""
    timezone: Text = ""
    """An IANA time zone. The default is the job's zone."""
    env: Env = {}
    """Environment variables for the runs of this schedule."""

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        return {"schedule": data} if isinstance(data, str) else data


class ApprovalPolicy(Document, frozen=True, gc=False, omit_defaults=True):
    """Who has to approve each run. A role's name is short for an object with only `role`."""

    role: Name
    """The role whose holders may approve or reject a run. It must cover the job. Administrators always may."""
    timeout: Duration = DAY
    """How long a run waits for an answer. After that, it is missed."""

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        return {"role": data} if isinstance(data, str) else data

    def check(self) -> None:
        if self.timeout < SECOND:
            raise ValueError("timeout must be at least 1s")


def _deduplicate(names: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(names))


def _validate_expiry(expires: TimeNs | None, info: ValidationInfo) -> TimeNs | None:
    starts = info.data.get("starts_at")
    if expires is not None and starts is not None and starts >= expires:
        raise ValueError("must be later than starts_at")
    return expires


def _check_chain_name(name: str) -> str:
    return name and check_name(name)


def _as_list(value: Any) -> Any:
    return [value] if isinstance(value, (int, str)) else value


def _allow_if_empty(value: Any) -> Any:
    return Concurrency.ALLOW if value == "" else value


CUTOVER_CATCHUP_WINDOW_NS: Final = 86_400 * SECOND
"""A fire that has waited for a cutover still runs this late, even if the job's catch-up window is shorter."""


class CutoverMarker(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Marks a revision that only applies during a cutover, while the job moves to or from another scheduler."""

    open: bool = False
    """Whether it is still unknown which scheduler runs the fires. They wait until a later revision settles that."""
    elsewhere: tuple[str, ...] = ()
    """The nodes on which the other scheduler runs these fires."""
    would_overlap: bool = False
    """Whether these fires are skipped, because their late runs could overlap with the other scheduler's next run."""


class Job(Document, frozen=True, gc=False, omit_defaults=True):
    """One revision of a job's definition."""

    name: Name
    """The job's unique name: up to 64 lower-case letters (of any alphabet), digits, `_` and `-`."""
    since: Annotated[TimeNs, READ_ONLY] = 0
    """When this revision took effect. Every edit of the job increases it, so it identifies the revision."""
    created: Annotated[TimeNs, READ_ONLY] = 0
    same_work_since: Annotated[TimeNs, READ_ONLY] = 0
    """The `since` of an earlier revision, if the edits after it have changed nothing that an approval is about."""
    displayname: Text = ""
    """A readable name for the dashboard."""
    timezone: Text = ""
    """The IANA time zone of the schedule, such as `Europe/Berlin`. The default is the cluster's zone."""
    schedule: str = ""
    """When the job runs: a cron expression such as `30 2 * * *`, an interval such as `@every 10s`, an RRULE, or
    `@manually`. It is required unless the job has `schedules`, has parents or is external."""
    schedules: Annotated[List[ScheduleEntry], Field(max_length=MAX_SCHEDULES)] = ()
    """Additional schedules. If several fire at the same instant, the job runs once with all their variables. If they
    give a variable different values, each of those gets a run of its own."""
    spread: WholeSeconds = 0
    """Delays every fire by a fixed time of up to this duration. The delay is derived from the job's name."""
    calendars: Annotated[List[Name], Field(max_length=MAX_SCHEDULES), AfterValidator(_deduplicate)] = ()
    """Names of calendars that exclude fires, in addition to those that apply to all jobs."""
    blackouts: Blackouts = ()
    """Periods when the job does not run. Each has a `start` and an `end`, or a `schedule` and a `duration`."""
    hash: Annotated[HashMethod, CHOICE] = HashMethod.INDEPENDENT
    """How `H` in a schedule is derived from the job's name."""
    hash_id: Text = ""
    """Replaces the name as the input for hashed schedules and `spread`. A rename sets it to the old name, so that the
    job keeps its times."""
    owner: Text = ""
    """The person or team responsible for the job."""
    owner_email: Text = ""
    """The address that receives notifications for the channel `owner`."""
    disabled: bool = False
    """Turns the schedule off, and skips the fires that are waiting. You can still run the job manually."""
    shadow: bool = False
    """Records when and where the job would run, but starts nothing and notifies nobody. Turning it on ends the job's
    outage and backfill. If you omit this field, the stored value is kept."""
    tags: TextMap = {}
    """The tags that a node must have to run the job. `role: web` picks every node with the tag `role=web`, and
    `role: "web:2"` picks two of them. Without tags, the job runs on one node. If it has parents, it gets their tags
    with the count 1."""
    every_node: bool | None = None
    """Runs a job without tags on every node instead of one. If you omit this field, a job that runs on every node keeps
    doing so."""
    same_node: bool = False
    """Runs the job on each node where its parent's run has ended as required, and waits for one that is away. A run
    that you start by hand gets the node where the parent ran last. The job needs exactly one parent, or `on`."""
    rollout: Rollout | None = None
    """Lets the nodes of a run take turns, in the order of their names. Runs that overlap share the slots. A run keeps
    the values that it began with. If you omit this field, the stored value is kept: `null` removes it."""
    metadata: ValueMap = {}
    """Your own labels, for filters and folders. The dashboard shows URLs as links."""
    retries: Annotated[int, Field(ge=0, le=MAX_RETRIES)] = 0
    """How many times a failed or timed-out execution is retried. A run that succeeds on a retry is a success."""
    retry: RetryPolicy = RetryPolicy()
    """The backoff between attempts, and where retries run."""
    parent_job: Text = ""
    """Runs the job after each success of the named job, as in Dkron. `depends_on` can name several parents."""
    depends_on: Dependency | None = None
    """The parents whose runs start the job, instead of `parent_job` or a schedule."""
    approval: ApprovalPolicy | None = None
    """Makes each run wait until a person approves it, whatever has started it. An edit that changes what
    would run ends such runs. If you omit this field, the stored value is kept: `null` removes it."""
    chain: Annotated[str, AfterValidator(_check_chain_name)] = ""
    """The chain of which the job is a step. `steps` in a file sets it. If you omit this field, the job keeps it, and
    also `first_step`, `on` and `undoes`."""
    steps: Annotated[List[Name], Field(max_length=MAX_STEPS)] = ()
    """Makes the job a chain of these jobs. In a file, write the steps themselves. If you omit this field, a chain keeps
    its steps."""
    first_step: bool = False
    """Whether the job begins its chain, and gets the data and files of the chain's parents."""
    undoes: Annotated[List[Name], Field(max_length=MAX_STEPS), BeforeValidator(_as_list)] = ()
    """The earlier step, or several, whose work this one takes back. Once it has run, a rerun repeats them."""
    on: Annotated[StepCondition, CHOICE] = StepCondition.SUCCESS
    """When a step runs: after its parents' `success`, after the `failure` of any earlier step, or `always`."""
    nothing_to_do: Annotated[
        List[Annotated[int, Field(ge=1, le=255)]],
        Field(max_length=255),
        BeforeValidator(_as_list, json_schema_input_type=int | list[int]),
    ] = ()
    """The exit code, or several, with which the job says that it has found nothing to do. Such a run succeeds, but the
    jobs that follow its success don't run."""
    processors: Annotated[dict[MapKey, ValueMap], Field(max_length=MAX_MAP_ENTRIES)] = {}
    """What happens to the output of each execution: the options of `log`, `files`, `syslog`, `fluent`, `elasticsearch`,
    `email` and `slack`."""
    concurrency: Annotated[
        Concurrency,
        CHOICE,
        BeforeValidator(_allow_if_empty),
        WithJsonSchema({"type": "string", "enum": [*Concurrency, ""]}),
    ] = Concurrency.ALLOW
    """What happens when a run is due while an earlier run is still active. An empty value means `allow`."""
    executor: Text = ""
    """What runs the job: `shell`, `http` or another name from `dkron executor list`. With `external`, another scheduler
    runs the job and reports the results."""
    executor_config: ValueMap = {}
    """The executor's options, which `dkron executor show NAME` lists. The API returns all values as strings."""
    ephemeral: bool = False
    """Deletes the job and its delayed runs after its first success. The setting `retention-ephemeral` says how long its
    history stays. A job that has dependents or comes from a directory stays, but fires no more. A new one-time schedule
    always fires."""
    starts_at: Time = None
    """The earliest time at which the schedule fires."""
    expires_at: Annotated[Time, AfterValidator(_validate_expiry)] = None
    """The latest time at which the schedule fires. A date needs a time of day."""
    catchup: Catchup = Catchup()
    """What happens to fires that could not start on time, for example because the cluster was down."""
    queue_limit: Annotated[int, Field(ge=1, le=MAX_QUEUED_RUNS)] = 100
    """How many of the job's runs may wait at a time. Further runs are skipped."""
    concurrency_groups: Annotated[List[GroupName], Field(max_length=MAX_CONCURRENCY_GROUPS)] = ()
    """Limits shared with other jobs. A run waits for a slot in any one of these groups, and holds it until its last
    retry has ended. On each node, it also needs a slot in every group that counts for each node. The groups must
    exist."""
    priority: Annotated[int, Field(ge=-100, le=100)] = 0
    """Runs with the highest priority go first when they wait for a concurrency group, or when the cluster is behind."""
    wait_for_target: Seconds = 0
    """How long a run waits for a node with the job's tags. With `0s`, it waits as long as `catchup` allows, and is
    skipped at once if no such node is expected back."""
    retention: JobRetention = JobRetention()
    """How much of the job's history is kept. Each limit defaults to the servers' setting, and can be `none`."""
    notify: NotifySettings = NotifySettings()
    """Who is notified about the job, and of which events. A list of channels is short for `to`."""
    grace: Seconds = 60 * SECOND
    """How late a run may start before that counts as a failure. For an external job: how late it may report."""
    expected: Seconds = 0
    """How long a run may take before an alert is sent. With `0s`, the limit is derived from earlier runs."""
    parameters: Annotated[List[Parameter], Field(max_length=MAX_MAP_ENTRIES)] = ()
    """Typed inputs that a trigger can set. Runs receive them as environment variables."""
    notes: LongText = ""
    """A runbook in Markdown, such as what to do when the job fails. The dashboard shows it."""
    intended: Annotated[List[Text], Field(max_length=MAX_MAP_ENTRIES)] = ()
    """Turns warnings off: `no_node`, or the field that a warning names, such as `schedule`."""
    source: Annotated[str, READ_ONLY] = ""
    """The directory on the servers that defines the job; empty if there is none. Only its files can change the job."""
    removed_from: Annotated[str, READ_ONLY] = ""
    """The directory on the servers from which the job was removed; empty if there is none. The job has been disabled
    since `updated_at`."""
    applied_set: Annotated[str, READ_ONLY] = ""
    """The set that has applied the job, and may prune it; empty if there is none. Other edits keep it."""
    pruned: Annotated[bool, READ_ONLY] = False
    """Whether the job is disabled because its set was applied without it."""
    empty_concurrency: Annotated[bool, READ_ONLY] = False
    """Whether `concurrency` was written as "". Terraform plans a change unless it reads that back, and earlier releases
    can't read it from the store."""
    private_parents: Annotated[tuple[str, ...], READ_ONLY] = ()
    """The parents and steps whose output the author of this revision may not read. The job gets nothing of theirs."""
    version: Annotated[tuple[ChainStep, ...], READ_ONLY] = ()
    """The `steps` as new runs get them. `chain_version.py` explains it."""
    stamped: Annotated[TimeNs, READ_ONLY] = 0
    retired_by: Annotated[str, READ_ONLY] = ""
    """Who has removed this step or chain. The leader deletes it when no run needs it."""
    handover: Annotated[CutoverMarker | None, READ_ONLY] = None
    stored_disabled: Annotated[bool, READ_ONLY] = False
    """Only in records up to 0.4.0, which store shadows and jobs that await a cutover as if they were disabled."""

    def __post_init__(self) -> None:
        if self.stored_disabled:
            msgspec.structs.force_setattr(self, "disabled", False)
            msgspec.structs.force_setattr(self, "stored_disabled", False)
        if _FENCE_TAG_OF_0_6 in self.tags:
            self._remove_tag(_FENCE_TAG_OF_0_6)
        # A fence stays if an older server has dropped its field in an edit, so that the job doesn't run without it.
        if _FENCE_TAG_OF_0_5 in self.tags and (self.same_node or self.approval is not None):
            self._remove_tag(_FENCE_TAG_OF_0_5)
        if FENCE_TAG in self.tags and self.is_fenced:
            self._remove_tag(FENCE_TAG)

    def _remove_tag(self, tag: str) -> None:
        msgspec.structs.force_setattr(self, "tags", {name: value for name, value in self.tags.items() if name != tag})

    @property
    def is_fenced(self) -> bool:
        """Whether the job has a field that the last release must not ignore, and so is stored with `FENCE_TAG`."""
        executor, config = self.executor, self.executor_config
        return bool(self.steps) or needs_this_release(executor, config) or is_unsafe_in_last_release(executor, config)

    @property
    def revision(self) -> TimeNs:
        """Identifies what the job does, for approvals."""
        return self.same_work_since or self.since

    @property
    def stamp(self) -> TimeNs:
        """Identifies what a step does in a run of its chain."""
        return self.stamped or self.created

    @property
    def chain_name(self) -> str:
        """The chain that the job is, or of which it is a step; empty for other jobs."""
        return self.name if self.steps else self.chain

    @property
    def is_later_step(self) -> bool:
        return bool(self.chain) and not self.first_step

    @property
    def is_handler(self) -> bool:
        return self.on is not StepCondition.SUCCESS

    @property
    def awaits_cutover(self) -> bool:
        return self.handover is not None and self.handover.open

    @property
    def is_scheduled(self) -> bool:
        """Whether the leader follows the job's schedule."""
        return not (self.disabled or self.parent_job or self.depends_on is not None or self.awaits_cutover)

    @property
    def runs_on_every_node(self) -> bool:
        """`every_node` is None in jobs from Dkron's route and from earlier releases, for which no tags mean all."""
        return not (self.tags or self.is_external or self.steps) and self.every_node is not False

    @property
    def runs_only_on_request(self) -> bool:
        """Whether the job has neither a schedule nor parents."""
        return not (self.schedules or self.parents) and self.schedule.strip().lower() in ("", "@manually")

    def is_in_period(self, time: TimeNs) -> bool:
        """Return whether a time lies between the job's `starts_at` and `expires_at`."""
        has_begun = self.starts_at is None or time >= self.starts_at
        return has_begun and not self.has_expired(time)

    def has_expired(self, time: TimeNs) -> bool:
        return self.expires_at is not None and time > self.expires_at

    def to_document(self, before: Job | None = None) -> dict[str, Any]:
        """Return the definition without secret options, but mark the secrets that differ from those in `before`."""
        document = super().to_document()
        document["every_node"] = self.runs_on_every_node
        if self.processors or hidden_executor_options(self.executor, self.executor_config):
            document.update(mask_hidden_options(self, before or self))
        if self.empty_concurrency:
            document["concurrency"] = ""
        return document

    @property
    def is_external(self) -> bool:
        return self.executor == EXTERNAL_EXECUTOR

    @property
    def may_overlap(self) -> bool:
        return self.concurrency is Concurrency.ALLOW

    @property
    def dsari_name(self) -> str:
        """The job's name in dsari. It is empty if the job is not from dsari or has kept its name."""
        return self.hash_id if self.hash is HashMethod.DSARI else ""

    @property
    def dependency(self) -> Dependency | None:
        """The parents and how their runs start this job; None if it has no parents."""
        if self.parent_job:
            return Dependency((Parent(self.parent_job),))
        if self.is_later_step and self.depends_on is not None and self.depends_on.require is RequiredParents.ANY:
            return replace(self.depends_on, require=RequiredParents.ALL)  # A step has one record in a chain's run.
        return self.depends_on

    @property
    def parents(self) -> tuple[str, ...]:
        if self.parent_job:
            return (self.parent_job,)
        return self.depends_on.names if self.depends_on else ()


def parse_job(data: object, extra_checks: Callable[[Job], Iterable[tuple[str, str]]] = lambda _: ()) -> Job:
    """Read a definition from a decoded JSON object. Raises SpecError with every problem.

    Schedules, tag counts and executor options are not checked here. The caller can do so in `extra_checks`, which
    returns (field, message) pairs."""
    data, errors = options_as_text(data)
    invalid_fields: set[str] = set()
    try:
        job = parse_document(Job, data)
    except SpecError as error:
        errors = [*error.errors, *errors]
        if not isinstance(data, dict):
            raise SpecError(errors) from None
        # Continue with defaults for the invalid fields, so that the user gets all problems in one response.
        invalid_fields = {field.partition(".")[0] for field, _ in error.errors}
        valid_data = {key: value for key, value in cast("dict[str, Any]", data).items() if key not in invalid_fields}
        job = parse_document(Job, {"name": "unnamed", **valid_data})
    # Each of these fields can replace `schedule`. If one was dropped above, a missing schedule is no further mistake.
    schedule_optional = not invalid_fields.isdisjoint(("schedules", "parent_job", "depends_on", "executor"))
    problems = [*_find_conflicts(job, schedule_optional=schedule_optional), *extra_checks(job)]
    errors += [(field, message) for field, message in problems if field.partition(".")[0] not in invalid_fields]
    if errors:
        raise SpecError(errors)
    if job.first_step and job.schedule:
        job = replace(job, schedule="") if job.runs_only_on_request else job
    if (job.tags or job.steps) and job.every_node is not None:
        job = replace(job, every_node=None)
    if isinstance(data, dict) and data.get("concurrency") == "":
        return replace(job, empty_concurrency=True)
    return job


def keep_revision(job: Job, old: Job | None) -> Job:
    """Return an edited job with the `revision` of the `old` one, if the edit leaves its approvals valid."""
    if old is None or not (job.approval or job.chain or old.approval):
        return replace(job, same_work_since=0) if job.same_work_since else job
    unchanged = {field: getattr(old, field) for field in _FIELDS_WITHOUT_EFFECT}
    is_same = replace(job, **unchanged, chain=job.chain and old.chain, stamped=old.stamped) == old
    return replace(job, same_work_since=old.revision if is_same else 0)


def tried_definition(state: JobState) -> Job | None:
    """Return the unsaved definition that a trial runs, or None if this is the state of a job."""
    return msgspec.json.decode(state.trial, type=Job) if state.trial else None


def _find_conflicts(job: Job, *, schedule_optional: bool) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each field that conflicts with another."""
    if job.is_external:
        parents = "parent_job" if job.parent_job else "depends_on"
        for field in (parents, "retries", "concurrency_groups", "approval", "nothing_to_do", "rollout"):
            if getattr(job, field):
                yield field, "can't be used with the executor external: dkronpy doesn't start the job"
    elif not (schedule_optional or job.schedule or job.schedules or job.parents or job.chain):
        yield "schedule", "is missing: write one such as @every 10s or 0 30 2 * * *, or name a parent_job"
    if job.parent_job and job.depends_on is not None:
        yield "depends_on", "can't be combined with parent_job: set parent_job to null, and name all parents here"
    if len(job.parents) > MAX_PARENTS and not job.chain:
        yield "depends_on.parents", f"can have at most {MAX_PARENTS} items, except in a step of a chain"
    for field in _STEP_FIELDS if job.steps else ():
        if getattr(job, field):
            yield field, "is for the steps of a chain, which runs nothing itself: change those, or apply its file"
    if job.undoes and not job.is_later_step:
        yield "undoes", "is for a step after others: make it one of steps, or remove the field"
    if job.same_node and len(job.parents) != 1 and not (job.is_handler or job.first_step):
        yield "same_node", "needs exactly one parent: name it in depends_on, or choose the node with tags"
    if job.is_handler and not (job.is_later_step and job.parents):
        yield "on", f"{job.on} is for a step after others: make it one of steps, or write it in depends_on"
    if job.first_step and not job.chain:
        yield "first_step", "needs a chain: name it in chain"
    if job.chain and job.is_external:
        yield "executor", "a step can't be external: make it a job of its own, and name it in the chain's depends_on"
    if job.same_node and job.retry.on is RetryTarget.ANY:
        yield "retry.on", "can't be any with same_node: remove one of them"
    if job.parameters:  # A step gets its chain's values: see `graph_checks.py`.
        needs_defaults = not (job.chain or replace(job, schedules=()).runs_only_on_request)
        envs = [entry.env for entry in job.schedules]
        yield from find_parameter_problems(job.parameters, needs_defaults=needs_defaults, schedule_envs=envs)


class Edit(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A change to a job's definition by the user `by` at the time `since`. `job` is None if the job was deleted."""

    since: TimeNs
    by: str = ""
    job: Job | None = None
    restored: JobState | None = None
    """The job's counters, if the edit restores it from a backup."""
    dependents: int = 0
    """The number of a new job's dependent jobs that are written right after it. Its fires wait for them."""


def count_dependents(jobs: Iterable[Job]) -> Counter[str]:
    """Return how many of these jobs each parent has."""
    return Counter(parent for job in jobs for parent in job.parents)
