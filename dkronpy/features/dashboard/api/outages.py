"""Lists the jobs in an outage for the dashboard. An outage lasts from a job's first failure until it works again."""

import heapq
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from dkronpy.api.base.context import ApiContext, ContextUser
from dkronpy.api.base.job_json import NEVER
from dkronpy.api.base.schemas import JobProblem, Timestamp
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.outage import Outage, OutageKind, Urgency
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.api.scope import AlertScope
from dkronpy.features.alerts.api.silences import SilenceSchema, describe_silence
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.store.caches import SilenceCache
from dkronpy.storage.catalog.chains import find_affected_descendants, find_blocking_ancestors, without_repeats
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.versions import find_head
from dkronpy.util.time_slices import cooperatively

_SEVERITY_RANKS: Final = {
    OutageKind.FAILED: 0,
    OutageKind.MISSED: 0,
    OutageKind.LATE: 1,
    OutageKind.LONG: 1,
    OutageKind.UNUSUAL: 2,
}
"""The most severe problems have the lowest ranks."""


class OutageSchema(msgspec.Struct, frozen=True, gc=False):
    """A job that does not work."""

    job: str
    problem: JobProblem
    since: Timestamp
    count: int
    """The number of runs that failed."""
    node: str
    """The node that is away, if that is the reason."""
    detail: str
    blocked: bool
    """Whether it only waits for a broken job above it, and so has no run."""
    silence: SilenceSchema | None
    """The active silence that covers the job for all channels, preferably an acknowledgement."""
    flapping: bool
    """Whether the job keeps failing and recovering."""
    urgent: bool
    """Whether the job's `notify.level` is `urgent`."""
    blocks: int
    """How many jobs can't run because of it."""


class _BrokenJob(NamedTuple):
    job: str
    outage: Outage
    silence: str
    flapping: bool
    urgent: bool
    blocks: int


SortKey = Callable[[_BrokenJob], tuple[int | str, ...]]


def latest_first(broken: _BrokenJob) -> tuple[int | str, ...]:
    return -broken.outage.since, broken.job


def by_severity(broken: _BrokenJob) -> tuple[int | str, ...]:
    return _SEVERITY_RANKS[broken.outage.problem], *latest_first(broken)


def by_priority(broken: _BrokenJob) -> tuple[int | str, ...]:
    severity = _SEVERITY_RANKS[broken.outage.problem]
    return not broken.urgent, broken.silence != "", severity, -broken.blocks, broken.outage.since, broken.job


class OutageLister(ContextUser):
    def __init__(self, context: ApiContext, active: SilenceCache) -> None:
        super().__init__(context)
        self._blocked: Mapping[str, list[str]] | None = None
        self._generation = 0
        """Increases whenever `_blocked` is dropped."""
        self._mirror.subscribe(self._on_change, self._mirror.keys.job, self._mirror.keys.state)
        self._active = active

    async def list_first(
        self, order: SortKey, visibility: Visibility, most: int, until: TimeNs = NEVER
    ) -> tuple[int, list[OutageSchema]]:
        """Return the number of visible outages that began up to `until`, and the first `most` of them in this order."""
        blocked = await self._blocked_jobs()
        silences = self._active.get()
        jobs = visibility.jobs
        now = self._now()
        stored_silences = dict(self._mirror.table(SILENCES))
        broken: list[_BrokenJob] = []
        async for name in cooperatively(without_repeats(self._mirror, visibility.outages)):
            state = state_of(self._mirror, name)
            if name not in jobs or (outage := state.outage) is None or outage.ended or outage.since > until:
                continue
            job = jobs[name].value
            urgent = any(each.notify.level is Urgency.URGENT for each in (job, find_head(self._mirror, job) or job))
            blocks = sum(map(visibility.sees, {*blocked.get(name, ()), *blocked.get(job.chain, ())}))
            silence = silences.covering_id(job, state)
            broken.append(_BrokenJob(name, outage, silence, state.is_flapping, urgent, blocks))
        scope = AlertScope(self._context, visibility)
        return len(broken), [
            OutageSchema(
                job=name,
                problem=outage.problem,
                since=format_rfc3339(outage.since),
                count=outage.count,
                node=outage.node,
                detail=visibility.redact_outage(name, outage).detail,
                blocked=outage.blocked_by != "",
                silence=describe_silence(id, stored_silences[id].value, scope, now) if id else None,
                flapping=flapping,
                urgent=urgent,
                blocks=blocks,
            )
            for name, outage, id, flapping, urgent, blocks in heapq.nsmallest(most, broken, key=order)
        ]

    async def _blocked_jobs(self) -> Mapping[str, list[str]]:
        """Return, for each broken job, the jobs that can't run because of it."""
        if self._blocked is not None:
            return self._blocked
        mirror = self._mirror
        generation = self._generation
        blocked = defaultdict[str, list[str]](list)
        dependents = {name for names in mirror.dependents.values() for name in names}
        async for name in cooperatively(dependents):
            for blocker in find_blocking_ancestors(mirror, mirror.jobs[name].value) if name in mirror.jobs else ():
                blocked[blocker].append(name)
        # Other tasks have run meanwhile, so the result is only cached if nothing has changed.
        if generation == self._generation:
            self._blocked = blocked
        return blocked

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        if any(change.kind == "jobs" or find_affected_descendants(self._mirror, change) for change in changes):
            self._blocked = None
            self._generation += 1
