"""Writes the statistics of jobs to the history: counts, and t-digests of durations and latencies.

The commit that ends an execution adds an observation, its duration and latency, to the job's state in the store. This
module folds (merges) the observations into the digests in batches. Only then may a later commit drop them from the
state. Observations are numbered, and the history records the last folded number, so nothing is lost or counted twice
when a leader dies."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from copy import copy
from functools import partial
from itertools import islice

import msgspec

from dkronpy.cluster.leader.retry import retry
from dkronpy.cluster.metrics.job_metrics import JobRow, QuantileValues, add_to_digest, stored_quantiles
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, last_finished_execution
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.planner.state.state_table import DigestPosition
from dkronpy.storage.history.contract import History, HistoryError
from dkronpy.util.buffers import trimmed
from dkronpy.util.tasks import wait_for_event
from dkronpy.util.time_slices import cooperatively

log = logging.getLogger(__name__)

OBSERVATIONS_PER_FLUSH = 16
"""A job with this many new observations is written without delay."""
OBSERVATIONS_PER_BUSY_FLUSH = 64
"""The same while more jobs have changed than a round can write."""
JOBS_PER_SECOND = 25
"""A round writes this many jobs for each second of the history's `statistics_delay_seconds`. Rewriting a job's digests
costs more than recording a run, so with more jobs, each one is written less often."""
JOBS_PER_WRITE = 100
JOBS_PER_PAGE = 500
PAGE_DELAY_SECONDS = 0.25
UNDELAYED_JOBS = 20_000
"""A new leader reads the statistics of this many jobs at once. It reads the others slowly, to keep runs on time."""
RETRY_DELAY_SECONDS = 2.0

_Version = tuple[int, int]
"""A value of `RunStatistics.version`."""


class _StoredStatistics(msgspec.Struct, array_like=True, gc=False):
    """A summary of a job's statistics in the history. `values` has their quantiles."""

    version: _Version
    observed: int
    values: QuantileValues


_decode_summary = msgspec.msgpack.Decoder(_StoredStatistics).decode


class StatisticsWriter:
    """Folds observations into the history. `on_folded` learns which observations later commits may drop.

    `states` has the scheduler's current job states. They are all committed when this object is made, but later they
    also have the changes of the batch that is being committed."""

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
        self._states = states
        self._inherited_states = copy(states)
        """What earlier leaders have committed, until it has been compared with the history."""
        self._loaded = False
        self._on_folded = on_folded
        self._summaries: dict[str, bytes] = {}
        """Each job's `_StoredStatistics`, encoded to save memory."""
        self._changed: dict[str, _Version] = {}
        """The committed version of each job whose statistics the history lacks, in the order of their first change."""
        self._due: dict[str, None] = {}
        """The changed jobs that are to be written at once."""
        self._jobs_per_round = max(int(JOBS_PER_SECOND * history.statistics_delay_seconds), JOBS_PER_WRITE)
        self._next_round = 0.0
        """The event loop time at which the oldest changes become due."""
        self._rows: dict[str, JobRow] = {}
        self._wake = asyncio.Event()
        self.write_lock = asyncio.Lock()
        """Deleting a job's history takes this lock too, so that a write in progress can't bring statistics back."""

    def on_commit(self, states: Mapping[str, JobState | None]) -> None:
        """Take note of the job states of a commit. None means that the job was deleted."""
        for name, state in states.items():
            self._rows.pop(name, None)
            if state is None:
                for table in (self._summaries, self._changed, self._due):
                    table.pop(name, None)
            else:
                self._schedule_write(name, state)

    @property
    def is_behind(self) -> bool:
        """Whether the history lacks committed statistics, or has not been read yet."""
        return bool(self._changed) or not self._loaded

    def rows(self, jobs: Iterable[str]) -> Iterator[JobRow]:
        """Yield the metric rows of the given jobs, leaving out jobs without a state."""
        for name in jobs:
            row = self._rows.get(name)
            if row is None:
                if (state := self._states.get(name)) is None:
                    continue
                row = self._rows[name] = self._row(name, state)
            yield row

    async def run(self) -> None:
        """Read the statistics in the history, and write changes, until cancelled."""
        await self._retry(self._history.catch_up)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._retry(self._load))
            await self._write_changes()

    async def _write_changes(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            self._wake.clear()
            if self._changed and loop.time() >= self._next_round:
                self._next_round = loop.time() + self._history.statistics_delay_seconds
                self._due.update(dict.fromkeys(islice(self._changed, self._jobs_per_round)))
            if self._due:
                await self._retry(partial(self._write, list(islice(self._due, JOBS_PER_WRITE))))
                continue
            await wait_for_event(self._wake, self._next_round - loop.time() if self._changed else None)

    def _stored(self, name: str) -> _StoredStatistics | None:
        summary = self._summaries.get(name)
        return None if summary is None else _decode_summary(summary)

    def _schedule_write(self, name: str, state: JobState) -> None:
        """Remember to write the statistics of a committed state if the history lacks them."""
        statistics = state.figures
        version = statistics.version
        if self._changed.get(name) == version:  # most commits only start a run
            return
        stored = self._stored(name)
        is_stored = not statistics.changes if stored is None else stored.version >= version
        is_about_to_be_purged = state.spent or state.kept or state.has_adopted_deletion
        if is_stored or is_about_to_be_purged:
            self._changed.pop(name, None)
            return
        if not self._changed:
            self._next_round = asyncio.get_running_loop().time() + self._history.statistics_delay_seconds
            self._wake.set()
        self._changed[name] = version
        folded_count = statistics.first_recent - 1
        if stored is not None and stored.version[0] == statistics.origin:
            folded_count = stored.observed
        is_busy = len(self._changed) > self._jobs_per_round
        if statistics.observed - folded_count >= (OBSERVATIONS_PER_BUSY_FLUSH if is_busy else OBSERVATIONS_PER_FLUSH):
            self._due[name] = None
            self._wake.set()

    async def _load(self) -> None:
        """Read the quantiles in the history, and find the statistics that earlier leaders have not written."""
        after = ""
        while True:
            page = await self._history.list_statistics(after=after, limit=JOBS_PER_PAGE)
            self._remember(page, await asyncio.to_thread(_summarize, page, self._quantiles))
            if len(page) < JOBS_PER_PAGE:
                break
            after = page[-1].job
            if len(self._summaries) > UNDELAYED_JOBS:
                await asyncio.sleep(PAGE_DELAY_SECONDS)
        async for name, state in cooperatively(self._inherited_states.items()):
            if name not in self._changed:
                self._schedule_write(name, state)
        self._inherited_states = {}
        self._loaded = True
        self._rows.clear()

    async def _write(self, names: Sequence[str]) -> None:
        async with self.write_lock:
            states = {name: state for name in names if (state := self._changed_state(name)) is not None}
            older = await self._history.get_statistics(states.keys())
            jobs = {name: self._jobs.get(name) or Job(name) for name in states}
            new = await asyncio.to_thread(_fold_jobs, states, older, jobs)
            await self._history.write_statistics(new)
            self._remember(new, await asyncio.to_thread(_summarize, new, self._quantiles))
            for name in names:
                state = self._changed_state(name)
                self._changed.pop(name, None)
                self._due.pop(name, None)
                if state is not None:
                    self._schedule_write(name, state)

    def _changed_state(self, name: str) -> JobState | None:
        """Return a changed job's state, unless its statistics are being committed. `on_commit` then follows."""
        state = self._states.get(name)
        return state if state is not None and state.figures.version == self._changed.get(name) else None

    def _remember(self, statistics: Sequence[JobStatistics], summaries: Sequence[bytes]) -> None:
        for record, summary in zip(statistics, summaries, strict=True):
            name = job.name if (job := self._jobs.get(record.job)) else record.job  # Sharing the string saves memory.
            stored = self._stored(name)  # It may have been written since this record was read.
            if name in self._states and (stored is None or stored.version <= record.figures.version):
                self._summaries[name] = summary
                self._rows.pop(name, None)
                self._on_folded(name, (record.figures.origin, record.figures.observed))

    def _row(self, name: str, state: JobState) -> JobRow:
        statistics = state.figures
        stored = self._stored(name)
        values: QuantileValues | None = ((), ())
        if statistics.first_recent == 1 or (stored is None and self._loaded):
            values = None
        elif stored is not None and stored.version[0] == statistics.origin:
            values = stored.values
        counts = state.success_count, state.error_count
        job = self._jobs.get(name) or Job(name)
        last = last_finished_execution(state)
        return JobRow(name, *counts, statistics, last, values, state.missed_count, job.dsari_name, bool(job.steps))

    async def _retry(self, work: Callable[[], Awaitable[None]]) -> None:
        await retry(work, HistoryError, "can't keep the statistics of jobs in the history", lambda: RETRY_DELAY_SECONDS)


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
        traits = job.dsari_name, job.shadow, bool(job.steps)
        folded.append(JobStatistics(name, *counts, kept, last, durations, latencies, *traits))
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


def _summarize(statistics: Iterable[JobStatistics], quantiles: Sequence[float]) -> list[bytes]:
    summaries = (
        _StoredStatistics(record.figures.version, record.figures.observed, stored_quantiles(record, quantiles))
        for record in statistics
    )
    return [trimmed(msgspec.msgpack.encode(summary)) for summary in summaries]
