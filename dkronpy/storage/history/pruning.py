"""Applies the retention policy to a history in a database. It checks many jobs in one read, and deletes their old
executions in one transaction.

A check costs as much as recording several runs, and a job's oldest runs share their pages in the database. So when many
jobs are running, each one is only checked after several runs."""

import heapq
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final, NamedTuple, Protocol

from dkronpy.core.model.runs.cut_output import head_bytes
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.storage.history.changes import ApplyChanges, HistoryChange, MergeFires, RemoveRuns
from dkronpy.storage.history.contract import NO_OVERRIDES, RetentionByJob, RetentionPolicy
from dkronpy.storage.history.rules import RAN_STATES, age_limits, count_limits
from dkronpy.storage.history.tables import Tables, Work

MAX_UNCHECKED_EXECUTIONS: Final = 20
"""A job with this many new executions is checked in the next round."""
EARLY_CHECKS_PER_ROUND: Final = 200
"""A round also checks this many jobs with fewer new executions, those that have waited longest."""
_MAX_JOBS_PER_READ: Final = 100
_PINNED_RECHECK_NS: Final = 5 * SECOND
_MAX_EXECUTIONS_BETWEEN_CALLS: Final = 200_000
"""More show that another server prunes. This one then stops collecting the names of jobs, which would pile up."""


class TransactionRunner(Protocol):
    """A function that does work in one transaction and returns its result."""

    def __call__[T](self, work: Work[T], /) -> Awaitable[T]: ...


class Pruner:
    """Checks each job once, and after that only jobs that have new executions, a new policy, or an execution that has
    become too old. A round lasts until `prune` returns False. Only one task at a time may call that method."""

    def __init__(self, read: TransactionRunner, change: ApplyChanges, pinned: Callable[[str], Collection[int]]) -> None:
        self._pinned = pinned
        """Returns the ids of a job's runs that must stay."""
        self._read = read
        self._change = change
        self._unchecked: dict[str, int] = {}
        """The number of each job's new executions, by the time of the first one."""
        self._due: OrderedDict[str, None] = OrderedDict()
        """The jobs that have to be checked before the round ends."""
        self._is_in_round = False
        self._executions_since_call = 0
        self._jobs_per_read = _MAX_JOBS_PER_READ
        self._expires_at: dict[str, TimeNs] = {}
        self._expiry_heap: list[tuple[TimeNs, str]] = []
        """A heap of (time, job): when each job's next execution expires. Entries not in `_expires_at` are outdated."""
        self._retention: RetentionPolicy | None = None
        """The default policy of the last call, or None if the next call has to check all jobs."""
        self._overrides = NO_OVERRIDES
        self._scan_position: str | None = ""
        """The last job that the scan of all jobs has reached, or None at its end. A new default restarts the scan."""
        self._last_scanned: str | None = None
        """That job, until its turn has come."""

    def mark_changed(self, jobs: Sequence[str]) -> None:
        """Count a new execution for each item of `jobs`."""
        self._executions_since_call += len(jobs)
        if self._executions_since_call > _MAX_EXECUTIONS_BETWEEN_CALLS:
            self.check_all()
        if self._retention is None:
            return
        for job in jobs:
            count = self._unchecked[job] = self._unchecked.get(job, 0) + 1
            if count == MAX_UNCHECKED_EXECUTIONS:
                self._due[job] = None

    def mark_due(self, job: str) -> None:
        """Check a job in the next round. If it has no executions left, that makes the pruner forget it."""
        self._due[job] = None

    def mark_emptied(self, job: str, deleted: int) -> None:
        """Forget a job if all its new executions were deleted and no expiry is planned. Otherwise check it again."""
        if self._unchecked.get(job) == deleted and job not in self._expires_at:
            del self._unchecked[job]
        else:
            self.mark_due(job)

    def check_all(self) -> None:
        """Check every job again: any of them may have changed."""
        self._retention = None
        self._unchecked.clear()
        self._due.clear()

    async def prune(self, retention: RetentionPolicy, overrides: RetentionByJob, now: TimeNs, batch: int) -> bool:
        """Do one batch of `History.prune`. Each deleted execution counts against `batch`, and each checked job counts
        at least once."""
        self._executions_since_call = 0
        self._adopt_policies(retention, overrides)
        if not self._is_in_round:
            self._due.update(dict.fromkeys(islice(self._unchecked, EARLY_CHECKS_PER_ROUND)))
            self._is_in_round = True
        while self._expiry_heap and self._expiry_heap[0][0] < now:
            when, job = heapq.heappop(self._expiry_heap)
            if self._expires_at.get(job) == when:
                del self._expires_at[job]
                if job not in self._unchecked:  # otherwise its turn comes anyway
                    self._due[job] = None
        budget = batch
        while budget > 0:
            jobs = await self._next_jobs(min(self._jobs_per_read, budget))
            if not jobs:
                self._is_in_round = False
                return False
            budget -= await self._check({job: overrides.get(job, retention) for job in jobs}, now, budget)
        return True

    def _adopt_policies(self, retention: RetentionPolicy, overrides: RetentionByJob) -> None:
        if self._retention != retention:
            self._retention = retention
            self._scan_position = ""
        if self._overrides != overrides:
            old = self._overrides
            self._due.update((job, None) for job in (*old, *overrides) if old.get(job) != overrides.get(job))
            self._overrides = dict(overrides)

    async def _next_jobs(self, number: int) -> list[str]:
        """Return the next jobs to check. The scan queues more jobs once its last job has had its turn, because on a
        busy server some jobs are always due."""
        if self._scan_position is not None and self._last_scanned not in self._due:
            jobs = await self._read(partial(_list_jobs, self._scan_position, number))
            self._scan_position = jobs[-1] if len(jobs) == number else None
            self._last_scanned = self._scan_position
            self._due.update(dict.fromkeys(jobs))
        jobs = list(islice(self._due, number))
        if self._last_scanned in jobs:
            self._last_scanned = None
        return jobs

    async def _check(self, policies: RetentionByJob, now: TimeNs, budget: int) -> int:
        """Prune these jobs, and return how much of the budget that has used. Jobs that are not finished stay due."""
        # The jobs are removed first, so that a write during the check can add them again.
        for job in policies:
            del self._due[job]
            self._unchecked.pop(job, None)
        unfinished = dict.fromkeys(policies)
        try:
            pinned = {job: frozenset(run_ids) for job in policies if (run_ids := self._pinned(job))}
            found = await self._read(partial(_find_surplus_of_jobs, policies, pinned, now, budget))
            if changes := _to_changes(found):
                await self._change(changes)
        except Exception:
            self._jobs_per_read = 1  # A job with a damaged record must not hold up the others.
            raise
        else:
            self._jobs_per_read = min(2 * self._jobs_per_read, _MAX_JOBS_PER_READ)
            for surplus in found:
                if surplus.is_complete:
                    del unfinished[surplus.job]
                    self._schedule_expiry(surplus.job, surplus.next_expiry)
        finally:
            self._due.update(unfinished)
        for job in reversed([*policies][len(found) :]):  # The budget did not reach these, so they keep their places.
            self._due.move_to_end(job, last=False)
        return sum(surplus.cost for surplus in found)

    def _schedule_expiry(self, job: str, when: TimeNs | None) -> None:
        if when is None:
            self._expires_at.pop(job, None)
        elif when != self._expires_at.get(job):
            self._expires_at[job] = when
            heapq.heappush(self._expiry_heap, (when, job))
        if len(self._expiry_heap) > 2 * len(self._expires_at):  # Outdated entries would stay for the whole age limit.
            self._expiry_heap = [(time, name) for name, time in self._expires_at.items()]
            heapq.heapify(self._expiry_heap)


# ---- Finds what the retention no longer keeps. These functions only read.


class _Surplus(NamedTuple):
    """The executions of a job to delete, and the run ids of its skipped or missed fires to merge. Unless `is_complete`,
    the job has to be checked again afterwards. No execution that stays becomes too old before `next_expiry`."""

    job: str
    keys: Sequence[ExecutionKey]
    run_ids: Sequence[int] = ()
    is_complete: bool = False
    next_expiry: TimeNs | None = None

    @property
    def cost(self) -> int:
        return max(len(self.keys) + len(self.run_ids), 1)


def _to_changes(found: Sequence[_Surplus]) -> list[HistoryChange]:
    keys = [key for surplus in found for key in surplus.keys]
    merges = [MergeFires(surplus.job, surplus.run_ids) for surplus in found if surplus.run_ids]
    return [RemoveRuns(keys), *merges] if keys else [*merges]


async def _list_jobs(after: str, number: int, tables: Tables) -> list[str]:
    jobs: list[str] = []
    while len(jobs) < number and (job := await tables.next_job(jobs[-1] if jobs else after)) is not None:
        jobs.append(job)
    return jobs


async def _find_surplus_of_jobs(
    policies: RetentionByJob, pinned: Mapping[str, Collection[int]], now: TimeNs, budget: int, tables: Tables
) -> list[_Surplus]:
    """Check one job after the other, until the budget is used up."""
    merge_limits = await tables.merge_limits(policies)
    found: list[_Surplus] = []
    for job, policy in policies.items():
        found.append(
            await _find_surplus(tables, job, policy, merge_limits.get(job, -1), pinned.get(job, ()), now, budget)
        )
        budget -= found[-1].cost
        if budget <= 0:
            break
    return found


async def _find_surplus(
    tables: Tables,
    job: str,
    policy: RetentionPolicy,
    merge_limit: int,
    pinned: Collection[int],
    now: TimeNs,
    limit: int,
) -> _Surplus:
    """Find up to `limit` records. The limits apply in the order age, count, size, each to what the others have left."""
    spared: list[ExecutionKey] = []

    async def without_pinned(find: Callable[[int], Awaitable[list[ExecutionKey]]]) -> list[ExecutionKey]:
        asked = limit
        while True:
            found = await find(asked)
            free = [key for key in found if key.run_id not in pinned]
            if len(free) >= limit or len(found) < asked:
                spared.extend(key for key in found if key.run_id in pinned)
                return free
            asked *= 2

    ages = [(age, states) for age, states in age_limits(policy) if age is not None]
    keys: list[ExecutionKey] = []
    for age, states in ages:
        keys += await without_pinned(partial(tables.keys_ended_before, job, states, now - age))
    if keys:
        return _Surplus(job, keys[:limit])
    for count, counted, deleted in count_limits(policy):
        if (run_id := await tables.nth_run_id(job, counted, count)) is not None:
            keys += await without_pinned(partial(tables.oldest_keys, job, deleted, run_id))
    if policy.size is not None:
        if keys:
            return _Surplus(job, keys[:limit])
        kept_bytes = policy.output + head_bytes(policy.output)
        if (run_id := await tables.newest_run_over_size(job, policy.size, kept_bytes)) is not None:
            keys = await without_pinned(partial(tables.oldest_keys, job, RAN_STATES, run_id))
    unmerged = await tables.unmerged_run_ids(job, merge_limit)
    run_ids = unmerged[: max(len(unmerged) - policy.count, 0)]
    if len(keys) + len(run_ids) >= limit:
        return _Surplus(job, keys[:limit], run_ids[: max(limit - len(keys), 0)])
    ends = [first + age for age, states in ages if (first := await tables.first_end(job, states)) is not None]
    next_expiry = now + _PINNED_RECHECK_NS if spared else min(ends, default=None)  # Nothing tells when a pin goes.
    return _Surplus(job, keys, run_ids, is_complete=True, next_expiry=next_expiry)
