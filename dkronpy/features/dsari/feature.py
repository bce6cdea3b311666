"""Adds two features of the scheduler dsari to a server: a directory of job definitions, and files that trigger runs."""

from collections.abc import Callable, Iterable, Sequence

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.routing import Resource
from dkronpy.cluster.config import JobDirRemove
from dkronpy.cluster.metrics.gauges import labelled_gauge
from dkronpy.core.model.faults import NodeCheck
from dkronpy.features.dsari.api import SourceRoutes
from dkronpy.features.dsari.job_watcher import JobWatcher
from dkronpy.features.dsari.kinds import KINDS
from dkronpy.features.dsari.model import SourceReport, SourceState
from dkronpy.features.dsari.trigger_watcher import TriggerDirectory, TriggerWatcher
from dkronpy.features.feature import Feature, FeatureHost


class DsariFeature(Feature):
    kinds = KINDS

    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host)
        settings = host.settings()
        node = settings.node_name
        files = TriggerDirectory(settings.trigger_dir, settings.data_dir)
        self._triggers = TriggerWatcher(files, node, host.store, host.mirror, host.catalog.requests, host.now)
        self.tasks = [self._triggers.run]
        self._directory: JobWatcher | None = None
        if settings.job_dir is not None:
            delete = settings.job_dir_remove is JobDirRemove.DELETE
            path = settings.job_dir.absolute()
            directory = JobWatcher(path, node, host.catalog, keeps_files=host.history.keeps_files, delete=delete)
            host.metrics.registry.register(JobDirectoryGauges(lambda: directory.report))
            self._directory = directory
            self.tasks = [*self.tasks, directory.run]
        self.checks = [
            NodeCheck(
                name="job-dir",
                description="The job directory is invalid or outdated, or some of its jobs can't be saved.",
                page="docs/reference/dsari.md",
                probe=self._directory_faults,
                single_node_title="{node} can't apply its job directory",
                multi_node_title="Several servers can't apply their job directories",
                advice="Until that is repaired, these jobs stay as they were. To check the files: dkron config "
                "check DIRECTORY",
                resolved_text="The job directory of {of} is in force again",
                max_separate_alarms=1,
            ),
            NodeCheck(
                name="trigger-files",
                description="The server can't read or change its `trigger-dir`.",
                page="docs/reference/runs.md",
                probe=lambda: [self._triggers.fault] if self._triggers.fault else [],
                single_node_title="The server {node} can't handle trigger files",
                multi_node_title="Several servers can't handle trigger files",
                advice="Their runs wait. Check that trigger-dir is there, and that the server's user may write to it",
                resolved_text="{of} handles trigger files again",
                causes=("disk",),
            ),
        ]

    def routes(self, context: ApiContext) -> Iterable[Resource]:
        yield SourceRoutes(self.sources)

    def sources(self) -> list[SourceReport]:
        return [] if self._directory is None else [self._directory.report]

    def warnings(self) -> Sequence[str]:
        # The problems themselves name jobs, and anybody may read warnings.
        return [f"{fault}: GET /v1/sources and the log say why" for fault in self._directory_faults()[:1]]

    def reload(self) -> None:
        if self._directory is not None:
            self._directory.reload()

    def wake(self) -> None:
        self._triggers.wake()

    def _directory_faults(self) -> list[str]:
        """Return why the job directory is not fully applied. Merely waiting for the store is not a fault."""
        report = None if self._directory is None else self._directory.report
        if report is None or report.state is SourceState.PENDING or not report.problems:
            return []
        labels = {SourceState.REFUSED: "invalid", SourceState.OUTDATED: "outdated"}
        state = labels.get(report.state, "only partly in force")
        return [f"the job directory {report.directory} is {state}", *report.problems]


class JobDirectoryGauges(Collector):
    """Exports the state of the job directory to Prometheus."""

    def __init__(self, report: Callable[[], SourceReport]) -> None:
        self._report = report

    def collect(self) -> Iterable[Metric]:
        report = self._report()
        yield GaugeMetricFamily("dkron_source_jobs", "Jobs that the job directory defines.", value=len(report.jobs))
        yield GaugeMetricFamily("dkron_source_problems", "Problems in the job directory.", value=len(report.problems))
        description = "Unix time when the job directory was last read."
        yield GaugeMetricFamily("dkron_source_looked_at_timestamp_seconds", description, value=report.at / 1e9)
        states = {name.value: float(name is report.state) for name in SourceState}
        yield labelled_gauge("dkron_source_state", "1 for the job directory's current state.", "state", states)
