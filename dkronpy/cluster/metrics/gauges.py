"""Defines the Prometheus collectors whose gauges are computed at each scrape.

A check is a job whose result is read like a Nagios plug-in's. A shadow job is scheduled but starts nothing."""

import shutil
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dkronpy.cluster.metrics.job_metrics import JobRow
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.options.checks import PerformanceValue, parse_performance_data
from dkronpy.core.planner.admission.fair_queue import Work
from dkronpy.core.planner.admission.load import Bottleneck
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.time_slices import cooperatively

# ---- The latest results of checks, for Prometheus. The leader exports those it has seen since it became leader.

MAX_CHECKS: Final = 5_000
"""The most results that are kept, one for each check and node."""
MAX_PERFORMANCE_VALUES: Final = 10_000


class _Check(NamedTuple):
    """The latest result of a check on one node, from the `run` with this group number. `at` is a Unix time."""

    run: int
    status: int
    at: float
    performance: list[PerformanceValue]


class CheckResults(Collector):
    """Collects the latest check results by job and node. The callback returns the scheduler state, or None while
    another server leads, which drops all results."""

    def __init__(self, scheduler: Callable[[], SchedulerState | None]) -> None:
        self._scheduler = scheduler
        self._results: dict[tuple[str, str], _Check] = {}

    def add(self, execution: Execution, output: bytes) -> None:
        """Keep a result, unless it belongs to an older run. `output` is complete, or empty if it is too long."""
        key = (execution.job, execution.node)
        if key not in self._results and len(self._results) >= MAX_CHECKS:
            self._drop_old()
        previous = self._results.get(key)
        should_keep = len(self._results) < MAX_CHECKS if previous is None else previous.run <= execution.run_id
        if should_keep:
            ended = (execution.finished or 0) / 1e9
            self._results[key] = _Check(execution.run_id, execution.check.code, ended, parse_performance_data(output))

    def _drop_old(self) -> None:
        """Drop the results of deleted jobs, of shadow jobs, and of nodes that a job's newest run did not use."""
        scheduler = self._scheduler()
        self._results = {
            (job, node): check
            for (job, node), check in self._results.items()
            if scheduler is not None
            and job in scheduler.jobs
            and not scheduler.jobs[job].shadow
            and check.run >= scheduler.state(job).status_run_id
        }

    def collect(self) -> Iterable[Metric]:
        self._drop_old()
        labels = ("job_name", "node")
        help_text = "Result of a check: 0 ok, 1 warning, 2 critical, 3 unknown."
        status = GaugeMetricFamily("dkron_check_status", help_text, labels=labels)
        times = GaugeMetricFamily("dkron_check_time_seconds", "Unix time when a check ended.", labels=labels)
        help_text = "Performance data of a check, in its own units. Unknown values (U) are left out."
        values = GaugeMetricFamily("dkron_check_value", help_text, labels=(*labels, "label", "unit"))
        remaining = MAX_PERFORMANCE_VALUES
        for key, check in self._results.items():
            status.add_metric(key, check.status)
            times.add_metric(key, check.at)
            for item in check.performance[:remaining]:
                values.add_metric((*key, item.label, item.unit), item.value)
            remaining -= min(remaining, len(check.performance))
        return (status, times, values) if self._results else ()


# ---- Gauges computed on each scrape: the leader's view of the cluster, the disk, certificates.


class JobRows(Protocol):
    """The source of the jobs' metrics."""

    def rows(self, jobs: Iterable[str]) -> Iterable[JobRow]: ...


@dataclass
class LeaderView:
    """The part of the leader's state that metrics are computed from."""

    scheduler: SchedulerState
    statistics: JobRows
    now: Callable[[], TimeNs]
    history_unavailable_seconds: Callable[[], float] = field(default=lambda: 0.0)
    count_waiting_deletions: Callable[[], int] = field(default=lambda: 0)

    @property
    def lag_seconds(self) -> float:
        """How long (seconds) the oldest undecided fire is overdue."""
        first = self.scheduler.timeline.peek()
        return max(self.now() - first[0], 0) / 1e9 if first is not None else 0

    @property
    def bottleneck(self) -> Bottleneck | None:
        """What limits the cluster, if it has more runs to start than it can handle."""
        load = self.scheduler.load
        return load.bottleneck if load.is_overloaded else None

    async def rows(self, limit: int | None = None) -> list[JobRow]:
        """Return the statistics of all jobs except shadow jobs, or of the first `limit` of them."""
        exported = (name for name in self.scheduler.jobs if name not in self.scheduler.shadows)
        return [row async for row in cooperatively(self.statistics.rows([*islice(exported, limit)]))]


class LeaderGauges(Collector):
    """The state of scheduling. Exports nothing while another server leads."""

    def __init__(self, leader: Callable[[], LeaderView | None]) -> None:
        self._leader = leader

    def collect(self) -> Iterable[Metric]:
        if (leader := self._leader()) is None:
            return
        scheduler = leader.scheduler
        waiting = sum(map(len, scheduler.queue.by_job.values()))
        retries = len(scheduler.runs.retries) + scheduler.fair_queue.sizes[Work.RETRY]
        unavailable = leader.history_unavailable_seconds()
        for name, help_text, value in (
            ("dkron_cursor_lag_seconds", "How long the oldest undecided fire is overdue.", leader.lag_seconds),
            ("dkron_jobs", "Scheduled jobs, without shadows.", len(scheduler.jobs) - len(scheduler.shadows)),
            ("dkron_queued_executions", "Retries that wait for their time or their turn.", retries),
            ("dkron_groups_in_flight", "Runs that have not ended.", scheduler.runs.in_flight_count),
            ("dkron_fires_waiting", "Fires that wait for their turn or for a node.", waiting),
            ("dkron_groups_in_store", "Runs not yet moved to the history.", len(scheduler.runs)),
            ("dkron_history_away_seconds", "How long the history has not been writable, 0 if it is.", unavailable),
        ):
            yield GaugeMetricFamily(name, help_text, value=value)
        parts = {part.value: float(part is leader.bottleneck) for part in Bottleneck}
        help_text = "1 for the part that limits an overloaded cluster: nodes, leader, store or history."
        yield labelled_gauge("dkron_bottleneck", help_text, "part", parts)


@dataclass(eq=False)
class ClusterGauges(Collector):
    """Collects the state of the nodes and of the cluster-wide pause, on the leader only. `offsets` returns how many
    seconds each node's clock is ahead of this server's."""

    leading: Callable[[], bool]
    mirror: Mirror
    nodes: Callable[[], Sequence[Member]]
    offsets: Callable[[], Mapping[str, float]]
    now: Callable[[], TimeNs]

    def collect(self) -> Iterable[Metric]:
        if not self.leading():
            return
        help_text = "1 for the node's current state: alive, leaving, left or failed."
        state = GaugeMetricFamily("dkron_node_state", help_text, labels=("node", "state"))
        for node in self.nodes():
            state.add_metric((node.name, node.status.name.lower()), 1)
        yield state
        drained = {name: self._seconds_since(drain.value.since) for name, drain in self.mirror.drains.items()}
        yield labelled_gauge("dkron_node_drained_seconds", "How long the node has been drained.", "node", drained)
        help_text = "How far the node's clock is ahead of the leader's; negative if it is behind."
        yield labelled_gauge("dkron_node_clock_offset_seconds", help_text, "node", self.offsets())
        pause = self.mirror.pause
        paused = 0.0 if pause is None or not pause.value.is_active else self._seconds_since(pause.value.since)
        yield GaugeMetricFamily("dkron_paused_seconds", "How long all scheduling has been paused.", value=paused)

    def _seconds_since(self, at: TimeNs) -> float:
        return max(self.now() - at, 0) / 1e9


class DiskGauges(Collector):
    """The disk that holds the data directory. Exports nothing if it can't be read."""

    def __init__(self, data_dir: Path) -> None:
        self._data_dir = data_dir

    def collect(self) -> Iterable[Metric]:
        try:
            usage = shutil.disk_usage(self._data_dir)
        except OSError:
            return
        help_text = "Free space on the disk that holds the data directory."
        yield GaugeMetricFamily("dkron_disk_free_bytes", help_text, value=usage.free)
        yield GaugeMetricFamily("dkron_disk_size_bytes", "Size of the data directory's disk.", value=usage.total)


class CertificateGauge(Collector):
    """Collects the time until the certificates of the `rpc` or `http` port expire, by each certificate's role."""

    def __init__(self, port: str, seconds_left: Callable[[], Mapping[str, float]]) -> None:
        self._port = port
        self._seconds_left = seconds_left

    def collect(self) -> Iterable[Metric]:
        name = f"dkron_{self._port}_certificate_left_seconds"
        text = f"Time until the certificate of the {self._port.upper()} port, or the CA of its clients, expires."
        yield labelled_gauge(name, text, "certificate", self._seconds_left())


def labelled_gauge(name: str, help_text: str, label: str, values: Mapping[str, float]) -> GaugeMetricFamily:
    gauge = GaugeMetricFamily(name, help_text, labels=(label,))
    for key, value in values.items():
        gauge.add_metric((key,), value)
    return gauge
