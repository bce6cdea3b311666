"""A job's definition and its state, as the store keeps them.

The definition (`Job`) changes only when a user edits the job. The state (`JobState`) changes with every run, and only
the leader writes it. They are separate records, so runs never conflict with edits.

To add a field to jobs, add it to `Job` with its type, default and description, then run `.ci/shapes.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from enum import StrEnum
from typing import Annotated, Any, Final, cast

import msgspec
from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, WithJsonSchema

from dkronpy.core.model.alert_state import Pace, Told
from dkronpy.core.model.calendar import Blackouts
from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.outage import Flapping, Notify, Outage
from dkronpy.core.model.parameter import Parameter, faults
from dkronpy.core.model.records import BackfillProgress
from dkronpy.core.model.retention import Kept
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.model.runs.figures import Figures, RunMark
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.options.executors import BUILT_IN, EXTERNAL
from dkronpy.core.options.hidden_options import shown_options
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.values.document import READ_ONLY, Document
from dkronpy.core.values.fields import (
    CHOICE,
    MAX_ENTRIES,
    Env,
    GroupName,
    Key,
    List,
    LongText,
    Name,
    Seconds,
    SpecError,
    Text,
    Texts,
    Time,
    Values,
    WholeSeconds,
    validated,
)
from dkronpy.core.values.units import SECOND

MAX_RETRIES: Final = 100
MAX_QUEUE: Final = 1000
MAX_SCHEDULES: Final = 20
"""The most entries in `schedules`."""
MAX_GROUPS: Final = 10
"""The most entries in `concurrency_groups`."""
TIMING: Final = (
    "timezone", "schedule", "schedules", "spread", "calendars", "blackouts", "hash", "hash_id", "starts_at",
    "expires_at",
)  # fmt: skip
"""The fields that decide when a job fires."""


class Concurrency(StrEnum):
    """What happens when a run is due while an earlier run of the same job is in flight. It does not matter what started
    them. Except with `allow`, runs of a job never overlap."""

    ALLOW = "allow"
    """Start it alongside the earlier one."""
    FORBID = "forbid"
    """Skip it, and record the skip with the reason `overlap`. Only a fire waits, for a backfill's run."""
    QUEUE_ONE = "queue_one"
    """Start it when the earlier one has ended. While it waits, further runs are skipped."""
    QUEUE_NEWEST = "queue_newest"
    """Like `queue_one`, but a triggered run replaces the one that waits. Only fires of the schedule are skipped."""
    QUEUE = "queue"
    """Start it when all earlier ones have ended. While `queue_limit` runs wait, further runs are skipped."""
    CANCEL_OTHER = "cancel_other"
    """End the earlier one (TERM, then KILL after its grace period), then start it. A run that already waits is
    skipped."""
    REPLACE = "replace"
    """Like `cancel_other`, but the earlier one gets KILL at once."""


class CatchupPolicy(StrEnum):
    """Which fires run when they are decided late, but within the catch-up window."""

    ALL = "all"
    LATEST = "latest"
    """Only the newest runs; earlier ones are recorded as missed."""
    NONE = "none"
    """No late fire runs; all are recorded as missed."""


class RetryTarget(StrEnum):
    """Where a retry runs."""

    SAME = "same"
    """On the node of the failed attempt. A lost execution is not retried, so it runs at most once."""
    ANY = "any"
    """On any matching node, even if the first node disappeared. The job then runs at least once."""


class Hash(StrEnum):
    """How values such as those of `H` in a schedule are derived from the job's name."""

    INDEPENDENT = "independent"
    """Each field has a digest of its own, so every combination of values is possible."""
    DSARI = "dsari"
    """Values and schedules are exactly those of dsari, to the microsecond."""


class Catchup(Document, frozen=True, gc=False, omit_defaults=True):
    """How late a fire may run, and which of the late fires do."""

    window: Seconds = 60 * SECOND
    policy: Annotated[CatchupPolicy, CHOICE] = CatchupPolicy.ALL


class Retry(Document, frozen=True, gc=False, omit_defaults=True):
    """The wait before attempt n+1 is `initial * factor**(n-1)`, at most `maximum`."""

    initial: Seconds = SECOND
    factor: Annotated[float, Field(ge=1, le=100)] = 2.0
    maximum: Seconds = 300 * SECOND
    on: Annotated[RetryTarget, CHOICE] = RetryTarget.SAME


class ScheduleEntry(Document, frozen=True, gc=False, omit_defaults=True):
    """One of several schedules of a job."""

    schedule: Annotated[str, Field(min_length=1)]
    timezone: Text = ""
    """An IANA name. Empty: the job's zone."""
    env: Env = {}
    """Environment variables for the runs of this schedule."""

    @classmethod
    def expanded(cls, data: Any) -> Any:
        return {"schedule": data} if isinstance(data, str) else data


def _without_repeats(names: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(names))


def _after_start(expires: int | None, info: ValidationInfo) -> int | None:
    starts = info.data.get("starts_at")
    if expires is not None and starts is not None and starts >= expires:
        raise ValueError("must be later than starts_at")
    return expires


def _allow_if_empty(value: Any) -> Any:
    return Concurrency.ALLOW if value == "" else value


class Handover(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Marks a revision that only applies while the job is switched from one scheduler to another."""

    open: bool = False
    """Whether it is still unknown which side runs the fires. They wait, and later revisions decide them."""
    elsewhere: tuple[str, ...] = ()
    """The nodes on which the other scheduler runs these fires."""


class Job(Document, frozen=True, gc=False, omit_defaults=True):
    """One revision of a job's definition."""

    name: Name
    """Lower-case letters (of any script), digits 0-9, `_` and `-`."""
    since: Annotated[int, READ_ONLY] = 0
    """When this revision took effect (ns). Every edit of the job increases it, so it identifies the revision."""
    created: Annotated[int, READ_ONLY] = 0
    displayname: Text = ""
    timezone: Text = ""
    """An IANA name. Empty: the cluster's zone."""
    schedule: str = ""
    """Five or six cron fields, `@every 10s`, `RRULE:...`, ..."""
    schedules: Annotated[List[ScheduleEntry], Field(max_length=MAX_SCHEDULES)] = ()
    """More schedules. The job fires when any of them does."""
    spread: WholeSeconds = 0
    """Delays every fire by the same time, between zero and this duration, that is derived from the job's name. In whole
    seconds."""
    calendars: Annotated[List[Name], Field(max_length=MAX_SCHEDULES), AfterValidator(_without_repeats)] = ()
    """Names of calendars that exclude fires, in addition to those that apply to all jobs."""
    blackouts: Blackouts = ()
    """Times when the job does not run."""
    hash: Annotated[Hash, CHOICE] = Hash.INDEPENDENT
    """How `H` in a schedule is derived from the job's name. `dsari` also reads the whole schedule as dsari does."""
    hash_id: Text = ""
    """Replaces the name where values are derived from it. For example, the name that the job had in another system."""
    owner: Text = ""
    owner_email: Text = ""
    disabled: bool = False
    shadow: bool = False
    """Records when and where the job would run, but starts nothing and tells nobody."""
    tags: Texts = {}
    """The tags that a node must have to run the job. `VALUE:COUNT` picks COUNT of these nodes."""
    metadata: Values = {}
    retries: Annotated[int, Field(ge=0, le=MAX_RETRIES)] = 0
    retry: Retry = Retry()
    parent_job: Text = ""
    """Runs the job after each success of this one. This is Dkron's way to name a single parent; `depends_on` can name
    several."""
    depends_on: Dependency | None = None
    """The parents whose runs start the job, instead of `parent_job` or a schedule."""
    processors: Annotated[dict[Key, Values], Field(max_length=MAX_ENTRIES)] = {}
    """What happens to the output of each execution: the options of `log`, `files`, `syslog`, `fluent`, `elasticsearch`,
    `email` and `slack`."""
    concurrency: Annotated[
        Concurrency,
        CHOICE,
        BeforeValidator(_allow_if_empty),
        WithJsonSchema({"type": "string", "enum": [*Concurrency, ""]}),
    ] = Concurrency.ALLOW
    """What happens when a run is due while an earlier one is in flight. Empty means `allow`, and is shown as sent."""
    executor: Text = ""
    """What kind of work the job is: `shell`, `http` or another of `GET /v1/executors`. `external`: the job runs
    elsewhere, and its hosts report the runs."""
    executor_config: Values = {}
    """The executor's options, as text. Each executor has a schema of them, such as `ShellOptions`."""
    ephemeral: bool = False
    """Deletes the job after its first success."""
    starts_at: Time = None
    expires_at: Annotated[Time, AfterValidator(_after_start)] = None
    catchup: Catchup = Catchup()
    queue_limit: Annotated[int, Field(ge=1, le=MAX_QUEUE)] = 100
    """How many of the job's runs may wait at a time, whatever they wait for."""
    concurrency_groups: Annotated[List[GroupName], Field(max_length=MAX_GROUPS)] = ()
    """Each run holds a place in one of these groups while it is in flight. It waits until one of them has a free
    place."""
    priority: Annotated[int, Field(ge=-100, le=100)] = 0
    """Among runs that wait for the same concurrency group, those with the highest priority go first."""
    wait_for_target: Seconds = 0
    """How long a run waits for a node with the job's tags. 0s: as long as `catchup` allows, and only if such a node is
    expected back."""
    retention: Kept = Kept()
    """How much of the job's history is kept."""
    notify: Notify = Notify()
    """Who is told about the job, and of what."""
    grace: Seconds = 60 * SECOND
    """How late a run may start before that counts as a failure. If the job runs elsewhere: how late it may report."""
    expected: Seconds = 0
    """How long a run may take before that counts as a failure. 0s: far longer than earlier runs."""
    parameters: Annotated[List[Parameter], Field(max_length=MAX_ENTRIES)] = ()
    """Variables that are set in every run's environment, to the values given by its trigger or to their defaults. If
    the job also runs without triggers, each needs a default."""
    notes: LongText = ""
    """What people should know about the job, such as what to do when it fails. In Markdown."""
    source: Annotated[str, READ_ONLY] = ""
    """The directory on the servers that defines the job; empty if there is none. Only its files can change the job."""
    removed_from: Annotated[str, READ_ONLY] = ""
    """The directory on the servers from which the job was removed; empty if there is none. The job has been disabled
    since `updated_at`."""
    empty_concurrency: Annotated[bool, READ_ONLY] = False
    """Whether `concurrency` was written as "". Terraform plans a change unless it reads that back, and earlier releases
    can't read it from the store."""
    handover: Annotated[Handover | None, READ_ONLY] = None
    stored_disabled: Annotated[bool, READ_ONLY] = False
    """Only in the store: `disabled` is set just for earlier releases, which would run the job. See `storable`."""

    def __post_init__(self) -> None:
        if self.stored_disabled:
            msgspec.structs.force_setattr(self, "disabled", False)
            msgspec.structs.force_setattr(self, "stored_disabled", False)

    @property
    def storable(self) -> object:
        """What to encode for the store. Releases up to 0.2.0 know nothing of shadows, so they find them disabled."""
        if self.disabled or not (self.shadow or self.waits):
            return self
        return {**msgspec.to_builtins(self), "disabled": True, "stored_disabled": True}

    @property
    def waits(self) -> bool:
        """Whether its fires wait for the end of a switch."""
        return self.handover is not None and self.handover.open

    @property
    def scheduled(self) -> bool:
        """Whether the leader decides fires of its schedule."""
        return not (self.disabled or self.parent_job or self.depends_on is not None or self.waits)

    def document(self, before: Job | None = None) -> dict[str, Any]:
        """It lacks the values of options that are secrets, but says which differ from those of the version `before`."""
        shown = super().document()
        if self.processors or self.executor not in BUILT_IN:
            shown.update(shown_options(self, before or self))
        if self.empty_concurrency:
            shown["concurrency"] = ""
        return shown

    @property
    def external(self) -> bool:
        """Whether the job runs elsewhere."""
        return self.executor == EXTERNAL

    @property
    def may_overlap(self) -> bool:
        """Whether several of its runs may be in flight at once."""
        return self.concurrency is Concurrency.ALLOW

    @property
    def dsari_name(self) -> str:
        """The name that the job has in dsari; "" if it has none, or the same."""
        return self.hash_id if self.hash is Hash.DSARI else ""

    @property
    def dependency(self) -> Dependency | None:
        """The parents and how their runs start this job; None if it has no parents."""
        return Dependency((Parent(self.parent_job),)) if self.parent_job else self.depends_on

    @property
    def parents(self) -> tuple[str, ...]:
        """The names of the job's parents."""
        return (self.parent_job,) if self.parent_job else self.depends_on.names if self.depends_on else ()


def parse_job(data: object, further: Callable[[Job], Iterable[tuple[str, str]]] = lambda _: ()) -> Job:
    """Read a definition from a decoded JSON object. Does not check schedules and tag counts, which `schedule` and
    `planning` parse, nor whether its executor can run it, which a stored job need not: `further` returns the problems
    that the caller finds, as (field, message).

    Raises SpecError with every problem. Fields that can't be read have their defaults while the others are checked."""
    data, errors = options_as_text(data)
    unread: set[str] = set()
    try:
        job = validated(Job, data)
    except SpecError as error:
        errors = [*error.errors, *errors]
        if not isinstance(data, dict):
            raise SpecError(errors) from None
        unread = {field.partition(".")[0] for field, _ in error.errors}
        readable = {field: value for field, value in cast("dict[str, Any]", data).items() if field not in unread}
        job = validated(Job, {"name": "unnamed", **readable})
    problems = [*_contradictions(job, started=not unread.isdisjoint(_STARTING)), *further(job)]
    errors += [(field, message) for field, message in problems if field.partition(".")[0] not in unread]
    if errors:
        raise SpecError(errors)
    if isinstance(data, dict) and data.get("concurrency") == "":
        return msgspec.structs.replace(job, empty_concurrency=True)
    return job


_STARTING: Final = frozenset({"schedules", "parent_job", "depends_on", "executor"})
"""The fields that can replace `schedule`."""


def _contradictions(job: Job, *, started: bool) -> Iterator[tuple[str, str]]:
    """Yield the problems between fields. `started`: whether something starts the job, even if it has no schedule and no
    parents."""
    if job.external:
        yield from _unfit(job)
    elif not (started or job.schedule or job.schedules or job.parents):
        yield "schedule", "is missing: write one such as @every 10s or 0 30 2 * * *, or name a parent_job"
    if job.parent_job and job.depends_on is not None:
        yield "depends_on", "can't be combined with parent_job: set parent_job to null, and name all parents here"
    fires = bool(job.schedules or job.parents) or job.schedule.strip().lower() not in ("", "@manually")
    yield from faults(job.parameters, fires=fires, envs=[entry.env for entry in job.schedules])


def _unfit(job: Job) -> list[tuple[str, str]]:
    """Return the problems of a job that runs elsewhere: the fields by which dkronpy would start it."""
    parents = "parent_job" if job.parent_job else "depends_on"
    return [
        (field, "can't be used with the executor external: dkronpy doesn't start the job")
        for field, used in (
            (parents, job.parents),
            ("retries", job.retries),
            ("concurrency_groups", job.concurrency_groups),
        )
        if used
    ]


class JobStatus(StrEnum):
    """The result of a job's newest finished run. A run that should have started but could not counts as failed."""

    UNTRIGGERED = ""
    """No run has finished yet."""
    SUCCESS = "success"
    """Every node succeeded, on its last attempt."""
    FAILED = "failed"
    """No node succeeded."""
    PARTIALLY_FAILED = "partially_failed"
    """Some nodes succeeded."""


class Adoption(msgspec.Struct, frozen=True, gc=False):
    """An unfinished adoption of the revisions up to `since`. Fires before them must be decided first, which is done up
    to `decided` (ns). Later revisions wait until this adoption is complete."""

    since: int
    decided: int


class Early(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Fires that ran before they were due, because a clock was ahead. They do not run again.

    They were found when the cursor of this `commit` was set back to the time `back` (ns).
    `dkronpy.core.planner.timing.exclusions` packs and unpacks `fires`."""

    commit: int
    back: int
    fires: bytes = b""


class Leftovers(msgspec.Struct, frozen=True, gc=False):
    """The results of a job's runs that have ended on a standby `since` a time (ns). `state` has only their counts,
    their newest status and problem, and the parents' runs that have ended. `changes` counts the updates of `state`."""

    since: int
    changes: int
    state: JobState

    @property
    def version(self) -> tuple[int, int]:
        """Orders the leftovers of a job, the newest last."""
        return self.since, self.changes


class JobState(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A job's counters, its newest results, and how far the leader has scheduled it. Only the leader writes it, except
    for the counters of a new job in a restore.

    `adopted` is the `since` of the newest revision that the leader schedules by. All fires of earlier revisions are
    then decided. Counters count executions: every node and every attempt, as in Dkron."""

    adopted: int = 0
    decided: int = 0
    """All fires up to this time (ns) are decided, even if one of the cursor's sweeps includes them."""
    adopting: Adoption | None = None
    """The adoption that has begun but is not complete."""
    settled: tuple[int, ...] = ()
    """Fires after `adopted` that were decided by an earlier revision, before the leader saw the new one."""
    early: Early | None = None
    """Fires that ran before they were due."""
    success_count: int = 0
    error_count: int = 0
    last_success: int | None = None
    last_error: int | None = None
    missed_count: int = 0
    """Runs that should have started but could not: no suitable node was available, or it was too late."""
    last_missed: int | None = None
    """When (ns) the newest of these was recorded as missed."""
    last_good: RunMark | None = None
    """The execution that succeeded last."""
    last_bad: RunMark | None = None
    """The execution that failed last."""
    status: JobStatus = JobStatus.UNTRIGGERED
    status_group: int = 0
    """The run that `status` describes. An older run that ends later does not replace it."""
    check: CheckStatus = CheckStatus.NONE
    """The worst result of that run's checks; empty if the job is not a check."""
    purge: int = 0
    """A deleted job had this name, and its history and edits up to this time (ns) still have to be deleted. 0: none."""
    kept: bool = False
    """Whether that waits for `RESULT_KEPT`, so that the result of an ephemeral job can still be read."""
    met: tuple[ParentRun, ...] = ()
    """Parents' runs that have met their condition and wait for those of other parents, oldest first."""
    backfill: BackfillProgress | None = None
    """The progress of the job's newest backfill."""
    spent: bool = False
    """Whether the job is ephemeral and has succeeded. It does not fire any more, and is about to be deleted."""
    figures: Figures = Figures()
    outage: Outage | None = None
    """The job's newest outage, also after it has ended."""
    flapping: Flapping | None = None
    """That outage and those shortly before it."""
    told: Told | None = None
    """Who knows of them."""
    pace: Pace | None = None
    overlaps: int = 0
    """How many runs were skipped or replaced since the last success."""
    longest: int = 0
    """How long (ns) the longest successful run took."""
    durations: tuple[int, ...] = ()
    """How long (ns) the newest successful runs took, oldest first. `dkronpy.core.planner.counters` adds and reads
    them."""
    outputs: int = 0
    """How many successful runs in a row wrote output."""
    imported: tuple[int, str] = (0, "")
    """When (ns) the last run ended that was imported and counted, and its id."""
    shadow_until: int = 0
    """When (ns) the job last stopped being a shadow; 0 if it never did."""
    leftovers: Leftovers | None = None
    """On a standby: what the cluster that schedules has yet to absorb."""
    absorbed: Leftovers | None = None
    """The newest leftovers that this state includes."""

    @property
    def ended_count(self) -> int:
        """The number of executions that have ended, and of runs that were missed."""
        return self.success_count + self.error_count + self.missed_count

    @property
    def flaps(self) -> bool:
        return self.flapping is not None and self.flapping.lasts

    @property
    def in_trouble(self) -> bool:
        """Whether the job is broken, or flaps."""
        return self.flaps or (self.outage is not None and not self.outage.ended)


def last_of(state: JobState) -> RunMark | None:
    """Return the job's execution that ended last."""
    ended = [mark for mark in (state.last_good, state.last_bad) if mark is not None]
    return max(ended, key=lambda mark: mark.finished, default=None)


class Edit(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A change to a job's definition: who made it, when (`since`, ns), and the new definition (None: deleted)."""

    since: int
    by: str = ""
    job: Job | None = None
    restored: JobState | None = None
    """The counters that a restore brings along."""

    @property
    def storable(self) -> object:
        """What to encode for the store."""
        job = None if self.job is None else self.job.storable
        return self if job is self.job else {**msgspec.to_builtins(self), "job": job}
