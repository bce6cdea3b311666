"""Collects the current state of the jobs and alarms in a notification (its *subjects*), for `messenger.py`.

A notification may be sent hours after it was created, so its message is written from fresh data."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, cast

from msgspec.structs import replace

from dkronpy.cluster.node.reachability import PortReport
from dkronpy.core.model.faults import HealthChecks
from dkronpy.core.model.job import Edit
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.runs.common_cause import EXAMINED_TAIL_BYTES, SEARCHED_TAIL_BYTES, find_error_line
from dkronpy.core.model.runs.execution import Execution, ExecutionState, parse_execution_id
from dkronpy.core.model.runs.explanation import REPLACED_ERROR, describe_signal
from dkronpy.core.model.runs.stops import is_stop_explanation
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.messages.current_state import SubjectRefresher
from dkronpy.features.alerts.messages.facts import JobChange, LastSuccess, MessageFacts, SubjectFacts
from dkronpy.features.alerts.messages.message import last_lines
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.store.caches import SilenceCache
from dkronpy.storage.catalog.chains import descendants, find_blocking_ancestors
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.versions import find_head
from dkronpy.storage.history.contract import ExecutionQuery, History, HistoryError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.plain_text import to_single_line

log = logging.getLogger(__name__)

MAX_DETAILED_JOBS: Final = 3
READ_TIMEOUT_SECONDS: Final = 10.0
"""How long to wait for the history, and again for the store. After that, the message is sent without their data."""
_MAX_OUTPUT_POLLS: Final = 20
_NEVER_RAN_STATES: Final = frozenset({ExecutionState.SKIPPED, ExecutionState.MISSED})

FactReader = Callable[[SubjectFacts], Awaitable[SubjectFacts]]


@dataclass(eq=False, repr=False)
class FactGatherer:
    mirror: Mirror
    history: History
    silences: SilenceCache
    members: Callable[[], Sequence[Member]]
    edits: Callable[[str], Awaitable[Sequence[Edit]]]
    """Returns a job's edits, oldest first."""
    acknowledge_path: Callable[[str, TimeNs, str], Awaitable[str]]
    """Returns the signed URL path that acknowledges a failure, given the job, the outage's start and the channel."""
    checks: HealthChecks
    closed_ports: Mapping[str, PortReport]

    async def gather(
        self, notification: Notification, now: TimeNs, public_url: str, *, separate: bool = False
    ) -> MessageFacts:
        """Return the facts for a notification, without any that can't be read in time. With `separate`, each subject
        becomes a message of its own, so all subjects get details."""
        refresher = SubjectRefresher(self.mirror, self.members(), self.silences.get(), self.closed_ports)
        current = map(refresher.current_facts, notification.subjects)
        jobs = [self._with_mirror_data(facts.with_check(self.checks)) for facts in current]
        order = sorted(range(len(jobs)), key=lambda index: _detail_priority(jobs[index]))
        for index in order if separate else order[:MAX_DETAILED_JOBS]:
            jobs[index] = _with_next_run(replace(jobs[index], has_details=True), self.mirror, now)
        order = [index for index in order if jobs[index].job is not None]
        with_link = partial(self._with_link, public_url, notification.channel)
        # The history and the store have separate timeouts, so that the message can use one if the other hangs.
        complete = [
            await _apply_readers(jobs, order, self._with_run, self._with_details),
            await _apply_readers(jobs, order, with_link, self._with_changes),
        ]
        return MessageFacts(notification, tuple(jobs), now, public_url, all(complete))

    def _with_mirror_data(self, facts: SubjectFacts) -> SubjectFacts:
        job = facts.job
        outage = facts.outage
        if job is None or not facts.subject.has_outage:
            return facts
        runs = [stored.value for stored in self.mirror.executions.get(job.name, {}).values()]
        is_running = any(run.run_id == outage.run_id and not run.state.is_final for run in runs)
        run_id = outage.run_id if is_running and outage.problem is OutageKind.LONG else _last_run(outage)
        state = self.mirror.states.get(job.name)
        return replace(
            _with_attempts(facts, [run for run in runs if run.run_id == run_id]),
            last_success=None if state is None else _success_before(state.value, outage),
            blocked_jobs=() if outage.ended else _find_blocked_jobs(job.name, self.mirror),
        )

    async def _with_run(self, facts: SubjectFacts) -> SubjectFacts:
        subject = facts.subject
        name = subject.name
        run_id = _last_run(facts.outage)
        if not subject.has_outage or not run_id:  # a blocked job has no run
            return facts
        if not facts.run or any(_hides_failure(facts, one) for one in facts.run):  # the store forgets earlier attempts
            recorded = (await self.history.query(ExecutionQuery(job=name, run_id=run_id), limit=1000)).executions
            facts = _with_attempts(facts, [*recorded, *facts.run])
        run = facts.run
        if not run:  # several fires that did not run may share a record
            older = ExecutionQuery(job=name, states=_NEVER_RAN_STATES, until=run_id)
            shared = (await self.history.query(older, limit=1)).executions
            run = tuple(execution for execution in shared if execution.last >= run_id)
        if facts.outage.problem is OutageKind.LONG and _has_failed(run):  # the slow run has failed in the meantime
            subject = replace(subject, outage=replace(facts.outage, problem=OutageKind.FAILED, detail=""))
        return replace(facts, subject=subject, run=run)

    async def _with_details(self, facts: SubjectFacts) -> SubjectFacts:
        ran = [
            execution
            for execution in facts.failed_executions
            if execution.state.may_have_run and execution.steps is None
        ]
        if ran and (facts.has_details or not facts.outage.recovery_due):
            output = await self._read_output(ran[0])
            shown = last_lines(output[-EXAMINED_TAIL_BYTES:]) if facts.has_details else ""
            facts = replace(facts, output=shown, error_line=_find_error_line(ran[0], output))
        if not facts.has_details or not facts.subject.has_outage:
            return facts
        first = facts.outage.run_id or facts.outage.last or facts.outage.since
        before = ExecutionQuery(job=facts.subject.name, states=frozenset({ExecutionState.SUCCESS}), until=first - 1)
        if successes := (await self.history.query(before, limit=1)).executions:
            last = successes[0]
            success = LastSuccess(last.decided or last.run_id, last.node, last.started or 0, last.finished or 0)
            facts = replace(facts, last_success=success)
        return facts

    async def _read_output(self, execution: Execution) -> bytes:
        """Return the end of an execution's output. Poll for it, because it reaches the history after the result."""
        data = b""
        for _ in range(_MAX_OUTPUT_POLLS):
            output = (await self.history.read_tails([execution.key], tail=SEARCHED_TAIL_BYTES)).get(execution.key)
            data = b"" if output is None else output.data
            if output is None or output.size >= execution.output_size:
                break
            await asyncio.sleep(0.1)
        return data

    async def _with_link(self, public_url: str, channel: str, facts: SubjectFacts) -> SubjectFacts:
        if not (public_url and facts.can_be_acknowledged):
            return facts
        subject = facts.subject
        try:
            path = await self.acknowledge_path(subject.name, (subject.flapping or subject.outage).since, channel)
        except StoreError as error:
            log.warning("a notification lacks its acknowledgement link: %s", error, extra={"job": subject.name})
            return facts
        return replace(facts, acknowledge_url=public_url + path)

    async def _with_changes(self, facts: SubjectFacts) -> SubjectFacts:
        if not facts.has_details or facts.last_success is None:
            return facts
        changes: list[JobChange] = []
        before = None
        for edit in await self.edits(facts.subject.name):
            after = edit.job
            fields = tuple(_changed_fields(before.to_document(), after.to_document(before))) if before and after else ()
            if fields and edit.since > facts.last_success.decided:
                changes.append(JobChange(edit, fields))
            before = after
        return replace(facts, changes=tuple(changes))


def _find_blocked_jobs(name: str, mirror: Mirror) -> tuple[str, ...]:
    """Return the dependent jobs that would run if the job `name` worked, direct children first. For a step, those of
    its chain follow."""
    dependents = filter(None, map(mirror.definitions.get, descendants(mirror, name)))
    own = tuple(job.name for job in dependents if name in find_blocking_ancestors(mirror, job))
    head = find_head(mirror, mirror.definitions.get(name))
    return own if head is None else tuple(dict.fromkeys((*own, *_find_blocked_jobs(head.name, mirror))))


def _with_next_run(facts: SubjectFacts, mirror: Mirror, now: TimeNs) -> SubjectFacts:
    job = find_head(mirror, facts.job) or facts.job
    exclusions = mirror.compiler.exclusions
    schedule = None if job is None else readable_schedule(job)
    fires = [] if job is None or schedule is None else exclusions.next_fires(job, schedule, now, 2)
    return replace(facts, next_fire=next(iter(fires), None), interval=fires[1] - fires[0] if len(fires) > 1 else 0)


async def _apply_readers(jobs: list[SubjectFacts], order: Sequence[int], *readers: FactReader) -> bool:
    """Apply each reader to the entries of `jobs` at the indexes in `order`. Return whether all reads succeeded."""
    try:
        async with asyncio.timeout(READ_TIMEOUT_SECONDS):
            for read in readers:
                for index in order:
                    jobs[index] = await read(jobs[index])
    except (HistoryError, StoreError, TimeoutError) as error:
        log.warning("a notification lacks details: %s", str(error) or "the store or the history does not answer")
        return False
    return True


def _changed_fields(before: Mapping[str, Any], after: Mapping[str, Any], path: str = "") -> Iterator[str]:
    """Yield the names of the fields that differ, such as `executor_config.command`."""
    for name in {**before, **after}:
        old = before.get(name)
        new = after.get(name)
        if isinstance(old, dict) and isinstance(new, dict) and not path:
            yield from _changed_fields(cast("dict[str, Any]", old), cast("dict[str, Any]", new), f"{name}.")
        elif old != new:
            yield path + name


def _detail_priority(facts: SubjectFacts) -> tuple[bool, ...]:
    """Return a sort key that puts the subjects first whose details help most. Alarms, recovered jobs, and jobs that
    only wait for a node or a parent come later."""
    is_waiting = bool(facts.outage.node or facts.outage.blocked_by)
    return not facts.outage.concerns_job, facts.subject.ended > 0, not facts.is_urgent, is_waiting, not facts.is_broken


def _last_run(outage: Outage) -> int:
    """Return the id (`run_id`) of the outage's last failed run."""
    return outage.last or outage.run_id


def _has_failed(run: Sequence[Execution]) -> bool:
    """Return whether a run has ended without success. A skip doesn't count: an earlier run may still be going."""
    failures = [
        execution for execution in run if not execution.success and execution.state is not ExecutionState.SKIPPED
    ]
    return len(failures) > 0 and all(execution.state.is_final for execution in run)


def _with_attempts(facts: SubjectFacts, executions: Sequence[Execution]) -> SubjectFacts:
    """Add the newest attempt on each node. For a retry that explains nothing, the attempt before it counts."""
    if not executions:
        return facts
    attempts = {(execution.attempt, execution.node): execution for execution in executions}
    cancelled = False
    retry = facts.retry
    run = list[Execution]()
    for last in Run(executions).last_attempts():
        before = attempts.get((last.attempt - 1, last.retry_of or last.node)) if _hides_failure(facts, last) else None
        if before is not None and not last.state.is_final:
            retry = retry or last
        cancelled |= before is not None and last.state.is_final
        run.append(before or last)
    run.sort(key=lambda execution: execution.node)
    return replace(facts, run=tuple(run), retry_cancelled=cancelled, retry=retry)


def _hides_failure(facts: SubjectFacts, execution: Execution) -> bool:
    is_unfinished_retry = execution.attempt > 1 and not execution.state.is_final
    return _is_cancelled_retry(execution) or (is_unfinished_retry and facts.outage.problem is OutageKind.FAILED)


def _is_cancelled_retry(execution: Execution) -> bool:
    unstarted = not execution.started and execution.state in (ExecutionState.KILLED, ExecutionState.SKIPPED)
    return execution.attempt > 1 and (unstarted or execution.error == REPLACED_ERROR)


def _find_error_line(execution: Execution, output: bytes) -> str:
    """Return the output line that says why the execution failed. A killed program had no chance to write one."""
    is_explained = execution.error and not is_stop_explanation(execution.error)
    if execution.state is not ExecutionState.FAILED or is_explained or describe_signal(execution.exit_code or 0):
        return ""
    if not execution.check:
        return to_single_line(find_error_line(output))
    status = output.partition(b"\n")[0].partition(b"|")[0]  # the status text of a Nagios-style check
    return to_single_line(status.decode(errors="replace")) if len(output) < EXAMINED_TAIL_BYTES else ""


def _success_before(state: JobState, outage: Outage) -> LastSuccess | None:
    """Return the job's last success if it was before the outage."""
    mark = state.last_good
    if mark is None or mark.finished > outage.since:
        return None
    run_id, _, node = parse_execution_id(mark.id)
    # The failed run itself may have succeeded on another node.
    return None if run_id == outage.run_id else LastSuccess(run_id, node, mark.started or 0, mark.finished)
