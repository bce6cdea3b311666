"""Stops and resumes jobs in a Dkron or in another dkronpy cluster, and finds the cut.

The cut follows from what that cluster has stored, so whoever asks again finds it, too. dkronpy runs the fires up to an
edit by the old definition. Dkron catches nothing up, so its executions show which fires it has started."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from time import sleep, time_ns
from typing import Final

import msgspec

from dkronpy.client.values import Refused
from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.planner.timing.fires import last_fire, readable_schedule
from dkronpy.core.schedule import Schedule, parse
from dkronpy.core.schedule.base import Every
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.importer.dump import SWITCHED, Dialect, Json, dialect_of
from dkronpy.features.migration.model.move import Subject, Switched
from dkronpy.features.migration.sources.dkron.api import OldCluster
from dkronpy.features.migration.sources.dkron.importer import is_ours
from dkronpy.features.migration.sources.dkron.runs import PastRuns, time_in
from dkronpy.features.migration.sources.dkron.schedules import translated

_SETTLE: Final = 0.4
"""Seconds within which a leader takes note of a change, or of the start of a run."""
_RELOAD: Final = 3.0
"""Seconds within which Dkron 1 does. It reloads all jobs two seconds after the last change."""
_STORED: Final = 10 * SECOND
"""The time within which Dkron stores an execution that it has begun, if it ever does."""
_BRIEF: Final = 5 * SECOND
"""The longest wait that is no reason to put a switch off."""
_TICKS: Final = 20
"""How many tenths of a second to wait for the clock there."""

# ---- @every. Here it counts from 1970, in Dkron from the last edit or election.


def _stands_for(schedule: Schedule | None, time: int) -> int:
    """Return the time here that a fire of Dkron stands for. With @every, that is the nearest fire."""
    if not isinstance(schedule, Every):
        return time
    return (time - time % SECOND + (schedule.interval - 1) // 2) // schedule.interval * schedule.interval


def _in_step(job: Job, there: Json, *, active: bool, decided: int, now: int) -> int:
    """Return from when on a change leaves a gap of about one interval; 0 if it always does. Before a stop, Dkron must
    have run what stands for the fires up to `decided`. Once resumed, it runs the job one interval later."""
    schedule = readable_schedule(job)
    if is_ours(there) or not isinstance(schedule, Every):
        return 0
    if active:
        return _stands_for(schedule, now)
    due = time_in(there, "next")
    if resumed := time_in(there.get("metadata") or {}, SWITCHED):  # `next` only moves with its first run
        due = max(due, resumed + schedule.interval)
    return max(due, now) + 1 if due > now - 2 * SECOND and _stands_for(schedule, due) <= decided else 0


def _schedule_of(there: Json, now: int) -> Schedule | None:
    """Return the schedule that a job has in Dkron; None if it has none that can be read here."""
    name, zone = there["name"], there.get("timezone") or ""
    try:
        return parse(
            translated(there.get("schedule") or "", zone, dialect_of(there), job=name, now=now)[0], zone, job=name
        )
    except ValueError:
        return None


def _unstored(there: Json, past: PastRuns, now: int) -> bool:
    """Whether Dkron has just begun a run that it has not stored yet. It moves the job's `next` first."""
    due, schedule = time_in(there, "next"), _schedule_of(there, now)
    after = max(past.newest, now - _STORED)
    if isinstance(schedule, Every):
        return due - schedule.interval > after
    fire = None if schedule is None else schedule.next(after)
    return fire is not None and fire <= now and fire < due


# ---- The switch.


class DkronSwitch:
    """Switches jobs of one cluster in one direction. Methods raise what those of `OldCluster` do."""

    def __init__(self, cluster: OldCluster, subjects: Sequence[Subject], *, active: bool) -> None:
        self._cluster, self._subjects, self._active = cluster, subjects, active
        self._jobs = cluster.jobs()

    def check(self) -> list[Switched]:
        paused = self._cluster.paused()
        return [self._checked(subject, paused=paused) for subject in self._subjects]

    def switch(self) -> list[Switched]:
        """Change all jobs first, so that they share the waits."""
        present = [subject for subject in self._subjects if subject.counterpart.name in self._jobs]
        unset = [subject for subject in present if not self._is_set(self._jobs[subject.counterpart.name])]
        if unset:
            self._await_second(max(subject.since for subject in unset))
        obstacles = {subject.job.name: self._change(subject) for subject in unset}
        changed = self._cluster.read_clock()
        sleep(_RELOAD if any(dialect_of(job) is Dialect.V1 for job in self._jobs.values()) else _SETTLE)
        self._jobs = self._cluster.jobs()
        return [obstacles.get(subject.job.name) or self._cut(subject, changed) for subject in self._subjects]

    def _is_set(self, there: Json) -> bool:
        return bool(there.get("disabled")) != self._active

    # ---- Before the change.

    def _checked(self, subject: Subject, *, paused: bool) -> Switched:
        job, there, now = subject.job, self._jobs.get(subject.counterpart.name), time_ns()
        if there is None:
            return Switched(job.name, absent=True)
        if refusal := self._refusal(there, paused=paused):
            return Switched(job.name, refused=refusal)
        if self._cluster.second < now - _BRIEF:
            return Switched(job.name, waiting=f"the clock of {self._cluster.url} is behind: set it")
        past = self._cluster.runs(there, now - _STORED)
        step = _in_step(job, there, active=self._active, decided=now, now=now)
        if not (self._active or is_ours(there)):
            step = max(step, _stands_for(readable_schedule(job), past.newest))
        if step > now + _BRIEF:
            return Switched(job.name, waiting=_out_of_step(step))
        if not self._active and (self._loses_retries(there) or self._must_end(job, there)):
            for name, runs in self._family(there, past):
                if any(each.run.running and each.group < now - _BRIEF for each in runs.runs):
                    return Switched(job.name, waiting=f"a run of {name} is in flight there")
        return Switched(job.name)

    def _refusal(self, there: Json, *, paused: bool) -> str:
        url = self._cluster.url
        if there.get("parent_job") or there.get("depends_on"):
            return f"at {url}, it runs after other jobs: switch those"
        if there.get("source"):
            return f"at {url}, the directory {there['source']} defines it: change it there, and use --by-hand"
        if there.get("shadow") and self._active:
            return f"at {url}, it is a shadow, which would run nothing"
        if paused and (self._active or not is_ours(there)):
            return f"{url} is paused: unpause it"
        return ""

    def _await_second(self, since: int) -> None:
        """Wait until the cluster has started the fires up to `since`, by its own clock, and is between two seconds."""
        for _ in range(_TICKS):
            if self._cluster.read_clock() > since:
                break
            sleep(0.1)
        sleep(_SETTLE / 2)

    def _change(self, subject: Subject) -> Switched | None:
        """Enable or disable the job. Return why not, if it is too early or not allowed."""
        name, there = subject.job.name, self._cluster.job(subject.counterpart.name)
        if self._cluster.second <= subject.since:
            return Switched(name, waiting=f"the clock of {self._cluster.url} has not passed {rfc3339(subject.since)}")
        if not is_ours(there) and (reason := self._too_early(subject, there)):
            return Switched(name, waiting=reason)
        try:
            self._cluster.set_active(there, active=self._active)
        except Refused as error:
            why = f"{self._cluster.url} refuses to change it: {error}"
            return Switched(name, refused=why) if error.status < 500 else Switched(name, waiting=why)
        return None

    def _too_early(self, subject: Subject, there: Json) -> str:
        """Return why Dkron's job must not be changed at this moment."""
        now = time_ns()
        if (step := _in_step(subject.job, there, active=self._active, decided=subject.since, now=now)) > now:
            return _out_of_step(step)
        if not self._loses_retries(there):
            return ""
        past, now = self._cluster.runs(there, subject.since), time_ns()
        imminent = now - SECOND < time_in(there, "next") < now + _SETTLE / 2 * SECOND
        if imminent or _unstored(there, past, now) or _in_flight(there, past, now):
            return "a run is in flight there, and Dkron does not retry the runs of a disabled job"
        return ""

    def _loses_retries(self, there: Json) -> bool:
        return not self._active and bool(there.get("retries")) and not is_ours(there)

    # ---- After the change.

    def _cut(self, subject: Subject, changed: int) -> Switched:
        """Return the cut, if it is certain. By the second `changed`, the job was changed."""
        job, there = subject.job, self._jobs.get(subject.counterpart.name)
        if there is None:
            return Switched(job.name, absent=True)
        if not self._is_set(there):  # a run that Dkron begins writes back the job as it has read it
            return Switched(job.name, waiting=f"{self._cluster.url} has not kept the change yet")
        switched = max(subject.since, self._cluster.switched(there))
        past, now = self._cluster.runs(there, subject.since), time_ns()
        if not is_ours(there) and now < switched + _STORED and _unstored(there, past, now):
            return Switched(job.name, waiting="Dkron has begun a run that it has not stored yet")
        if self._active:
            cut = switched if is_ours(there) else _before_first_run(job, past, switched, changed)
        elif self._must_end(job, there) and (name := self._still_running(there, past, now)):
            return Switched(job.name, waiting=f"a run of {name} is in flight there")
        else:
            cut = max(switched if is_ours(there) else subject.since, _after_last_run(job, there, past))
        if cut > now:
            return Switched(job.name, waiting=f"the cut is at {rfc3339(cut)}")
        return Switched(job.name, cut=cut)

    def _must_end(self, job: Job, there: Json) -> bool:
        """Whether runs of the job, or of one that runs after it, must not overlap."""
        exclusive = (each.get("concurrency") not in (None, "", Concurrency.ALLOW) for each in self._line(there))
        return not job.may_overlap or any(exclusive)

    def _line(self, there: Json) -> list[Json]:
        """Return a job and all that run after it, parents first."""
        line = [there]
        for job in line:  # it grows
            after = (self._jobs.get(name) for name in job.get("dependent_jobs") or ())
            line += [dependent for dependent in after if dependent is not None and dependent not in line]
        return line

    def _family(self, there: Json, past: PastRuns) -> Iterator[tuple[str, PastRuns]]:
        """Yield the runs of a job, and of all that run after it, parents first."""
        yield there["name"], past
        for dependent in self._line(there)[1:]:
            yield dependent["name"], self._cluster.runs(dependent, time_ns() - _STORED)

    def _still_running(self, there: Json, past: PastRuns, now: int) -> str:
        """Return a job, this one or one after it, that has a run in flight or is about to start its dependents."""
        for name, runs in self._family(there, past):
            job = self._jobs[name]
            ended = max((each.run.finished or 0 for each in runs.runs), default=0)
            starting = job.get("dependent_jobs") and ended > now - _SETTLE * SECOND
            if starting or job.get("running") or any(each.run.running for each in runs.runs):
                return name
        return ""


def _out_of_step(until: int) -> str:
    return f"@every counts from another start there: waiting until {rfc3339(until - until % SECOND)} keeps the interval"


def _in_flight(there: Json, past: PastRuns, now: int) -> bool:
    """Whether a run of Dkron is in flight, or waits for its retry."""
    for each in past.runs:
        run = each.run
        if run.running:
            return True
        if run.finished and not run.success and each.attempts <= there["retries"]:
            # Dkron waits half a second for each attempt so far, and for each doubling of the attempt's duration.
            pause = (each.attempts + (2 * (run.finished - run.started) // SECOND).bit_length()) * SECOND // 2
            if now < run.finished + pause + SECOND:
                return True
    return False


def _after_last_run(job: Job, there: Json, past: PastRuns) -> int:
    """Return up to when a stopped job's fires were started, or would be skipped because of an overlap."""
    if is_ours(there):  # its leader may have started a fire before it saw the edit
        last = max([*past.waiting, *(each.run.fire or 0 for each in past.runs)], default=0)
    else:
        last = _stands_for(readable_schedule(job), past.newest)
    if job.concurrency is Concurrency.FORBID:
        return max([last, *(each.run.finished or 0 for each in past.runs)])
    return last


def _before_first_run(job: Job, past: PastRuns, switched: int, changed: int) -> int:
    """Return a time just before the first fire that Dkron runs. It was resumed between `switched` and `changed`."""
    schedule = readable_schedule(job)
    earliest = max(switched, _stands_for(schedule, switched))
    if schedule is None or past.since > switched:  # the first run is forgotten
        return earliest
    first = next((each.group for each in past.runs if each.group > switched), None)
    if first is None:
        step = schedule.interval if isinstance(schedule, Every) else SECOND
        return max(earliest, _stands_for(schedule, changed + SECOND) - step)
    scheduled = msgspec.structs.replace(job, handover=None, disabled=False)
    fire = last_fire(scheduled, schedule, earliest, _stands_for(schedule, first) + 1)
    return earliest if fire is None else fire - 1
