"""Applies the retention policy to a history in a database. It deletes old executions in small batches, and avoids
reading every job each time."""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Awaitable, Iterable
from itertools import islice
from typing import Protocol

from dkronpy.core.model.nodes.messages import ExecutionKey
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.changes import ApplyChange, MergeFires, RemoveRuns
from dkronpy.storage.history.contract import RetentionByJob, RetentionPolicy
from dkronpy.storage.history.rules import RAN_STATES, age_limits, count_limits
from dkronpy.storage.history.tables import States, T, Tables, Work


class TransactionRunner(Protocol):
    """A function that does work in one transaction and returns its result."""

    def __call__(self, work: Work[T], /) -> Awaitable[T]: ...


class Pruner:
    """Checks each job once, and after that only jobs that have new executions or an execution that has become too old.
    A job whose check fails is checked again. Only one task at a time may use the pruner."""

    def __init__(self, read: TransactionRunner, change: ApplyChange) -> None:
        self._read = read
        self._change = change
        self.concurrency = 1
        """The number of jobs that are checked at the same time, so that their deletions can share a slow commit."""
        self._to_check: dict[str, None] = {}
        self._expires_at: dict[str, TimeNs] = {}
        self._expiry_heap: list[tuple[TimeNs, str]] = []
        """A heap of (time, job): when each job's next execution expires. Entries not in `_expires_at` are outdated."""
        self._policy: tuple[RetentionPolicy, RetentionByJob] | None = None
        self._scan_position: str | None = ""
        """The last job that the scan of all jobs has reached, or None at its end. A new policy restarts the scan."""

    def mark_changed(self, jobs: Iterable[str]) -> None:
        """Check `jobs` in the next call, because they have new executions."""
        self._to_check.update(dict.fromkeys(jobs))

    def check_all(self) -> None:
        """Check every job again: any of them may have changed."""
        self._policy = None

    async def prune(self, retention: RetentionPolicy, overrides: RetentionByJob, now: TimeNs, batch: int) -> bool:
        """Do one batch of `History.prune`. Each deleted execution counts against `batch`, and each checked job counts
        at least once. Jobs that are checked concurrently may each use up the rest of the batch."""
        if self._policy != (retention, overrides):
            self._policy = (retention, dict(overrides))
            self._scan_position = ""
        while self._expiry_heap and self._expiry_heap[0][0] < now:
            when, job = heapq.heappop(self._expiry_heap)
            if self._expires_at.get(job) == when:
                del self._expires_at[job]
                self._to_check[job] = None
        budget = batch
        while budget > 0:
            jobs = await self._next_jobs(min(self.concurrency, budget))
            if not jobs:
                return False
            checks = [self._check(job, overrides.get(job, retention), now, budget) for job in jobs]
            # An error is only raised once all checks have ended, so that no check outlives this call.
            for pruned in await asyncio.gather(*checks, return_exceptions=True):
                if isinstance(pruned, BaseException):
                    raise pruned
                budget -= max(pruned, 1)
        return True

    async def _next_jobs(self, number: int) -> list[str]:
        """Return the next jobs to check: first jobs with changes, then jobs that the scan has not reached yet."""
        while len(self._to_check) < number and self._scan_position is not None:
            self._scan_position = await self._read(lambda tables, after=self._scan_position: tables.next_job(after))
            if self._scan_position is not None:
                self._to_check[self._scan_position] = None
        return list(islice(self._to_check, number))

    async def _check(self, job: str, policy: RetentionPolicy, now: TimeNs, batch: int) -> int:
        # The job is removed first, so that a write during the check can add it again.
        del self._to_check[job]
        pruned = batch
        try:
            pruned = await self._prune_job(job, policy, now, batch)
        finally:
            if pruned >= batch:  # there may be more, or it failed
                self._to_check[job] = None
        return pruned

    async def _prune_job(self, job: str, policy: RetentionPolicy, now: TimeNs, batch: int) -> int:
        """Delete at most `batch` of the job's executions that `policy` does not keep; return their number."""
        budget = batch
        for age, states in age_limits(policy):
            if age is not None:
                budget -= await self._delete_ended_before(job, now - age, states, budget)
        for count, counted, deleted in count_limits(policy):
            group = await self._read(lambda tables, states=counted, count=count: tables.nth_group(job, states, count))
            budget -= await self._delete_until(job, group, deleted, budget)
        if policy.size is not None:
            size = policy.size
            group = await self._read(lambda tables: tables.newest_group_over_size(job, size, policy.output))
            budget -= await self._delete_until(job, group, RAN_STATES, budget)
        if budget > 0:
            budget -= await self._merge(job, policy.count, budget)
        if budget > 0:
            await self._schedule_expiry(job, policy)
        return batch - budget

    async def _delete_ended_before(self, job: str, before: TimeNs, states: States, limit: int) -> int:
        return await self._delete(lambda tables: tables.keys_ended_before(job, states, before, limit), limit)

    async def _delete_until(self, job: str, group: int | None, states: States, limit: int) -> int:
        if group is None:
            return 0
        return await self._delete(lambda tables: tables.oldest_keys(job, states, group, limit), limit)

    async def _delete(self, find: Work[list[ExecutionKey]], limit: int) -> int:
        """Delete the executions that `find` returns; return their number."""
        if limit <= 0:
            return 0
        keys = await self._read(find)
        if keys:
            await self._change(RemoveRuns(keys))
        return len(keys)

    async def _merge(self, job: str, count: int, limit: int) -> int:
        """Merge the records of skipped or missed fires with their neighbours, except for the newest `count` records.
        Handle at most `limit` fires, and return their number."""

        async def unmerged(tables: Tables) -> list[int]:
            merge_limit = (await tables.merge_limits([job])).get(job, -1)
            return await tables.unmerged_groups(job, merge_limit)

        groups = await self._read(unmerged)
        merging = groups[: max(len(groups) - count, 0)][:limit]
        if merging:
            await self._change(MergeFires(job, merging))
        return len(merging)

    async def _schedule_expiry(self, job: str, policy: RetentionPolicy) -> None:
        """Schedule a check for the time at which the job's next execution becomes too old."""
        due: list[int] = []
        for age, states in age_limits(policy):
            if age is not None:
                first = await self._read(lambda tables, states=states: tables.first_end(job, states))
                if first is not None:
                    due.append(first + age)
        self._expires_at.pop(job, None)
        if due:
            self._expires_at[job] = min(due)
            heapq.heappush(self._expiry_heap, (min(due), job))
