"""The leader's queue of runs that can't start yet, and the slots that runs hold in concurrency groups.

A concurrency group limits how many runs of several jobs are in flight. The queue and the slots are derived from the
runs in the store, so nothing leaks when a leader dies: a run is queued while it only has a placeholder execution, and
holds a slot while it is in flight and its executions name the concurrency group.

A plan must not look at all of a long queue. So each job with queued runs is in one of three places: it is *to be
checked*, it stands in the *line* for its concurrency groups, or it is *set aside* until its obstacle changes."""

import heapq
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from math import inf
from typing import NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import DEFAULT_GROUP_SLOTS
from dkronpy.core.values.units import SECOND, TimeNs

PRIORITY_AGING_INTERVAL_NS = 600 * SECOND
"""A run's priority rises by one each time that it has waited this long, so that every run starts eventually."""


def aged_priority(job: Job, run_id: int, now: TimeNs) -> int:
    return job.priority + max(now - run_id, 0) // PRIORITY_AGING_INTERVAL_NS


class _Place(NamedTuple):
    """A job's place in the line for some concurrency groups. Its `rank` is valid until `ages_at`."""

    rank: tuple[int, int, int, str]
    job: str
    concurrency_groups: tuple[str, ...]
    ages_at: TimeNs


class RunQueue:
    """The queued runs and the used slots. `by_job` has the ids (`run_id`) of each job's queued runs, oldest first."""

    def __init__(self, limits: Mapping[str, int], per_node: Iterable[str] = ()) -> None:
        self.limits = dict(limits)
        """How many runs each concurrency group allows."""
        self.per_node = set(per_node)
        """The groups that count for each node. A run doesn't wait for them here, but on its nodes: see `slots.py`."""
        self.by_job: dict[str, list[int]] = {}
        self.changed = True
        """Whether something has changed since the last plan that may let a queued run start."""
        self.deadlines: list[tuple[TimeNs, str, int]] = []
        """A heap of (deadline, job, run_id) for runs that wait for a node or an answer, or did so earlier."""
        self.to_check: dict[str, None] = {}
        self.unapproved: dict[str, set[int]] = {}
        """The ids of each job's runs that wait for approval. They have a deadline, but are not in `by_job`."""
        self.to_review: dict[str, None] = {}
        """The jobs that may have changed since their runs began to wait for approval."""
        self._places: dict[str, _Place] = {}
        self._lines: dict[tuple[str, ...], list[_Place]] = {}
        """A sorted line for each combination of concurrency groups. Jobs that need no slot are under `()`."""
        self._fronts: list[_Place] = []
        """A heap with the first place of each open line. It may hold further places, and outdated ones."""
        self._next_aging: float = inf
        self._for_past: dict[str, set[int]] = {}
        self._used_slots = Counter[str]()
        self._waiters = Counter[str]()
        """How many jobs with queued runs need each concurrency group."""
        self._counted: dict[str, tuple[str, ...]] = {}
        self._to_count: set[str] = set()
        """The jobs that `_waiters` lacks. They are counted on demand, because their definitions may still change."""
        self._turns = 0
        self._last_turn: dict[str, int] = {}

    def add(self, job: str, run_id: int, deadline: TimeNs = 0, *, for_past: bool = False) -> None:
        """Queue a run. It has a deadline only if it waits for a node."""
        insort(self.by_job.setdefault(job, []), run_id)
        if for_past:
            self._for_past.setdefault(job, set()).add(run_id)
        if deadline:
            self.set_deadline(job, run_id, deadline)
        self.check_again(job)

    def add_unapproved(self, job: str, run_id: int, deadline: TimeNs) -> None:
        self.unapproved.setdefault(job, set()).add(run_id)
        self.to_review[job] = None
        self.set_deadline(job, run_id, deadline)

    def count_for_past(self, job: str) -> int:
        """Return how many of the job's queued runs belong to a backfill or a rerun. No limit applies to them."""
        return len(self._for_past.get(job, ()))

    def set_deadline(self, job: str, run_id: int, deadline: TimeNs) -> None:
        heapq.heappush(self.deadlines, (deadline, job, run_id))

    def remove(self, job: str, run_id: int) -> None:
        if run_id in self.unapproved.get(job, ()):
            self.unapproved[job].remove(run_id)
            if not self.unapproved[job]:
                del self.unapproved[job]
            return
        run_ids = self.by_job[job]
        run_ids.remove(run_id)
        self._for_past.get(job, set()).discard(run_id)
        self.check_again(job)
        if not run_ids:
            del self.by_job[job], self.to_check[job]
            self._uncount(job)
            self._for_past.pop(job, None)
            self._last_turn.pop(job, None)

    def check_again(self, job: str) -> None:
        """Have the next plan check the job's queued runs. Call this when the job or any of its runs has changed."""
        if job in self.unapproved:
            self.to_review[job] = None
        if job not in self.by_job:
            return
        self.changed = True
        self.to_check[job] = None
        self._uncount(job)
        self._to_count.add(job)
        if (place := self._places.pop(job, None)) is None:
            return
        line = self._lines[place.concurrency_groups]
        del line[bisect_left(line, place)]
        if not line:
            del self._lines[place.concurrency_groups]

    def check_aged(self, now: TimeNs) -> None:
        """Check the jobs whose priority has risen while they stood in line."""
        if now >= self._next_aging:
            for job in [place.job for place in self._places.values() if place.ages_at <= now]:
                self.check_again(job)
            self._next_aging = min((place.ages_at for place in self._places.values()), default=inf)

    def nodes_changed(self) -> None:
        """Check all queued runs again, because nodes have joined, left or changed."""
        self.to_check = dict.fromkeys(self.by_job)
        self._to_count = set(self.by_job)
        for index in (self._places, self._lines, self._waiters, self._counted):
            index.clear()
        self.changed = True

    def set_aside(self, job: str) -> None:
        """Skip a job that was checked, until `check_again` or `nodes_changed`."""
        del self.to_check[job]

    def line_up(self, job: Job, concurrency_groups: tuple[str, ...], now: TimeNs) -> None:
        """Let a job that was checked wait for its turn at a slot in one of these groups."""
        del self.to_check[job.name]
        ages_at = now + PRIORITY_AGING_INTERVAL_NS - (now - self.by_job[job.name][0]) % PRIORITY_AGING_INTERVAL_NS
        self._next_aging = min(self._next_aging, ages_at)
        place = self._places[job.name] = _Place(self.rank(job, now), job.name, concurrency_groups, ages_at)
        insort(self._lines.setdefault(concurrency_groups, []), place)
        heapq.heappush(self._fronts, place)

    def open_lines(self) -> None:
        """Find the lines that have a free slot. Call this in each plan, before `next_in_line`."""
        self._fronts = sorted(line[0] for names, line in self._lines.items() if self._is_open(names))

    def next_in_line(self) -> str | None:
        """Return the job with the best rank for which a slot is free, and move it to those that are to be checked."""
        while self._fronts:
            place = heapq.heappop(self._fronts)
            if self._places.get(place.job) is place and self._is_open(place.concurrency_groups):
                changed = self.changed
                self.check_again(place.job)
                self.changed = changed  # Its own turn is no reason to try again.
                if line := self._lines.get(place.concurrency_groups):
                    heapq.heappush(self._fronts, line[0])
                return place.job
        return None

    def _is_open(self, concurrency_groups: tuple[str, ...]) -> bool:
        return not concurrency_groups or self.find_free_group(concurrency_groups) is not None

    def run_groups(self, job: Job) -> tuple[str, ...]:
        """Return the job's concurrency groups that count runs."""
        names = job.concurrency_groups
        return tuple(name for name in names if name not in self.per_node) if names and self.per_node else names

    def node_groups(self, job: Job) -> tuple[str, ...]:
        """Return the job's concurrency groups that count for each node."""
        return tuple(filter(self.per_node.__contains__, job.concurrency_groups))

    def acquire_slot(self, name: str) -> None:
        """Take a slot in a concurrency group; "" is none."""
        if name:
            self._used_slots[name] += 1

    def release_slot(self, name: str) -> None:
        """Free the slot of a run that has ended, if it had one."""
        if name:
            self._used_slots[name] -= 1
        self.changed = self.changed or bool(self.by_job)

    def find_free_group(self, names: Iterable[str]) -> str | None:
        """Return the first of these concurrency groups that has a free slot."""
        for name in names:
            if self._used_slots[name] < self.limits.get(name, DEFAULT_GROUP_SLOTS):
                return name
        return None

    def has_waiters(self, names: Collection[str], jobs: Mapping[str, Job]) -> bool:
        """Return whether a queued run needs a slot in one of these concurrency groups."""
        while self._to_count:
            if (job := jobs.get(self._to_count.pop())) is not None:
                self._counted[job.name] = job.concurrency_groups
                self._waiters.update(job.concurrency_groups)
        return any(self._waiters[name] for name in names)

    def _uncount(self, job: str) -> None:
        self._to_count.discard(job)
        for name in self._counted.pop(job, ()):
            self._waiters[name] -= 1

    def set_limit(self, name: str, slots: int | None, *, per_node: bool = False) -> None:
        """Set how many runs a concurrency group allows, or remove its definition with None."""
        if per_node != (name in self.per_node):
            self.per_node ^= {name}
            self.nodes_changed()
        if slots is None:
            self.limits.pop(name, None)
        else:
            self.limits[name] = slots
        self.changed = True

    def note_turn(self, job: str) -> None:
        """Note that one of the job's runs starts. Other jobs of the same priority go before its next run."""
        self._turns += 1
        self._last_turn[job] = self._turns

    def forget_job(self, job: str) -> None:
        self._last_turn.pop(job, None)

    def rank(self, job: Job, now: TimeNs) -> tuple[int, int, int, str]:
        """Return the sort key of the job's oldest queued run. The smallest starts first: by priority, then in a
        concurrency group the job whose last turn was longest ago, then the run that has waited longest."""
        first = self.by_job[job.name][0]
        last_turn = self._last_turn.get(job.name, 0) if self.run_groups(job) else 0
        return -aged_priority(job, first, now), last_turn, first, job.name
