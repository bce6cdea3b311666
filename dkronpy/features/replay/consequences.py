"""Checks for `dkron replay` that recorded results still lead to the same retries and runs of dependent jobs."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import groupby
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger, TriggerOrigin
from dkronpy.core.planner.chains.kinship import Kinship
from dkronpy.core.planner.timing.backlog import MAX_EDIT_DELAY_NS
from dkronpy.core.values.units import DurationNs, TimeNs, format_duration
from dkronpy.features.replay.findings import DecisionTopic, RecordingGap, ReplayFindings
from dkronpy.features.replay.recording import END_OF_TIME_NS, ClusterRecording, RecordedJob, RecordedRun, when_lost
from dkronpy.features.replay.scenarios import ReplayScenario

_RunKey = tuple[str, int]
_NOT_TRIGGERED_TEXT: Final = "is not triggered"

# ---- Retries. The API doesn't say which attempt a retry follows, so a run's retries are compared by attempt number.


def check_retries(record: RecordedJob, run: RecordedRun, findings: ReplayFindings) -> None:
    attempts = {number: list(same) for number, same in groupby(run.executions, lambda execution: execution.attempt)}
    for number, executions in attempts.items():
        failed = [each for each in map(_as_first_known, executions) if each.state.is_final and not each.success]
        if not (number and failed):
            continue
        if run.first.run_id < record.pruned_before:
            findings.add_unchecked(RecordingGap.PRUNED, record.name)
        else:
            _check_attempt(record, failed, attempts.get(number + 1, ()), findings)


def _as_first_known(execution: Execution) -> Execution:
    """Return an execution as the leader first saw it: as lost, if its result only arrived later."""
    lost = when_lost(execution)
    return execution if lost is None else replace(execution, state=ExecutionState.LOST, finished=lost)


def _check_attempt(
    record: RecordedJob, failed: Sequence[Execution], retries: Sequence[Execution], findings: ReplayFindings
) -> None:
    # For each failure, compute the retry delay under every job definition that the leader may have known.
    candidates = [
        [_replay_retry_delay(job, each) for job in record.possible_definitions(each.finished or 0, END_OF_TIME_NS)]
        for each in failed
    ]
    likely = [delays[0] for delays in candidates if delays[0] is not None]
    possible = {delay for delays in candidates for delay in delays}
    pairs = zip(failed, candidates, strict=True)
    min_retries = sum(None not in delays and not _may_be_final(each) for each, delays in pairs)
    max_retries = sum(set(delays) != {None} for delays in candidates)
    timed = [_delay(retry) for retry in retries if retry.not_before]
    if len(likely) == len(retries) and set(timed) <= set(likely):
        findings.add_agreement(DecisionTopic.RETRY, record.name)
    elif min_retries <= len(retries) <= max_retries and set(timed) <= possible:
        gap = RecordingGap.NODES if any(map(_may_be_final, failed)) else RecordingGap.TIMING
        findings.add_unchecked(gap, record.name)
    else:
        number = failed[0].attempt + 1
        recorded = _describe_retries(number, [_delay(retry) for retry in retries])
        replayed = _describe_retries(number, likely)
        findings.add_deviation(failed[0].fire, record.name, DecisionTopic.RETRY, recorded, replayed)


def _replay_retry_delay(job: Job, failed: Execution) -> DurationNs | None:
    """Return how long the next attempt waits; None if there is none."""
    retry = ReplayScenario(job, failed.finished or 0).retry(failed)
    return None if retry is None else _delay(retry)


def _delay(retry: Execution) -> DurationNs:
    return max(retry.not_before - retry.decided, 0)


def _may_be_final(failed: Execution) -> bool:
    """Whether a retry may be missing for a reason that isn't replayed, such as a lack of nodes."""
    refused = failed.started is None and failed.state is ExecutionState.FAILED
    return refused or "no attempt follows" in failed.error or failed.reason == Reason.PAUSED or bool(failed.replaced)


def _describe_retries(attempt: int, delays: Sequence[DurationNs]) -> str:
    if not delays:
        return f"no attempt {attempt}"
    nodes = f" on {len(delays)} nodes" if len(delays) > 1 else ""
    return f"attempt {attempt}{nodes} after {format_duration(delays[0])}"


# ---- Dependent jobs. The parent runs that did trigger the job must do so again, and the others must not.


def check_dependent(
    recording: ClusterRecording, record: RecordedJob, start: TimeNs, end: TimeNs, findings: ReplayFindings
) -> None:
    """Check a job's runs that parents have started in [start, end], and the parents' runs that ended then."""
    if any(job.chain for job in record.definitions):
        findings.add_unchecked(RecordingGap.CHAIN, record.name, 0)
        return
    parents, gaps = _find_parent_runs(recording, record)
    unused = dict(parents)
    for run in (run for step in recording.list_first_steps(record) for run in step.runs):
        for each in run.first.origin.parents if run.first.origin else ():
            unused.pop(each.key, None)
    for run in record.runs:
        first = run.first
        keys = [(each.job, each.run_id) for each in first.origin.parents] if first.origin else []
        for key in keys:
            unused.pop(key, None)
        if first.trigger is not Trigger.PARENT or not start <= first.fire <= end:
            continue
        if not keys or not all(key in parents for key in keys):
            findings.add_unchecked(next((gaps[key] for key in keys if key in gaps), RecordingGap.PRUNED), record.name)
            continue
        jobs = record.possible_definitions(first.fire + 1)
        starting = next((job for job in jobs if any(_replay_triggered_runs(job, [parents[key] for key in keys]))), None)
        if starting is None:
            recorded = _describe_trigger(first)
            findings.add_deviation(first.fire, record.name, DecisionTopic.DEPENDENT, recorded, _NOT_TRIGGERED_TEXT)
        else:
            gap = None if starting is jobs[0] else RecordingGap.TIMING
            findings.add_agreement(DecisionTopic.DEPENDENT, record.name, gap)
    _check_unused(record, [run for run in unused.values() if start <= run.ended <= end], findings)


def _find_parent_runs(
    recording: ClusterRecording, record: RecordedJob
) -> tuple[dict[_RunKey, RecordedRun], dict[_RunKey, RecordingGap]]:
    """Return the finished runs of the job's parents that can be replayed, and why each of the others can't. The API
    and release 0.3.0 only record a run's parents, so its other ancestors are looked up."""

    def job_of(name: str) -> Job | None:
        return recording.jobs[name].definitions[-1] if name in recording.jobs else None

    kinships = [(job.dependency, Kinship(job.dependency, job_of)) for job in record.definitions if job.dependency]
    jobs = {job for _, kinship in kinships for line in kinship.lines.values() for job in line} & recording.jobs.keys()
    runs = {(name, run.first.run_id): run for name in sorted(jobs) for run in recording.jobs[name].runs}
    common = defaultdict[str, set[str]](set)
    for dependency, kinship in kinships:
        for name in dependency.names:
            common[name].update(() if dependency.needs_only_one_parent else kinship.common_ancestors(name))

    @cache
    def joins_unrelated_parents(name: str) -> bool:
        job = job_of(name)
        return job is not None and job.dependency is not None and len(Kinship(job.dependency, job_of).families) > 1

    @cache
    def ancestors_of(key: _RunKey) -> dict[str, int]:
        known = runs[key].first.chain.ancestors if key in runs else {}
        return dict(sorted(item for each in known.items() for item in (each, *ancestors_of(each).items())))

    parents: dict[_RunKey, RecordedRun] = {}
    gaps: dict[_RunKey, RecordingGap] = {}
    for key, run in runs.items():
        first = run.first
        if first.job not in common or not _is_complete(run, recording.jobs[first.job]):
            continue
        if first.is_for_past:
            gaps[key] = RecordingGap.REQUEST
        elif common[first.job] and any(map(joins_unrelated_parents, (first.job, *ancestors_of(key)))):
            gaps[key] = RecordingGap.SAMPLED
        elif common[first.job] - {first.job, *ancestors_of(key)}:
            gaps[key] = RecordingGap.PRUNED if first.trigger is Trigger.PARENT else RecordingGap.REQUEST
        else:
            origin = TriggerOrigin(chain=replace(first.chain, ancestors=ancestors_of(key)))
            parents[key] = RecordedRun(replace(each, origin=origin) for each in run.executions)
    return parents, gaps


def _check_unused(record: RecordedJob, runs: Sequence[RecordedRun], findings: ReplayFindings) -> None:
    """Check that parents' runs which have not started the job don't start it now."""
    complete_since = max((record.complete_since, *(run.first.last for run in record.runs if run.first.count > 1)))
    runs_by_case: defaultdict[tuple[int, RecordingGap | None], list[RecordedRun]] = defaultdict(list)
    for run in runs:
        job = record.definition_at(run.ended)
        if run.first.job in job.parents and run.ended >= job.since:
            gap = RecordingGap.PRUNED if run.ended <= complete_since else _find_gap(record, job, run.ended)
            runs_by_case[job.since, gap].append(run)
    for (since, gap), ended in runs_by_case.items():
        started = list(_replay_triggered_runs(record.definition_at(since + 1), ended))
        if gap is None:
            findings.checked[DecisionTopic.DEPENDENT] += len(ended) - len(started)
            for each in started:
                replayed = _describe_trigger(each)
                findings.add_deviation(each.fire, record.name, DecisionTopic.DEPENDENT, _NOT_TRIGGERED_TEXT, replayed)
        elif started:
            findings.add_unchecked(gap, record.name, 0 if gap is RecordingGap.UNDECIDED else len(started))


def _find_gap(record: RecordedJob, job: Job, ended: TimeNs) -> RecordingGap | None:
    """Return why the leader may not have applied this definition to a parent's run that ended at this time."""
    if ended > record.decided_until - MAX_EDIT_DELAY_NS:
        return RecordingGap.UNDECIDED
    others = (other.dependency != job.dependency for other in record.possible_definitions(ended, END_OF_TIME_NS))
    return RecordingGap.TIMING if ended < record.definitions[0].since + MAX_EDIT_DELAY_NS or any(others) else None


def _is_complete(run: RecordedRun, record: RecordedJob) -> bool:
    """Whether a run has started and ended, and its executions were neither deleted nor replaced by late results."""
    whole = run.first.run_id >= record.pruned_before and not any(execution.replaced for execution in run.executions)
    has_no_outcome = run.first.reason in (Reason.REJECTED, Reason.SUPERSEDED)  # Such a chain starts no dependents.
    return whole and not has_no_outcome and run.first.attempt == 1 and run.ended != END_OF_TIME_NS


def _replay_triggered_runs(job: Job, parents: Iterable[RecordedRun]) -> Iterator[Execution]:
    """Yield the runs of a job that these runs of its parents start."""
    ordered = sorted(parents, key=lambda run: run.ended)
    return ReplayScenario(job, 0).finish_parent_runs(run.executions for run in ordered)


def _describe_trigger(run: Execution) -> str:
    return f"is triggered by {'' if run.origin is None else run.origin.by}"
