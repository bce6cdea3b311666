"""The leader's queue of runs that can't start yet, and the slots that runs hold in concurrency groups.

A concurrency group limits how many runs of several jobs are in flight. The queue and the slots are derived from the
runs in the store, so nothing leaks when a leader dies: a run is queued while it only has a placeholder execution, and
holds a slot while it is in flight and its executions name the concurrency group."""

from __future__ import annotations

import heapq
from bisect import insort
from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import DEFAULT_GROUP_SLOTS
from dkronpy.core.values.units import SECOND, TimeNs

PRIORITY_AGING_INTERVAL_NS = 600 * SECOND
"""A run's priority rises by one each time that it has waited this long, so that every run starts eventually."""


class RunQueue:
    """The queued runs and the used slots. `by_job` has the ids (`group`) of each job's queued runs, oldest first."""

    def __init__(self, limits: Mapping[str, int]) -> None:
        self.limits = dict(limits)
        """How many runs each concurrency group allows."""
        self.by_job: dict[str, list[int]] = {}
        self.changed = True
        """Whether something has changed since the last plan that may let a queued run start."""
        self.deadlines: list[tuple[TimeNs, str, int]] = []
        """A heap of (deadline, job, group) for runs that wait for a node. It may hold runs that have left the queue."""
        self._without_node: dict[str, Job] = {}
        """Definitions of jobs whose oldest queued run found no node in the last attempt."""
        self._for_past: dict[str, set[int]] = {}
        self._used_slots = Counter[str]()
        self._turns = 0
        self._last_turn: dict[str, int] = {}

    def add(self, job: str, group: int, deadline: TimeNs = 0, *, for_past: bool = False) -> None:
        """Queue a run. It has a deadline only if it waits for a node."""
        insort(self.by_job.setdefault(job, []), group)
        if for_past:
            self._for_past.setdefault(job, set()).add(group)
        if deadline:
            self.set_deadline(job, group, deadline)
        self._without_node.pop(job, None)
        self.changed = True

    def count_for_past(self, job: str) -> int:
        """Return how many of the job's queued runs belong to a backfill or a rerun. No limit applies to them."""
        return len(self._for_past.get(job, ()))

    def set_deadline(self, job: str, group: int, deadline: TimeNs) -> None:
        heapq.heappush(self.deadlines, (deadline, job, group))

    def remove(self, job: str, group: int) -> None:
        groups = self.by_job[job]
        groups.remove(group)
        self._for_past.get(job, set()).discard(group)
        self._without_node.pop(job, None)
        if not groups:
            del self.by_job[job]
            self._for_past.pop(job, None)
            self._last_turn.pop(job, None)
        self.changed = True

    def mark_without_node(self, job: Job) -> None:
        """Skip the job's queued runs until the nodes, its queue or the job itself change."""
        self._without_node[job.name] = job

    def nodes_changed(self) -> None:
        """Try all queued runs again, because nodes have joined, left or changed."""
        self._without_node.clear()
        self.changed = True

    def candidates(self, jobs: Mapping[str, Job]) -> list[str]:
        """Return the jobs whose queued runs may be able to start. `jobs` has the current definitions."""
        stuck = {name for name, job in self._without_node.items() if job is jobs.get(name)}
        return [name for name in self.by_job if name not in stuck] if stuck else list(self.by_job)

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
        queued = (jobs.get(name) for name in self.by_job)
        return any(job is not None and not set(names).isdisjoint(job.concurrency_groups) for job in queued)

    def set_limit(self, name: str, slots: int | None) -> None:
        """Set how many runs a concurrency group allows, or remove its definition with None."""
        if slots is None:
            self.limits.pop(name, None)
        else:
            self.limits[name] = slots
        self.changed = True

    def note_turn(self, job: str) -> None:
        """Note that one of the job's runs starts. Other jobs of the same priority go before its next run."""
        self._turns += 1
        self._last_turn[job] = self._turns

    def rank(self, job: Job, now: TimeNs) -> tuple[int, int, int, str]:
        """Return the sort key of the job's oldest queued run. The smallest starts first: by priority, then the job
        whose last turn was longest ago, then the run that has waited longest."""
        first = self.by_job[job.name][0]
        priority = job.priority + max(now - first, 0) // PRIORITY_AGING_INTERVAL_NS
        return -priority, self._last_turn.get(job.name, 0), first, job.name
