"""Gauges of the jobs that are in trouble, and of silences. They let alerts tell the same story as notifications."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final, TypeAlias

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from dkronpy.cluster.metrics.gauges import labelled
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.outage import Flapping, Outage, Urgency
from dkronpy.core.planner.chains import is_urgent
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.state.patterns import is_flap, with_outage
from dkronpy.features.alerts.state.silences import silencing
from dkronpy.features.alerts.state.timing import is_ripe
from dkronpy.features.alerts.store.alarms import open_alarms
from dkronpy.features.alerts.store.silences import ActiveSilences
from dkronpy.storage.catalog.chains import definition
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror

MAX_JOBS: Final = 5_000
"""The most jobs in trouble that are exported. Urgent ones come first, silenced ones last."""
_Row: TypeAlias = tuple[Job, JobState, str]
"""A job, its state, and the id of its silence or an empty text."""


class AlertGauges(Collector):
    """The alarms, the outages and the silences, exported only while `leading`. `now` returns ns since the epoch."""

    def __init__(
        self, leading: Callable[[], bool], mirror: Mirror, nodes: Callable[[], Sequence[Member]], now: Callable[[], int]
    ) -> None:
        self._leading = leading
        self._mirror = mirror
        self._nodes = nodes
        self._now = now

    def collect(self) -> Iterator[GaugeMetricFamily]:
        if not self._leading():
            return
        now = self._now()
        alarms = {name: max(now - alarm.since, 0) / SECOND for name, alarm in open_alarms(self._mirror).items()}
        yield labelled("dkron_alarm_seconds", "How long the cluster has had this fault.", "alarm", alarms)
        yield GaugeMetricFamily(
            "dkron_jobs_in_outage", "Jobs that have failed and not worked since.", value=len(self._mirror.outages)
        )
        yield from trouble_gauges(self._mirror, self._nodes(), now)


def trouble_gauges(mirror: Mirror, nodes: Sequence[Member], now: int) -> Iterator[GaugeMetricFamily]:
    """Yield the gauges at the time `now` (ns). Jobs that work have no series."""
    broken = GaugeMetricFamily(
        "dkron_job_broken_seconds", "How long the job has not worked.", labels=("job_name", "level", "problem")
    )
    flapping = GaugeMetricFamily(
        "dkron_job_flapping_seconds", "How long the job has kept failing and recovering.", labels=("job_name", "level")
    )
    silenced = GaugeMetricFamily(
        "dkron_job_silenced", "1 if the job is silenced, or its failure is taken.", labels=("job_name", "taken")
    )
    active = ActiveSilences(mirror.table(SILENCES), now)
    for job, state, silence in _jobs(mirror, active):
        name, level = job.name, job.notify.level.value
        urgent = is_urgent(job, partial(definition, mirror), mirror.dependents)
        outage, story = _trouble(job, state, now, urgent=urgent)
        if outage is not None:
            broken.add_metric((name, level, outage.problem.value), max(now - outage.since, 0) / SECOND)
        if story is not None and story.lasts:
            flapping.add_metric((name, level), max(now - story.since, 0) / SECOND)
        if silence:
            silenced.add_metric((name, str(mirror.table(SILENCES)[silence].value.taken).lower()), 1)
    yield from (broken, flapping, silenced, _silenced_nodes(mirror, nodes, now))


def _jobs(mirror: Mirror, active: ActiveSilences) -> list[_Row]:
    """Return the jobs that an alert may be about: those in trouble, and those that run and are silenced."""

    def rows(names: Iterable[str]) -> Iterator[_Row]:
        for name in names:
            state = state_of(mirror, name)
            yield mirror.jobs[name].value, state, active.of(name, state) if mirror.table(SILENCES) else ""

    flapping = {name for name, stored in mirror.states.items() if stored.value.flaps}
    troubled = mirror.outages | flapping
    names = sorted(name for name in troubled if name in mirror.jobs)
    names.sort(key=lambda name: mirror.jobs[name].value.notify.level is not Urgency.URGENT)
    loud, quiet = list[_Row](), list[_Row]()
    for row in rows(names):
        (quiet if row[2] else loud).append(row)
        if len(loud) == MAX_JOBS:
            break
    running = (name for name in mirror.executions if name not in troubled and name in mirror.jobs)
    return [*loud, *quiet, *(row for row in rows(running if mirror.table(SILENCES) else ()) if row[2])][:MAX_JOBS]


def _trouble(job: Job, state: JobState, now: int, *, urgent: bool) -> tuple[Outage | None, Flapping | None]:
    """Return the outage that people would hear of, and the job's flapping. The planner only adds a new outage to the
    flapping when its message is due, which would make each of them look like news until then."""
    outage, flapping = state.outage, state.flapping
    if outage is None or not outage.is_broken() or not is_ripe(job, outage, now):
        return None, flapping
    flapping = with_outage(flapping, outage, now)
    return None if not urgent and is_flap(flapping, outage, now) else outage, flapping


def _silenced_nodes(mirror: Mirror, nodes: Sequence[Member], now: int) -> GaugeMetricFamily:
    gauge = GaugeMetricFamily("dkron_node_silenced", "1 if the node is silenced.", labels=("node",))
    silences = [stored.value for stored in mirror.table(SILENCES).values() if not stored.value.jobs]
    for node in nodes:
        if silencing(silences, "", (node.name,), "", now) is not None:
            gauge.add_metric((node.name,), 1)
    return gauge
