"""Holds the input of `dkron replay`: a cluster's job definitions and executions, from which past states are rebuilt.

The leader "decides" a fire by starting, queueing or skipping a run. The executions of a run share a `run_id` number,
which is about the time of its fire or trigger. An unstarted run has attempt 0."""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final, NamedTuple

import msgspec

from dkronpy.core.model.auth.audit import AuditAction, AuditEvent
from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import CUTOVER_CATCHUP_WINDOW_NS, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import ConcurrencyGroup, Pause
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.planner.scheduler_state import SWEEP_THRESHOLD_NS
from dkronpy.core.planner.timing.backlog import MAX_EDIT_DELAY_NS
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.storage.history.rules import FAILED_STATES, MAX_INT64, NOT_RUN_STATES, end_time

END_OF_TIME_NS: Final = MAX_INT64
LOOKBACK_NS: Final = DAY
"""Executions from this long before the period are read, too, because they may still be queued or in flight."""
RETENTION_CATEGORIES: Final = ((ExecutionState.SUCCESS,), FAILED_STATES, NOT_RUN_STATES)
_BACKLOG_SEARCH_RUNS: Final = 30
"""How many runs are searched for a fire that was decided late. The last such fire need not be the newest run."""
_NODE_REASONS: Final = frozenset({Reason.NO_TARGET, Reason.TOO_MANY_TARGETS})

# ---- A run.


def when_lost(execution: Execution) -> TimeNs | None:
    """Return when the leader declared an execution lost, if its result arrived after that."""
    match = re.match(r"lost at (\d+)", execution.replaced[0]) if execution.replaced else None
    return None if match is None else int(match[1])


class RecordedRun:
    """The executions of a run, by attempt. It was in the queue from `decided` to `left_queue`, and then in flight until
    `ended`."""

    __slots__ = ("decided", "ended", "executions", "first", "left_queue", "surely_started")

    def __init__(self, executions: Iterable[Execution]) -> None:
        self.executions = sorted(executions, key=lambda execution: execution.attempt)
        self.first = first = self.executions[0]
        self.decided = first.decided
        ends = (min(end_time(each) or END_OF_TIME_NS, when_lost(each) or END_OF_TIME_NS) for each in self.executions)
        self.ended = max(ends)
        self.left_queue = first.released_at if first.attempt else self.ended
        self.surely_started = self.left_queue
        """Later than `left_queue` if the run started late without a recorded wait. Release 0.1.0 records none."""
        if first.attempt and not first.not_before:
            started = min(each.started or each.finished or END_OF_TIME_NS for each in self.executions)
            if first.waited_for or started - first.decided > ON_TIME_TOLERANCE_NS:
                self.surely_started = started

    @property
    def waited(self) -> bool:
        first = self.first
        return bool(first.not_before or first.waited_for) if first.attempt else self.ended > self.decided

    @property
    def lacked_nodes(self) -> bool:
        """Whether the run waited or did not start because of its target nodes."""
        first = self.first
        if first.attempt:
            return first.waited_for == Reason.NO_TARGET
        return first.reason in _NODE_REASONS or (
            first.state is ExecutionState.MISSED and (self.waited or "away" in first.error)
        )


# ---- A job.


@dataclass(frozen=True)
class RecordedJob:
    """A job's definitions, oldest first, and its executions: all from the period on, and the newest earlier one of each
    retention category. `counters` are at least as new as the executions."""

    definitions: Sequence[Job]
    executions: Sequence[Execution]
    counters: JobState
    decided_until: TimeNs

    @property
    def name(self) -> str:
        return self.definitions[0].name

    @cached_property
    def runs(self) -> list[RecordedRun]:
        """The runs that a leader has decided for this job, and not for an earlier one of its name, by group."""
        by_group: defaultdict[int, list[Execution]] = defaultdict(list)
        for execution in self.executions:
            if execution.epoch and not execution.reported and execution.run_id >= self.definitions[0].since:
                by_group[execution.run_id].append(execution)
        return [RecordedRun(by_group[run_id]) for run_id in sorted(by_group)]

    def definition_at(self, at: TimeNs) -> Job:
        """Return the definition that applied to a fire at this time."""
        return self.definitions[self._definition_index(at)]

    def possible_definitions(self, at: TimeNs, until: TimeNs = 0) -> list[Job]:
        """Return the definitions that a leader may have used at this time, or later up to `until`. The valid definition
        comes first. Older ones follow, because the leader may have seen an edit late."""
        index = self._definition_index(at)
        oldest = self._definition_index(at - MAX_EDIT_DELAY_NS)
        # A cutover from another scheduler writes backdated revisions, which have a long catch-up window.
        newest = len(self.definitions) - 1
        while 0 < oldest < newest and self.definitions[oldest].catchup.longest_window >= CUTOVER_CATCHUP_WINDOW_NS:
            oldest -= 1
        earlier = self.definitions[oldest:index]
        later = self.definitions[index + 1 : self._definition_index(until) + 1]
        return [self.definitions[index], *earlier[::-1], *later]

    def is_catching_up(self, at: TimeNs) -> bool:
        """Whether the leader still had old fires of the job to decide at this time. Queued runs wait for that."""
        index = bisect_left(self.runs, at - SWEEP_THRESHOLD_NS, key=lambda run: run.first.run_id)
        return any(run.decided >= at for run in self.runs[max(index - _BACKLOG_SEARCH_RUNS, 0) : index])

    def _definition_index(self, at: TimeNs) -> int:
        return max(bisect_left(self.definitions, at, key=lambda job: job.since) - 1, 0)

    @cached_property
    def pruned_before(self) -> TimeNs:
        """The time before which the history may lack executions that ran. It deletes the oldest first, but
        successes and failures each by their own limits. The counters show whether any are gone."""
        horizon = 0
        for states, count, last in (
            ((ExecutionState.SUCCESS,), self.counters.success_count, self.counters.last_success),
            (FAILED_STATES, self.counters.error_count, self.counters.last_error),
        ):
            kept = self._end_times(states)
            if len(kept) < count:
                horizon = max(horizon, min(kept, default=(last or 0) + 1))
        return horizon

    @cached_property
    def complete_since(self) -> TimeNs:
        """The time from which every decided fire still has its record. Skipped fires expire, and users clear histories,
        without a trace in the counters. Old failures prove nothing, because they may be kept longer."""
        others = self._end_times([state for state in ExecutionState if state not in FAILED_STATES])
        return max(self.pruned_before, min(others, default=END_OF_TIME_NS))

    def _end_times(self, states: Sequence[ExecutionState]) -> list[TimeNs]:
        """Return when the executions ended that were counted in one of these states."""
        executions = (each for run in self.runs for each in run.executions if not each.replaced)
        return [end for each in executions if each.state in states and (end := end_time(each))]


def retention_category(execution: Execution) -> tuple[ExecutionState, ...]:
    """Return the states whose executions the history deletes in the same order as this one."""
    return next((states for states in RETENTION_CATEGORIES if execution.state in states), ())


def definitions_since_creation(edits: Sequence[Job | None]) -> list[Job]:
    """Return the definitions after the last deletion (None), oldest first."""
    definitions: list[Job] = []
    for job in edits:
        if job is None:
            definitions.clear()
        else:
            definitions.append(job)
    return definitions


# ---- The cluster.


class StoredDocuments(NamedTuple):
    """The current jobs, roles and cluster's variables as users write them, and the executors that the cluster knows."""

    jobs: Sequence[dict[str, Any]] = ()
    roles: Sequence[dict[str, Any]] = ()
    env: Mapping[str, str] = {}
    executors: Sequence[PluginDescription] = ()


@dataclass(frozen=True)
class ClusterRecording:
    """What is known about a cluster. `source` names it in messages.

    Nothing is known about a calendar before its first revision, nor about a group before its `since`. `pauses` are
    oldest first, and some may be missing. Before `scheduling`, another cluster may have decided the fires."""

    source: str
    version: str
    jobs: Mapping[str, RecordedJob]
    calendars: Mapping[str, CalendarRecord] = field(default_factory=dict[str, CalendarRecord])
    groups: Mapping[str, ConcurrencyGroup] = field(default_factory=dict[str, ConcurrencyGroup])
    pauses: Sequence[Pause] = ()
    scheduling: TimeNs = 0
    observed_until: TimeNs = END_OF_TIME_NS
    """Until when the records of all jobs are complete. The cluster went on while they were read."""
    unreadable: Sequence[str] = ()
    """The jobs whose definitions could not be read."""
    zone: ClusterZone | None = None
    documents: StoredDocuments = field(default_factory=StoredDocuments)

    @cached_property
    def exclusions(self) -> Exclusions:
        """The calendars, with the first known revision of each extended into the past."""
        extended: dict[str, CalendarRecord] = {}
        for name, record in self.calendars.items():
            first, *later = record.revisions
            extended[name] = CalendarRecord((msgspec.structs.replace(first, since=0), *later))
        return Exclusions(extended)

    def list_first_steps(self, record: RecordedJob) -> list[RecordedJob]:
        """Return the first step of a chain, which has had the chain's fires and triggers up to release 0.6.0."""
        return [self.jobs[name] for name in record.definitions[0].steps[:1] if name in self.jobs]

    def is_calendar_uncertain(self, calendar: str, at: TimeNs) -> bool:
        """Whether the leader may have known another revision of a calendar at this time."""
        record = self.calendars.get(calendar)
        if record is None or at <= record.revisions[0].since:
            return True
        return any(abs(at - revision.since) <= MAX_EDIT_DELAY_NS for revision in record.revisions)

    def pause_at(self, at: TimeNs) -> Pause | None:
        """Return the pause that the store had at this time."""
        index = bisect_left(self.pauses, at + 1, key=lambda pause: pause.since)
        pause = self.pauses[index - 1] if index else None
        return msgspec.structs.replace(pause, until=0) if pause is not None and pause.until > at else pause


def collect_pauses(events: Iterable[AuditEvent], newest: Pause | None) -> list[Pause]:
    """Return the pauses whose start and end the audit log has, followed by the one in the store."""
    pauses: list[Pause] = []
    since = 0
    for event in sorted(events, key=lambda event: event.at):
        if event.action == AuditAction.PAUSED:
            since = event.at
        elif event.action == AuditAction.RESUMED and since:
            pauses.append(Pause(since, event.at))
            since = 0
    return pauses if newest is None else [*(pause for pause in pauses if pause.until < newest.since), newest]


def scheduling_since(since: TimeNs, *, standby: bool) -> TimeNs:
    """Return from when a cluster has decided all fires, given that it became the primary or the standby at `since`."""
    return END_OF_TIME_NS if standby else since
