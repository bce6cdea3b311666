"""Renders the per-job metrics for Prometheus, and estimates the quantiles in them.

The metrics can also be rendered under the names of dsari, another scheduler, so that its dashboards keep working."""

import logging
import time
import zlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from fastdigest import TDigest

from dkronpy import __version__
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.model.runs.statistics import ExecutionSummary, JobStatistics, RunStatistics
from dkronpy.core.values.units import DurationNs, TimeNs

log = logging.getLogger(__name__)

# ---- Digests: about 4 kB that summarise the durations or latencies of all runs of a job, to estimate quantiles.
#
# They are t-digests (Dunning and Ertl, "Computing extremely accurate quantiles using t-digests", 2019) of the library
# fastdigest.

MAX_CENTROIDS = 400
"""Enough to keep a quantile's rank within 1 % of the exact one, for any values in any order."""
DEFAULT_QUANTILES = (0.01, 0.1, 0.5, 0.9, 0.99)


def add_to_digest(digest: bytes, values: Sequence[float]) -> bytes:
    """Add values to a digest; b"" is an empty one. Raises ValueError for an invalid digest."""
    tdigest = _decode_digest(digest)
    tdigest.batch_update(values)
    return zlib.compress(tdigest.to_bytes(), 1)


def estimate_quantiles(digest: bytes, levels: Sequence[float]) -> tuple[float, ...]:
    """Return the values at these quantiles; () for an empty digest. Raises ValueError for an invalid one."""
    tdigest = _decode_digest(digest)
    return () if tdigest.is_empty() else tuple(tdigest.quantile_vec(levels))


def exact_quantiles(values: Sequence[float], levels: Sequence[float]) -> tuple[float, ...]:
    """Return exact quantiles by linear interpolation; () if there are no values."""
    ordered = sorted(values)
    if not ordered:
        return ()
    quantiles: list[float] = []
    for quantile in levels:
        position = (len(ordered) - 1) * quantile
        below = int(position)
        above = min(below + 1, len(ordered) - 1)
        quantiles.append(ordered[below] + (ordered[above] - ordered[below]) * (position - below))
    return tuple(quantiles)


def _decode_digest(digest: bytes) -> TDigest:
    if not digest:
        return TDigest(max_centroids=MAX_CENTROIDS)
    try:
        return TDigest.from_bytes(zlib.decompress(digest))
    except (zlib.error, ValueError) as error:
        raise ValueError(f"not a digest: {error}") from error


# ---- The metrics of jobs in Prometheus' text format, also under the names of dsari's exporter.
#
# This module writes the text itself: prometheus-client takes 12 µs per line, and 10,000 jobs have 300,000 lines. The
# lines of a job are reused until its statistics change.

_ESCAPES: Final = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})


type QuantileValues = tuple[tuple[float, ...], tuple[float, ...]]
"""Durations and latencies (seconds) at the quantiles; () if nothing was observed."""


@dataclass(frozen=True, slots=True)
class JobRow:
    """The numbers from which one job's metrics are rendered."""

    job: str
    success: int
    failed: int
    statistics: RunStatistics
    last: ExecutionSummary | None
    values: QuantileValues | None = None
    """The quantiles, or None if they can be computed from the recent observations in the statistics."""
    missed: int | None = None
    """Missed runs; None if unknown."""
    dsari_name: str = ""
    """The job's name in dsari; empty if it has none, or the same."""
    is_chain: bool = False
    """A chain gets no series under dsari's names, whose dashboards add up all jobs."""


type _Samples = float | list[tuple[str, str, object]] | None
"""A metric's only value for a job, or its samples as (end of the name, further labels, value); None if it has none."""
type _Points = Sequence[tuple[float, float]]
"""Quantiles with their values."""


@dataclass(frozen=True, slots=True)
class _Family:
    """A metric. `dsari` is its name in dsari's exporter, or empty."""

    ours: str
    dsari: str
    kind: str
    help: str


def _summary(points: _Points, total: DurationNs, count: int) -> _Samples:
    quantiles = [("", f',quantile="{quantile!r}"', f"{value:.9g}") for quantile, value in points]
    return [*quantiles, ("_sum", "", total / 1e9), ("_count", "", count)]


def _outcomes(row: JobRow) -> _Samples:
    statistics = row.statistics
    return [
        ("", ',outcome="success"', row.success),
        ("", ',outcome="failed"', row.failed - statistics.timed_out - statistics.killed - statistics.lost),
        ("", ',outcome="timed_out"', statistics.timed_out),
        ("", ',outcome="killed"', statistics.killed),
        ("", ',outcome="lost"', statistics.lost),
    ]


_JOB_METRICS: Final[Mapping[_Family, Callable[[JobRow, _Points, _Points], _Samples]]] = {
    _Family("dkron_runs_total", "dsari_run_count", "counter", "Finished executions, on all nodes, with retries."):
        lambda row, *_: row.success + row.failed,
    _Family("dkron_runs_success_total", "dsari_run_success_count", "counter", "Executions that succeeded."):
        lambda row, *_: row.success,
    _Family("dkron_runs_failure_total", "dsari_run_failure_count", "counter", "Unsuccessful executions."):
        lambda row, *_: row.failed,
    _Family(
        "dkron_run_duration_seconds", "dsari_run_duration_seconds", "summary", "Duration of the job's executions."
    ):
        lambda row, durations, _: _summary(durations, row.statistics.run_time, row.statistics.observed),
    _Family(
        "dkron_run_latency_seconds", "dsari_run_latency_seconds", "summary",
        "Time from when an execution was due to its start, including waits for its turn or for a retry.",
    ):
        lambda row, _, latencies: _summary(latencies, row.statistics.latency, row.statistics.observed),
    _Family("dkron_last_run_exit_code", "dsari_last_run_exit_code", "gauge", "Exit code of the last execution to end."):
        lambda row, *_: None if row.last is None else row.last.exit_code,
    _Family("dkron_last_run_schedule_time", "dsari_last_run_schedule_time", "gauge", "When the last run was due."):
        lambda row, *_: None if row.last is None else row.last.fire / 1e9,
    _Family("dkron_last_run_start_time", "dsari_last_run_start_time", "gauge", "When the last finished run started."):
        lambda row, *_: None if row.last is None or row.last.started is None else row.last.started / 1e9,
    _Family("dkron_last_run_stop_time", "dsari_last_run_stop_time", "gauge", "When the last run ended."):
        lambda row, *_: None if row.last is None else row.last.finished / 1e9,
    _Family("dkron_job_executions_total", "", "counter", "Executions: success, failed, timed_out, killed or lost."):
        lambda row, *_: _outcomes(row),
    _Family("dkron_runs_missed_total", "", "counter", "Runs that were too late to start, or had no node."):
        lambda row, *_: row.missed,
    _Family("dkron_job_executions_succeeded_total", "", "counter", "Dkron's name for dkron_runs_success_total."):
        lambda row, *_: row.success,
    _Family("dkron_job_executions_failed_total", "", "counter", "Dkron's name for dkron_runs_failure_total."):
        lambda row, *_: row.failed,
    _Family("dkron_run_cpu_seconds_total", "", "counter", "CPU time of executions."):
        lambda row, *_: row.statistics.cpu / 1e9,
    _Family("dkron_last_run_max_memory_bytes", "", "gauge", "Peak memory of the last execution to end."):
        lambda row, *_: None if row.last is None or row.last.usage is None else row.last.usage.max_memory,
}  # fmt: skip
"""Each metric of jobs, and how its samples follow from a job's row, its durations and its latencies."""
_RUNNING_METRICS: Final[Mapping[_Family, Callable[[Execution], TimeNs | None]]] = {
    _Family(
        "dkron_running_run_schedule_time", "dsari_running_run_schedule_time", "gauge",
        "When an execution in flight was due.",
    ):
        lambda run: run.fire,
    _Family(
        "dkron_running_run_start_time", "dsari_running_run_start_time", "gauge", "When an execution in flight started."
    ):
        lambda run: run.started or None,
}  # fmt: skip
"""Each metric of running executions, and the function that returns its time for one execution."""


def stored_quantiles(record: JobStatistics, quantiles: Sequence[float]) -> QuantileValues:
    """Return the quantiles from the digests in the history."""
    try:
        return estimate_quantiles(record.durations, quantiles), estimate_quantiles(record.latencies, quantiles)
    except ValueError as error:
        log.error("cannot read a job's quantiles from the history: %s", error, extra={"job": record.job})
        return (), ()


class JobMetricsRenderer:
    """Renders rows in Prometheus' text format, and with `dsari` a second time under dsari's names. A row's text is
    reused for as long as the same row object is passed."""

    def __init__(self, quantiles: Sequence[float] = DEFAULT_QUANTILES, *, dsari: bool = False) -> None:
        self.quantiles = tuple(quantiles)
        self.dsari = dsari
        namings = (False, True) if dsari else (False,)
        self._metrics_by_naming = {for_dsari: _with_names(_JOB_METRICS, for_dsari) for for_dsari in namings}
        """The metrics of jobs in the order of the text, by whether they have dsari's names."""
        self._cache: dict[str, tuple[JobRow, str, tuple[str, ...]]] = {}
        """By job: the row, the job's name in dsari, and the lines."""

    def render(self, rows: Collection[JobRow], running: Collection[Execution]) -> Iterator[str]:
        """Yield the text in parts. Not thread-safe."""
        renamed = _dsari_names(rows) if self.dsari else {}
        written: dict[str, tuple[JobRow, str, tuple[str, ...]]] = {}
        for row in rows:
            dsari_name = renamed.get(row.job, row.job)
            cached = self._cache.get(row.job)
            if cached is None or cached[0] is not row or cached[1] != dsari_name:
                cached = (row, dsari_name, self._lines(row, dsari_name))
            written[row.job] = cached
        self._cache = written
        columns = zip(*(texts for _, _, texts in written.values()), strict=True)
        for dsari, metrics in self._metrics_by_naming.items():
            for name, family, _ in metrics:
                yield metric_header(name, family.kind, family.help)
                yield from next(columns, ())
            names = renamed if dsari else {}
            for name, family, time_of in _with_names(_RUNNING_METRICS, dsari):
                yield metric_header(name, family.kind, family.help)
                for run in running:
                    if (at := time_of(run)) is not None and not (dsari and run.steps):
                        yield f"{name}{{{_run_labels(run, names)}}} {at / 1e9!r}\n"

    def render_exporter_metrics(self, seconds: float) -> str:
        names = [("dkron_time_seconds", "dkron_exporter_collect_seconds")]
        if self.dsari:
            names.append(("dsari_time", "dsari_exporter_collect_seconds"))
        parts = [
            f"{metric_header(now, 'gauge', 'Time of this server.')}{now} {time.time()!r}\n"
            f"{metric_header(took, 'gauge', 'Time it took to collect the metrics of jobs.')}{took} {seconds!r}\n"
            for now, took in names
        ]
        if self.dsari:
            parts.append(version_info("dsari_version_info"))
        return "".join(parts)

    def _lines(self, row: JobRow, dsari_name: str) -> tuple[str, ...]:
        """Return the row's lines for each metric in `_metrics_by_naming`."""
        quantile_values = row.values or _recent_quantiles(row.statistics, self.quantiles)
        durations, latencies = ([*zip(self.quantiles, values, strict=False)] for values in quantile_values)
        lines: list[str] = []
        for dsari, metrics in self._metrics_by_naming.items():
            label = _job_label(dsari_name if dsari else row.job)
            for name, _, samples_of in metrics:
                samples = None if dsari and row.is_chain else samples_of(row, durations, latencies)
                if isinstance(samples, list):
                    lines.append("".join([f"{name}{end}{{{label}{more}}} {value}\n" for end, more, value in samples]))
                else:
                    lines.append("" if samples is None else f"{name}{{{label}}} {samples}\n")
        return tuple(lines)


def _recent_quantiles(statistics: RunStatistics, quantiles: Sequence[float]) -> QuantileValues:
    pairs = list(statistics.recent_after(0))
    durations = exact_quantiles([duration for duration, _ in pairs], quantiles)
    return durations, exact_quantiles([latency for _, latency in pairs], quantiles)


def version_info(name: str) -> str:
    return f'{metric_header(name, "gauge", "Always 1.")}{name}{{version="{__version__}"}} 1\n'


def metric_header(name: str, kind: str, help: str) -> str:
    """Return the lines before a metric's samples."""
    return f"# HELP {name} {help}\n# TYPE {name} {kind}\n"


def _with_names[T](metrics: Mapping[_Family, T], dsari: bool) -> list[tuple[str, _Family, T]]:
    """Return the metrics with their names in dkronpy or in dsari, without those that dsari lacks."""
    return [(name, family, get) for family, get in metrics.items() if (name := family.dsari if dsari else family.ours)]


def _dsari_names(rows: Collection[JobRow]) -> dict[str, str]:
    """Return the dsari name of each job that was renamed when it was imported. Copies of a job share that name, but
    labels must be unique, so only the alphabetically first job keeps it."""
    job_names = {row.job for row in rows}
    names: dict[str, str] = {}
    for row in rows:
        if (name := row.dsari_name) and name not in job_names:
            names[name] = min(names.get(name, row.job), row.job)
    return {job: name for name, job in names.items()}


def _job_label(name: str) -> str:
    return f'job_name="{name.translate(_ESCAPES)}"'


def _run_labels(run: Execution, names: Mapping[str, str]) -> str:
    return f'{_job_label(names.get(run.job, run.job))},run_id="{run.id.translate(_ESCAPES)}"'
