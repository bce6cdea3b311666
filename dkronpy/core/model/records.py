"""The store's small records: the leader's progress and lease, cluster settings, and users' requests to the leader.

A fire is decided once the leader has committed whether it runs. Unless noted otherwise, `since` or `at` is when a
record was written, and `by` is the user who wrote it."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import ChainContext, Execution, NodeFilter, ParentRun, Trigger, TriggerOrigin
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Env, Text
from dkronpy.core.values.units import TimeNs, TimeRange

MAX_SLOTS: Final = 100_000
"""The most runs that a concurrency group can allow at once."""
MAX_EARLIER_PAUSES: Final = 20


class Sweep(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A backlog of undecided fires behind the cursor, from after the position (`start`, `job`) up to the time `to`.

    A leader that takes over after downtime creates a sweep, so that new fires need not wait for old ones. It works
    through the sweep job by job, and records its progress in `JobState.decided`."""

    start: TimeNs
    job: str
    to: TimeNs


class Cursor(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The leader's position in the sequence of all fires, which is ordered by time and then by job name.

    Every fire up to (`time`, `job`) is decided, except fires in `sweeps` and fires of jobs with edits that the leader
    has not processed yet. Later fires are undecided, except those in `JobState.early`."""

    time: TimeNs
    job: str = ""
    commit: int = 0
    """Every commit of a leader increments this number, so it shows whether a commit that timed out took effect."""
    sweeps: tuple[Sweep, ...] = ()
    notified: TimeNs = 0
    """Notifications exist for all outage messages that were due up to this time."""
    burst_periods: tuple[TimeRange, ...] = ()
    """When leaders were working on the current burst of triggers. That time does not count as lateness."""
    restored: TimeNs = 0
    """When the store was restored from a backup. What was due by then may have run since the backup, so it doesn't
    start."""
    windows_reset: bool = False
    """Whether a leader has run `cluster/leader/former_windows.py`."""
    chains_converted: bool = False
    """Whether no leader of 0.6.0, which drops this field, has followed `cluster/leader/former_chains.py`."""

    def decided_until(self, job: str) -> TimeNs:
        """Return the time up to which the cursor covers the fires of this job."""
        return self.time if job <= self.job else self.time - 1


class Pause(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The cluster-wide pause. Fires in (since, until] are skipped. While it lasts, `until` is 0."""

    since: TimeNs
    until: TimeNs = 0
    reason: str = ""
    by: str = ""
    restored: bool = False
    """Whether a backup was restored with this pause. It then also covers the time before `since`."""
    earlier: tuple[Pause, ...] = ()
    """The last pauses before this one, oldest first. A cluster that is behind may not have decided their fires yet."""

    def following(self, previous: Pause | None) -> Pause:
        """Return this pause as the successor of one that has ended."""
        if previous is None:
            return self
        earlier = (*previous.earlier, replace(previous, earlier=()))
        return replace(self, earlier=earlier[-MAX_EARLIER_PAUSES:])

    @property
    def is_active(self) -> bool:
        return self.since > 0 and not self.until

    def covers(self, time: TimeNs) -> bool:
        """Return whether a fire at this time is skipped."""
        return self.find(time) is not None

    def find(self, time: TimeNs) -> Pause | None:
        """Return the pause that skips a fire at this time, which may be this one or an earlier one."""
        if self.restored or self.since < time:
            return self if not self.until or time <= self.until else None
        return next((pause for pause in self.earlier if pause.covers(time)), None)

    @property
    def is_trial_restore(self) -> bool:
        """Whether a restored backup is being tried out. None of its runs may start, and nobody is notified."""
        return self.restored and self.is_active


class ClusterSettingsSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """Settings of the whole cluster, as users write them. Without a `timezone`, the cluster keeps its zone."""

    env: Env = {}
    timezone: Text = ""


class ClusterSettings(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Settings of the whole cluster. `env` is part of every run's environment.

    The time zone has a record of its own, because 0.2.0 would drop it from this one."""

    env: dict[str, str] = {}
    since: TimeNs = 0
    by: str = ""


class Drain(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Marks a node as drained: it is out of service, and the tags of jobs no longer select it."""

    since: TimeNs
    by: str = ""


class Epoch(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The current term of leadership: its number, the leader's name, and when that server claimed the lead."""

    epoch: int
    node: str
    claimed: TimeNs


LEASE_TIMEOUT_SECONDS: Final = 5.0
"""The lease expires if the leader has not renewed it for this long."""


class Lease(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A record that the leader renews every second to show the other servers that it is alive. It sets `released` when
    it stops leading on purpose."""

    epoch: int
    renewal: int
    released: bool = False


class TriggerRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to run a job. Its key contains the job and the run's id.

    `at` is when to run. `asked` is when the run was requested, or 0 if that equals `at`. The class `TriggerOrigin`
    describes the other fields."""

    at: TimeNs
    kind: Trigger = Trigger.MANUAL
    by: str = ""
    env: dict[str, str] = {}
    asked: TimeNs = 0
    type: str = ""
    description: str = ""
    data: str = ""
    parents: tuple[ParentRun, ...] = ()
    chain: ChainContext | None = None
    rerun_of: int = 0
    nodes: tuple[str, ...] = ()
    kept: tuple[NodeResult, ...] = ()
    traceparent: str = ""
    only: NodeFilter | None = None

    @property
    def is_planned(self) -> bool:
        """Whether the run was requested for a future time. It then follows the same rules as a fire."""
        return 0 < self.asked < self.at

    @property
    def since(self) -> TimeNs:
        """When the run was requested."""
        return self.asked or self.at

    @property
    def origin(self) -> TriggerOrigin:
        """The details that the run's executions record."""
        return TriggerOrigin(
            self.by,
            self.since,
            self.type,
            self.description,
            self.data,
            self.parents,
            self.chain,
            self.rerun_of,
            self.nodes,
            self.kept,
            self.traceparent,
            self.only,
        )


class KillRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to end an execution. Its key names the execution."""

    at: TimeNs
    by: str = ""


class ApprovalAnswer(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to approve or reject a run of the job's `revision`. Its key names the run."""

    approves: bool
    revision: TimeNs
    at: TimeNs
    by: str
    comment: str = ""


class ConcurrencyGroup(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A limit on the runs in flight of all jobs that name the group: in the cluster, or `per_node`."""

    max: int = 1
    description: str = ""
    since: TimeNs = 0
    by: str = ""
    source: str = ""
    """The directory on the servers that defines the group; empty if there is none. Only its files can change it."""
    removed_from: str = ""
    """The directory from which the group was removed at `since`; empty if there is none."""
    per_node: bool = False


DEFAULT_GROUP_SLOTS = ConcurrencyGroup().max
"""How many runs a concurrency group allows if jobs name it but it isn't defined."""


class ClearHistoryRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to delete a job's runs up to the time `until` from the history, and to reset its counters."""

    until: TimeNs
    by: str = ""


class ImportedRuns(msgspec.Struct, frozen=True, gc=False):
    """A stored request to add runs from another scheduler to a job's statistics. The executions are ordered by their
    end, and have only the fields that the statistics need."""

    executions: tuple[Execution, ...]


class RunPart(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """An execution that has changed since its run was written. It only counts while the run has this `stamp`."""

    stamp: int
    execution: Execution
    is_reported: bool = False


class RunRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run in the store: one record with the executions on all its nodes.

    `env` and `origin` are stored once for the run, not in each execution."""

    executions: tuple[Execution, ...]
    env: dict[str, str] = {}
    origin: TriggerOrigin | None = None
    children: tuple[str, ...] = ()
    """The dependent jobs that the leader has not handled yet. Until it has, the record stays in the store."""
    reports_sent: tuple[int, ...] = ()
    """The indexes of the `executions` whose reports were delivered or given up, so that the next leader doesn't repeat
    them. The record is not rewritten for this field alone, so a few indexes may be missing."""
    stamp: int = 0
    """Names this version of a large run that is in flight, whose changes are stored as `RunPart`s. Otherwise 0."""

    def with_parts(self, parts: Iterable[RunPart]) -> RunRecord:
        """Return the run as it is now, in one record that no part applies to."""
        executions = {execution.key: execution for execution in self.executions}
        reported = {self.executions[index].key: True for index in self.reports_sent}
        for part in parts:
            if part.stamp == self.stamp:
                executions[part.execution.key] = part.execution
                reported[part.execution.key] = part.is_reported
        sent = tuple(index for index, key in enumerate(executions) if reported.get(key))
        return replace(self, executions=tuple(executions.values()), reports_sent=sent, stamp=0)

    def unpack(self) -> tuple[Execution, ...]:
        """Return the executions, each with the run's `env` and `origin`."""
        if not self.env and self.origin is None:
            return self.executions
        return tuple(replace(e, env=self.env, origin=self.origin) for e in self.executions)


# ---- Backfills: requests to run fires of the past, and their progress.

# All fires of a backfill must fit into one record.
MAX_BACKFILL_FIRES: Final = 10_000


class BackfillPolicy(StrEnum):
    """Which fires a backfill runs. Each policy includes the fires of the ones before it."""

    MISSING = "missing"
    """Fires that did not run: they were skipped or missed, or the job did not have them at the time."""
    FAILED = "failed"
    """Also fires whose run did not succeed."""
    ALL = "all"
    """All fires, even those whose run succeeded."""


class Backfill(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The newest backfill of a job, as requested. Only cancelling changes it.

    `since` is when it was requested, and identifies it. If that is before the job was created, it belongs to a
    deleted job of the same name. The requested range is (`start`, `end`]."""

    since: TimeNs
    by: str
    start: TimeNs
    end: TimeNs
    policy: BackfillPolicy
    parallel: int
    fires: tuple[TimeNs, ...]
    """The fires to run, oldest first."""
    before: tuple[TimeRange, ...] = ()
    """Ranges of fires (first, last) that earlier backfills of the job have run, oldest first."""
    cancelled: TimeNs = 0
    cancelled_by: str = ""

    def covered_ranges(self, started: int) -> tuple[TimeRange, ...]:
        """Return the ranges in `before`, merged with the first `started` fires of this backfill."""
        ranges = [*self.before, (self.fires[0], self.fires[started - 1])] if started else list(self.before)
        return merge_ranges(ranges)


def merge_ranges(ranges: Iterable[tuple[int, int]], gap: int = 0) -> tuple[tuple[int, int], ...]:
    """Sort (first, last) ranges, drop reversed ranges, and merge ranges that overlap or are at most `gap` apart."""
    merged: list[tuple[int, int]] = []
    for first, last in sorted(ranges):
        if merged and first <= merged[-1][1] + gap:
            merged[-1] = (merged[-1][0], max(last, merged[-1][1]))
        elif first <= last:
            merged.append((first, last))
    return tuple(merged)


class BackfillProgress(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The progress of the backfill with this `since`. `started` counts the fires whose runs have been started. `ended`
    is when the last run ended, or 0 until then."""

    since: TimeNs
    started: int = 0
    ended: TimeNs = 0
    stopped: bool = False
    """Whether the job has been a shadow or was restored meanwhile. The backfill then starts no more fires."""


# ---- What a request with an Idempotency-Key has done.


class IdempotentRequest(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The effect of a request, from which the response can be rebuilt when a client retries. It holds no secrets."""

    job: str = ""
    id: str = ""
    """The id of the run, backfill, link or silence that the request created."""
    created: bool = False
    """Whether the job is new."""
    left_out: dict[str, int] = {}
    """The number of fires that a backfill leaves out, by reason."""


class IdempotencyRecord(msgspec.Struct, frozen=True, gc=False):
    """The proof that the request with this `digest` was carried out. `deed` is its effect."""

    digest: str
    at: TimeNs
    deed: IdempotentRequest
