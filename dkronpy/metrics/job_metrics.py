"""The metrics of jobs."""

from __future__ import annotations

import logging
import time
import zlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, TypeAlias

from fastdigest import TDigest

from dkronpy import __version__
from dkronpy.model.figures import Figures, JobFigures, RunMark

log = logging.getLogger(__name__)

# ---- Digests: about 4 kB that summarise the durations or latencies of all runs of a job, to estimate quantiles.
#
# They are t-digests (Dunning and Ertl, "Computing extremely accurate quantiles using t-digests", 2019) of the library
# fastdigest.

CENTROIDS = 400
"""Enough to keep a quantile's rank within 1 % of the exact one, for any values in any order."""
QUANTILES = (0.01, 0.1, 0.5, 0.9, 0.99)


def fold(digest: bytes, values: Sequence[float]) -> bytes:
    """Add values to a digest; b"" is an empty one. Raises ValueError for an invalid digest."""
    held = _read(digest)
    held.batch_update(values)
    return zlib.compress(held.to_bytes(), 1)


def quantiles_of(digest: bytes, wanted: Sequence[float]) -> tuple[float, ...]:
    """Return the values at these quantiles; () for an empty digest. Raises ValueError for an invalid one."""
    held = _read(digest)
    return () if held.is_empty() else tuple(held.quantile_vec(wanted))


def quantiles_among(values: Sequence[float], wanted: Sequence[float]) -> tuple[float, ...]:
    """Return exact quantiles by linear interpolation; () if there are no values."""
    ordered = sorted(values)
    if not ordered:
        return ()
    found: list[float] = []
    for quantile in wanted:
        place = (len(ordered) - 1) * quantile
        below = int(place)
        above = min(below + 1, len(ordered) - 1)
        found.append(ordered[below] + (ordered[above] - ordered[below]) * (place - below))
    return tuple(found)


def _read(digest: bytes) -> TDigest:
    if not digest:
        return TDigest(max_centroids=CENTROIDS)
    try:
        return TDigest.from_bytes(zlib.decompress(digest))
    except (zlib.error, ValueError) as error:
        raise ValueError(f"not a digest: {error}") from error


# ---- The metrics of jobs in Prometheus' text format, also under the names of dsari's exporter.
#
# This module writes the text itself: prometheus-client takes 12 µs per line, and 10,000 jobs have 300,000 lines. The
# lines of a job are reused until its figures change.

_ESCAPES: Final = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})


Values: TypeAlias = tuple[tuple[float, ...], tuple[float, ...]]
"""Durations and latencies (seconds) at the quantiles; () if nothing was observed."""


@dataclass(frozen=True, slots=True)
class JobRow:
    """One job's figures."""

    job: str
    success: int
    failed: int
    figures: Figures
    last: RunMark | None
    values: Values | None = None
    """The quantiles; None if everything observed is still in `figures.recent`."""
    missed: int | None = None
    """Missed runs; None if unknown."""
    dsari_name: str = ""
    """The job's name in dsari; empty if it has none, or the same."""


@dataclass(frozen=True, slots=True)
class RunningRow:
    """An execution in flight. Times are in ns; `started` is None until the start is known."""

    job: str
    id: str
    fire: int
    started: int | None


@dataclass(frozen=True, slots=True)
class _Family:
    """A metric. `dsari` is its name in dsari's exporter, or empty."""

    ours: str
    dsari: str
    kind: str
    help: str


_OF_JOBS: Final = (
    _Family("dkron_runs_total", "dsari_run_count", "counter", "Executions that ended."),
    _Family("dkron_runs_success_total", "dsari_run_success_count", "counter", "Executions that succeeded."),
    _Family("dkron_runs_failure_total", "dsari_run_failure_count", "counter", "Executions that ended otherwise."),
    _Family(
        "dkron_run_duration_seconds", "dsari_run_duration_seconds", "summary", "From start to end of an execution."
    ),
    _Family(
        "dkron_run_latency_seconds",
        "dsari_run_latency_seconds",
        "summary",
        "From the time an execution was due to its start.",
    ),
    _Family("dkron_last_run_exit_code", "dsari_last_run_exit_code", "gauge", "Exit code of the last execution to end."),
    _Family("dkron_last_run_schedule_time", "dsari_last_run_schedule_time", "gauge", "When that execution was due."),
    _Family("dkron_last_run_start_time", "dsari_last_run_start_time", "gauge", "When it started."),
    _Family("dkron_last_run_stop_time", "dsari_last_run_stop_time", "gauge", "When it ended."),
    _Family("dkron_job_executions_total", "", "counter", "Executions that ended, by outcome."),
    _Family("dkron_runs_missed_total", "", "counter", "Missed runs: due, but not started."),
    _Family("dkron_job_executions_succeeded_total", "", "counter", "Executions that succeeded, by Dkron's name."),
    _Family("dkron_job_executions_failed_total", "", "counter", "Executions that ended otherwise, by Dkron's name."),
    _Family("dkron_run_cpu_seconds_total", "", "counter", "Processor time of executions."),
    _Family("dkron_last_run_max_memory_bytes", "", "gauge", "Peak memory of the last execution to end."),
)
_IN_FLIGHT: Final = (
    _Family(
        "dkron_running_run_schedule_time",
        "dsari_running_run_schedule_time",
        "gauge",
        "When an execution in flight was due.",
    ),
    _Family(
        "dkron_running_run_start_time", "dsari_running_run_start_time", "gauge", "When an execution in flight started."
    ),
)


def stored_quantiles(of: JobFigures, quantiles: Sequence[float]) -> Values:
    """Return the quantiles from the digests in the history."""
    try:
        return quantiles_of(of.durations, quantiles), quantiles_of(of.latencies, quantiles)
    except ValueError as error:
        log.error("cannot read a job's quantiles from the history: %s", error, extra={"job": of.job})
        return (), ()


class JobText:
    """Writes rows as text, with `dsari` a second time with dsari's names of metrics and jobs. Reuses the text of a row
    while the same object is passed."""

    def __init__(self, quantiles: Sequence[float] = QUANTILES, *, dsari: bool = False) -> None:
        self.quantiles = tuple(quantiles)
        self.dsari = dsari
        self._vocabularies = (False, True) if dsari else (False,)
        self._cache: dict[str, tuple[JobRow, str, tuple[str, ...]]] = {}
        """By job: the row, the job's name in dsari, and the lines."""

    def parts(self, rows: Collection[JobRow], running: Collection[RunningRow]) -> Iterator[str]:
        """Yield the text in parts. Not thread-safe."""
        renamed = _dsari_names(rows) if self.dsari else {}
        written: dict[str, tuple[JobRow, str, tuple[str, ...]]] = {}
        for row in rows:
            theirs, held = renamed.get(row.job, row.job), self._cache.get(row.job)
            if held is None or held[0] is not row or held[1] != theirs:
                held = (row, theirs, self._lines(row, theirs))
            written[row.job] = held
        self._cache = written
        columns = zip(*(texts for _, _, texts in written.values()), strict=True)
        for dsari in self._vocabularies:
            names = renamed if dsari else {}
            for family in _OF_JOBS:
                if name := _name(family, dsari):
                    yield head(name, family.kind, family.help)
                    yield from next(columns, ())
            due, start = (_name(family, dsari) for family in _IN_FLIGHT)
            yield head(due, _IN_FLIGHT[0].kind, _IN_FLIGHT[0].help)
            yield from (f"{due}{{{_run(run, names)}}} {run.fire / 1e9!r}\n" for run in running)
            yield head(start, _IN_FLIGHT[1].kind, _IN_FLIGHT[1].help)
            yield from (f"{start}{{{_run(run, names)}}} {run.started / 1e9!r}\n" for run in running if run.started)

    def about(self, took: float) -> str:
        """Return the metrics about the exporter itself. `took` is how many seconds it took to collect the figures."""
        names = [("dkron_time_seconds", "dkron_exporter_collect_seconds")]
        if self.dsari:
            names.append(("dsari_time", "dsari_exporter_collect_seconds"))
        parts = [
            f"{head(now, 'gauge', 'Time of this server.')}{now} {time.time()!r}\n"
            f"{head(collecting, 'gauge', 'Time it took to collect the metrics of jobs.')}{collecting} {took!r}\n"
            for now, collecting in names
        ]
        if self.dsari:
            parts.append(version_info("dsari_version_info"))
        return "".join(parts)

    def _lines(self, row: JobRow, dsari_name: str) -> tuple[str, ...]:
        """Return the row's lines for each metric, in the order of `parts`."""
        figures, last = row.figures, row.last
        durations, latencies = row.values or _recent_quantiles(figures, self.quantiles)
        outcomes = {
            "success": row.success,
            "failed": row.failed - figures.timed_out - figures.killed - figures.lost,
            "timed_out": figures.timed_out,
            "killed": figures.killed,
            "lost": figures.lost,
        }
        found: list[str] = []
        for dsari in self._vocabularies:
            label = _job(dsari_name if dsari else row.job)
            names = [_name(of, dsari) for of in _OF_JOBS]
            runs, success, failure, duration, latency, code, due, start, end, *others = names
            found += (
                f"{runs}{{{label}}} {row.success + row.failed}\n",
                f"{success}{{{label}}} {row.success}\n",
                f"{failure}{{{label}}} {row.failed}\n",
                self._summary(duration, label, durations, figures.run_time, figures.observed),
                self._summary(latency, label, latencies, figures.latency, figures.observed),
                "" if last is None or last.exit_code is None else f"{code}{{{label}}} {last.exit_code}\n",
                "" if last is None else f"{due}{{{label}}} {last.fire / 1e9!r}\n",
                "" if last is None or last.started is None else f"{start}{{{label}}} {last.started / 1e9!r}\n",
                "" if last is None else f"{end}{{{label}}} {last.finished / 1e9!r}\n",
            )
            if dsari:
                continue  # it has no names for the rest
            by_outcome, missed, succeeded, failed, cpu, memory = others
            peak = last.usage.max_memory if last is not None and last.usage is not None else None
            found += (
                "".join(
                    [f'{by_outcome}{{{label},outcome="{outcome}"}} {count}\n' for outcome, count in outcomes.items()]
                ),
                "" if row.missed is None else f"{missed}{{{label}}} {row.missed}\n",
                f"{succeeded}{{{label}}} {row.success}\n",
                f"{failed}{{{label}}} {row.failed}\n",
                f"{cpu}{{{label}}} {figures.cpu / 1e9!r}\n",
                "" if peak is None else f"{memory}{{{label}}} {peak}\n",
            )
        return tuple(found)

    def _summary(self, name: str, label: str, values: tuple[float, ...], total: int, count: int) -> str:
        """Return the lines of a summary. `total` is in ns."""
        quantiles = "".join(
            [
                f'{name}{{{label},quantile="{quantile!r}"}} {value:.9g}\n'
                for quantile, value in zip(self.quantiles, values, strict=False)
            ]
        )
        return f"{quantiles}{name}_sum{{{label}}} {total / 1e9!r}\n{name}_count{{{label}}} {count}\n"


def _recent_quantiles(figures: Figures, quantiles: Sequence[float]) -> Values:
    pairs = list(figures.recent_after(0))
    durations = quantiles_among([duration for duration, _ in pairs], quantiles)
    return durations, quantiles_among([latency for _, latency in pairs], quantiles)


def version_info(name: str) -> str:
    return f'{head(name, "gauge", "Always 1.")}{name}{{version="{__version__}"}} 1\n'


def head(name: str, kind: str, help: str) -> str:
    """Return the lines before a metric's samples."""
    return f"# HELP {name} {help}\n# TYPE {name} {kind}\n"


def _name(family: _Family, dsari: bool) -> str:
    """Return the metric's name for dkronpy or dsari; "" if dsari has none."""
    return family.dsari if dsari else family.ours


def _dsari_names(rows: Collection[JobRow]) -> dict[str, str]:
    """Return the names in dsari of those jobs that have another here. A copy of a job has the same, but labels must be
    unique: the first job by name keeps it."""
    here = {row.job for row in rows}
    found: dict[str, str] = {}
    for row in rows:
        if (name := row.dsari_name) and name not in here:
            found[name] = min(found.get(name, row.job), row.job)
    return {job: name for name, job in found.items()}


def _job(name: str) -> str:
    return f'job_name="{name.translate(_ESCAPES)}"'


def _run(run: RunningRow, names: Mapping[str, str]) -> str:
    return f'{_job(names.get(run.job, run.job))},run_id="{run.id.translate(_ESCAPES)}"'
