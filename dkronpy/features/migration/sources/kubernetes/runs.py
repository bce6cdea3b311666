"""What the objects of Kubernetes say about the runs of a CronJob.

Source: the API reference of batch/v1, and the controller of Kubernetes 1.34."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.move import Observation, OldRun, Subject
from dkronpy.features.migration.sources.kubernetes.importer import controller_fires, split_zone

SWITCHED: Final = "dkronpy/switched"
"""A CronJob's annotation that says when it was last suspended or resumed from here."""
_SCHEDULED: Final = "batch.kubernetes.io/cronjob-scheduled-timestamp"
"""A Job's annotation since Kubernetes 1.28."""
_INSTANTIATE: Final = "cronjob.kubernetes.io/instantiate"


def _time(text: str | None) -> int:
    return parse_rfc3339(text) if text else 0


class _Owner(msgspec.Struct):
    kind: str
    name: str


class _ObjectMeta(msgspec.Struct, rename="camel"):
    name: str
    namespace: str = ""
    resource_version: str = ""
    creation_timestamp: str | None = None
    annotations: dict[str, str] = {}
    owner_references: list[_Owner] = []


class _JobCondition(msgspec.Struct, rename="camel"):
    type: str
    status: str
    last_transition_time: str | None = None


class _BatchStatus(msgspec.Struct):
    conditions: list[_JobCondition] = []


class BatchJob(msgspec.Struct):
    """A Job. Times are in ns, but whole seconds."""

    metadata: _ObjectMeta
    status: _BatchStatus = msgspec.field(default_factory=_BatchStatus)

    @property
    def cron_job(self) -> str:
        """The name of the CronJob that owns it, if any."""
        return next((owner.name for owner in self.metadata.owner_references if owner.kind == "CronJob"), "")

    @property
    def fire(self) -> int | None:
        """None if somebody has created it by hand."""
        annotations = self.metadata.annotations
        if annotations.get(_INSTANTIATE) == "manual":
            return None
        if _SCHEDULED in annotations:
            return _time(annotations[_SCHEDULED])
        minutes = re.fullmatch(rf"{re.escape(self.cron_job)}-(\d{{8}})", self.metadata.name)
        return int(minutes[1]) * 60 * SECOND if minutes else None

    @property
    def run(self) -> OldRun:
        created = _time(self.metadata.creation_timestamp)
        for condition in self.status.conditions:
            if condition.type in ("Complete", "Failed") and condition.status == "True":
                finished = _time(condition.last_transition_time) or created
                return OldRun(created, fire=self.fire, finished=finished, success=condition.type == "Complete")
        return OldRun(created, fire=self.fire, running=True)


class _JobSpec(msgspec.Struct, rename="camel"):
    ttl_seconds_after_finished: int | None = None


class _JobTemplate(msgspec.Struct):
    spec: _JobSpec = msgspec.field(default_factory=_JobSpec)


class _CronSpec(msgspec.Struct, rename="camel"):
    schedule: str
    time_zone: str | None = None
    suspend: bool = False
    concurrency_policy: str = "Allow"
    starting_deadline_seconds: int | None = None
    successful_jobs_history_limit: int = 3
    failed_jobs_history_limit: int = 1
    job_template: _JobTemplate = msgspec.field(default_factory=_JobTemplate)


class _CronStatus(msgspec.Struct, rename="camel"):
    last_schedule_time: str | None = None


class CronJob(msgspec.Struct):
    """Times are in ns, and 0 stands for never."""

    metadata: _ObjectMeta
    spec: _CronSpec
    status: _CronStatus = msgspec.field(default_factory=_CronStatus)

    @classmethod
    def guessed(cls, subject: Subject) -> CronJob:
        """Return a stand-in for one that a file lacks. Any of its Jobs may be the oldest that it keeps."""
        spec = _CronSpec(subject.counterpart.schedule or "@every", subject.job.timezone)
        spec.successful_jobs_history_limit = spec.failed_jobs_history_limit = 1
        return cls(_ObjectMeta(subject.counterpart.name), spec)

    @property
    def created(self) -> int:
        return _time(self.metadata.creation_timestamp)

    @property
    def switched(self) -> int:
        return _time(self.metadata.annotations.get(SWITCHED))

    @property
    def scheduled(self) -> int:
        """The controller starts no fire up to this time any more."""
        return _time(self.status.last_schedule_time)

    @property
    def zone(self) -> str:
        """Empty if it is the controller's, which is taken to be UTC."""
        return split_zone(self.spec.schedule, self.spec.time_zone or "")[1]

    def fires(self, after: int, count: int) -> list[int] | None:
        """Return its next fires; None if they can't be computed."""
        fires = controller_fires(split_zone(self.spec.schedule, "")[0], self.zone or "UTC")
        return fires(after, count) if fires else None

    def last_fire(self, jobs: Iterable[BatchJob]) -> int:
        """Return the newest fire that it has started, or has been told to leave out."""
        return max([self.scheduled, *(job.fire or 0 for job in jobs)])

    def next_fire(self, jobs: Iterable[BatchJob], now: int) -> int | None:
        """Return the oldest fire that it can still start, which may be overdue; None if that is unknown."""
        deadline = self.spec.starting_deadline_seconds
        expired = 0 if deadline is None else now - (deadline + 1) * SECOND
        return next(iter(self.fires(max(self.last_fire(jobs), self.created, expired), 1) or ()), None)


def observation_of(subject: Subject, cron_job: CronJob, jobs: Sequence[BatchJob], until: int) -> Observation:
    """Return the runs that a CronJob's Jobs stand for, without exit codes and outputs."""
    runs = [job.run for job in jobs if job.fire is not None]
    last = cron_job.scheduled
    if last > cron_job.switched and all(run.fire != last for run in runs):  # its Job is gone
        runs.append(OldRun(last, fire=last))
    since = max(subject.since, cron_job.created)
    doubtful = _deleted_until(cron_job, jobs, until)
    if doubtful > since:
        fires = cron_job.fires(since, len(runs) + 1)
        if fires is None or {fire for fire in fires if fire <= doubtful} - {run.fire for run in runs}:
            since = doubtful
    within = sorted((run for run in runs if since < run.started <= until), key=lambda run: run.started)
    return Observation(subject.job.name, since, max(since, until), tuple(within), timezone=cron_job.zone)


def _deleted_until(cron_job: CronJob, jobs: Sequence[BatchJob], now: int) -> int:
    """Return the time up to which Kubernetes may have deleted Jobs."""
    spec, last = cron_job.spec, cron_job.scheduled
    times = [last if spec.concurrency_policy == "Replace" else 0]
    if (ttl := spec.job_template.spec.ttl_seconds_after_finished) is not None:
        times.append(min(last, now - ttl * SECOND))
    for success, limit in ((True, spec.successful_jobs_history_limit), (False, spec.failed_jobs_history_limit)):
        kept = [run.fire or run.started for job in jobs if (run := job.run).success is success]
        if len(kept) >= limit:
            times.append(min(kept, default=last))
    return max(times) - 1
