"""Writes to a database, and deletes from it."""

from __future__ import annotations

import heapq
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from typing import Any, Protocol

from dkronpy.history.contract import Retention
from dkronpy.history.rules import RAN, ages, counts, covers, keeps, merged, outcome
from dkronpy.history.tables import DayChange, Key, T, Tables, Work
from dkronpy.model.execution import Execution, State
from dkronpy.model.figures import JobFigures

# ---- Writes and deletes executions and figures in a database, by the rules that every history follows.


async def write_executions(tables: Tables, executions: Sequence[Execution]) -> None:
    """Write executions as `History.write` describes."""
    if not executions:
        return
    idle_jobs = {execution.job for execution in executions if not execution.state.ran}
    limits = await tables.merge_limits(idle_jobs) if idle_jobs else {}
    days: list[DayChange] = []
    changed: dict[Key, Execution] = {}
    if limits:
        known = await tables.executions({execution.key for execution in executions})
    else:
        winners = _winners(executions)
        added, known = await tables.add(list(winners.values()))
        if added:
            days = [day for key in added for day in _day_changes(None, winners[key])]
            executions = [execution for execution in executions if execution.key not in added]
    for new in executions:
        old = known.get(new.key)
        if old is not None and keeps(old, new):
            continue
        if not new.state.ran and new.group <= limits.get(new.job, -1):
            await tables.put(list(changed.values()), days)
            changed.clear()
            days.clear()
            previous = None if old else await tables.previous(new.job, new.state, new.group)
            if previous is not None and covers(previous, new):
                continue
            await tables.put([new], _day_changes(old, new))
            await merge_neighbours(tables, new.job, new.group, limits[new.job])
            known = await tables.executions({execution.key for execution in executions})
            continue
        days += _day_changes(old, new)
        changed[new.key] = known[new.key] = new
    await tables.put(list(changed.values()), days)


def _winners(executions: Sequence[Execution]) -> dict[Key, Execution]:
    """Return the record that remains of each key when all are written in order."""
    winners: dict[Key, Execution] = {}
    for new in executions:
        key = new.key
        old = winners.get(key)
        if old is None or not keeps(old, new):
            winners[key] = new
    return winners


async def remove_executions(tables: Tables, keys: Sequence[Key]) -> None:
    """Delete executions with their output, and merge skipped or missed fires that have become neighbours."""
    if not keys:
        return
    await tables.remove(keys)
    limits = await tables.merge_limits({key[0] for key in keys})
    for job, group in dict.fromkeys(key[:2] for key in keys):
        if group <= limits.get(job, -1):
            await merge_neighbours(tables, job, group, limits[job])
    if limits:
        await tables.drop_merge_limits(limits)


async def merge_neighbours(tables: Tables, job: str, group: int, limit: int) -> None:
    """Merge the records right before, at and right after `group` where they are fires that did not run for the same
    reason. `limit` is the job's merge limit."""
    older: Execution | None = None
    for newer in await tables.neighbours(job, group):
        both = merged(older, newer) if older and newer.group <= limit else None
        if both:
            await tables.put([both])
            await tables.remove([newer.key])
        older = both or newer


def _day_changes(old: Execution | None, new: Execution) -> list[DayChange]:
    """Return how the counters of days change when `new` replaces `old`."""
    changes: list[DayChange] = []
    for execution, sign in ((old, -1), (new, 1)):
        if execution is not None and (counted := outcome(execution)):
            date, success, failed = counted
            changes.append((new.key, date, sign * success, sign * failed))
    return changes


async def write_figures(tables: Tables, figures: Sequence[JobFigures]) -> None:
    """Write those figures that are newer than the stored ones."""
    stored = {of.job: of.figures.age for of in await tables.figures_of([of.job for of in figures])}
    newer = [of for of in figures if of.job not in stored or stored[of.job] < of.figures.age]
    if newer:
        await tables.put_figures(newer)


async def remove_figures(tables: Tables, job: str, before: int) -> None:
    """Delete the job's figures if their origin is before a time (ns)."""
    for of in await tables.figures_of([job]):
        if of.figures.origin < before:
            await tables.remove_figures(job)


# ---- Deletes executions that the retention no longer keeps from a database, in small batches and without reading every
# job.


class Perform(Protocol):
    """Does work in one transaction and returns its result."""

    def __call__(self, work: Work[T], /) -> Awaitable[T]: ...


class Pruner:
    """Checks each job once, then only jobs with new executions and jobs in which an execution has become too old.

    For one task at a time. A job whose check fails is checked again."""

    def __init__(self, read: Perform, write: Perform) -> None:
        self._read = read
        self._write = write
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

    async def prune(self, retention: Retention, own: Mapping[str, Retention], now: int, batch: int) -> bool:
        """Do one batch of `History.prune`: delete executions and check jobs, at most `batch` together."""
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
            job = next(iter(self._to_check), None) or await self._next_job()
            if job is None:
                return False
            self._to_check.pop(job, None)
            taken = left
            try:
                taken = await self._prune_job(job, own.get(job, retention), now, left)
            finally:
                if taken >= left:  # there may be more, or it failed
                    self._to_check[job] = None
            left -= max(taken, 1)
        return True

    async def _next_job(self) -> str | None:
        """Return the next job that has not been checked yet."""
        if self._swept is not None:
            after = self._swept
            self._swept = await self._read(lambda tables: tables.next_job(after))
        return self._swept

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
            await self._write(lambda tables: remove_executions(tables, keys))
        return len(keys)

    async def _merge(self, job: str, count: int, limit: int) -> int:
        """Keep the newest `count` skipped or missed fires one by one, and merge at most `limit` older ones with their
        neighbours. Return the number of groups handled."""

        async def unmerged(tables: Tables) -> list[int]:
            above = (await tables.merge_limits([job])).get(job, -1)
            return await tables.unmerged_groups(job, above)

        groups = await self._read(unmerged)
        merging = groups[: max(len(groups) - count, 0)][:limit]

        async def merge(tables: Tables) -> None:
            for group in merging:
                await tables.set_merge_limit(job, group)
                await merge_neighbours(tables, job, group, group)

        if merging:
            await self._write(merge)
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
