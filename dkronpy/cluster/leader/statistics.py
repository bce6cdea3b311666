"""Writes the statistics of jobs to the history: counts, and t-digests of durations and latencies.

The commit that ends an execution adds an observation, its duration and latency, to the job's state in the store. This
module folds (merges) the observations into the digests in batches. Only then may a later commit drop them from the
state. Observations are numbered, and the history records the last folded number, so nothing is lost or counted twice
when a leader dies."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice

import msgspec

from dkronpy.cluster.leader.retry import retry
from dkronpy.cluster.metrics.job_metrics import JobRow, QuantileValues, add_to_digest, stored_quantiles
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, last_finished_execution
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.planner.counters import DigestPosition
from dkronpy.storage.history.contract import History, HistoryError

log = logging.getLogger(__name__)

OBSERVATIONS_PER_FLUSH = 16
"""A job with this many new observations is written without delay."""
JOBS_PER_WRITE = 100
JOBS_PER_PAGE = 500
JOBS_PER_YIELD = 2000
RETRY_DELAY_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class _StoredStatistics:
    """A summary of a job's statistics in the history. `values` has their quantiles."""

    version: tuple[int, int]
    observed: int
    values: QuantileValues


class StatisticsWriter:
    """Folds observations into the history. `on_folded` learns which observations later commits may drop."""

    def __init__(
        self,
        history: History,
        quantiles: Sequence[float],
        jobs: Mapping[str, Job],
        states: Mapping[str, JobState],
        on_folded: Callable[[str, DigestPosition], None],
    ) -> None:
        self._history = history
        self._quantiles = quantiles
        self._jobs = jobs
        self._states = dict(states)
        self._on_folded = on_folded
        self._in_history: dict[str, _StoredStatistics] = {}
        self._loaded = False
        self._due: dict[str, float] = {}
        """The event loop time by which each job with outdated stored statistics has to be written, earliest first."""
        self._full: dict[str, None] = {}
        """Jobs that have enough observations to be written at once."""
        self._rows: dict[str, JobRow] = {}
        self._wake = asyncio.Event()
        self.write_lock = asyncio.Lock()
        """Deleting a job's history takes this lock too, so that a write in progress can't bring statistics back."""

    def on_commit(self, states: Mapping[str, JobState | None]) -> None:
        """Take over the job states of a commit. None means that the job was deleted."""
        for name, state in states.items():
            self._rows.pop(name, None)
            if state is None:
                for table in (self._states, self._in_history, self._due, self._full):
                    table.pop(name, None)
            else:
                self._states[name] = state
                self._schedule_write(name, state)

    @property
    def is_behind(self) -> bool:
        """Whether the history lacks committed statistics, or has not been read yet."""
        return bool(self._due) or not self._loaded

    def rows(self, jobs: Iterable[str]) -> list[JobRow]:
        """Return the metric rows of the given jobs, leaving out jobs without a state."""
        rows: list[JobRow] = []
        for name in jobs:
            row = self._rows.get(name)
            if row is None:
                if (state := self._states.get(name)) is None:
                    continue
                row = self._rows[name] = self._row(name, state)
            rows.append(row)
        return rows

    async def run(self) -> None:
        """Read the statistics in the history, then write changes, until cancelled."""
        await self._retry(self._load)
        while True:
            self._wake.clear()
            if names := self._due_jobs():
                await self._retry(partial(self._write, names))
                continue
            first = next(iter(self._due.values()), None)
            with suppress(TimeoutError):
                async with asyncio.timeout_at(first):
                    await self._wake.wait()

    def _schedule_write(self, name: str, state: JobState) -> None:
        """Remember to write the job's statistics if the history lacks them."""
        statistics = state.figures
        stored = self._in_history.get(name)
        is_stored = not statistics.changes if stored is None else stored.version >= statistics.version
        if is_stored:
            return
        self._due.setdefault(name, asyncio.get_running_loop().time() + self._history.statistics_delay_seconds)
        folded_count = stored.observed if stored is not None and stored.version[0] == statistics.origin else 0
        if statistics.observed - folded_count >= OBSERVATIONS_PER_FLUSH and name not in self._full:
            self._full[name] = None
            self._wake.set()
        elif len(self._due) == 1:
            self._wake.set()

    def _due_jobs(self) -> list[str]:
        names = list(islice(self._full, JOBS_PER_WRITE))
        now = asyncio.get_running_loop().time()
        for name, due in self._due.items():
            if due > now or len(names) == JOBS_PER_WRITE:
                break
            if name not in self._full:
                names.append(name)
        return names

    async def _load(self) -> None:
        await self._history.catch_up()
        after = ""
        while True:
            page = await self._history.list_statistics(after=after, limit=JOBS_PER_PAGE)
            known = [record for record in page if record.job in self._states]
            self._remember(known, await asyncio.to_thread(_summarize, known, self._quantiles))
            if len(page) < JOBS_PER_PAGE:
                break
            after = page[-1].job
        for number, name in enumerate(list(self._states)):
            if not number % JOBS_PER_YIELD:
                await asyncio.sleep(0)
            if (state := self._states.get(name)) is not None:
                self._schedule_write(name, state)
        self._loaded = True
        self._rows.clear()

    async def _write(self, names: Sequence[str]) -> None:
        async with self.write_lock:
            states = {name: self._states[name] for name in names if name in self._states}
            older = await self._history.get_statistics(states.keys())
            jobs = {name: self._jobs.get(name) or Job(name) for name in states}
            new = await asyncio.to_thread(_fold_jobs, states, older, jobs)
            await self._history.write_statistics(new)
            self._remember(new, await asyncio.to_thread(_summarize, new, self._quantiles))
            for name in names:
                self._due.pop(name, None)
                self._full.pop(name, None)
                if (state := self._states.get(name)) is not None:
                    self._schedule_write(name, state)

    def _remember(self, statistics: Sequence[JobStatistics], read: Sequence[_StoredStatistics]) -> None:
        for record, stored in zip(statistics, read, strict=True):
            if record.job in self._states:
                self._in_history[record.job] = stored
                self._rows.pop(record.job, None)
                self._on_folded(record.job, (record.figures.origin, record.figures.observed))

    def _row(self, name: str, state: JobState) -> JobRow:
        statistics = state.figures
        stored = self._in_history.get(name)
        values: QuantileValues | None = ((), ())
        if statistics.first_recent == 1 or (stored is None and self._loaded):
            values = None
        elif stored is not None and stored.version[0] == statistics.origin:
            values = stored.values
        counts = state.success_count, state.error_count
        dsari_name = self._jobs[name].dsari_name if name in self._jobs else ""
        return JobRow(name, *counts, statistics, last_finished_execution(state), values, state.missed_count, dsari_name)

    async def _retry(self, work: Callable[[], Awaitable[None]]) -> None:
        await retry(work, HistoryError, "can't keep the figures of jobs in the history", lambda: RETRY_DELAY_SECONDS)


def _fold_jobs(
    states: Mapping[str, JobState], older: Mapping[str, JobStatistics], jobs: Mapping[str, Job]
) -> list[JobStatistics]:
    """Return each job's statistics from the history, with the job's recent observations added."""
    folded: list[JobStatistics] = []
    for name, state in states.items():
        statistics = state.figures
        old = older.get(name)
        if old is None or old.figures.origin != statistics.origin:
            old = JobStatistics(name, 0, 0, statistics)
            folded_count = 0
        else:
            folded_count = old.figures.observed
        pairs = list(statistics.recent_after(folded_count))
        durations = _fold(name, old.durations, [duration for duration, _ in pairs])
        latencies = _fold(name, old.latencies, [latency for _, latency in pairs])
        kept = msgspec.structs.replace(statistics, recent=b"")
        counts = state.success_count, state.error_count
        job = jobs[name]
        last = last_finished_execution(state)
        folded.append(JobStatistics(name, *counts, kept, last, durations, latencies, job.dsari_name, job.shadow))
    return folded


def _fold(name: str, digest: bytes, values: Collection[float]) -> bytes:
    if not values:
        return digest
    try:
        return add_to_digest(digest, list(values))
    except ValueError as error:
        fields = {"job": name}
        log.error("can't read a job's digest in the history, so its quantiles start over: %s", error, extra=fields)
        return add_to_digest(b"", list(values))


def _summarize(statistics: Iterable[JobStatistics], quantiles: Sequence[float]) -> list[_StoredStatistics]:
    return [
        _StoredStatistics(record.figures.version, record.figures.observed, stored_quantiles(record, quantiles))
        for record in statistics
    ]
