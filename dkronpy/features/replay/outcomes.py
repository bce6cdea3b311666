"""Replays the leader's decision on each recorded run: whether it starts, waits or is skipped, and how it leaves the
queue.

A scenario is a guess at what the leader knew at that moment. Scenarios are tried from the likeliest on, until one gives
the recorded outcome. A less likely scenario comes with a gap, which names the missing information that it relies on."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace as changed
from typing import Final

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.records import ConcurrencyGroup, Pause
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.planner.adoption import LATEST_EDIT
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.values.units import SECOND
from dkronpy.features.replay.findings import Deviation, Findings, Gap, Topic
from dkronpy.features.replay.recording import NEVER, JobRecord, RecordedRun, Recording
from dkronpy.features.replay.scenes import Scene
from dkronpy.features.replay.traffic import Crowd, Traffic, in_flight, queued

RUNS: Final = "runs"
WAITS: Final = "waits"
NO_FIRE: Final = "no fire"
_RECREATION_MARGIN_NS: Final = 5 * SECOND
"""For this long after a job was created, its executions may belong to a deleted job of the same name."""
_NO_QUEUE_POLICIES: Final = frozenset({Concurrency.ALLOW, Concurrency.FORBID})
"""Policies by which runs don't wait for others of their job."""
_UNCONDITIONAL_REASONS: Final = frozenset({Reason.PAUSED, Reason.EXCLUDED, Reason.SHADOW, Reason.DISABLED})
"""Reasons that depend neither on nodes or other runs, nor on when the leader decides."""


def outcome(execution: Execution | None) -> str:
    """Return a run's outcome, given its first execution. Attempt 0 stands for a run that has not started."""
    if execution is None:
        return NO_FIRE
    if execution.attempt:
        return RUNS
    return WAITS if execution.waits else f"{execution.state}: {execution.reason}"


def _first_outcomes(run: RecordedRun) -> tuple[str, ...]:
    """Return what may have been decided about a run at first, the likelier first."""
    if run.waited:
        return (WAITS,)
    unseen_wait = run.surely_started > run.left_queue or run.first.reason in (Reason.SUPERSEDED, Reason.DELETED)
    return (outcome(run.first), WAITS) if unseen_wait else (outcome(run.first),)


def _with_obstacles(scenario: Scene, run: RecordedRun) -> Iterator[Scene]:
    """Yield the scenario with made-up runs that block this run for the recorded reason. The real blocker may be missing
    from the recording: its result may have reached the leader late, or it may have been deleted."""
    first, job, runs = run.first, scenario.job, scenario.runs
    waited_for = first.reason if first.waits else first.waited_for
    busy = in_flight(Execution(job.name, 0))
    if WAITS in _first_outcomes(run):
        if waited_for in ("", Reason.OVERLAP):
            yield changed(scenario, runs=[*runs, busy])
        if waited_for in ("", Reason.GROUP_FULL) and job.concurrency_groups:
            used_slots = Counter(each.concurrency_group for each in runs)
            free = [name for name, slots in scenario.limits.items() for _ in range(slots - used_slots[name])]
            holders = [in_flight(Execution("", number, concurrency_group=name)) for number, name in enumerate(free)]
            yield changed(scenario, runs=[*runs, *holders])
    elif first.reason == Reason.OVERLAP and "in flight" in first.error:
        yield changed(scenario, runs=[*runs, busy])
    elif first.reason in (Reason.OVERLAP, Reason.QUEUE_FULL):
        # The error message begins with the number of runs that were queued.
        stated = re.match(r"\d+", first.error)
        missing = int(stated[0]) if stated else 1
        missing -= sum(each.job == job.name and each.waits and each.trigger is first.trigger for each in runs)
        queue = [queued(Execution(job.name, number + 1, trigger=first.trigger)) for number in range(missing)]
        yield changed(scenario, runs=[*runs, *queue])


class OutcomeCheck:
    """Goes through the decisions of some jobs in the order in which they were made."""

    def __init__(self, recording: Recording, findings: Findings) -> None:
        self._recording = recording
        self._findings = findings
        self._concurrent = Traffic(recording.jobs)

    def check(self, runs: Collection[RecordedRun]) -> None:
        moments = [(run.decided, self._check_decision, run) for run in runs]
        dequeued = (run for run in runs if run.waited and run.left_queue != NEVER)
        moments += [(run.left_queue, self._check_dequeue, run) for run in dequeued]
        for at, check, run in sorted(moments, key=lambda moment: moment[0]):
            if at <= self._recording.observed:
                check(self._recording.jobs[run.first.job], run)
            else:
                self._findings.skip(Gap.UNDECIDED, run.first.job, 0)

    # ---- whether a fire or trigger runs

    def _check_decision(self, record: JobRecord, run: RecordedRun) -> None:
        first, findings = run.first, self._findings
        scheduled = first.trigger is Trigger.SCHEDULE
        jobs = record.known_at(first.fire if scheduled else run.decided + 1)
        if jobs[0].external:
            findings.skip(Gap.ELSEWHERE, record.name)
        elif first.trigger is Trigger.BACKFILL or (first.reason == Reason.CANCELLED and not run.waited):
            findings.skip(Gap.REQUEST, record.name)
        elif first.attempt > 1 or (first.count > 1 and not scheduled):
            findings.skip(Gap.PRUNED if first.attempt else Gap.MERGED, record.name)
        else:
            replayed = list[str]()
            for scenario, expected, gap in self._scenarios(run, jobs):
                replayed.append(outcome(scenario.decide(first)))
                if replayed[-1] in expected:
                    findings.agree(Topic.OUTCOME, record.name, gap)
                    if run.surely_started > run.left_queue:
                        findings.skip(Gap.WAIT, record.name)
                    return
            if (gap := self._find_gap(record, run)) is not None:
                findings.skip(gap, record.name)
                return
            topic = Topic.FIRE if replayed[0] == NO_FIRE else Topic.OUTCOME
            findings.differ(Deviation(first.fire, record.name, topic, _first_outcomes(run)[0], replayed[0]))

    def _scenarios(self, run: RecordedRun, jobs: Sequence[Job]) -> Iterator[tuple[Scene, Sequence[str], Gap | None]]:
        """Yield the scenarios in which the run may have been decided, the likeliest first. With each come the outcomes
        that count as agreement, and the gap that the scenario relies on."""
        first, expected = run.first, _first_outcomes(run)
        for scenario, gap in self._base_scenarios(run, jobs):
            if first.count > 1:  # a record that merges several fires doesn't say when each was decided
                on_time = changed(scenario, now=first.fire)
                yield on_time, expected if first.reason in _UNCONDITIONAL_REASONS else (RUNS,), gap
                continue
            if not run.lacked_nodes:
                for with_runs, runs_gap in self._with_concurrent_runs(run, scenario):
                    yield with_runs, expected, gap or runs_gap
            if _may_have_lacked_nodes(run, scenario.job, self._concurrent.around(scenario.job, run.decided)):
                yield scenario, (RUNS,), gap or Gap.NODES

    def _with_concurrent_runs(self, run: RecordedRun, empty: Scene) -> Iterator[tuple[Scene, Gap | None]]:
        """Yield the scenario with the other runs that the leader may have known."""
        scenarios: list[Scene] = []
        for estimate in Crowd:
            scenarios.append(self._with_runs(empty, self._concurrent.beside(run, empty.job, run.decided, estimate)))
            yield scenarios[-1], None if estimate is Crowd.LIKELY else Gap.TIMING
        for scenario in scenarios:
            yield from ((obstructed, Gap.TIMING) for obstructed in _with_obstacles(scenario, run))
        for scenario in scenarios:
            if (with_slots := self._with_more_slots(scenario)) is not None:
                yield with_slots, Gap.GROUP

    def _base_scenarios(self, run: RecordedRun, jobs: Sequence[Job]) -> Iterator[tuple[Scene, Gap | None]]:
        """Yield a scenario without other runs for each definition, pause and calendar that may have applied."""
        recording, first = self._recording, run.first
        now = first.fire if first.count > 1 else run.decided
        pauses = [recording.pause_at(now), recording.pause_at(now - LATEST_EDIT), recording.pause_at(run.decided)]
        if first.reason == Reason.PAUSED and not first.attempt:  # the store only keeps the newest pause
            pauses = [Pause(first.fire - 1), Pause(now, restored=True)]
        elif pauses[0] is not None and now - pauses[0].since <= LATEST_EDIT:
            pauses.append(None)
        for job in jobs:
            for pause in dict.fromkeys(pauses):
                gap = None if job is jobs[0] and pause is pauses[0] else Gap.TIMING
                yield Scene(job, run.decided, pause=pause, exclusions=recording.exclusions), gap
                records = recording.exclusions.records
                certain = {name: each for name, each in records.items() if not recording.doubtful(name, first.fire)}
                if len(certain) < len(records):
                    yield Scene(job, run.decided, pause=pause, exclusions=Exclusions(certain)), Gap.CALENDAR

    def _find_gap(self, record: JobRecord, run: RecordedRun) -> Gap | None:
        """Return the gap in the record that explains a decision which no scenario leads to."""
        first = run.first
        if first.reason == Reason.EXCLUDED:
            named = re.match(r"calendar (\S+)", first.error)
            names: Collection[str] = [named[1]] if named else []
            if not first.error:  # merged records lose the message that names the calendar
                names = self._recording.calendars
            if any(self._recording.doubtful(name, first.fire) for name in names) or not (first.error or names):
                return Gap.CALENDAR
        if first.reason == Reason.SHADOW and not record.in_force(first.fire).shadow:
            return Gap.NODES  # during a cutover, the old scheduler still ran the job on all chosen nodes
        return Gap.TIMING if 0 <= first.fire - record.definitions[0].since < _RECREATION_MARGIN_NS else None

    def _with_runs(self, scenario: Scene, runs: Sequence[Execution]) -> Scene:
        groups, jobs = self._recording.groups, self._recording.jobs
        waiting = sorted({run.job for run in runs if run.waits} - {scenario.job.name})
        return changed(
            scenario,
            runs=runs,
            others=[jobs[name].in_force(scenario.now + 1) for name in waiting],
            limits={name: groups.get(name, ConcurrencyGroup()).max for name in scenario.job.concurrency_groups},
        )

    def _with_more_slots(self, scenario: Scene) -> Scene | None:
        """Return the scenario with room in those groups whose size at the time is unknown; None if there are none."""
        groups = self._recording.groups
        unknown = [
            name for name in scenario.limits if name not in groups or groups[name].since > scenario.now - LATEST_EDIT
        ]
        return changed(scenario, limits={**scenario.limits, **dict.fromkeys(unknown, NEVER)}) if unknown else None

    # ---- how a run leaves the queue

    def _check_dequeue(self, record: JobRecord, run: RecordedRun) -> None:
        first, now = run.first, run.left_queue
        replaced = first.state is State.SKIPPED and first.reason == Reason.SUPERSEDED
        if not (replaced or (first.attempt == 1 and first.not_before)):
            return
        replayed = list[str]()
        for index, job in enumerate(record.known_at(now + 1)):
            if replaced:
                newer = Execution(job.name, first.group + 1, decided=now + 1)
                runs = [in_flight(Execution(job.name, 0)), queued(newer)]
            else:
                runs = self._competing_runs(run, job)
            scenario = self._with_runs(Scene(job, now), [*runs, queued(first)])
            for each, gap in ((scenario, Gap.TIMING if index else None), (self._with_more_slots(scenario), Gap.GROUP)):
                if each is not None:
                    replayed.append(outcome(each.serve_queue(first.group)))
                    if replayed[-1] == outcome(first):
                        self._findings.agree(Topic.QUEUE, record.name, gap)
                        return
        self._findings.differ(Deviation(first.fire, record.name, Topic.QUEUE, outcome(first), replayed[0]))

    def _competing_runs(self, run: RecordedRun, job: Job) -> list[Execution]:
        """Return the runs that were surely there when a queued run started. Queued runs of other jobs only count if
        nothing but a full concurrency group can have kept them waiting."""
        now, jobs = run.left_queue, self._recording.jobs
        waiting = (other.first for other in self._concurrent.around(job, now) if other.surely_started > now)
        otherwise_blocked = {
            other.job
            for other in waiting
            if other.waited_for != Reason.GROUP_FULL
            or jobs[other.job].in_force(now).concurrency not in _NO_QUEUE_POLICIES
            or jobs[other.job].catches_up(now)
        }
        seen = self._concurrent.beside(run, job, now, Crowd.LEAST)
        return [each for each in seen if not each.waits or each.job == job.name or each.job not in otherwise_blocked]


def _may_have_lacked_nodes(run: RecordedRun, job: Job, present: Sequence[RecordedRun]) -> bool:
    """Whether a lack of nodes may explain a run's outcome. It makes runs wait, even beyond the queue's limit. An
    execution only records the last reason for a wait, and none if the run was dropped."""
    first = run.first
    if run.lacked_nodes or not run.waited:
        return run.lacked_nodes
    if not first.attempt and not first.waits:
        return True
    queue = [
        other for other in present if other.first.job == job.name and other.decided < run.decided <= other.left_queue
    ]
    if len(queue) >= job.queue_limit or any(other.lacked_nodes for other in queue):
        return True
    return job.concurrency in _NO_QUEUE_POLICIES and Reason.OVERLAP in (first.waited_for, first.reason)
