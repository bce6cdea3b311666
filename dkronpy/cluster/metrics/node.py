"""Declares and updates the Prometheus metrics of one node. The leader also exports the metrics of the whole cluster."""

import collections
from collections.abc import Callable, Sequence
from functools import partial

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.process_collector import ProcessCollector

from dkronpy import __version__
from dkronpy.cluster.metrics.gauges import CheckResults, LeaderGauges, LeaderView
from dkronpy.cluster.metrics.job_metrics import DEFAULT_QUANTILES, JobMetricsRenderer
from dkronpy.cluster.metrics.statsd import Statsd
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.planner.batch import Batch

LATENESS_BUCKETS_SECONDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 30, 60, 300, 3600)
DURATION_BUCKETS_SECONDS = (0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3600, 14400, 86400)
COMMIT_BUCKETS_SECONDS = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5)


class Metrics:
    """One node's metrics."""

    def __init__(
        self,
        quantiles: Sequence[float] = DEFAULT_QUANTILES,
        *,
        dsari_names: bool = False,
        max_jobs: int | None = None,
        sinks: Sequence[Statsd] = (),
    ) -> None:
        self.max_jobs = max_jobs
        """How many jobs have series of their own, or None for all."""
        self.sinks = sinks
        self.registry = registry = CollectorRegistry()
        self.job_renderer = JobMetricsRenderer(quantiles, dsari=dsari_names)
        self.leader_view: LeaderView | None = None
        """Set while this node leads."""
        self.checks = CheckResults(lambda: self.leader_view.scheduler if self.leader_view is not None else None)
        ProcessCollector(registry=registry)
        registry.register(LeaderGauges(lambda: self.leader_view))
        registry.register(self.checks)
        gauge = partial(Gauge, registry=registry)
        counter: Callable[..., Counter] = partial(Counter, registry=registry)
        histogram = partial(Histogram, registry=registry)
        gauge("dkron_build_info", "Always 1.", ("version",)).labels(__version__).set(1)
        self.leading = gauge("dkron_leader", "1 on the leader, else 0.")
        self.epoch = gauge("dkron_leader_epoch", "The epoch in which this server last became the leader.")
        help_text = "Largest difference between this server's clock and another server's."
        self.clock_offset = gauge("dkron_clock_offset_seconds", help_text)
        help_text = "Time from a scheduled fire to the start of its first attempt."
        self.lateness = histogram("dkron_lateness_seconds", help_text, buckets=LATENESS_BUCKETS_SECONDS)
        help_text = "Lateness of runs, without the time that they waited for their turn or for a node."
        self.dispatch = histogram("dkron_dispatch_seconds", help_text, buckets=LATENESS_BUCKETS_SECONDS)
        help_text = "Duration of the executions of all jobs."
        self.duration = histogram("dkron_duration_seconds", help_text, buckets=DURATION_BUCKETS_SECONDS)
        self.fires = counter("dkron_fires", "Fires and triggers: run, skipped or missed.", ("outcome", "reason"))
        help_text = "How long the store took for the leader's commits."
        self.commit_seconds = histogram("dkron_store_commit_seconds", help_text, buckets=COMMIT_BUCKETS_SECONDS)
        help_text = "How long calls to the store have been failing, 0 if they succeed."
        self.store_failing = gauge("dkron_store_failing_seconds", help_text)
        self._notifications = counter("dkron_notifications", "Notifications: sent or given_up.", ("outcome",))
        help_text = "Per-run reports and processor calls: delivered or given_up."
        self._reports = counter("dkron_reports", help_text, ("receiver", "outcome"))
        self.running = gauge("dkron_running_executions", "Executions in flight on this node.")
        self.issues = gauge("dkron_health_issues", "Issues that /health reports.")
        self.loop_lag = gauge("dkron_event_loop_lag_seconds", "Largest delay of the event loop in the last second.")

    def started_leading(self, epoch: int) -> None:
        self.epoch.set(epoch)
        self.leading.set(1)
        self._count("agent.leadership_acquired", "scheduler.start")

    def stopped_leading(self) -> None:
        self.leading.set(0)
        self._count("agent.leadership_lost")

    def _count(self, *events: str) -> None:
        for sink in self.sinks:
            for event in events:
                sink.count(event)

    def count_report(self, receiver: str, outcome: str) -> None:
        """Count a report that was `delivered` or `given_up`."""
        self._reports.labels(receiver, outcome).inc()

    def count_notification(self, outcome: str) -> None:
        """Count a notification that was `sent` or `given_up`."""
        self._notifications.labels(outcome).inc()

    def record_batch(self, batch: Batch) -> None:
        """Count the scheduling decisions and the finished executions of a commit by the leader."""
        counts = collections.Counter[tuple[str, str]]()  # Looking up the labels for each fire would be slow.
        for execution in batch.decided:
            if execution.reason != Reason.SHADOW and execution.steps is None and not is_trial(execution.job):
                outcome = execution.state.value if execution.state.is_final else "run"
                counts[outcome, execution.reason] += execution.count
        for labels, count in counts.items():
            self.fires.labels(*labels).inc(count)
        # Repeated results update the checks too, because an earlier leader may have received the original.
        for execution, report in (*batch.results, *batch.repeated_results):
            if execution.check and not is_trial(execution.job):
                self.checks.add(execution, report.tail if report is not None and not report.tail_start else b"")
        for execution, report in batch.results:
            if is_trial(execution.job):
                continue
            if execution.steps is not None:  # Its steps are counted, but only the chain has a scheduled time.
                self._observe_delay(execution)
                continue
            if execution.state.may_have_run:
                for sink in self.sinks:
                    sink.record_execution(execution)
            elif execution.attempt:  # It was decided as a run, but its node never got the dispatch.
                self.fires.labels(execution.state.value, execution.reason).inc()
            if report is None or execution.started is None:
                continue
            self._observe_delay(execution)
            if execution.finished is not None and execution.state is not ExecutionState.LOST:
                self.duration.observe(max(execution.finished - execution.started, 0) / 1e9)

    def _observe_delay(self, execution: Execution) -> None:
        if execution.started is not None and (delay := execution.start_delay) is not None:
            self.lateness.observe(delay / 1e9)
            since_eligible = max(execution.started - execution.not_before, 0)
            self.dispatch.observe(min(delay, since_eligible) / 1e9)
