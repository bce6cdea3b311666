"""This side of a comparison: the terms that a revision of a job sets, and its fires."""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

import msgspec

from dkronpy.core.model.job import TIMING, Job
from dkronpy.core.model.nodes.member import split_count
from dkronpy.core.model.runs.execution import Execution, Reason, Trigger
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import Every, Shifted
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.move import Move, OldScheduler

_SLACK: Final = {OldScheduler.CRON: 59 * SECOND, OldScheduler.DKRON: 10 * SECOND}
"""How late a scheduler may start a run. Cron only knows minutes."""
_USUAL_SLACK: Final = 65 * SECOND
"""Systemd's timers are accurate to a minute, and the others wait for more than a process."""


@dataclass(frozen=True)
class Terms:
    """How the fires of one revision of a job are compared."""

    job: Job
    move: Move

    @cached_property
    def schedule(self) -> Schedule | None:
        return readable_schedule(self.job)

    @cached_property
    def interval(self) -> int:
        """The job's interval, or 0. Other schedulers count it from their own start."""
        schedule = self.schedule.schedule if isinstance(self.schedule, Shifted) else self.schedule
        return schedule.interval if isinstance(schedule, Every) else 0

    @cached_property
    def shift(self) -> int:
        """By how much the job's `spread` delays its fires."""
        return self.schedule.shift if self.job.spread and isinstance(self.schedule, Shifted) else 0

    @cached_property
    def random(self) -> bool:
        """Whether the job's `spread` stands for a random delay there."""
        return self.job.spread > 0 and self.move.counterpart.scheduler is OldScheduler.SYSTEMD

    @cached_property
    def slack(self) -> int:
        return _SLACK.get(self.move.counterpart.scheduler, _USUAL_SLACK)

    @cached_property
    def early(self) -> int:
        """How long before a fire its old run may start. Some logs only have whole seconds."""
        return SECOND + (self.shift if self.random else 0)

    @cached_property
    def late(self) -> int:
        """How long after a fire its old run may start. A run near the end of an interval may slip into the next."""
        return self.slack + 2 * self.interval + (self.job.spread - self.shift if self.random else 0)

    @cached_property
    def picks(self) -> bool:
        """Whether the job's tags pick some of their nodes at random."""
        return picks(self.job)

    def times(self, after: int, until: int) -> Iterator[int]:
        """Yield the fires of the schedule in (after, until]."""
        while self.schedule is not None and (fire := next_fire(self.job, self.schedule, after)) and fire <= until:
            yield fire
            after = fire


def picks(job: Job) -> bool:
    """Whether a job's tags have a count."""
    return any(split_count(value)[1] for value in job.tags.values())


def timing_of(job: Job) -> int:
    """Return a checksum of what decides when and where a job runs."""
    fields = [getattr(job, name) for name in (*TIMING, "tags", "concurrency", "disabled")]
    return zlib.crc32(msgspec.json.encode(fields, order="deterministic"))


class OwnFire(msgspec.Struct, frozen=True, gc=False):
    """A fire here. `nodes` is empty if they are unknown."""

    at: int
    recorded: bool = True
    shadow: bool = False
    reason: str = ""
    """Why it did not run, or would not have."""
    nodes: tuple[str, ...] = ()


def own_fires(terms: Terms, executions: Sequence[Execution], after: int, until: int) -> list[OwnFire]:
    """Return the fires in (after, until], oldest first. `executions` has the job's records of that time, including a
    merged one that begins before it."""
    scheduled = [execution for execution in executions if execution.trigger is Trigger.SCHEDULE]
    runs: dict[int, list[Execution]] = {}
    for execution in scheduled:
        if execution.count == 1 and after < execution.fire <= until and execution.attempt <= 1:
            runs.setdefault(execution.fire, []).append(execution)
    for merged in (execution for execution in scheduled if execution.count > 1):
        for at in terms.times(max(after, merged.fire - 1), min(until, merged.last)):
            runs.setdefault(at, [merged])
    times = sorted({*runs, *terms.times(after, until)})
    return [_own_fire(at, runs[at]) if at in runs else OwnFire(at, recorded=False) for at in times]


def _own_fire(at: int, run: Sequence[Execution]) -> OwnFire:
    first = run[0]
    if first.reason == Reason.SHADOW:
        obstacle = first.obstacle
        if obstacle is None:
            return OwnFire(at, shadow=True)
        return OwnFire(at, shadow=True, reason=obstacle.otherwise, nodes=obstacle.nodes)
    if ran := [execution for execution in run if execution.state.ran]:
        return OwnFire(at, nodes=tuple(sorted(execution.node for execution in ran if execution.node)))
    return OwnFire(at, reason=first.reason or Reason.NO_TARGET)
