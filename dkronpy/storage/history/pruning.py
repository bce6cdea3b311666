"""Deletes executions that the retention no longer keeps from a database, in small batches and without reading every
job."""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping
from itertools import islice
from typing import Any, Protocol

from dkronpy.core.model.runs.execution import State
from dkronpy.storage.history.changes import MakeChange, MergeFires, RemoveRuns
from dkronpy.storage.history.contract import Retention
from dkronpy.storage.history.rules import RAN, ages, counts
from dkronpy.storage.history.tables import Key, T, Tables, Work


class Perform(Protocol):
    """Does work in one transaction and returns its result."""

    def __call__(self, work: Work[T], /) -> Awaitable[T]: ...


class Pruner:
    """Checks each job once, then only jobs with new executions and jobs in which an execution has become too old.

    For one task at a time. A job whose check fails is checked again."""

    def __init__(self, read: Perform, change: MakeChange) -> None:
        self._read = read
        self._change = change
        self.abreast = 1
        """How many jobs are checked at the same time, so that their changes can share a slow commit."""
        self._to_check: dict[str, None] = {}
        self._due: dict[str, int] = {}
        self._queue: list[tuple[int, str]] = []
        """Heap of (time, job). An entry that differs from `_due` is outdated."""
        self._policy: tuple[Retention, Mapping[str, Retention]] | None = None
        self._swept: str | None = ""
        """The last job checked since the policy changed; None after the last one."""

    def note(self, jobs: Iterable[str]) -> None:
        """Check `jobs` next time: they have new executions."""
        self._to_check.update(dict.fromkeys(jobs))

    def check_all(self) -> None:
        """Check every job again: any of them may have changed."""
        self._policy = None

    async def prune(self, retention: Retention, own: Mapping[str, Retention], now: int, batch: int) -> bool:
        """Do one batch of `History.prune`: delete executions and check jobs, at most `batch` together, for each of
        those `abreast`."""
        if self._policy != (retention, own):
            self._policy = (retention, dict(own))
            self._swept = ""
        while self._queue and self._queue[0][0] < now:
            when, job = heapq.heappop(self._queue)
            if self._due.get(job) == when:
                del self._due[job]
                self._to_check[job] = None
        left = batch
        while left > 0:
            jobs = await self._next_jobs(min(self.abreast, left))
            if not jobs:
                return False
            checks = [self._check(job, own.get(job, retention), now, left) for job in jobs]
            for taken in await asyncio.gather(*checks, return_exceptions=True):
                if isinstance(taken, BaseException):
                    raise taken
                left -= max(taken, 1)
        return True

    async def _next_jobs(self, number: int) -> list[str]:
        """Return the next jobs to check: those with changes, then those that have not been checked yet."""
        while len(self._to_check) < number and self._swept is not None:
            self._swept = await self._read(lambda tables, after=self._swept: tables.next_job(after))
            if self._swept is not None:
                self._to_check[self._swept] = None
        return list(islice(self._to_check, number))

    async def _check(self, job: str, policy: Retention, now: int, batch: int) -> int:
        del self._to_check[job]
        taken = batch
        try:
            taken = await self._prune_job(job, policy, now, batch)
        finally:
            if taken >= batch:  # there may be more, or it failed
                self._to_check[job] = None
        return taken

    async def _prune_job(self, job: str, policy: Retention, now: int, batch: int) -> int:
        """Delete at most `batch` of the job's executions that `policy` does not keep; return their number."""
        left = batch
        for age, states in ages(policy):
            if age is not None:
                before = now - age
                left -= await self._delete(lambda t, n, s=states, b=before: t.ended_before(job, s, b, n), left)
        for count, counted, deleted in counts(policy):
            group = await self._read(lambda tables, c=counted, n=count: tables.nth_group(job, c, n))
            left -= await self._delete_until(job, group, deleted, left)
        if policy.size is not None:
            size = policy.size
            group = await self._read(lambda tables: tables.over_size(job, size, policy.output))
            left -= await self._delete_until(job, group, RAN, left)
        if left > 0:
            left -= await self._merge(job, policy.count, left)
        if left > 0:
            await self._schedule(job, policy)
        return batch - left

    async def _delete_until(self, job: str, group: int | None, states: Collection[State], limit: int) -> int:
        if group is None:
            return 0
        return await self._delete(lambda tables, n: tables.oldest(job, states, group, n), limit)

    async def _delete(self, find: Callable[[Tables, int], Coroutine[Any, Any, list[Key]]], limit: int) -> int:
        """Delete the executions that `find` returns; return their number."""
        if limit <= 0:
            return 0
        keys = await self._read(lambda tables: find(tables, limit))
        if keys:
            await self._change(RemoveRuns(keys))
        return len(keys)

    async def _merge(self, job: str, count: int, limit: int) -> int:
        """Keep the newest `count` skipped or missed fires one by one, and merge at most `limit` older ones with their
        neighbours. Return the number of groups handled."""

        async def unmerged(tables: Tables) -> list[int]:
            above = (await tables.merge_limits([job])).get(job, -1)
            return await tables.unmerged_groups(job, above)

        groups = await self._read(unmerged)
        merging = groups[: max(len(groups) - count, 0)][:limit]
        if merging:
            await self._change(MergeFires(job, merging))
        return len(merging)

    async def _schedule(self, job: str, policy: Retention) -> None:
        """Note when the job's next execution becomes too old."""
        due: list[int] = []
        for age, states in ages(policy):
            if age is not None:
                first = await self._read(lambda tables, s=states: tables.first_end(job, s))
                if first is not None:
                    due.append(first + age)
        self._due.pop(job, None)
        if due:
            self._due[job] = min(due)
            heapq.heappush(self._queue, (min(due), job))
