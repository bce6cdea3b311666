"""A leader that exports every metric, for tests and for the tables in the manual."""

import random
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from aiohttp import BytesIOPayload
from aiohttp.test_utils import make_mocked_request

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.api.cluster.monitoring import MetricsRoutes
from dkronpy.cluster.metrics.gauges import CertificateGauge, ClusterGauges, DiskGauges, LeaderView
from dkronpy.cluster.metrics.job_metrics import JobRow
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.cluster.replication.gauges import StoreGauges
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.outage import Flapping, Outage, OutageKind
from dkronpy.core.model.records import Cursor, Drain, Pause
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Usage
from dkronpy.core.model.runs.statistics import ExecutionSummary, RunStatistics
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.features.alerts.kinds import ALARMS, SILENCES
from dkronpy.features.alerts.metrics import AlertGauges
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.store.caches import SilenceCache
from dkronpy.features.dsari.feature import JobDirectoryGauges
from dkronpy.features.dsari.model import SourceReport
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import StoreEvent
from tests.support.storage.memory_store import MemoryStore
from tests.unit.cluster.replication.standings import member

ROOT = Path(__file__).parents[3]
T0 = 1_700_000_000_000_000_000
FIGURES = RunStatistics(0, 12, 2, 1, 1, observed=11, run_time=5_500_000_000, latency=110_000_000, cpu=2_500_000_000)
LAST = ExecutionSummary("1-1-n1", T0, T0 + 5_000_000, T0 + 505_000_000, 3, Usage(1_000_000_000, 96 << 20))
VALUES = (0.1, 0.2, 0.5, 0.9, 0.99)


def row(name: str) -> JobRow:
    return JobRow(name, 7, 5, FIGURES, LAST, (VALUES, tuple(value / 10 for value in VALUES)), missed=1)


class Rows:
    def rows(self, jobs: Iterable[str]) -> list[JobRow]:
        return [row(name) for name in jobs]


def leading(**options: Any) -> Metrics:
    """Return the metrics of a leader with two jobs, one of them running."""
    metrics = Metrics(**options)
    running = Execution("job-1", T0, 1, "n1", ExecutionState.RUNNING, fire=T0, started=T0 + 1_000_000)
    jobs = {name: Job(name, 1) for name in ("job-1", "job-2")}
    snapshot = SchedulerSnapshot(
        jobs, {name: JobState(adopted=1) for name in jobs}, [running], {}, [], {}, Cursor(T0), None
    )
    metrics.leader_view = LeaderView(
        SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=T0), Rows(), lambda: T0
    )
    metrics.registry.register(JobDirectoryGauges(lambda: SourceReport("/etc/dsari")))
    metrics.registry.register(DiskGauges(ROOT))
    metrics.registry.register(StoreGauges(lambda: ClusterView(member("s1")), 1 << 30, lambda: T0))
    metrics.registry.register(CertificateGauge("rpc", lambda: {"node": 5e6}))
    metrics.registry.register(CertificateGauge("http", lambda: {"server": 5e6}))
    keys = Keys("dkron", FEATURE_KINDS)
    mirror = Mirror(MemoryStore(), keys)
    paused = StoreEvent(keys.pause(), encode(Pause(T0 - 30 * 10**9)), 1)
    mirror._apply([StoreEvent(keys.drain("n1"), encode(Drain(T0 - 60 * 10**9)), 1), paused])
    alarms = {"disk-n1": Alarm("full", T0 - 90 * 10**9, "n1"), "clock-n1": Alarm("off", T0 - 10**9, "n1", ended=T0)}
    mirror._apply([StoreEvent(keys.of(ALARMS)(name), encode(alarm), 1) for name, alarm in alarms.items()])
    failed = Outage(OutageKind.FAILED, since=T0, due=T0)
    mirror._apply([StoreEvent(keys.job(name), encode(job), 1) for name, job in jobs.items()])
    mirror._apply([StoreEvent(keys.state("job-1"), encode(JobState(outage=failed)), 1)])
    mirror._apply([StoreEvent(keys.state("job-2"), encode(JobState(flapping=Flapping(T0, outages=3))), 1)])
    silences = {"a": Silence(jobs=("job-1",), until=2 * T0), "b": Silence(nodes=("n2",), until=2 * T0)}
    mirror._apply([StoreEvent(keys.of(SILENCES)(id), encode(silence), 1) for id, silence in silences.items()])
    nodes = [Member("n1", "", 1, {}), Member("n2", "", 1, {}, MemberStatus.FAILED)]
    metrics.registry.register(
        ClusterGauges(lambda: metrics.leader_view is not None, mirror, lambda: nodes, lambda: {"n2": -3.5}, lambda: T0)
    )
    active = SilenceCache(mirror, lambda: T0)
    metrics.registry.register(
        AlertGauges(lambda: metrics.leader_view is not None, mirror, active, lambda: nodes, lambda: T0)
    )
    metrics.fires.labels("run", "").inc()
    metrics.checks.add(
        Execution("job-2", T0, 1, "n1", ExecutionState.SUCCESS, finished=T0, check=CheckStatus.OK), b"OK | a=1s"
    )
    return metrics


async def served(metrics: Metrics) -> str:
    response = await MetricsRoutes(metrics).get(make_mocked_request("GET", "/metrics"))
    assert isinstance(response.body, BytesIOPayload)
    return response.body.decode()
