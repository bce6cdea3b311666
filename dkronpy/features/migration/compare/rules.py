"""Describes this cluster's side of the comparison of a migrated job with its old scheduler: the job's fires, and how
far from a fire a run of the old scheduler may start and still match it."""

import zlib
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.job import TIMING_FIELDS, Job
from dkronpy.core.model.runs.execution import Execution, Reason, Trigger
from dkronpy.core.planner.placement.targeting import node_count
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule.base import IntervalSchedule, ShiftedSchedule
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.features.migration.model.migration import Migration, OldScheduler

_MAX_START_DELAY_NS: Final = {OldScheduler.CRON: 59 * SECOND, OldScheduler.DKRON: 10 * SECOND}
"""How late a scheduler may start a run. Cron only knows minutes."""
_DEFAULT_MAX_START_DELAY_NS: Final = 65 * SECOND
"""Systemd's timers are only accurate to a minute, and the remaining schedulers also start their runs slowly."""


class MatchRules:
    """The tolerances for matching the fires of one revision of a job."""

    def __init__(self, job: Job, migration: Migration) -> None:
        self.job = job
        self.migration = migration
        self.picks_random_nodes = picks_random_nodes(job)
        self.schedule = readable_schedule(job)
        unshifted = self.schedule.schedule if isinstance(self.schedule, ShiftedSchedule) else self.schedule
        self.interval: DurationNs = unshifted.interval if isinstance(unshifted, IntervalSchedule) else 0
        """The job's interval, or 0. Other schedulers count it from their own start."""
        self.shift: DurationNs = self.schedule.shift if job.spread and isinstance(self.schedule, ShiftedSchedule) else 0
        """By how much the job's `spread` delays its fires."""
        self.has_random_delay = job.spread > 0 and migration.counterpart.scheduler is OldScheduler.SYSTEMD
        """Whether the job's `spread` replaces a random delay in the old scheduler."""
        self.max_start_delay = _MAX_START_DELAY_NS.get(migration.counterpart.scheduler, _DEFAULT_MAX_START_DELAY_NS)
        self.max_early: DurationNs = SECOND
        """How long before a fire its old run may start. Some logs only have whole seconds."""
        self.max_late: DurationNs = self.max_start_delay + 2 * self.interval
        """How long after a fire its old run may start. A run near the end of an interval may slip into the next."""
        if self.has_random_delay:
            self.max_early += self.shift
            self.max_late += job.spread - self.shift

    def fire_times(self, after: TimeNs, until: TimeNs) -> Iterator[TimeNs]:
        """Yield the fires of the schedule in (after, until]."""
        while self.schedule is not None and (fire := next_fire(self.job, self.schedule, after)) and fire <= until:
            yield fire
            after = fire


def picks_random_nodes(job: Job) -> bool:
    """Whether the job runs on a random subset of the matching nodes, as with the tag `web:2`."""
    return bool(node_count(job))


def timing_checksum(job: Job) -> int:
    """Return a checksum of what decides when and where a job runs."""
    fields = [getattr(job, name) for name in (*TIMING_FIELDS, "tags", "concurrency", "disabled")]
    return zlib.crc32(msgspec.json.encode(fields, order="deterministic"))


class OwnFire(msgspec.Struct, frozen=True, gc=False):
    """A fire in this cluster. A `shadow` fire was only recorded, not run. `nodes` is empty if they are unknown."""

    at: TimeNs
    recorded: bool = True
    shadow: bool = False
    reason: str = ""
    """The reason why the fire did not run, or would not have run."""
    nodes: tuple[str, ...] = ()


def collect_own_fires(rules: MatchRules, executions: list[Execution], after: TimeNs, until: TimeNs) -> list[OwnFire]:
    """Return the fires in (after, until], oldest first. `executions` must cover that period, including any merged
    record (which stands for several fires that did not run) that begins earlier."""
    scheduled = [execution for execution in executions if execution.trigger is Trigger.SCHEDULE]
    runs: dict[int, list[Execution]] = {}
    for execution in scheduled:
        if execution.count == 1 and after < execution.fire <= until and execution.attempt <= 1:
            runs.setdefault(execution.fire, []).append(execution)
    for merged in (execution for execution in scheduled if execution.count > 1):
        for at in rules.fire_times(max(after, merged.fire - 1), min(until, merged.last)):
            runs.setdefault(at, [merged])
    times = sorted({*runs, *rules.fire_times(after, until)})
    return [_own_fire(at, runs[at]) if at in runs else OwnFire(at, recorded=False) for at in times]


def _own_fire(at: TimeNs, run: Sequence[Execution]) -> OwnFire:
    first = run[0]
    if first.reason == Reason.SHADOW:
        if first.obstacle is None:
            return OwnFire(at, shadow=True)
        return OwnFire(at, shadow=True, reason=first.obstacle.otherwise, nodes=first.obstacle.nodes)
    if ran := [execution for execution in run if execution.state.may_have_run]:
        return OwnFire(at, nodes=tuple(sorted(execution.node for execution in ran if execution.node)))
    return OwnFire(at, reason=first.reason or Reason.NO_TARGET)
