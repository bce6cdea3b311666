"""Reads executions for the routes: executions in flight from the store, and finished executions from the history.

An execution is written to the history before it is removed from the store. So reading the store first finds them all,
once this server's copy of the history has caught up."""

import asyncio
import sys
from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from dkronpy.api.base.read_barrier import ReadBarrier
from dkronpy.api.base.responses import invalid
from dkronpy.core.model.deleted_job import is_in_trash, trash_name
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, parse_execution_id
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import DeletedJobs, FinishedDependents
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import ExecutionQuery, History, StoredOutput, decode_cursor, encode_cursor
from dkronpy.storage.history.rules import is_deleted_until, newest_first
from dkronpy.storage.history.search import NO_CRITERIA, SearchCriteria, filter_executions, find_line, search
from dkronpy.util.plain_text import MAX_LINE_CHARS, to_single_line
from dkronpy.util.tasks import wait_for_event

_OUTPUT_TIMEOUT_SECONDS: Final = 1.0
_POLL_INTERVAL_SECONDS: Final = 0.05
_PAGE_EXECUTIONS: Final = 1000
_MAX_LOOKUPS: Final = 100
"""How many finished executions in the store are looked up in the history, so that none is counted twice."""


class ExecutionReader:
    """Reads executions. All methods that read the history may raise HistoryError."""

    def __init__(self, mirror: Mirror, history: History, feed: OutputFeed) -> None:
        self._mirror = mirror
        self._history = history
        self._feed = feed
        self._barrier = ReadBarrier(mirror, history)
        self.deleted_jobs = DeletedJobs(mirror)
        self.finished_dependents = FinishedDependents(mirror)

    async def get(self, key: ExecutionKey) -> Execution | None:
        """Return one execution; None if there is none. An execution of a deleted job whose name is in use again is
        found until it has ended, so that it can be killed."""
        until = self.deleted_jobs.until.get(key.job)
        stored = self._mirror.executions.get(key.job, {}).get(key)
        if stored is None:
            await self._barrier.wait([key.job])
        execution = await self._history.get(*key)
        if stored is not None:
            execution = stored.value if execution is None else _pick_newer(stored.value, execution)
        return None if execution is None or _has_ended_for_deleted_job(execution, until) else execution

    async def find(self, id: str, job: str | None = None, *, jobs: frozenset[str] | None = None) -> list[Execution]:
        """Return the executions with this id or external id, newest first: of one `job`, of some `jobs`, or of all."""
        try:
            run_id, attempt, node = parse_execution_id(id)
        except ValueError:
            return await self._find_external(id, ExecutionQuery(job=job, jobs=jobs))
        if job is not None:
            execution = await self.get(ExecutionKey(job, run_id, attempt, node))
            executions: list[Execution] = [] if execution is None else [execution]
        else:
            run, _ = await self.newest(ExecutionQuery(run_id=run_id, node=node, jobs=jobs))
            executions = [execution for execution in run if execution.attempt == attempt]
        return executions or await self._find_external(id, ExecutionQuery(job=job, jobs=jobs))

    async def _find_external(self, id: str, query: ExecutionQuery) -> list[Execution]:
        in_flight = [e for e in self._find_in_flight(query) if e.reported and e.reported == id]
        await self._barrier.wait(_jobs_of(query))
        until = self.deleted_jobs.until
        executions = _merge(in_flight, await self._history.find_by_external_id(id))
        executions = [execution for execution in executions if not is_in_trash(execution.job)]
        return [e for e in executions if query.matches(e) and not _has_ended_for_deleted_job(e, until.get(e.job))]

    async def page(
        self, query: ExecutionQuery, *, limit: int, cursor: str | None = None, criteria: SearchCriteria = NO_CRITERIA
    ) -> tuple[list[Execution], str | None]:
        """Return up to `limit` executions, newest first, and the cursor of the next page (None: this is the last). With
        criteria, a page may be shorter although more pages follow. Raises HttpError 400 for an invalid cursor."""
        listed: list[Execution] = []
        size = limit
        while True:
            page, cursor = await self._read_page(query, size, cursor, criteria)
            shown = [execution for execution in page if _is_listed(execution, query)]
            listed += shown
            if len(listed) > limit:
                return listed[:limit], encode_cursor(listed[limit - 1])
            if len(listed) == limit or len(shown) == len(page) or cursor is None:
                return listed, cursor
            size = min(2 * size, _PAGE_EXECUTIONS)  # A deleted job may have very many runs in a row.

    async def _read_page(
        self, query: ExecutionQuery, limit: int, cursor: str | None, criteria: SearchCriteria
    ) -> tuple[list[Execution], str | None]:
        query, criteria = self._skip_deleted(query, criteria)
        in_flight = list(self._find_in_flight(query))
        await self._barrier.wait(_jobs_of(query))
        try:
            if cursor is not None:
                seen = newest_first(decode_cursor(cursor))
                in_flight = [execution for execution in in_flight if newest_first(execution) > seen]
            if criteria:
                in_flight = await filter_executions(self._history, in_flight, criteria)
                stored = await search(self._history, query, criteria, limit=limit, cursor=cursor)
            else:
                stored = await self._history.query(query, limit=limit, cursor=cursor)
        except ValueError as error:
            raise invalid("cursor", str(error)) from None
        if stored.cursor is not None:  # later executions belong to the next pages
            end = newest_first(decode_cursor(stored.cursor))
            in_flight = [execution for execution in in_flight if newest_first(execution) <= end]
        merged = _merge(in_flight, stored.executions)
        page = merged[:limit]
        return page, encode_cursor(page[-1]) if len(merged) > limit else stored.cursor

    async def newest(self, query: ExecutionQuery, most: int = sys.maxsize) -> tuple[list[Execution], bool]:
        """Return the newest matching executions, at most `most`, and whether these are all."""
        executions: list[Execution] = []
        cursor: str | None = None
        while len(executions) < most:
            page, cursor = await self.page(query, limit=min(most - len(executions), _PAGE_EXECUTIONS), cursor=cursor)
            executions += page
            if cursor is None:
                return executions, True
        return executions, False

    async def scan(self, query: ExecutionQuery, most: int = 0) -> AsyncIterator[Sequence[Execution]]:
        """Yield the newest `most` matching executions, or all for 0, in pages. Each job's come newest first."""
        if most:
            page, cursor = await self.page(query, limit=min(most, _PAGE_EXECUTIONS))
            yield page
            while (most := most - len(page)) and cursor is not None:
                page, cursor = await self.page(query, limit=min(most, _PAGE_EXECUTIONS), cursor=cursor)
                yield page
            return
        query, criteria = self._skip_deleted(query, NO_CRITERIA)
        in_flight = list(self._find_in_flight(query))
        await self._barrier.wait(_jobs_of(query))
        keys = {execution.key for execution in in_flight}

        def select(page: Sequence[Execution]) -> list[Execution]:
            listed = [execution for execution in page if _is_listed(execution, query)]
            return [*filter(criteria.matches, listed)] if criteria else listed

        yield select(sorted(in_flight, key=newest_first))
        async for stored in self._history.scan(query):
            yield select([execution for execution in stored if execution.key not in keys] if keys else stored)

    async def of_run(self, job: str, run_id: int) -> list[Execution]:
        executions, _ = await self.newest(ExecutionQuery(job=job, run_id=run_id))
        return executions

    async def count(self, query: ExecutionQuery) -> int:
        query, criteria = self._skip_deleted(query, NO_CRITERIA)
        in_flight = list(self._find_in_flight(query))
        await self._barrier.wait(_jobs_of(query))
        finished = [execution for execution in in_flight if execution.state.is_final][:_MAX_LOOKUPS]
        excess = sum([await self._history.get(*execution.key) is not None for execution in finished])
        if criteria and (query.states is None or ExecutionState.SKIPPED in query.states):
            # Deleting a job cancels its triggers for later times. Their groups are later than the deletion.
            skipped = msgspec.structs.replace(query, states=frozenset({ExecutionState.SKIPPED}))
            records = (await self._history.query(skipped, limit=_MAX_LOOKUPS)).executions
            excess += sum(not criteria.matches(execution) for execution in records)
        if query.job is None and query.jobs is None and self._mirror.trash:
            in_trash = frozenset(map(trash_name, self._mirror.trash))
            excess += await self._history.count(msgspec.structs.replace(query, jobs=in_trash))
        return await self._history.count(query) + len(in_flight) - excess

    async def outputs(self, executions: Sequence[Execution], tail: int) -> dict[ExecutionKey, StoredOutput]:
        """Return the last `tail` bytes of each execution's stored output."""
        await self.wait_for_output(executions)
        keys = [execution.key for execution in executions if execution.state.may_have_run]
        return await self._history.read_tails(keys, tail=tail) if keys else {}

    async def find_line(self, execution: Execution, criteria: SearchCriteria) -> str:
        """Return the first line of the output that has the text of a search, shortened around that text."""
        line = await find_line(self._history, execution, criteria.needle)
        start = 0 if len(line) <= MAX_LINE_CHARS else max(line.lower().find(criteria.text.lower()) - 40, 0)
        return to_single_line(f"…{line[start:]}" if start else line, MAX_LINE_CHARS)

    async def wait_for_output(self, executions: Sequence[Execution]) -> None:
        """Wait up to a second for the output of runs that have just ended. It is stored shortly after the run's end is
        known, but users expect the whole output of a run that has ended."""
        in_store = (e for e in executions if e.key in self._mirror.executions.get(e.job, {}))
        just_ended = [execution for execution in in_store if execution.state.is_final and execution.output_size]
        await self._barrier.wait(execution.job for execution in executions)
        if not just_ended:
            return
        # If the history is unavailable or the node lost output, the caller gets what is stored.
        with suppress(TimeoutError):
            async with asyncio.timeout(_OUTPUT_TIMEOUT_SECONDS):
                for execution in just_ended:
                    await self._wait_for_whole_output(execution)

    async def _wait_for_whole_output(self, execution: Execution) -> None:
        with self._feed.follow(execution.key) as grown:
            while (await self._history.read_output(*execution.key, offset=-1, limit=1)).size < execution.output_size:
                grown.clear()
                # Only the leader is notified of new output. Other servers have to poll.
                await wait_for_event(grown, _POLL_INTERVAL_SECONDS)

    def _skip_deleted(self, query: ExecutionQuery, criteria: SearchCriteria) -> tuple[ExecutionQuery, SearchCriteria]:
        """Return the query without the runs of deleted jobs whose names are in use again."""
        deleted_until = self.deleted_jobs.until
        if query.job is None:
            among = {name: until for name, until in deleted_until.items() if query.jobs is None or name in query.jobs}
            return query, msgspec.structs.replace(criteria, deleted_until=among) if among else criteria
        if (until := deleted_until.get(query.job)) is None:
            return query, criteria
        query = msgspec.structs.replace(query, since=max(query.since or 0, until + 1))
        return query, msgspec.structs.replace(criteria, deleted_until={query.job: until})

    def _find_in_flight(self, query: ExecutionQuery) -> Iterator[Execution]:
        in_flight = self._mirror.executions
        names = _jobs_of(query)
        for runs in in_flight.values() if names is None else [in_flight[name] for name in names if name in in_flight]:
            for stored in runs.values():
                if query.matches(stored.value):
                    yield stored.value


def _is_listed(execution: Execution, query: ExecutionQuery) -> bool:
    # A running trial is listed, so that it can be killed. Its result is no job's result.
    if query.job is None and query.run_id is None and is_trial(execution.job):
        return not execution.state.is_final
    return not is_in_trash(execution.job)


def _jobs_of(query: ExecutionQuery) -> Collection[str] | None:
    """Return the jobs to which a query is limited; None if it covers all jobs."""
    return query.jobs if query.job is None else (query.job,)


def _has_ended_for_deleted_job(execution: Execution, deleted_until: TimeNs | None) -> bool:
    return deleted_until is not None and execution.state.is_final and is_deleted_until(execution, deleted_until)


def _merge(in_flight: Sequence[Execution], stored: Sequence[Execution]) -> list[Execution]:
    merged = {execution.key: execution for execution in stored}
    for execution in in_flight:
        known = merged.get(execution.key)
        merged[execution.key] = execution if known is None else _pick_newer(execution, known)
    return sorted(merged.values(), key=newest_first)


def _pick_newer(in_flight: Execution, stored: Execution) -> Execution:
    """Return the newer of an execution's two records. A final state wins over other states, a result wins over `lost`,
    and a record with details wins over the same record without them."""
    is_outdated = (
        not in_flight.state.is_final or in_flight.state is ExecutionState.LOST or in_flight == stored.without_details
    )
    if stored.state.is_final and is_outdated:
        return stored
    return in_flight
