"""Plans a rerun, which repeats a finished run for the same scheduled time: its run, its nodes and its trigger."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution, Reason, TriggerOrigin
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.planner.chains.graph import JobLookup
from dkronpy.core.planner.chains.kinship import is_same_cycle
from dkronpy.core.planner.chains.parent_runs import (
    MAX_RUN_BYTES_WITH_DATA,
    as_parent_run,
    fit_into_record,
    with_side_runs,
)
from dkronpy.core.planner.placement.targeting import MatchingNodes, node_count
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.fires import schedule_env
from dkronpy.core.values.differences import json_size
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.util.plain_text import join_names


class RerunError(Exception):
    """A run can't be repeated as requested. `field` is the part of the request that has to change."""

    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field


def rerun_command(execution: Execution) -> str:
    """Return the command that makes up for an execution. A record that stands for several fires needs a backfill."""
    if execution.count == 1:
        return f"dkron job rerun {execution.job} {execution.run_id}"
    period = f"--from {format_rfc3339(execution.fire)} --to {format_rfc3339(execution.last)}"
    return f"dkron job backfill {execution.job} {period}"


# ---- The runs that do the same work.


class RunSeries:
    """Links a job's runs to those that repeat their work: reruns, backfills, and the steps after either."""

    def __init__(self, runs: Iterable[Run]) -> None:
        self._runs = sorted(runs, key=lambda run: run.run_id)
        self._repeats: dict[object, list[Run]] = defaultdict(list)
        for run in self._runs:
            if run.first.is_for_past:
                self._repeats[_work_of(run)].append(run)

    def repeats_of(self, run: Run) -> list[Run]:
        """Return the later runs that repeat this run's work, oldest first."""
        # Two triggers can have the same time but other parameters, so a rerun must also name one of these runs.
        groups = {run.first.rerun_of or run.run_id}
        repeats: list[Run] = []
        for other in self._repeats.get(_work_of(run), ()):
            if other.run_id > run.run_id and (not other.first.rerun_of or other.first.rerun_of in groups):
                groups.add(other.run_id)
                repeats.append(other)
        return repeats

    def latest_of(self, run: Run) -> Run:
        """Return the run that shows how far this run's work has come. A rerun that was skipped, or had other values,
        shows nothing."""
        repeats = (one for one in reversed(self.repeats_of(run)) if one.first.has_values_of(run.first))
        return next((one for one in repeats if one.may_have_run or not one.first.rerun_of), run)

    def newest_open_failure(self) -> Run | None:
        """Return the newest run that failed or was missed, and that no later run has made up for.

        While the scheduled runs fail, runs by hand and reruns with other values are tries to find the cause. Those
        with the same values are passed over, and the others only count once the scheduled run is made up for."""
        found = None
        broken: Run | None = None
        for run in self._runs:
            has_failed = self._has_failed(run)
            first = run.first
            is_variant = broken is not None and not run.first.has_values_of(broken.first)
            if broken is not None and (first.chain.by_hand or (is_variant and first.chain.rerun_at)):
                if not is_variant or found is broken:
                    continue
            elif not first.chain.by_hand and (has_failed or (run.succeeded and not is_variant)):
                broken = run if has_failed else None
            if has_failed and not self.latest_of(run).succeeded:
                found = run
        return found

    def _has_failed(self, run: Run) -> bool:
        """Return whether the run has left its work undone. A pause is intended, so only the newest skip counts."""
        if run.may_have_run:
            return (
                run.is_complete and not run.succeeded and run.first.reason not in (Reason.REJECTED, Reason.SUPERSEDED)
            )
        was_just_paused = run.first.reason == Reason.PAUSED and run is self._runs[-1]
        return (run.first.counts_as_missed or was_just_paused) and not run.first.rerun_of


def _work_of(run: Run) -> tuple[TimeNs, frozenset[str]]:
    """Return what a run works for. A job that runs after any of its parents has several runs for one time."""
    parents = () if run.origin is None else run.origin.parents
    return run.first.chain_time, frozenset(parent.job for parent in parents)


# ---- The nodes of a rerun.


class ChosenNodes(NamedTuple):
    """Without `nodes`, the job's tags pick them. `kept` are the results of other nodes that still count."""

    nodes: tuple[str, ...] = ()
    kept: tuple[NodeResult, ...] = ()
    warnings: tuple[str, ...] = ()


def choose_nodes(job: Job, results: Sequence[NodeResult], names: Sequence[str], matches: MatchingNodes) -> ChosenNodes:
    """Choose the nodes with these `names`, or else those that failed. If the job runs on only some of the matching
    nodes, any can stand in for another, except with `same_node`. Raises RerunError."""
    if not names and not results:
        return ChosenNodes()
    if job.same_node and (strangers := sorted(set(names).difference(result.node for result in results))):
        raise RerunError("nodes", f"with same_node, the parent's nodes are used: leave out {join_names(strangers)}")
    has_count = node_count(job) is not None
    has_stand_ins = has_count and not job.same_node
    succeeded = [result.node for result in results if result.success]
    failed = [result.node for result in results if not result.success]
    if not results and not has_count:  # The run did not start, so every node has yet to do its part.
        failed = list(matches.alive)
    wanted = sorted(set(names or failed))
    nodes = [node for node in wanted if node in matches.alive]
    unusable = [node for node in wanted if node not in nodes]
    problem = f"{join_names(unusable)} can't run the job now"
    if has_stand_ins:
        nodes += [node for node in matches.alive if node not in (*nodes, *succeeded)][: len(unusable)]
    if not nodes or (names and unusable):
        fix = f"choose all nodes, or some of {join_names(matches.alive)}" if matches.alive else "start a node that can"
        raise RerunError("nodes", f"{problem}: {'with same_node, wait for it' if job.same_node else fix}")
    left_out = [node for node in failed if node not in nodes]
    if has_stand_ins:
        left_out = left_out[len(set(nodes).difference(failed, succeeded)) :]
    else:  # A node that has left, or no longer has the job's tags, can never make up for its failure.
        left_out = [node for node in left_out if node in matches.alive or node in dict(matches.absent)]
    warnings = [problem] if unusable else []
    if left_out:
        warnings.append(f"the run counts as failed until it has also succeeded on {join_names(left_out)}")
    kept = [result for result in results if result.success and result.node not in nodes]
    return ChosenNodes(tuple(sorted(nodes)), (*kept, *(NodeResult(node, False) for node in left_out)), tuple(warnings))


# ---- The trigger of a rerun.

_MAX_SIDE_RUNS_BYTES: Final = 36_000
"""This leaves room in a record for the runs that carry them."""


def build_rerun(
    run: Run,
    nodes: Collection[str],
    side_runs: Iterable[Run],
    job_of: JobLookup,
    *,
    now: TimeNs,
    by: str,
) -> TriggerRecord:
    """Return the trigger that repeats a run on these nodes. Without nodes, the job's tags pick them anew.

    `side_runs` are the runs that belong with it, of the jobs that `find_side_parents` returns. Raises SpecError."""
    first = run.first
    origin = run.origin or TriggerOrigin()
    env = run.env
    if not env and not run.may_have_run and first.trigger in FIRE_TRIGGERS and (job := job_of(run.job)) is not None:
        env = schedule_env(job, first.fire)  # The record of a skipped fire has no variables.
    own = as_parent_run(run, None)
    ran = (as_parent_run(each, job_of(each.job)) for each in side_runs if each.is_complete and each.may_have_run)
    fitting = sorted((each for each in ran if is_same_cycle(each, own) is not False), key=lambda each: each.run_id)
    newest = {each.job: with_side_runs(each, ()) for each in fitting}
    sides = fit_into_record([*newest.values()], _MAX_SIDE_RUNS_BYTES)
    record = TriggerRecord(
        now,
        by=by,
        env=env,
        asked=now,
        type=origin.type,
        description=origin.description,
        data=origin.data,
        parents=origin.parents,
        chain=replace(
            first.chain,
            past_time=first.scheduled_time,
            backfill="",
            rerun_at=now,
            side_runs=sides,
            shared=None,
            start=None,
        ),
        rerun_of=first.rerun_of or run.run_id,
        nodes=tuple(sorted(nodes)),
        kept=tuple(result for result in run.node_results() if nodes and result.node not in nodes),
        only=origin.only,
    )
    if len(sides) < len(newest) or json_size(record) > MAX_RUN_BYTES_WITH_DATA:
        problem = (
            "needs more results of other steps and nodes than can be stored: run the first step again on all nodes"
        )
        raise SpecError([("run", problem)])
    return record
