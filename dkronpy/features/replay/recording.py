"""What a cluster has recorded, and what follows from it about the moments at which its leaders decided."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

import msgspec

from dkronpy.core.model.auth.activity import Action, AuditEntry
from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.records import ConcurrencyGroup, Pause
from dkronpy.core.model.runs.execution import Execution, Reason, State
from dkronpy.core.planner.adoption import LATEST_EDIT
from dkronpy.core.planner.board import OLD_BACKLOG
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import ON_TIME
from dkronpy.core.values.units import DAY
from dkronpy.features.migration.model.switching import LATE
from dkronpy.storage.history.rules import FAILED, HIGHEST, IDLE, ended

NEVER: Final = HIGHEST
BEFORE: Final = DAY
"""For how long (ns) before a period the executions are read, because they may still be queued or in flight."""
KINDS: Final = ((State.SUCCESS,), FAILED, IDLE)
_OWED: Final = 30
"""Among how many runs to look for an old fire. A backlog ends a little before the leader turns to it."""
_OF_NODES: Final = frozenset({Reason.NO_TARGET, Reason.TOO_MANY_TARGETS})

# ---- A run.


def when_lost(execution: Execution) -> int | None:
    """Return when (ns) the leader gave up an execution whose result came later."""
    match = re.match(r"lost at (\d+)", execution.replaced[0]) if execution.replaced else None
    return None if match is None else int(match[1])


class RecordedRun:
    """The executions of a run, by attempt. It was in the queue from `decided` to `left_queue`, and then in flight until
    `ended`. Times in ns."""

    __slots__ = ("decided", "ended", "executions", "first", "left_queue", "surely_started")

    def __init__(self, executions: Iterable[Execution]) -> None:
        self.executions = sorted(executions, key=lambda execution: execution.attempt)
        self.first = first = self.executions[0]
        self.decided = first.decided
        self.ended = max(min(ended(each) or NEVER, when_lost(each) or NEVER) for each in self.executions)
        self.left_queue = (first.not_before or first.decided) if first.attempt else self.ended
        self.surely_started = self.left_queue
        """Later than `left_queue` if the run started late without a sign that it waited. 0.1.0 leaves none."""
        if first.attempt and not first.not_before:
            started = min(each.started or each.finished or NEVER for each in self.executions)
            if first.waited_for or started - first.decided > ON_TIME:
                self.surely_started = started

    @property
    def waited(self) -> bool:
        first = self.first
        return bool(first.not_before or first.waited_for) if first.attempt else self.ended > self.decided

    @property
    def lacked_nodes(self) -> bool:
        """Whether the nodes are why it waited or did not run."""
        first = self.first
        if first.attempt:
            return first.waited_for == Reason.NO_TARGET
        return first.reason in _OF_NODES or (first.state is State.MISSED and (self.waited or "away" in first.error))


# ---- A job.


@dataclass(frozen=True)
class JobRecord:
    """A job's definitions and executions. `definitions` are oldest first. The executions include the newest of each
    `kind` from before the period, and all later ones. `counters` are at least as new as they are.

    All fires up to `decided` (ns) have been decided."""

    definitions: Sequence[Job]
    executions: Sequence[Execution]
    counters: JobState
    decided: int

    @property
    def name(self) -> str:
        return self.definitions[0].name

    @cached_property
    def runs(self) -> list[RecordedRun]:
        """The runs that a leader has decided for this job, and not for an earlier one of its name, by group."""
        by_group: defaultdict[int, list[Execution]] = defaultdict(list)
        for execution in self.executions:
            if execution.epoch and not execution.reported and execution.group >= self.definitions[0].since:
                by_group[execution.group].append(execution)
        return [RecordedRun(by_group[group]) for group in sorted(by_group)]

    def in_force(self, at: int) -> Job:
        """Return the definition that applied to a fire at this time (ns)."""
        return self.definitions[self._place(at)]

    def known_at(self, at: int, until: int = 0) -> list[Job]:
        """Return the definitions that a leader may have gone by at this time, or later up to `until` (ns). The one in
        force comes first; it may have seen an edit late."""
        place, oldest = self._place(at), self._place(at - LATEST_EDIT)
        # The revisions for the fires that have waited for a switch are written afterwards, and let them be late.
        while 0 < oldest < len(self.definitions) - 1 and self.definitions[oldest].catchup.window >= LATE:
            oldest -= 1
        earlier = self.definitions[oldest:place]
        return [self.definitions[place], *earlier[::-1], *self.definitions[place + 1 : self._place(until) + 1]]

    def catches_up(self, at: int) -> bool:
        """Whether the leader still owed the job old fires at this time (ns). Its queued runs wait for that."""
        place = bisect_left(self.runs, at - OLD_BACKLOG, key=lambda run: run.first.group)
        return any(run.decided >= at for run in self.runs[max(place - _OWED, 0) : place])

    def _place(self, at: int) -> int:
        return max(bisect_left(self.definitions, at, key=lambda job: job.since) - 1, 0)

    @cached_property
    def pruned(self) -> int:
        """The time (ns) before which the history may lack executions that ran. It deletes the oldest first, but
        successes and failures each by their own limits. The counters show whether any are gone."""
        counters, horizon = self.counters, 0
        for states, count, last in (
            ((State.SUCCESS,), counters.success_count, counters.last_success),
            (FAILED, counters.error_count, counters.last_error),
        ):
            kept = self._ends(states)
            if len(kept) < count:
                horizon = max(horizon, min(kept, default=(last or 0) + 1))
        return horizon

    @cached_property
    def complete(self) -> int:
        """The time (ns) from which every fire that was decided still has its record. Skipped fires grow too old, and
        people clear histories, without a trace. Old failures prove nothing, because they may be kept longer."""
        others = self._ends([state for state in State if state not in FAILED])
        return max(self.pruned, min(others, default=NEVER))

    def _ends(self, states: Sequence[State]) -> list[int]:
        """Return when the executions ended that were counted in one of these states."""
        own = (each for run in self.runs for each in run.executions if not each.replaced)
        return [end for each in own if each.state in states and (end := ended(each))]


def kind(execution: Execution) -> tuple[State, ...]:
    """Return the states whose executions the history deletes in the same order as this one."""
    return next((states for states in KINDS if execution.state in states), ())


def since_creation(edits: Sequence[Job | None]) -> list[Job]:
    """Return the definitions after the last deletion (None), oldest first."""
    definitions: list[Job] = []
    for job in edits:
        if job is None:
            definitions.clear()
        else:
            definitions.append(job)
    return definitions


# ---- The cluster.


@dataclass(frozen=True)
class Recording:
    """What is known about a cluster. `source` names it for people.

    Nothing is known about a calendar before its first revision, nor about a group before its `since`. `pauses` are
    oldest first, and some may be missing. Before `scheduling` (ns), another cluster may have decided the fires."""

    source: str
    version: str
    jobs: Mapping[str, JobRecord]
    calendars: Mapping[str, CalendarRecord] = field(default_factory=dict[str, CalendarRecord])
    groups: Mapping[str, ConcurrencyGroup] = field(default_factory=dict[str, ConcurrencyGroup])
    pauses: Sequence[Pause] = ()
    scheduling: int = 0
    observed: int = NEVER
    """Until when (ns) the records of all jobs are complete. The cluster went on while they were read."""
    unreadable: Sequence[str] = ()
    """The jobs whose definitions could not be read."""
    zone: ClusterZone | None = None

    @cached_property
    def exclusions(self) -> Exclusions:
        """The calendars, each as if it had always been what it was first."""
        return Exclusions(
            {
                name: CalendarRecord((msgspec.structs.replace(record.revisions[0], since=0), *record.revisions[1:]))
                for name, record in self.calendars.items()
            }
        )

    def doubtful(self, calendar: str, at: int) -> bool:
        """Whether the leader may have known another revision of a calendar at this time (ns)."""
        record = self.calendars.get(calendar)
        if record is None or at <= record.revisions[0].since:
            return True
        return any(abs(at - revision.since) <= LATEST_EDIT for revision in record.revisions)

    def pause_at(self, at: int) -> Pause | None:
        """Return the pause that the store had at this time (ns)."""
        place = bisect_left(self.pauses, at + 1, key=lambda pause: pause.since)
        pause = self.pauses[place - 1] if place else None
        return msgspec.structs.replace(pause, until=0) if pause is not None and pause.until > at else pause


def pauses_of(acts: Iterable[AuditEntry], newest: Pause | None) -> list[Pause]:
    """Return the pauses whose start and end the audit log has, followed by the one in the store."""
    pauses: list[Pause] = []
    since = 0
    for act in sorted(acts, key=lambda act: act.at):
        if act.action == Action.PAUSED:
            since = act.at
        elif act.action == Action.RESUMED and since:
            pauses.append(Pause(since, act.at))
            since = 0
    return pauses if newest is None else [*(pause for pause in pauses if pause.until < newest.since), newest]


def scheduling_since(since: int, *, standby: bool) -> int:
    """Return the time (ns) from which a cluster of a pair has decided all fires. It has had its role `since` then."""
    return NEVER if standby else since
