"""Stops and resumes migrated jobs in Dkron or another dkronpy cluster, and finds the cutover time (`cut`).

One cluster runs a job's fires up to that time, and the other runs the later ones. The time is derived from what the old
cluster has stored, so a repeated request gets the same result. For dkronpy, it is about the time of the edit. Dkron
never catches up on fires, so its executions show which fires it has started."""

from collections.abc import Iterator, Sequence
from time import sleep, time_ns
from typing import Final

import msgspec

from dkronpy.client.values import Refused
from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.planner.timing.fires import last_fire, readable_schedule
from dkronpy.core.schedule import Schedule, parse
from dkronpy.core.schedule.base import IntervalSchedule
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.migration.importer.dump import CUTOVER_METADATA_KEY, DkronDialect, Json, detect_dialect
from dkronpy.features.migration.model.migration import CutoverResult, MigratingJob
from dkronpy.features.migration.sources.dkron.api import OldClusterClient
from dkronpy.features.migration.sources.dkron.definitions import with_dependents
from dkronpy.features.migration.sources.dkron.importer import is_dkronpy_job, read_time_field
from dkronpy.features.migration.sources.dkron.runs import PastRuns
from dkronpy.features.migration.sources.dkron.schedules import translate_schedule

_SETTLE_SECONDS: Final = 0.4
"""The old cluster's leader notices a changed job, or the start of a run, within this time."""
_V1_RELOAD_SECONDS: Final = 3.0
"""Dkron 1 needs longer, because it reloads all jobs two seconds after the last change."""
_STORE_LAG_NS: Final = 10 * SECOND
"""The time within which Dkron stores an execution that it has begun, if it ever does."""
_MAX_WAIT_NS: Final = 5 * SECOND
"""A cutover is postponed if it would have to wait for longer than this."""
_MAX_CLOCK_POLLS: Final = 20

# ---- @every. Here it counts from 1970, in Dkron from the last edit or election.


def _to_own_fire(schedule: Schedule | None, time: TimeNs) -> TimeNs:
    """Map the time of a fire in Dkron to this cluster's schedule. For @every, that is the nearest fire."""
    if not isinstance(schedule, IntervalSchedule):
        return time
    return (time - time % SECOND + (schedule.interval - 1) // 2) // schedule.interval * schedule.interval


def _earliest_aligned_time(job: Job, old_job: Json, *, active: bool, decided: TimeNs, now: TimeNs) -> TimeNs:
    """Return the earliest time at which an @every job can change clusters and keep its interval; 0 for any time.

    Before a stop, Dkron must have run its equivalents of this cluster's fires up to `decided`. Once resumed, Dkron runs
    the job one interval later."""
    schedule = readable_schedule(job)
    if is_dkronpy_job(old_job) or not isinstance(schedule, IntervalSchedule):
        return 0
    if active:
        return _to_own_fire(schedule, now)
    due = read_time_field(old_job, "next")
    # After a job is resumed, its `next` only moves with its first run.
    if resumed := read_time_field(old_job.get("metadata") or {}, CUTOVER_METADATA_KEY):
        due = max(due, resumed + schedule.interval)
    return max(due, now) + 1 if due > now - 2 * SECOND and _to_own_fire(schedule, due) <= decided else 0


def _parse_old_schedule(old_job: Json, now: TimeNs) -> Schedule | None:
    """Return the schedule that a job has in Dkron; None if it has none that can be read here."""
    name = old_job["name"]
    zone = old_job.get("timezone") or ""
    try:
        text, _ = translate_schedule(old_job.get("schedule") or "", zone, detect_dialect(old_job), job=name, now=now)
        return parse(text, zone, job=name)
    except ValueError:
        return None


def _has_unstored_run(old_job: Json, past: PastRuns, now: TimeNs) -> bool:
    """Whether Dkron has just begun a run that it has not stored yet. Dkron advances the job's `next` time first."""
    due = read_time_field(old_job, "next")
    schedule = _parse_old_schedule(old_job, now)
    after = max(past.newest_run_id, now - _STORE_LAG_NS)
    if isinstance(schedule, IntervalSchedule):
        return due - schedule.interval > after
    fire = None if schedule is None else schedule.next(after)
    return fire is not None and fire <= now and fire < due


# ---- The cutover.


class DkronCutover:
    """Disables jobs in one old cluster, or enables them if `active` is set. Errors of the client are passed on."""

    def __init__(self, cluster: OldClusterClient, subjects: Sequence[MigratingJob], *, active: bool) -> None:
        self._cluster = cluster
        self._subjects = subjects
        self._active = active
        self._jobs = cluster.read_jobs()

    def check(self) -> list[CutoverResult]:
        paused = self._cluster.is_paused()
        return [self._check_job(subject, paused=paused) for subject in self._subjects]

    def apply(self) -> list[CutoverResult]:
        """Change all jobs and then find their cutover times, so that the jobs share the waits."""
        present = [subject for subject in self._subjects if subject.counterpart.name in self._jobs]
        unchanged = [subject for subject in present if not self._has_target_state(self._jobs[subject.counterpart.name])]
        if unchanged:
            self._wait_for_clock(max(subject.since for subject in unchanged))
        obstacles = {subject.job.name: self._change(subject) for subject in unchanged}
        changed = self._cluster.read_clock()
        is_v1 = any(detect_dialect(job) is DkronDialect.V1 for job in self._jobs.values())
        sleep(_V1_RELOAD_SECONDS if is_v1 else _SETTLE_SECONDS)
        self._jobs = self._cluster.read_jobs()
        return [obstacles.get(each.job.name) or self._find_cutover_time(each, changed) for each in self._subjects]

    def _has_target_state(self, old_job: Json) -> bool:
        return bool(old_job.get("disabled")) != self._active

    # ---- Before the change.

    def _check_job(self, subject: MigratingJob, *, paused: bool) -> CutoverResult:
        job = subject.job
        old_job = self._jobs.get(subject.counterpart.name)
        now = time_ns()
        if old_job is None:
            return CutoverResult(job.name, absent=True)
        if refusal := self._find_refusal_reason(old_job, paused=paused):
            return CutoverResult(job.name, refused=refusal)
        if self._cluster.response_time < now - _MAX_WAIT_NS:
            return CutoverResult(job.name, waiting=f"the clock of {self._cluster.url} is behind: set it")
        past = self._cluster.read_runs(old_job, now - _STORE_LAG_NS)
        aligned_at = _earliest_aligned_time(job, old_job, active=self._active, decided=now, now=now)
        if not (self._active or is_dkronpy_job(old_job)):
            aligned_at = max(aligned_at, _to_own_fire(readable_schedule(job), past.newest_run_id))
        if aligned_at > now + _MAX_WAIT_NS:
            return CutoverResult(job.name, waiting=_describe_interval_wait(aligned_at))
        if not self._active and (self._loses_retries(old_job) or self._forbids_overlap(job, old_job)):
            for name, runs in self._runs_with_dependents(old_job, past):
                if any(each.run.running and each.run_id < now - _MAX_WAIT_NS for each in runs.runs):
                    return CutoverResult(job.name, waiting=f"a run of {name} is in flight there")
        return CutoverResult(job.name)

    def _find_refusal_reason(self, old_job: Json, *, paused: bool) -> str:
        url = self._cluster.url
        if old_job.get("parent_job") or old_job.get("depends_on"):
            return f"at {url}, it runs after other jobs: switch those"
        if old_job.get("source"):
            return f"at {url}, the directory {old_job['source']} defines it: change it there, and use --by-hand"
        if old_job.get("shadow") and self._active:
            return f"at {url}, it is a shadow, which would run nothing"
        if paused and (self._active or not is_dkronpy_job(old_job)):
            return f"{url} is paused: unpause it"
        return ""

    def _wait_for_clock(self, since: TimeNs) -> None:
        """Wait until the old cluster's clock has passed `since`, and a bit longer so that due runs have started."""
        for _ in range(_MAX_CLOCK_POLLS):
            if self._cluster.read_clock() > since:
                break
            sleep(0.1)
        sleep(_SETTLE_SECONDS / 2)

    def _change(self, subject: MigratingJob) -> CutoverResult | None:
        """Enable or disable the job. Return a result only if that is too early or refused."""
        name = subject.job.name
        old_job = self._cluster.read_job(subject.counterpart.name)
        if self._cluster.response_time <= subject.since:
            since = format_rfc3339(subject.since)
            return CutoverResult(name, waiting=f"the clock of {self._cluster.url} has not passed {since}")
        if not is_dkronpy_job(old_job) and (reason := self._find_wait_reason(subject, old_job)):
            return CutoverResult(name, waiting=reason)
        try:
            self._cluster.set_active(old_job, active=self._active)
        except Refused as error:
            why = f"{self._cluster.url} refuses to change it: {error}"
            return CutoverResult.failure(name, why, refused=error.status < 500)
        return None

    def _find_wait_reason(self, subject: MigratingJob, old_job: Json) -> str:
        """Return why Dkron's job must not be changed at this moment."""
        now = time_ns()
        aligned_at = _earliest_aligned_time(subject.job, old_job, active=self._active, decided=subject.since, now=now)
        if aligned_at > now:
            return _describe_interval_wait(aligned_at)
        if not self._loses_retries(old_job):
            return ""
        past = self._cluster.read_runs(old_job, subject.since)
        now = time_ns()
        imminent = now - SECOND < read_time_field(old_job, "next") < now + _SETTLE_SECONDS / 2 * SECOND
        if imminent or _has_unstored_run(old_job, past, now) or _is_in_flight(old_job, past, now):
            return "a run is in flight there, and Dkron does not retry the runs of a disabled job"
        return ""

    def _loses_retries(self, old_job: Json) -> bool:
        return not self._active and bool(old_job.get("retries")) and not is_dkronpy_job(old_job)

    # ---- After the change.

    def _find_cutover_time(self, subject: MigratingJob, changed: TimeNs) -> CutoverResult:
        """Return the cutover time if it is certain, or else why to wait. The job was changed by the time `changed`."""
        job = subject.job
        old_job = self._jobs.get(subject.counterpart.name)
        if old_job is None:
            return CutoverResult(job.name, absent=True)
        if not self._has_target_state(old_job):  # a starting run can overwrite the job with a stale copy
            return CutoverResult(job.name, waiting=f"{self._cluster.url} has not kept the change yet")
        switched = max(subject.since, self._cluster.read_toggle_time(old_job))
        past = self._cluster.read_runs(old_job, subject.since)
        now = time_ns()
        if not is_dkronpy_job(old_job) and now < switched + _STORE_LAG_NS and _has_unstored_run(old_job, past, now):
            return CutoverResult(job.name, waiting="Dkron has begun a run that it has not stored yet")
        if self._active:
            cut = switched if is_dkronpy_job(old_job) else _before_first_run(job, past, switched, changed)
        elif self._forbids_overlap(job, old_job) and (name := self._find_running_job(old_job, past, now)):
            return CutoverResult(job.name, waiting=f"a run of {name} is in flight there")
        else:
            cut = max(switched if is_dkronpy_job(old_job) else subject.since, _after_last_run(job, old_job, past))
        if cut > now:
            return CutoverResult(job.name, waiting=f"the cut is at {format_rfc3339(cut)}")
        return CutoverResult(job.name, cut=cut)

    def _forbids_overlap(self, job: Job, old_job: Json) -> bool:
        """Whether the cutover must wait for old runs, because the job or one of its dependents forbids overlap."""
        policies = (each.get("concurrency") for each in with_dependents(old_job, self._jobs))
        return not job.may_overlap or any(policy not in (None, "", Concurrency.ALLOW) for policy in policies)

    def _runs_with_dependents(self, old_job: Json, past: PastRuns) -> Iterator[tuple[str, PastRuns]]:
        yield old_job["name"], past
        for dependent in with_dependents(old_job, self._jobs)[1:]:
            yield dependent["name"], self._cluster.read_runs(dependent, time_ns() - _STORE_LAG_NS)

    def _find_running_job(self, old_job: Json, past: PastRuns, now: TimeNs) -> str:
        """Return the name of the job or dependent that is running or about to start its dependents, or ""."""
        for name, runs in self._runs_with_dependents(old_job, past):
            job = self._jobs[name]
            ended = max((each.run.finished or 0 for each in runs.runs), default=0)
            starting = job.get("dependent_jobs") and ended > now - _SETTLE_SECONDS * SECOND
            if starting or job.get("running") or any(each.run.running for each in runs.runs):
                return name
        return ""


def _describe_interval_wait(until: TimeNs) -> str:
    second = format_rfc3339(until - until % SECOND)
    return f"@every counts from another start there: waiting until {second} keeps the interval"


def _is_in_flight(old_job: Json, past: PastRuns, now: TimeNs) -> bool:
    """Whether a run of Dkron is in flight, or waits for its retry."""
    for each in past.runs:
        run = each.run
        if run.running:
            return True
        if run.finished and not run.success and each.attempts <= old_job["retries"]:
            # Dkron waits half a second for each attempt so far, and for each doubling of the attempt's duration.
            pause = (each.attempts + (2 * (run.finished - run.started) // SECOND).bit_length()) * SECOND // 2
            if now < run.finished + pause + SECOND:
                return True
    return False


def _after_last_run(job: Job, old_job: Json, past: PastRuns) -> TimeNs:
    """Return up to when a stopped job's fires were started, or would be skipped because of an overlap."""
    if is_dkronpy_job(old_job):  # its leader may have started a fire before it saw the edit
        last = max([*past.waiting, *(each.run.fire or 0 for each in past.runs)], default=0)
    else:
        last = _to_own_fire(readable_schedule(job), past.newest_run_id)
    if job.concurrency is Concurrency.FORBID:
        return max([last, *(each.run.finished or 0 for each in past.runs)])
    return last


def _before_first_run(job: Job, past: PastRuns, switched: TimeNs, changed: TimeNs) -> TimeNs:
    """Return a time just before the first fire that Dkron runs. It was resumed between `switched` and `changed`."""
    schedule = readable_schedule(job)
    earliest = max(switched, _to_own_fire(schedule, switched))
    if schedule is None or past.since > switched:  # Dkron no longer has the first run
        return earliest
    first = next((each.run_id for each in past.runs if each.run_id > switched), None)
    if first is None:
        step = schedule.interval if isinstance(schedule, IntervalSchedule) else SECOND
        return max(earliest, _to_own_fire(schedule, changed + SECOND) - step)
    scheduled = msgspec.structs.replace(job, handover=None, disabled=False)
    fire = last_fire(scheduled, schedule, earliest, _to_own_fire(schedule, first) + 1)
    return earliest if fire is None else fire - 1
