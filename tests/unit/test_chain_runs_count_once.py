"""The run of a chain is no execution on a node, so whatever adds up executions leaves it to the steps."""

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.cluster.metrics.job_metrics import JobMetricsRenderer, JobRow
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.chain_record import ChainRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.statistics import RunStatistics
from dkronpy.core.planner.batch import Batch
from dkronpy.features.reports.receivers import end_report_receivers
from dkronpy.storage.history.rules import day_contribution

STEP = Execution("etl-load", 100, 1, "n1", ExecutionState.FAILED, fire=100, started=110, finished=120)
HEAD = replace(STEP, job="etl", node="", steps=ChainRecord(()))


def test_the_days_counts() -> None:
    assert (day_contribution(STEP), day_contribution(HEAD)) == (("1970-01-01", 0, 1), None)


def test_the_reports_of_dkron() -> None:
    settings = Settings(cronitor_endpoint="http://127.0.0.1:1")
    assert [*end_report_receivers(settings, Job("etl-load", chain="etl"))]
    assert not [*end_report_receivers(settings, Job("etl", steps=("etl-load",)))]


def test_the_clusters_metrics_only_take_its_delay() -> None:
    metrics, batch = Metrics(), Batch(100)
    batch.decided.append(replace(HEAD, state=ExecutionState.RUNNING))
    batch.results.append((HEAD, None))
    metrics.record_batch(batch)
    value = metrics.registry.get_sample_value
    assert value("dkron_fires_total", {"outcome": "run", "reason": ""}) is None
    assert (value("dkron_duration_seconds_count"), value("dkron_lateness_seconds_count")) == (0, 1)


def test_it_has_metrics_of_its_own_but_none_under_dsaris_names() -> None:
    row = JobRow("etl", 1, 0, RunStatistics(), None, is_chain=True)
    lines = "".join(JobMetricsRenderer(dsari=True).render([row], [HEAD])).splitlines()
    assert {line.partition("_")[0] for line in lines if '"etl"' in line} == {"dkron"}
