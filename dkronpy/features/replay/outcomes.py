"""Replays the leader's decisions on each recorded run: whether it starts, waits or is skipped, and how a wait ends.

A scenario is a guess at what the leader knew at that moment. Scenarios are tried from the likeliest on, until one gives
the recorded outcome. A less likely scenario comes with a gap, which names the missing information that it relies on."""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace as changed
from typing import Final

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.records import ConcurrencyGroup, Pause
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.planner.timing.backlog import MAX_EDIT_DELAY_NS
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.values.units import SECOND
from dkronpy.features.replay import concurrent_runs
from dkronpy.features.replay.findings import DecisionTopic, RecordingGap, ReplayFindings
from dkronpy.features.replay.recording import END_OF_TIME_NS, ClusterRecording, RecordedJob, RecordedRun
from dkronpy.features.replay.scenarios import ReplayScenario
from dkronpy.storage.history.rules import MAX_INT64

OUTCOME_RUNS: Final = "runs"
OUTCOME_WAITS: Final = "waits"
OUTCOME_NO_FIRE: Final = "no fire"
_RECREATION_MARGIN_NS: Final = 5 * SECOND
"""For this long after a job was created, its executions may belong to a deleted job of the same name."""
_NO_QUEUE_POLICIES: Final = frozenset({Concurrency.ALLOW, Concurrency.FORBID})
"""Policies by which runs don't wait for others of their job."""
_UNCONDITIONAL_REASONS: Final = frozenset({Reason.PAUSED, Reason.EXCLUDED, Reason.SHADOW, Reason.DISABLED})
"""Reasons that depend neither on nodes or other runs, nor on when the leader decides."""
_Guess = tuple[ReplayScenario, RecordingGap | None]
"""A scenario, and the gap that it relies on."""


def describe_outcome(execution: Execution | None) -> str:
    """Return a run's outcome, given its first execution. Attempt 0 stands for a run that has not started."""
    if execution is None:
        return OUTCOME_NO_FIRE
    if execution.attempt:
        return OUTCOME_RUNS
    return OUTCOME_WAITS if execution.is_waiting else f"{execution.state}: {execution.reason}"


def _first_outcomes(run: RecordedRun) -> tuple[str, ...]:
    """Return what may have been decided about a run at first, the likelier first."""
    if run.waited:
        return (OUTCOME_WAITS,)
    unseen_wait = run.surely_started > run.left_queue or run.first.reason in (Reason.SUPERSEDED, Reason.DELETED)
    return (describe_outcome(run.first), OUTCOME_WAITS) if unseen_wait else (describe_outcome(run.first),)


def _was_held_back(run: RecordedRun) -> bool:
    """Return whether the outcome depends on what happened between the run's time and its start."""
    first = run.first
    reason = first.waited_for if first.attempt else first.reason
    if run.waited:
        return reason in (Reason.CATCHING_UP, Reason.PAUSED, Reason.EXCLUDED)
    is_stopped = reason in (Reason.DISABLED, Reason.DELETED) and first.trigger is Trigger.SCHEDULE
    return is_stopped or reason == Reason.UNKNOWN_OUTCOME


def _with_obstacles(scenario: ReplayScenario, run: RecordedRun) -> Iterator[ReplayScenario]:
    """Yield the scenario with made-up runs that block this run for the recorded reason. The real blocker may be missing
    from the recording: its result may have reached the leader late, or it may have been deleted."""
    first = run.first
    job = scenario.job
    runs = scenario.runs
    waited_for = first.reason if first.is_waiting else first.waited_for
    busy = concurrent_runs.running_placeholder(Execution(job.name, 0))
    if OUTCOME_WAITS in _first_outcomes(run):
        if waited_for in ("", Reason.OVERLAP):
            yield changed(scenario, runs=[*runs, busy])
        if waited_for in ("", Reason.GROUP_FULL) and job.concurrency_groups:
            used_slots = Counter(each.concurrency_group for each in runs)
            free = [name for name, slots in scenario.limits.items() for _ in range(slots - used_slots[name])]
            holders = [Execution("", number, concurrency_group=name) for number, name in enumerate(free)]
            yield changed(scenario, runs=[*runs, *map(concurrent_runs.running_placeholder, holders)])
    elif first.reason == Reason.OVERLAP and "in flight" in first.error:
        yield changed(scenario, runs=[*runs, busy])
    elif first.reason in (Reason.OVERLAP, Reason.QUEUE_FULL):
        # The error message begins with the number of runs that were queued.
        stated = re.match(r"\d+", first.error)
        missing = int(stated[0]) if stated else 1
        missing -= sum(each.job == job.name and each.is_waiting and each.trigger is first.trigger for each in runs)
        queue = [Execution(job.name, number + 1, trigger=first.trigger) for number in range(missing)]
        yield changed(scenario, runs=[*runs, *map(concurrent_runs.queued_placeholder, queue)])


class OutcomeCheck:
    """Goes through the decisions of some jobs in the order in which they were made."""

    def __init__(self, recording: ClusterRecording, findings: ReplayFindings) -> None:
        self._recording = recording
        self._findings = findings
        self._concurrent = concurrent_runs.ConcurrentRuns(recording.jobs)

    def check(self, runs: Collection[RecordedRun]) -> None:
        moments = [(run.decided, self._check_decision, run) for run in runs]
        dequeued = (run for run in runs if run.waited and run.left_queue != END_OF_TIME_NS)
        moments += [(run.left_queue, self._check_dequeue, run) for run in dequeued]
        for at, check, run in sorted(moments, key=lambda moment: moment[0]):
            record = self._recording.jobs[run.first.job]
            if at > self._recording.observed_until:
                self._findings.add_unchecked(RecordingGap.UNDECIDED, record.name, 0)
            elif any(job.approval for job in record.possible_definitions(run.first.fire, at)):
                self._findings.add_unchecked(RecordingGap.APPROVAL, record.name)
            elif any(job.chain for job in record.possible_definitions(run.first.fire, at)):
                self._findings.add_unchecked(RecordingGap.CHAIN, record.name)
            else:
                check(record, run)

    # ---- whether a fire or trigger runs

    def _check_decision(self, record: RecordedJob, run: RecordedRun) -> None:
        first = run.first
        findings = self._findings
        scheduled = first.trigger is Trigger.SCHEDULE
        jobs = record.possible_definitions(first.fire if scheduled else run.decided + 1)
        if jobs[0].is_external:
            findings.add_unchecked(RecordingGap.ELSEWHERE, record.name)
        elif first.is_for_past or (first.reason == Reason.CANCELLED and not run.waited):
            findings.add_unchecked(RecordingGap.REQUEST, record.name)
        elif _was_held_back(run):
            findings.add_unchecked(RecordingGap.LATE, record.name)
        elif first.attempt > 1 or (first.count > 1 and not scheduled):
            findings.add_unchecked(RecordingGap.PRUNED if first.attempt else RecordingGap.MERGED, record.name)
        else:
            replayed = list[str]()
            for (scenario, gap), expected in self._scenarios(run, jobs):
                replayed.append(describe_outcome(scenario.decide(first)))
                if replayed[-1] in expected:
                    findings.add_agreement(DecisionTopic.OUTCOME, record.name, gap)
                    if run.surely_started > run.left_queue:
                        findings.add_unchecked(RecordingGap.WAIT, record.name)
                    return
            if (gap := self._find_gap(record, run)) is not None:
                findings.add_unchecked(gap, record.name)
                return
            topic = DecisionTopic.FIRE if replayed[0] == OUTCOME_NO_FIRE else DecisionTopic.OUTCOME
            findings.add_deviation(first.fire, record.name, topic, _first_outcomes(run)[0], replayed[0])

    def _scenarios(self, run: RecordedRun, jobs: Sequence[Job]) -> Iterator[tuple[_Guess, Sequence[str]]]:
        """Yield the guesses for the run's decision, the likeliest first, with the outcomes that count as agreement."""
        first = run.first
        expected = _first_outcomes(run)
        for scenario, gap in self._base_scenarios(run, jobs):
            if first.count > 1:  # a record that merges several fires doesn't say when each was decided
                on_time = changed(scenario, now=first.fire)
                yield (on_time, gap), expected if first.reason in _UNCONDITIONAL_REASONS else (OUTCOME_RUNS,)
                continue
            if not run.lacked_nodes:
                for with_runs, runs_gap in self._with_concurrent_runs(run, scenario):
                    yield (with_runs, gap or runs_gap), expected
            if _may_have_lacked_nodes(run, scenario.job, self._concurrent.active_runs(scenario.job, run.decided)):
                yield (scenario, gap or RecordingGap.NODES), (OUTCOME_RUNS,)

    def _with_concurrent_runs(self, run: RecordedRun, empty: ReplayScenario) -> Iterator[_Guess]:
        """Yield the scenario with the other runs that the leader may have known."""
        scenarios: list[ReplayScenario] = []
        for estimate in concurrent_runs.OverlapEstimate:
            others = self._concurrent.placeholders_beside(run, empty.job, run.decided, estimate)
            scenarios.append(self._with_runs(empty, others))
            yield scenarios[-1], None if estimate is concurrent_runs.OverlapEstimate.LIKELY else RecordingGap.TIMING
        for scenario in scenarios:
            yield from ((obstructed, RecordingGap.TIMING) for obstructed in _with_obstacles(scenario, run))
        for scenario in scenarios:
            if (with_slots := self._with_more_slots(scenario)) is not None:
                yield with_slots, RecordingGap.GROUP

    def _base_scenarios(self, run: RecordedRun, jobs: Sequence[Job]) -> Iterator[_Guess]:
        """Yield a scenario without other runs for each definition, pause and calendar that may have applied."""
        recording = self._recording
        first = run.first
        now = first.fire if first.count > 1 else run.decided
        pauses = [recording.pause_at(now), recording.pause_at(now - MAX_EDIT_DELAY_NS), recording.pause_at(run.decided)]
        if first.reason == Reason.PAUSED and not first.attempt:  # the store only keeps the newest pauses
            pauses = [Pause(first.fire - 1), Pause(now, restored=True)]
        elif pauses[0] is not None and now - pauses[0].since <= MAX_EDIT_DELAY_NS:
            pauses.append(None)
        for job in jobs:
            for pause in dict.fromkeys(pauses):
                gap = None if job is jobs[0] and pause is pauses[0] else RecordingGap.TIMING
                scenario = ReplayScenario(job, run.decided, pause=pause, exclusions=recording.exclusions)
                yield scenario, gap
                calendars = recording.exclusions.records
                if uncertain := {name for name in calendars if recording.is_calendar_uncertain(name, first.fire)}:
                    certain = {name: each for name, each in calendars.items() if name not in uncertain}
                    yield changed(scenario, exclusions=Exclusions(certain)), RecordingGap.CALENDAR

    def _find_gap(self, record: RecordedJob, run: RecordedRun) -> RecordingGap | None:
        """Return the gap in the record that explains a decision which no scenario leads to."""
        first = run.first
        if first.reason == Reason.EXCLUDED:
            named = re.match(r"calendar (\S+)", first.error)
            names: Collection[str] = [named[1]] if named else []
            if not first.error:  # merged records lose the message that names the calendar
                names = self._recording.calendars
            is_uncertain = any(self._recording.is_calendar_uncertain(name, first.fire) for name in names)
            if is_uncertain or not (first.error or names):
                return RecordingGap.CALENDAR
        if first.reason == Reason.SHADOW and not record.definition_at(first.fire).shadow:
            return RecordingGap.NODES  # during a cutover, the old scheduler still ran the job on all chosen nodes
        return RecordingGap.TIMING if 0 <= first.fire - record.definitions[0].since < _RECREATION_MARGIN_NS else None

    def _with_runs(self, scenario: ReplayScenario, runs: Sequence[Execution]) -> ReplayScenario:
        groups = self._recording.groups
        waiting = sorted({run.job for run in runs if run.is_waiting} - {scenario.job.name})
        others = [self._recording.jobs[name].definition_at(scenario.now + 1) for name in waiting]
        limits = {name: groups.get(name, ConcurrencyGroup()).max for name in scenario.job.concurrency_groups}
        per_node = [name for name, group in groups.items() if group.per_node]
        return changed(scenario, runs=runs, others=others, limits=limits, per_node_groups=per_node)

    def _with_more_slots(self, scenario: ReplayScenario) -> ReplayScenario | None:
        """Return the scenario with room in those groups whose size at the time is unknown; None if there are none."""
        groups = self._recording.groups
        recently = scenario.now - MAX_EDIT_DELAY_NS
        unknown = [name for name in scenario.limits if name not in groups or groups[name].since > recently]
        return changed(scenario, limits={**scenario.limits, **dict.fromkeys(unknown, MAX_INT64)}) if unknown else None

    # ---- how a run leaves the queue

    def _check_dequeue(self, record: RecordedJob, run: RecordedRun) -> None:
        first = run.first
        now = run.left_queue
        replaced = first.state is ExecutionState.SKIPPED and first.reason == Reason.SUPERSEDED
        if _was_held_back(run) or not (replaced or (first.attempt == 1 and first.not_before)):
            return
        replayed = list[str]()
        for index, job in enumerate(record.possible_definitions(now + 1)):
            if replaced:
                newer = Execution(job.name, first.run_id + 1, trigger=Trigger.MANUAL, decided=now + 1)
                runs = [
                    concurrent_runs.running_placeholder(Execution(job.name, 0)),
                    concurrent_runs.queued_placeholder(newer),
                ]
            else:
                runs = self._competing_runs(run, job)
            scenario = self._with_runs(ReplayScenario(job, now), [*runs, concurrent_runs.queued_placeholder(first)])
            definition_gap = RecordingGap.TIMING if index else None
            for each, gap in ((scenario, definition_gap), (self._with_more_slots(scenario), RecordingGap.GROUP)):
                if each is not None:
                    replayed.append(describe_outcome(each.serve_queue(first.run_id)))
                    if replayed[-1] == describe_outcome(first):
                        self._findings.add_agreement(DecisionTopic.QUEUE, record.name, gap)
                        return
        self._findings.add_deviation(first.fire, record.name, DecisionTopic.QUEUE, describe_outcome(first), replayed[0])

    def _competing_runs(self, run: RecordedRun, job: Job) -> list[Execution]:
        """Return the runs that were surely there when a queued run started. Queued runs of other jobs only count if
        nothing but a full concurrency group can have kept them waiting."""
        now = run.left_queue
        jobs = self._recording.jobs
        waiting = (other.first for other in self._concurrent.active_runs(job, now) if other.surely_started > now)
        otherwise_blocked = {
            other.job
            for other in waiting
            if other.waited_for != Reason.GROUP_FULL
            or jobs[other.job].definition_at(now).concurrency not in _NO_QUEUE_POLICIES
            or jobs[other.job].is_catching_up(now)
        }
        seen = self._concurrent.placeholders_beside(run, job, now, concurrent_runs.OverlapEstimate.LEAST)
        otherwise_blocked.discard(job.name)
        return [each for each in seen if not each.is_waiting or each.job not in otherwise_blocked]


def _may_have_lacked_nodes(run: RecordedRun, job: Job, present: Sequence[RecordedRun]) -> bool:
    """Whether a lack of nodes may explain a run's outcome. It makes runs wait, even beyond the queue's limit. An
    execution only records the last reason for a wait, and none if the run was dropped."""
    first = run.first
    if run.lacked_nodes or not run.waited:
        return run.lacked_nodes
    if not first.attempt and not first.is_waiting:
        return True
    queue = [each for each in present if each.first.job == job.name and each.decided < run.decided <= each.left_queue]
    if len(queue) >= job.queue_limit or any(other.lacked_nodes for other in queue):
        return True
    return job.concurrency in _NO_QUEUE_POLICIES and Reason.OVERLAP in (first.waited_for, first.reason)
