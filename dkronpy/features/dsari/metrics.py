"""Exports Prometheus gauges about the directory from which a server reads job definitions (`--job-dir`)."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dkronpy.cluster.metrics.gauges import labelled_gauge
from dkronpy.features.dsari.model import SourceReport, SourceState


class JobDirectoryGauges(Collector):
    def __init__(self, report: Callable[[], SourceReport]) -> None:
        self._report = report

    def collect(self) -> Iterable[Metric]:
        report = self._report()
        yield GaugeMetricFamily("dkron_source_jobs", "Jobs that the job directory defines.", value=len(report.jobs))
        yield GaugeMetricFamily("dkron_source_problems", "Problems in the job directory.", value=len(report.problems))
        description = "When the job directory was last read, since 1970."
        yield GaugeMetricFamily("dkron_source_looked_at_timestamp_seconds", description, value=report.at / 1e9)
        states = {name.value: float(name is report.state) for name in SourceState}
        yield labelled_gauge("dkron_source_state", "1 for the job directory's current state.", "state", states)
