"""Small records in the store."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Execution, Origin, ParentRun, Trigger
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Env, Text

# ---- Small records in the store: the leader's cursor, epoch and lease, pauses, triggers, settings and groups.


class Sweep(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A backlog behind the cursor: the fires after (start, job) and up to `to`. It is decided job by job, and each
    job's state says how far. A leader that takes over after an outage creates a sweep, so that new fires do not have to
    wait."""

    start: int
    job: str
    to: int


class Cursor(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Every fire up to (time, job) is decided, except those in `sweeps` and those of jobs with edits that the leader
    has not adopted.

    `commit` counts the leader's commits. Each commit writes this record. So the number shows whether a commit that
    timed out took effect.

    Every message about an outage that was due up to `notified` (ns) has become a notification."""

    time: int
    job: str = ""
    commit: int = 0
    sweeps: tuple[Sweep, ...] = ()
    notified: int = 0

    def after(self, job: str) -> int:
        """Return the last time (ns) at which a fire of this job is behind the cursor."""
        return self.time if job <= self.job else self.time - 1


class Pause(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The cluster-wide pause. Fires in (since, until] are skipped. While it lasts, `until` is 0."""

    since: int
    until: int = 0
    reason: str = ""
    by: str = ""
    restored: bool = False
    """Whether a backup was restored with this pause. It then also covers the time before `since`."""

    @property
    def holds(self) -> bool:
        """Whether scheduling is paused now."""
        return self.since > 0 and not self.until

    def covers(self, time: int) -> bool:
        """Whether a fire at this time (ns) is skipped."""
        return (self.restored or self.since < time) and (not self.until or time <= self.until)

    @property
    def trial(self) -> bool:
        """Whether a backup is being tried out: nothing that it holds may start, and nobody is notified."""
        return self.restored and self.holds


class WrittenSettings(Document, frozen=True, gc=False, omit_defaults=True):
    """Settings of the whole cluster, as users write them. Without a `timezone`, the cluster keeps its zone."""

    env: Env = {}
    timezone: Text = ""


class ClusterSettings(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Settings of the whole cluster. `env` is part of every run's environment. `since` in ns.

    The time zone has a record of its own, because 0.2.0 would drop it from this one."""

    env: dict[str, str] = {}
    since: int = 0
    by: str = ""


class Drain(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A drained node; `since` in ns."""

    since: int
    by: str = ""


class Epoch(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The current epoch: its number, the leader, and when (ns) it claimed the lead. Only a claim changes it."""

    epoch: int
    node: str
    claimed: int


LEASE: Final = 5.0
"""Seconds without a renewal after which the lease has expired."""


class Lease(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A record that the leader renews every second to show the other servers that it is alive. It sets `released` when
    it stops leading on purpose."""

    epoch: int
    renewal: int
    released: bool = False


class TriggerRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to run a job. Its key contains the job and the group.

    `at` (ns) is when to run, and `asked` (ns) is when that was requested; 0 means at the same time. The other fields
    are those of `Origin`."""

    at: int
    kind: Trigger = Trigger.MANUAL
    by: str = ""
    env: dict[str, str] = {}
    asked: int = 0
    type: str = ""
    description: str = ""
    data: str = ""
    parents: tuple[ParentRun, ...] = ()

    @property
    def planned(self) -> bool:
        """Whether the run was requested for a future time. It then follows the same rules as a fire."""
        return 0 < self.asked < self.at

    @property
    def since(self) -> int:
        """When (ns) it was requested."""
        return self.asked or self.at

    @property
    def origin(self) -> Origin:
        """The details that the run's executions record."""
        return Origin(self.by, self.since, self.type, self.description, self.data, self.parents)


class KillRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to end an execution. Its key names the execution. `at` in ns."""

    at: int
    by: str = ""


class ConcurrencyGroup(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A cluster-wide limit on the runs in flight of all jobs that name the group. A group without a definition allows
    one run. `since` in ns."""

    max: int = 1
    description: str = ""
    since: int = 0
    by: str = ""
    source: str = ""
    """The directory on the servers that defines the group; empty if there is none. Only its files can change it."""
    removed_from: str = ""
    """The directory from which the group was removed at `since`; empty if there is none."""


class Clear(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to delete a job's history up to the group `until` (ns), and to reset its counters."""

    until: int
    by: str = ""


class ImportedRuns(msgspec.Struct, frozen=True, gc=False):
    """A stored request to count runs of another system in a job's figures, in the order in which they ended. The
    executions lack what is not counted."""

    executions: tuple[Execution, ...]


class RunRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run in the store: one record with the executions on all its nodes.

    `env` and `origin` are stored once for the run, not in each execution."""

    executions: tuple[Execution, ...]
    env: dict[str, str] = {}
    origin: Origin | None = None
    children: tuple[str, ...] = ()
    """The dependent jobs that the leader has not handled yet. Until it has, the record stays in the store."""
    reports_sent: tuple[int, ...] = ()
    """The places in `executions` of those whose reports were delivered or given up. The next leader doesn't repeat
    them. The record is not written for this alone, so a few may be missing."""

    def unpacked(self) -> tuple[Execution, ...]:
        """Return the executions, each with the run's `env` and `origin`."""
        if not self.env and self.origin is None:
            return self.executions
        return tuple(msgspec.structs.replace(e, env=self.env, origin=self.origin) for e in self.executions)


# ---- Backfills: requests to run fires of the past, and their progress.

MAX_FIRES: Final = 10_000
"""The most fires in one backfill: they are stored in one record."""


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

    `since` (ns) is when it was requested, and identifies it. If that is before the job was created, it belongs to a
    deleted job of the same name. The requested range is (`start`, `end`]."""

    since: int
    by: str
    start: int
    end: int
    policy: BackfillPolicy
    parallel: int
    fires: tuple[int, ...]
    """The fires to run, oldest first."""
    before: tuple[tuple[int, int], ...] = ()
    """Ranges of fires (first, last) that earlier backfills of the job have run, oldest first."""
    cancelled: int = 0
    cancelled_by: str = ""

    def ranges(self, started: int) -> tuple[tuple[int, int], ...]:
        """Return `before` together with the fires that this backfill has `started`."""
        ranges = [*self.before, (self.fires[0], self.fires[started - 1])] if started else list(self.before)
        merged: list[tuple[int, int]] = []
        for first, last in sorted(ranges):
            if merged and first <= merged[-1][1]:
                merged[-1] = (merged[-1][0], max(last, merged[-1][1]))
            else:
                merged.append((first, last))
        return tuple(merged)


class BackfillProgress(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The progress of the backfill with this `since`. `started` counts the fires whose runs have been started. `ended`
    (ns) is when the last run ended; 0 until then."""

    since: int
    started: int = 0
    ended: int = 0


# ---- What a request with an Idempotency-Key has done.


class Deed(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What is needed to answer a request again. It holds no secrets."""

    job: str = ""
    id: str = ""
    """Of the run, backfill, link or silence that the request has made."""
    created: bool = False
    """Whether the job is new."""
    left_out: dict[str, int] = {}
    """The number of fires that a backfill leaves out, by reason."""


class Receipt(msgspec.Struct, frozen=True, gc=False):
    """The request with this `digest` was carried out `at` a time (ns)."""

    digest: str
    at: int
    deed: Deed
