"""The facts from which a message is written."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, cast

import msgspec
from msgspec.structs import replace

from dkronpy.catalog.mirror import Mirror
from dkronpy.history.contract import History, HistoryError, Query
from dkronpy.model.execution import Execution, State, parse_execution_id
from dkronpy.model.job import Edit, Job, JobState
from dkronpy.model.notification import Notification, Problem, Subject
from dkronpy.notify.message import last_lines
from dkronpy.planning.exclusions import Exclusions
from dkronpy.planning.fires import readable_schedule
from dkronpy.planning.run import Run
from dkronpy.store.contract import StoreError

log = logging.getLogger(__name__)

# ---- What a message is written from.


class Success(msgspec.Struct, frozen=True):
    """The newest execution that succeeded before an outage. Times in ns."""

    decided: int
    node: str
    started: int
    finished: int


class JobChange(msgspec.Struct, frozen=True):
    """An edit of the job and the fields that it changed."""

    edit: Edit
    fields: tuple[str, ...]


class JobFacts(msgspec.Struct, frozen=True):
    """What is known about one subject. Everything else than the subject may be missing."""

    subject: Subject
    job: Job | None = None
    run: tuple[Execution, ...] = ()
    """The newest attempt on each node of the run that failed last, or the record of the fire that did not run."""
    output: str = ""
    """The last lines that the first failed execution wrote."""
    success: Success | None = None
    changes: tuple[JobChange, ...] | None = None
    """The edits since that success, oldest first; None: unknown."""
    next: int | None = None
    """The next fire (ns)."""
    detailed: bool = False
    """Whether everything was gathered. Otherwise only the run is known."""

    @property
    def failed(self) -> tuple[Execution, ...]:
        """The executions that did not succeed. Those that failed by themselves come before those that lost their
        node."""
        failures = (execution for execution in self.run if not execution.success)
        return tuple(sorted(failures, key=lambda execution: execution.state in (State.LOST, State.MISSED)))


class Facts(msgspec.Struct, frozen=True):
    """`jobs` has one entry per subject."""

    notification: Notification
    jobs: tuple[JobFacts, ...]
    now: int
    public_url: str = ""
    complete: bool = True
    """Whether the history and the store answered."""

    def is_known(self, job: JobFacts) -> bool:
        """Whether an earlier message has reported the failure of a job that works again. If the job recovered after the
        notification was made, it still waited then, and this is the first message."""
        outage = job.subject.outage
        return outage.recovery_due > 0 and outage.ended <= self.notification.made


def topic(notification: Notification) -> str:
    """Return what all subjects have in common: the job, the fault or the node. Empty if there is nothing."""
    first, nodes = notification.subjects[0], {subject.outage.node for subject in notification.subjects}
    if len(notification.subjects) == 1 and not notification.more:
        return f"{'fault' if first.outage.problem is Problem.FAULT else 'job'} {first.name}"
    return f"node {nodes.pop()}" if len(nodes) == 1 and "" not in nodes else ""


# ---- Gathers what a message is written from.

DETAILED: Final = 3
"""How many jobs a message describes in full."""
PATIENCE: Final = 10.0
"""Seconds to wait for the history, and for the store. Then the message is written without them."""
_TAIL: Final = 8192
"""Bytes of output to read."""
_READS: Final = 20
"""How often to read an output whose end is missing."""
_NEVER_RAN: Final = frozenset({State.SKIPPED, State.MISSED})


class Gatherer:
    """`edits` returns a job's edits, oldest first."""

    def __init__(self, mirror: Mirror, history: History, edits: Callable[[str], Awaitable[Sequence[Edit]]]) -> None:
        self._mirror = mirror
        self._history = history
        self._edits = edits

    async def gather(self, notification: Notification, now: int, public_url: str) -> Facts:
        """Return the facts for a notification. Those that can't be read in time are missing."""
        subjects = [self._known(subject) for subject in notification.subjects]
        for index in sorted(range(len(subjects)), key=lambda index: _rank(subjects[index].subject))[:DETAILED]:
            subjects[index] = replace(subjects[index], detailed=True, next=self._next(subjects[index].job, now))
        complete = True
        for read in (self._with_history, self._with_changes):
            try:
                async with asyncio.timeout(PATIENCE):
                    for index, facts in enumerate(subjects):
                        if facts.job is not None:
                            subjects[index] = await read(facts)
            except (HistoryError, StoreError, TimeoutError) as error:
                log.warning("a notification lacks details: %s", error or "the store or the history does not answer")
                complete = False
        return Facts(notification, tuple(subjects), now, public_url, complete)

    def _known(self, subject: Subject) -> JobFacts:
        """Return what this server has in memory."""
        stored = self._mirror.jobs.get(subject.name)
        if stored is None or not subject.outage.of_job:
            return JobFacts(subject)
        job = stored.value
        state = self._mirror.states.get(job.name)
        now = None if state is None else state.value.outage
        if now is not None and now.ended and now.since == subject.outage.since:
            subject = Subject(subject.name, now)  # it has ended since the notification was made
        runs = [stored.value for stored in self._mirror.executions.get(job.name, {}).values()]
        return JobFacts(
            subject,
            job,
            run=_last_attempts(run for run in runs if run.group == _group(subject)),
            success=None if state is None else _last_good(state.value, subject),
        )

    def _next(self, job: Job | None, now: int) -> int | None:
        schedule = None if job is None else readable_schedule(job)
        if job is None or schedule is None:
            return None
        exclusions = Exclusions({name: stored.value for name, stored in self._mirror.calendars.items()})
        return exclusions.next_fire(job, schedule, now)

    async def _with_history(self, facts: JobFacts) -> JobFacts:
        name, group = facts.subject.name, _group(facts.subject)
        run = facts.run
        if not run:
            run = _last_attempts((await self._history.query(Query(job=name, group=group), limit=1000)).executions)
        if not run:  # several fires that did not run may share a record
            older = Query(job=name, states=_NEVER_RAN, until=group)
            shared = (await self._history.query(older, limit=1)).executions
            run = tuple(execution for execution in shared if execution.last >= group)
        facts = replace(facts, run=run)
        outage = facts.subject.outage
        if outage.problem is Problem.LONG and _has_failed(run):  # so the run that took too long has ended
            facts = replace(facts, subject=Subject(name, replace(outage, problem=Problem.FAILED, detail="")))
        if not facts.detailed:
            return facts
        if ran := [execution for execution in facts.failed if execution.state.ran]:
            facts = replace(facts, output=last_lines(await self._output(ran[0])))
        before = Query(job=name, states=frozenset({State.SUCCESS}), until=(facts.subject.outage.group or group) - 1)
        if good := (await self._history.query(before, limit=1)).executions:
            facts = replace(facts, success=_success(good[0]))
        return facts

    async def _output(self, execution: Execution) -> bytes:
        """Return the end of the output. It reaches the history a little after the execution has ended."""
        data = b""
        for _ in range(_READS):
            output = (await self._history.outputs([execution.key], tail=_TAIL)).get(execution.key)
            data = b"" if output is None else output.data
            if output is None or output.size >= execution.output_size:
                break
            await asyncio.sleep(0.1)
        return data

    async def _with_changes(self, facts: JobFacts) -> JobFacts:
        if not facts.detailed or facts.success is None:
            return facts
        changes: list[JobChange] = []
        before: dict[str, Any] = {}
        for edit in await self._edits(facts.subject.name):
            after: dict[str, Any] = {} if edit.job is None else edit.job.document()
            fields = tuple(_changed(before, after)) if before and after else ()
            if fields and edit.since > facts.success.decided:
                changes.append(JobChange(edit, fields))
            before = after
        return replace(facts, changes=tuple(changes))


def _changed(before: Mapping[str, Any], after: Mapping[str, Any], path: str = "") -> Iterator[str]:
    """Yield the names of the fields that differ, such as `executor_config.command`."""
    for name in {**before, **after}:
        old, new = before.get(name), after.get(name)
        if isinstance(old, dict) and isinstance(new, dict) and not path:
            yield from _changed(cast("dict[str, Any]", old), cast("dict[str, Any]", new), f"{name}.")
        elif old != new:
            yield path + name


def _rank(subject: Subject) -> tuple[bool, bool]:
    """Sort those first whose details help most: not those that work again, or whose node is away."""
    return bool(subject.outage.ended), bool(subject.outage.node)


def _group(subject: Subject) -> int:
    """Return the run that failed last."""
    return subject.outage.last or subject.outage.group


def _has_failed(run: Sequence[Execution]) -> bool:
    """Whether a run has ended without success. A skipped one says nothing: an earlier one may still be running."""
    failures = [one for one in run if not one.success and one.state is not State.SKIPPED]
    return len(failures) > 0 and all(one.state.final for one in run)


def _last_attempts(executions: Iterable[Execution]) -> tuple[Execution, ...]:
    attempts = tuple(executions)
    return tuple(sorted(Run(attempts).last_attempts(), key=lambda execution: execution.node)) if attempts else ()


def _success(execution: Execution) -> Success:
    return Success(
        execution.decided or execution.group, execution.node, execution.started or 0, execution.finished or 0
    )


def _last_good(state: JobState, subject: Subject) -> Success | None:
    """Return the job's last success if it was before the outage."""
    mark = state.last_good
    if mark is None or mark.finished > subject.outage.since:
        return None
    group, _, node = parse_execution_id(mark.id)
    return Success(group, node, mark.started or 0, mark.finished)
