"""Keeps the figures of jobs: counts, and digests of durations and latencies.

The commit that ends an execution counts it and adds its duration and latency to the job's state. Here such observations
are folded into the digests in the history, many at once or after a while. Only then may a later commit drop them from
the state. Observations are numbered, and the figures in the history say up to which number they were folded. So nothing
is lost or counted twice, whenever a leader dies."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice

import msgspec

from dkronpy.cluster.metrics.job_metrics import JobRow, Values, fold, stored_quantiles
from dkronpy.core.model.job import Job, JobState, last_of
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.core.planner.counters import Folded
from dkronpy.storage.history.contract import History, HistoryError
from dkronpy.util.logs import FirstFailure

log = logging.getLogger(__name__)

ENOUGH = 16
"""How many observations of a job are folded without waiting."""
BATCH = 100
"""Jobs whose figures are written together."""
PAGE = 500
"""Jobs whose figures are read together."""
SLICE = 2000
"""Jobs that are handled before other tasks get a turn."""
RETRY = 2.0
"""Seconds between attempts while the history is unavailable."""


@dataclass(frozen=True, slots=True)
class _InHistory:
    """A job's figures in the history."""

    age: tuple[int, int]
    observed: int
    values: Values


class FigureKeeper:
    """Folds observations into the history. `jobs` has the current definitions. `folded` is called with the observations
    that later commits may drop."""

    def __init__(
        self,
        history: History,
        quantiles: Sequence[float],
        jobs: Mapping[str, Job],
        states: Mapping[str, JobState],
        folded: Callable[[str, Folded], None],
    ) -> None:
        self._history = history
        self._quantiles = quantiles
        self._jobs = jobs
        self._states = dict(states)
        self._folded = folded
        self._in_history: dict[str, _InHistory] = {}
        self._loaded = False
        self._due: dict[str, float] = {}
        """Jobs whose figures in the history are outdated, with the time (on the loop's clock) by which they have to be
        written. The oldest come first."""
        self._full: dict[str, None] = {}
        """Jobs that have enough observations to be written at once."""
        self._rows: dict[str, JobRow] = {}
        self._wake = asyncio.Event()
        self.writing = asyncio.Lock()
        """Held while figures are written. The deletion of a job's history holds it too, or the figures would be written
        again."""

    def committed(self, states: Mapping[str, JobState | None]) -> None:
        """Handle committed states (None: deleted)."""
        for name, state in states.items():
            self._rows.pop(name, None)
            if state is None:
                for table in (self._states, self._in_history, self._due, self._full):
                    table.pop(name, None)
            else:
                self._states[name] = state
                self._note(name, state)

    @property
    def behind(self) -> bool:
        """Whether the history lacks committed figures, or has not been read yet."""
        return bool(self._due) or not self._loaded

    def rows(self, jobs: Iterable[str]) -> list[JobRow]:
        """Return the figures of those jobs that have a state."""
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
        """Read the figures in the history, then write changes, until cancelled."""
        await self._retry(self._load)
        while True:
            self._wake.clear()
            if names := self._chosen():
                await self._retry(partial(self._write, names))
                continue
            first = next(iter(self._due.values()), None)
            try:
                async with asyncio.timeout_at(first):
                    await self._wake.wait()
            except TimeoutError:
                pass

    def _note(self, name: str, state: JobState) -> None:
        """Remember to write the job's figures if the history lacks them."""
        figures, stored = state.figures, self._in_history.get(name)
        if not figures.changes if stored is None else stored.age >= figures.age:
            return
        clock = asyncio.get_running_loop().time
        self._due.setdefault(name, clock() + self._history.figures_delay)
        through = stored.observed if stored is not None and stored.age[0] == figures.origin else 0
        if figures.observed - through >= ENOUGH and name not in self._full:
            self._full[name] = None
            self._wake.set()
        elif len(self._due) == 1:
            self._wake.set()

    def _chosen(self) -> list[str]:
        """Return the jobs whose figures have to be written now."""
        names = list(islice(self._full, BATCH))
        now = asyncio.get_running_loop().time()
        for name, due in self._due.items():
            if due > now or len(names) == BATCH:
                break
            if name not in self._full:
                names.append(name)
        return names

    async def _load(self) -> None:
        await self._history.catch_up()
        after = ""
        while True:
            page = await self._history.figures(after=after, limit=PAGE)
            known = [of for of in page if of.job in self._states]
            self._remember(known, await asyncio.to_thread(_summaries, known, self._quantiles))
            if len(page) < PAGE:
                break
            after = page[-1].job
        for number, name in enumerate(list(self._states)):
            if not number % SLICE:
                await asyncio.sleep(0)
            if (state := self._states.get(name)) is not None:
                self._note(name, state)
        self._loaded = True
        self._rows.clear()

    async def _write(self, names: Sequence[str]) -> None:
        async with self.writing:
            states = {name: self._states[name] for name in names if name in self._states}
            older = await self._history.figures_of(states.keys())
            jobs = {name: self._jobs.get(name) or Job(name) for name in states}
            new = await asyncio.to_thread(_folded, states, older, jobs)
            await self._history.write_figures(new)
            self._remember(new, await asyncio.to_thread(_summaries, new, self._quantiles))
            for name in names:
                self._due.pop(name, None)
                self._full.pop(name, None)
                if (state := self._states.get(name)) is not None:
                    self._note(name, state)

    def _remember(self, figures: Sequence[JobFigures], read: Sequence[_InHistory]) -> None:
        for of, stored in zip(figures, read, strict=True):
            if of.job in self._states:
                self._in_history[of.job] = stored
                self._rows.pop(of.job, None)
                self._folded(of.job, (of.figures.origin, of.figures.observed))

    def _row(self, name: str, state: JobState) -> JobRow:
        figures, stored = state.figures, self._in_history.get(name)
        values: Values | None = ((), ())
        if figures.first_recent == 1 or (stored is None and self._loaded):
            values = None
        elif stored is not None and stored.age[0] == figures.origin:
            values = stored.values
        counts = state.success_count, state.error_count
        return JobRow(
            name, *counts, figures, last_of(state), values, state.missed_count, dsari_name=self._dsari_name(name)
        )

    def _dsari_name(self, name: str) -> str:
        job = self._jobs.get(name)
        return "" if job is None else job.dsari_name

    async def _retry(self, work: Callable[[], Awaitable[None]]) -> None:
        failures = FirstFailure(log)
        while True:
            try:
                return await work()
            except HistoryError as error:
                failures.failed("can't keep the figures of jobs in the history, trying again: %s", error)
                await asyncio.sleep(RETRY)


def _folded(
    states: Mapping[str, JobState], older: Mapping[str, JobFigures], jobs: Mapping[str, Job]
) -> list[JobFigures]:
    """Return the figures of each job, with recent observations folded into those of the history."""
    folded: list[JobFigures] = []
    for name, state in states.items():
        figures, old = state.figures, older.get(name)
        if old is None or old.figures.origin != figures.origin:
            old = JobFigures(name, 0, 0, figures)
            through = 0
        else:
            through = old.figures.observed
        pairs = list(figures.recent_after(through))
        durations = _fold(name, old.durations, [duration for duration, _ in pairs])
        latencies = _fold(name, old.latencies, [latency for _, latency in pairs])
        kept = msgspec.structs.replace(figures, recent=b"")
        counts = state.success_count, state.error_count
        job = jobs[name]
        folded.append(JobFigures(name, *counts, kept, last_of(state), durations, latencies, job.dsari_name, job.shadow))
    return folded


def _fold(name: str, digest: bytes, values: Collection[float]) -> bytes:
    if not values:
        return digest
    try:
        return fold(digest, list(values))
    except ValueError as error:
        log.error(
            "can't read a job's digest in the history, so its quantiles start over: %s", error, extra={"job": name}
        )
        return fold(b"", list(values))


def _summaries(figures: Iterable[JobFigures], quantiles: Sequence[float]) -> list[_InHistory]:
    return [_InHistory(of.figures.age, of.figures.observed, stored_quantiles(of, quantiles)) for of in figures]
