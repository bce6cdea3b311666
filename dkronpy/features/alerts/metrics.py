"""Exports Prometheus gauges for cluster alarms, broken jobs and silences, so that Prometheus's alerts can agree with
dkronpy's own notifications. A job is *flapping* if it keeps failing and recovering."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from dkronpy.cluster.metrics.gauges import labelled_gauge
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.outage import Urgency
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.state.patterns import is_flap, update_flapping
from dkronpy.features.alerts.state.silences import find_active_silence
from dkronpy.features.alerts.state.timing import meets_threshold
from dkronpy.features.alerts.store.alarms import open_alarms
from dkronpy.features.alerts.store.caches import ActiveSilences, SilenceCache
from dkronpy.storage.catalog.chains import is_urgent_at, without_repeats
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.versions import find_head

MAX_EXPORTED_JOBS: Final = 5_000
"""If more jobs are broken, urgent jobs are exported first and silenced jobs last."""
type _Row = tuple[Job, JobState, str]
"""A job, its state, and the id of its silence or an empty text."""


@dataclass(eq=False)  # Prometheus's registry needs hashable collectors
class AlertGauges(Collector):
    """Collects the gauges. Only the leader exports them."""

    _is_leader: Callable[[], bool]
    _mirror: Mirror
    _silences: SilenceCache
    _nodes: Callable[[], Sequence[Member]]
    _now: Callable[[], TimeNs]

    def collect(self) -> Iterator[GaugeMetricFamily]:
        if not self._is_leader():
            return
        now = self._now()
        alarms = {name: max(now - alarm.since, 0) / SECOND for name, alarm in open_alarms(self._mirror).items()}
        yield labelled_gauge("dkron_alarm_seconds", "How long the cluster has had this fault.", "alarm", alarms)
        outages = len(without_repeats(self._mirror, self._mirror.outages))
        yield GaugeMetricFamily("dkron_jobs_in_outage", "Jobs that have failed and not worked since.", value=outages)
        yield from job_health_gauges(self._mirror, self._silences.get(), self._nodes(), now)


def job_health_gauges(
    mirror: Mirror, active: ActiveSilences, nodes: Sequence[Member], now: TimeNs
) -> Iterator[GaugeMetricFamily]:
    """Yield the gauges of broken, flapping and silenced jobs, and of silenced nodes. Healthy jobs have no series."""
    broken = GaugeMetricFamily(
        "dkron_job_broken_seconds",
        "How long the job has been broken, once notify.after is reached. The problem is failed, missed, late or long.",
        labels=("job_name", "level", "problem"),
    )
    flapping_gauge = GaugeMetricFamily(
        "dkron_job_flapping_seconds", "How long the job has kept failing and recovering.", labels=("job_name", "level")
    )
    silenced = GaugeMetricFamily(
        "dkron_job_silenced", "1 if the job is silenced, or its failure is acknowledged.", labels=("job_name", "taken")
    )
    for job, state, silence in _select_jobs(mirror, active):
        name = job.name
        head = find_head(mirror, job)
        level = (head if head is not None and head.notify.level is Urgency.URGENT else job).notify.level.value
        outage = state.outage
        flapping = state.flapping
        if outage is not None and outage.steps:  # A step has the series, so that Prometheus doesn't alert twice.
            outage = flapping = None
        if outage is not None and outage.is_broken() and meets_threshold(job, outage, now):
            # The leader only counts an outage as flapping when its notification is due. Without this call, each short
            # outage of a flapping job would be exported as a new failure until then.
            flapping = update_flapping(flapping, outage, now)
            if is_urgent_at(mirror, job, now) or not is_flap(flapping, outage, now):
                broken.add_metric((name, level, outage.problem.value), max(now - outage.since, 0) / SECOND)
        if flapping is not None and flapping.is_active:
            flapping_gauge.add_metric((name, level), max(now - flapping.since, 0) / SECOND)
        if silence:
            silenced.add_metric((name, str(mirror.table(SILENCES)[silence].value.taken).lower()), 1)
    yield from (broken, flapping_gauge, silenced, _silenced_nodes(mirror, nodes, now))


def _select_jobs(mirror: Mirror, active: ActiveSilences) -> list[_Row]:
    """Return the jobs to export: broken and flapping jobs, and silenced jobs that have a run in flight."""

    def rows(names: Iterable[str]) -> Iterator[_Row]:
        for name in names:
            job, state = mirror.jobs[name].value, state_of(mirror, name)
            yield job, state, active.covering_id(job, state) if mirror.table(SILENCES) else ""

    flapping = {name for name, state in mirror.notable_states.items() if state.is_flapping}
    unhealthy = mirror.outages | flapping
    names = sorted(name for name in unhealthy if name in mirror.jobs)
    names.sort(key=lambda name: mirror.jobs[name].value.notify.level is not Urgency.URGENT)
    unsilenced = list[_Row]()
    silenced = list[_Row]()
    for row in rows(names):
        (silenced if row[2] else unsilenced).append(row)
        if len(unsilenced) == MAX_EXPORTED_JOBS:
            break
    running = (name for name in mirror.executions if name not in unhealthy and name in mirror.jobs)
    if mirror.table(SILENCES):
        silenced += [(job, state, silence) for job, state, silence in rows(running) if silence]
    return (unsilenced + silenced)[:MAX_EXPORTED_JOBS]


def _silenced_nodes(mirror: Mirror, nodes: Sequence[Member], now: TimeNs) -> GaugeMetricFamily:
    silences = [stored.value for stored in mirror.table(SILENCES).values() if not stored.value.jobs]
    silenced = {node.name: 1 for node in nodes if find_active_silence(silences, "", (node.name,), "", now) is not None}
    return labelled_gauge("dkron_node_silenced", "1 if the node is silenced for all channels.", "node", silenced)
