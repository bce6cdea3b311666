"""Gathers what holds when a message is sent. That may be hours after its notification was made."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final, cast

from msgspec.structs import replace

from dkronpy.core.model.faults import HealthChecks
from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.outage import Occasion, Outage, Problem
from dkronpy.core.model.runs.common_cause import EXAMINED, error_line
from dkronpy.core.model.runs.execution import Execution, State, parse_execution_id
from dkronpy.core.model.runs.explanation import REPLACED, ending_signal
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.features.alerts.kinds import ALARMS, NOTIFICATIONS, SILENCES
from dkronpy.features.alerts.messages.facts import Facts, JobChange, JobFacts, Presence, Success
from dkronpy.features.alerts.messages.message import last_lines
from dkronpy.features.alerts.model.notification import Notification, Subject
from dkronpy.features.alerts.store.silences import ActiveSilences
from dkronpy.storage.catalog.chains import blockers, descendants
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import History, HistoryError, Query
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.plain_text import one_line

log = logging.getLogger(__name__)

# ---- What has become of a subject, according to this server's memory.


def current(subject: Subject, mirror: Mirror, members: Iterable[Member], silences: ActiveSilences) -> JobFacts:
    """Return the subject as it is now, with its job, its node, and who has taken it."""
    if not subject.outage.of_job:
        return JobFacts(_current_alarm(subject, mirror), presence=_presence(subject, None, mirror, members))
    stored, state = mirror.jobs.get(subject.name), mirror.states.get(subject.name)
    job = None if stored is None else stored.value
    relapsed = False
    if state is not None and (newest := state.value.outage) is not None and subject.trend is None:
        if not subject.ended:
            subject = _current_job(subject, newest, state.value)
        elif subject.occasion is not Occasion.CLOSED:
            relapsed = newest.is_broken()
    elif state is not None and subject.trend is None and not subject.ended:
        subject = _forgotten(subject, state.value)
    taker = silences.taker(subject.name)
    taken_by = None if taker is None else taker.by
    return JobFacts(
        subject,
        job,
        presence=_presence(subject, job, mirror, members),
        relapsed=relapsed,
        taken_by=subject.by if subject.occasion is Occasion.TAKEN else taken_by,
    )


def _forgotten(subject: Subject, state: JobState) -> Subject:
    """End the trouble of a job that has succeeded since it was disabled, which has left no outage in its state."""
    outage, flapping, ended = subject.outage, subject.flapping, state.last_success or 0
    if ended <= max(outage.since, outage.noticed):
        return subject
    return replace(subject, outage=replace(outage, ended=ended), flapping=flapping and replace(flapping, ended=ended))


def _current_job(subject: Subject, newest: Outage, state: JobState) -> Subject:
    """Bring a subject whose trouble had not ended up to date. `newest` is the job's newest outage."""
    outage, flapping = subject.outage, subject.flapping
    if newest.since < outage.since:
        return subject
    if newest.problem is Problem.UNUSUAL and outage.problem is not Problem.UNUSUAL:  # so a run has succeeded
        newest = replace(outage, ended=outage.ended or newest.since)
    if flapping is not None and state.flapping is not None and state.flapping.since == flapping.since:
        flapping = state.flapping
    elif flapping is not None:
        flapping = replace(flapping, ended=newest.ended)
    # The state says whether anybody has heard of the outage, the subject whether this receiver has.
    return replace(subject, outage=replace(newest, recovery_due=outage.recovery_due), flapping=flapping)


def _current_alarm(subject: Subject, mirror: Mirror) -> Subject:
    """Bring the subject about an alarm up to date. Once the alarm is deleted, a notification says when it ended."""
    outage = subject.outage
    if outage.ended or outage.problem is not Problem.FAULT:
        return subject
    if (stored := mirror.table(ALARMS).get(subject.name)) is not None and (alarm := stored.value).since == outage.since:
        return replace(subject, outage=replace(outage, ended=alarm.ended, detail=alarm.text, title=alarm.title))
    ends = (
        other.outage
        for notification in mirror.table(NOTIFICATIONS).values()
        for other in notification.value.subjects
        if other.ended and other.outage.since == outage.since and other.key == subject.key
    )
    return replace(subject, outage=next(ends, outage))


def _presence(subject: Subject, job: Job | None, mirror: Mirror, members: Iterable[Member]) -> Presence:
    name = subject.outage.node
    if name in mirror.drains:
        return Presence.DRAINED
    member = next((member for member in members if member.name == name), None) if name else None
    if member is None or (member.alive and job is not None and member.has_lost(job.executor)):
        return Presence.UNKNOWN
    return Presence.BACK if member.alive else Presence.AWAY


def _blocked(name: str, mirror: Mirror) -> tuple[str, ...]:
    """Return the jobs that would run if this one worked, the nearest first."""
    below = (stored.value for child in descendants(mirror, name) if (stored := mirror.jobs.get(child)) is not None)
    return tuple(job.name for job in below if not (job.disabled or job.shadow) and name in blockers(mirror, job))


# ---- Adds what the history and the store know.

DETAILED: Final = 3
"""How many jobs a message describes in full."""
PATIENCE: Final = 10.0
"""Seconds to wait for the history, and for the store. Then the message is written without them."""
_READS: Final = 20
"""How often to read an output whose end is missing."""
_NEVER_RAN: Final = frozenset({State.SKIPPED, State.MISSED})

Read = Callable[[JobFacts], Awaitable[JobFacts]]


class Gatherer:
    """`edits` returns a job's edits, oldest first. `take_path` returns the signed path that takes a job's failure,
    given the job, when its trouble began (ns), and the channel."""

    def __init__(
        self,
        mirror: Mirror,
        history: History,
        *,
        members: Callable[[], Sequence[Member]],
        edits: Callable[[str], Awaitable[Sequence[Edit]]],
        take_path: Callable[[str, int, str], Awaitable[str]],
        checks: HealthChecks,
    ) -> None:
        self._mirror = mirror
        self._history = history
        self._members = members
        self._edits = edits
        self._take_path = take_path
        self._checks = checks

    async def gather(self, notification: Notification, now: int, public_url: str, *, separate: bool = False) -> Facts:
        """Return the facts for a notification. Those that can't be read in time are missing. With `separate`, each
        subject becomes a message of its own, so all get details."""
        members, silences = self._members(), ActiveSilences(self._mirror.table(SILENCES), now)
        exclusions = Exclusions({name: stored.value for name, stored in self._mirror.calendars.items()})
        jobs = [
            self._with_memory(current(subject, self._mirror, members, silences).with_check(self._checks))
            for subject in notification.subjects
        ]
        order = sorted(range(len(jobs)), key=lambda index: _rank(jobs[index]))
        for index in order if separate else order[:DETAILED]:
            jobs[index] = _with_fires(replace(jobs[index], detailed=True), exclusions, now)
        order = [index for index in order if jobs[index].job is not None]
        with_link = partial(self._with_link, public_url, notification.channel)
        complete = [
            await _read(jobs, order, self._with_run, self._with_details),
            await _read(jobs, order, with_link, self._with_changes),
        ]
        return Facts(notification, tuple(jobs), now, public_url, all(complete))

    def _with_memory(self, facts: JobFacts) -> JobFacts:
        job, outage = facts.job, facts.subject.outage
        if job is None or facts.subject.trend is not None:
            return facts
        runs = [stored.value for stored in self._mirror.executions.get(job.name, {}).values()]
        going_on = any(one.group == outage.group and not one.state.final for one in runs)
        group = outage.group if going_on and outage.problem is Problem.LONG else _last_run(outage)
        state = self._mirror.states.get(job.name)
        return replace(
            _with_attempts(facts, [run for run in runs if run.group == group]),
            success=None if state is None else _last_good(state.value, outage),
            blocked=() if outage.ended else _blocked(job.name, self._mirror),
        )

    async def _with_run(self, facts: JobFacts) -> JobFacts:
        subject, outage = facts.subject, facts.subject.outage
        name, group = subject.name, _last_run(outage)
        if subject.trend is not None or not group:  # a blocked job has no run
            return facts
        if not facts.run or any(map(_is_cancelled_retry, facts.run)):  # the store forgets earlier attempts
            recorded = (await self._history.query(Query(job=name, group=group), limit=1000)).executions
            facts = _with_attempts(facts, [*recorded, *facts.run])
        run = facts.run
        if not run:  # several fires that did not run may share a record
            older = Query(job=name, states=_NEVER_RAN, until=group)
            shared = (await self._history.query(older, limit=1)).executions
            run = tuple(execution for execution in shared if execution.last >= group)
        if outage.problem is Problem.LONG and _has_failed(run):  # so the run that took too long has ended
            subject = replace(subject, outage=replace(outage, problem=Problem.FAILED, detail=""))
        return replace(facts, subject=subject, run=run)

    async def _with_details(self, facts: JobFacts) -> JobFacts:
        ran = [execution for execution in facts.failed if execution.state.ran]
        if ran and (facts.detailed or not facts.subject.outage.recovery_due):
            output = await self._output(ran[0])
            shown = last_lines(output) if facts.detailed else ""
            facts = replace(facts, output=shown, error_line=_error_line(ran[0], output))
        if not facts.detailed or facts.subject.trend is not None:
            return facts
        outage = facts.subject.outage
        first = outage.group or outage.last or outage.since
        before = Query(job=facts.subject.name, states=frozenset({State.SUCCESS}), until=first - 1)
        if good := (await self._history.query(before, limit=1)).executions:
            facts = replace(facts, success=_success(good[0]))
        return facts

    async def _output(self, execution: Execution) -> bytes:
        """Return the end of the output. It reaches the history a little after the execution has ended."""
        data = b""
        for _ in range(_READS):
            output = (await self._history.outputs([execution.key], tail=EXAMINED)).get(execution.key)
            data = b"" if output is None else output.data
            if output is None or output.size >= execution.output_size:
                break
            await asyncio.sleep(0.1)
        return data

    async def _with_link(self, public_url: str, channel: str, facts: JobFacts) -> JobFacts:
        if not (public_url and facts.may_be_taken):
            return facts
        subject = facts.subject
        try:
            path = await self._take_path(subject.name, (subject.flapping or subject.outage).since, channel)
        except StoreError as error:
            log.warning("a notification lacks the link that takes the failure: %s", error, extra={"job": subject.name})
            return facts
        return replace(facts, take_url=public_url + path)

    async def _with_changes(self, facts: JobFacts) -> JobFacts:
        if not facts.detailed or facts.success is None:
            return facts
        changes: list[JobChange] = []
        before = None
        for edit in await self._edits(facts.subject.name):
            after = edit.job
            fields = tuple(_changed(before.document(), after.document(before))) if before and after else ()
            if fields and edit.since > facts.success.decided:
                changes.append(JobChange(edit, fields))
            before = after
        return replace(facts, changes=tuple(changes))


def _with_fires(facts: JobFacts, exclusions: Exclusions, now: int) -> JobFacts:
    job = facts.job
    schedule = None if job is None else readable_schedule(job)
    fires = [] if job is None or schedule is None else exclusions.next_fires(job, schedule, now, 2)
    return replace(facts, next=next(iter(fires), None), interval=fires[1] - fires[0] if len(fires) > 1 else 0)


async def _read(jobs: list[JobFacts], order: Sequence[int], *reads: Read) -> bool:
    """Add to the facts of the jobs at these positions, and return whether everything could be read."""
    try:
        async with asyncio.timeout(PATIENCE):
            for read in reads:
                for index in order:
                    jobs[index] = await read(jobs[index])
    except (HistoryError, StoreError, TimeoutError) as error:
        log.warning("a notification lacks details: %s", str(error) or "the store or the history does not answer")
        return False
    return True


def _changed(before: Mapping[str, Any], after: Mapping[str, Any], path: str = "") -> Iterator[str]:
    """Yield the names of the fields that differ, such as `executor_config.command`."""
    for name in {**before, **after}:
        old, new = before.get(name), after.get(name)
        if isinstance(old, dict) and isinstance(new, dict) and not path:
            yield from _changed(cast("dict[str, Any]", old), cast("dict[str, Any]", new), f"{name}.")
        elif old != new:
            yield path + name


def _rank(facts: JobFacts) -> tuple[bool, ...]:
    """Sort those first whose details help most: not alarms, those that work again, or those that only lack their
    node or the job above."""
    subject, outage = facts.subject, facts.subject.outage
    innocent = bool(outage.node or outage.blocked_by)
    return not outage.of_job, subject.ended > 0, not facts.urgent, innocent, not facts.broken


def _last_run(outage: Outage) -> int:
    """Return the run that failed last."""
    return outage.last or outage.group


def _has_failed(run: Sequence[Execution]) -> bool:
    """Whether a run has ended without success. A skipped one says nothing: an earlier one may still be running."""
    failures = [one for one in run if not one.success and one.state is not State.SKIPPED]
    return len(failures) > 0 and all(one.state.final for one in run)


def _with_attempts(facts: JobFacts, executions: Sequence[Execution]) -> JobFacts:
    """Add the newest attempt on each node. A cancelled retry explains nothing, so the attempt before it counts."""
    if not executions:
        return facts
    attempts = {(one.attempt, one.node): one for one in executions}
    cancelled, run = False, list[Execution]()
    for last in Run(executions).last_attempts():
        before = attempts.get((last.attempt - 1, last.retry_of or last.node)) if _is_cancelled_retry(last) else None
        cancelled |= before is not None
        run.append(before or last)
    return replace(facts, run=tuple(sorted(run, key=lambda execution: execution.node)), retry_cancelled=cancelled)


def _is_cancelled_retry(execution: Execution) -> bool:
    unstarted = not execution.started and execution.state in (State.KILLED, State.SKIPPED)
    return execution.attempt > 1 and (unstarted or execution.error == REPLACED)


def _error_line(execution: Execution, output: bytes) -> str:
    """Return why the execution failed, in its own words. A program that was ended had no chance to say that."""
    if execution.state is not State.FAILED or execution.error or ending_signal(execution.exit_code or 0):
        return ""
    if not execution.check:
        return one_line(error_line(output))
    status = output.partition(b"\n")[0].partition(b"|")[0]  # performance data and details follow it
    return one_line(status.decode(errors="replace")) if len(output) < EXAMINED else ""


def _success(execution: Execution) -> Success:
    return Success(
        execution.decided or execution.group, execution.node, execution.started or 0, execution.finished or 0
    )


def _last_good(state: JobState, outage: Outage) -> Success | None:
    """Return the job's last success if it was before the outage."""
    mark = state.last_good
    if mark is None or mark.finished > outage.since:
        return None
    group, _, node = parse_execution_id(mark.id)
    return Success(group, node, mark.started or 0, mark.finished)
