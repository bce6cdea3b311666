"""Reconstructs the runs of a Kubernetes CronJob from its Jobs, so that they can be compared with the dkronpy job that
replaces it.

Sources: the API reference of batch/v1, and the CronJob controller of Kubernetes 1.34."""

import re
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import MINUTE, SECOND, TimeNs
from dkronpy.features.migration.model.migration import MigratingJob, Observation, OldRun
from dkronpy.features.migration.sources.kubernetes.importer import CUTOVER_ANNOTATION, make_fire_function, split_zone

_SCHEDULED_ANNOTATION: Final = "batch.kubernetes.io/cronjob-scheduled-timestamp"
"""Since Kubernetes 1.28, this annotation on a Job has its fire."""
_INSTANTIATE_ANNOTATION: Final = "cronjob.kubernetes.io/instantiate"


def _parse_time(text: str | None) -> TimeNs:
    return parse_rfc3339(text) if text else 0


class _OwnerReference(msgspec.Struct):
    kind: str
    name: str


class _ObjectMeta(msgspec.Struct, rename="camel"):
    name: str
    namespace: str = ""
    resource_version: str = ""
    creation_timestamp: str | None = None
    annotations: dict[str, str] = {}
    owner_references: list[_OwnerReference] = []


class _JobCondition(msgspec.Struct, rename="camel"):
    type: str
    status: str
    last_transition_time: str | None = None


class _BatchStatus(msgspec.Struct):
    conditions: list[_JobCondition] = []


class BatchJob(msgspec.Struct):
    """A Kubernetes Job. Its times are precise to a second."""

    metadata: _ObjectMeta
    status: _BatchStatus = msgspec.field(default_factory=_BatchStatus)

    @property
    def cron_job(self) -> str:
        """The name of the CronJob that owns the Job, or ""."""
        return next((owner.name for owner in self.metadata.owner_references if owner.kind == "CronJob"), "")

    @property
    def fire(self) -> TimeNs | None:
        """The time for which the Job was scheduled, or None if a user created it."""
        annotations = self.metadata.annotations
        if annotations.get(_INSTANTIATE_ANNOTATION) == "manual":
            return None
        if _SCHEDULED_ANNOTATION in annotations:
            return _parse_time(annotations[_SCHEDULED_ANNOTATION])
        # Older versions only have the fire in the Job's name, in minutes since 1970.
        minutes = re.fullmatch(rf"{re.escape(self.cron_job)}-(\d{{8}})", self.metadata.name)
        return int(minutes[1]) * MINUTE if minutes else None

    @property
    def run(self) -> OldRun:
        created = _parse_time(self.metadata.creation_timestamp)
        for condition in self.status.conditions:
            if condition.type in ("Complete", "Failed") and condition.status == "True":
                finished = _parse_time(condition.last_transition_time) or created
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
    """A Kubernetes CronJob. A time of 0 means never."""

    metadata: _ObjectMeta
    spec: _CronSpec
    status: _CronStatus = msgspec.field(default_factory=_CronStatus)

    @classmethod
    def make_placeholder(cls, subject: MigratingJob) -> CronJob:
        """Return a stand-in for a CronJob whose Jobs are in a saved file without it. Its history limits are unknown, so
        they are set to 1: any Job older than those in the file may have been deleted."""
        spec = _CronSpec(subject.counterpart.schedule or "@every", subject.job.timezone)
        spec.successful_jobs_history_limit = spec.failed_jobs_history_limit = 1
        return cls(_ObjectMeta(subject.counterpart.name), spec)

    @property
    def created_at(self) -> TimeNs:
        return _parse_time(self.metadata.creation_timestamp)

    @property
    def cutover_at(self) -> TimeNs:
        return _parse_time(self.metadata.annotations.get(CUTOVER_ANNOTATION))

    @property
    def last_scheduled_at(self) -> TimeNs:
        """The controller starts no more Jobs for fires up to this time."""
        return _parse_time(self.status.last_schedule_time)

    @property
    def zone(self) -> str:
        """The CronJob's time zone, or "" for the controller's zone, which is assumed to be UTC."""
        return split_zone(self.spec.schedule, self.spec.time_zone or "")[1]

    def fires(self, after: TimeNs, count: int) -> list[TimeNs] | None:
        """Return the next `count` fires, or None if they can't be computed."""
        fires = make_fire_function(split_zone(self.spec.schedule, "")[0], self.zone or "UTC")
        return fires(after, count) if fires else None

    def last_fire(self, jobs: Iterable[BatchJob]) -> TimeNs:
        """Return the newest fire that the CronJob has started, or that it was set to skip."""
        return max([self.last_scheduled_at, *(job.fire or 0 for job in jobs)])

    def next_fire(self, jobs: Iterable[BatchJob], now: TimeNs) -> TimeNs | None:
        """Return the oldest fire that the CronJob can still start, which may be overdue, or None if that is unknown."""
        deadline = self.spec.starting_deadline_seconds
        expired = 0 if deadline is None else now - (deadline + 1) * SECOND
        fires = self.fires(max(self.last_fire(jobs), self.created_at, expired), 1)
        return fires[0] if fires else None


def build_observation(subject: MigratingJob, cron_job: CronJob, jobs: Sequence[BatchJob], until: TimeNs) -> Observation:
    """Return a CronJob's runs, without exit codes and output, and the period for which the list is complete."""
    runs = [job.run for job in jobs if job.fire is not None]
    last = cron_job.last_scheduled_at
    if last > cron_job.cutover_at and all(run.fire != last for run in runs):  # the last Job has been deleted
        runs.append(OldRun(last, fire=last))
    since = max(subject.since, cron_job.created_at)
    deleted_until = _find_cleanup_horizon(cron_job, jobs, until)
    # An old fire without a Job may have run and been cleaned up. The period then begins after such fires.
    if deleted_until > since:
        fires = cron_job.fires(since, len(runs) + 1)
        if fires is None or {fire for fire in fires if fire <= deleted_until} - {run.fire for run in runs}:
            since = deleted_until
    return subject.observation(since, until, runs, cron_job.zone, stopped=cron_job.spec.suspend)


def _find_cleanup_horizon(cron_job: CronJob, jobs: Sequence[BatchJob], now: TimeNs) -> TimeNs:
    """Return the time up to which Kubernetes may have deleted Jobs."""
    spec = cron_job.spec
    last = cron_job.last_scheduled_at
    times = [last if spec.concurrency_policy == "Replace" else 0]
    if (ttl := spec.job_template.spec.ttl_seconds_after_finished) is not None:
        times.append(min(last, now - ttl * SECOND))
    for success, limit in ((True, spec.successful_jobs_history_limit), (False, spec.failed_jobs_history_limit)):
        kept = [run.fire or run.started for job in jobs if (run := job.run).success is success]
        if len(kept) >= limit:
            times.append(min(kept, default=last))
    return max(times) - 1
