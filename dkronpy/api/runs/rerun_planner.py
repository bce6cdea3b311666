"""Finds the run that a request for a rerun means, and builds the trigger that repeats it."""

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import NamedTuple

from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.access import author_of, check_environment
from dkronpy.api.base.context import ContextUser
from dkronpy.api.base.days import with_days
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.api.runs.routes import no_run, parse_run_id
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.model.trigger_requests import RerunSpec, TriggerSpec, to_trigger
from dkronpy.core.planner.chains.graph import find_reachable, find_side_parents, find_steps
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.reruns import (
    ChosenNodes,
    RerunError,
    RunSeries,
    build_rerun,
    choose_nodes,
    rerun_command,
)
from dkronpy.core.schedule.wording import job_time_formatter
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.util.plain_text import join_names


class RerunPlan(NamedTuple):
    trigger: TriggerRecord
    warnings: Sequence[str]
    handlers_run: Sequence[str] = ()


class RerunPlanner(ContextUser):
    @property
    def _reader(self) -> RelatedRunReader:
        return RelatedRunReader(self._context)

    async def plan(self, request: Request, job: Job, id: str | None, spec: RerunSpec) -> RerunPlan:
        """Raises RerunError, HttpError and SpecError."""
        named, run = await self._find_runs(request, job.name, id)
        if run.succeeded:
            self._check_repeatable(job, named, run, spec)
        names = spec.nodes if isinstance(spec.nodes, tuple) else ()
        choice = ChosenNodes()
        if names or not (spec.nodes == "all" or run.succeeded):
            unprepared = {node for parent in (run.origin.parents if run.origin else ()) for node in parent.left_out}
            results = [result for result in run.node_results() if result.node not in unprepared]
            if unprepared and not names and results and all(result.success for result in results):
                raise RerunError("run", f"only its parent has failed, on {join_names(sorted(unprepared))}: rerun that")
            choice = choose_nodes(job, results, names, candidates_of(self._services).for_job(job, run.first.only))
        job_of = self._mirror.definitions.get
        side_runs = await self._read_side_runs(run, find_side_parents(job.name, job_of, self._mirror.dependents))
        record = build_rerun(run, choice.nodes, side_runs, job_of, now=self._now(), by=author_of(request))
        env = self._validate_env(request, job, run, record.env, spec)
        left_out = (NodeResult(node, False) for parent in record.parents for node in parent.left_out)
        record = replace(record, env=env, kept=(*choice.kept, *left_out), traceparent=traceparent_of(request))
        return RerunPlan(record, [*choice.warnings, *self._find_warnings(job, run)])

    def _check_repeatable(self, job: Job, named: Run, run: Run, spec: RerunSpec) -> None:
        """Raise RerunError unless the user means to repeat a `run` that has succeeded."""
        if spec.nodes == "failed" or (spec.nodes is None and not named.succeeded):
            ended = job_time_formatter(job, self._now())(run.ended_at)
            how = "succeeded" if named.succeeded else "was made up for"
            raise RerunError("nodes", f"this run {how} on {ended}: to repeat it anyway, choose all nodes")

    async def _find_runs(self, request: Request, name: str, id: str | None) -> tuple[Run, Run]:
        """Return the run that the request means, and the run that did its work last, which may be the same."""
        pending = self._list_pending(name)
        named = None if id is None else await self._read_named(name, id)
        series = await self._reader.read_series(name, named.run_id if named else 0)
        named = named or self._pick_failure(request, name, series)
        self._check_ended([named, *series.repeats_of(named)], pending)
        return named, series.latest_of(named)

    def _list_pending(self, name: str) -> dict[int, int]:
        """Return `rerun_of` for the job's triggers. Read them first, because they turn into runs meanwhile."""
        return {run_id: one.rerun_of for (job, run_id), one in self._mirror.immediate_triggers.items() if job == name}

    async def _read_named(self, name: str, id: str) -> Run:
        run_id = parse_run_id(id)
        if ChainTryReader(self._context).has_trigger(name, run_id):
            raise _still_running(run_id)
        job = self._context.require_job(name).value
        for each in filter(None, (name, job.chain, *job.steps[:1])):  # The chain and its first step share run ids.
            if (named := await self._reader.read_run(each, run_id)) is not None:
                is_skipped_rerun = named.first.rerun_of and not named.may_have_run
                return (await self._reader.read_run(each, named.first.rerun_of) if is_skipped_rerun else None) or named
        raise HttpError(404, f"{no_run(name, id)}: if it is no longer kept, a backfill can run its time again")

    def _check_ended(self, runs: Sequence[Run], pending: Mapping[int, int], besides: int = 0) -> None:
        """Raise RerunError unless the first of the `runs` can be repeated. The others have repeated it."""
        originals = {run.first.rerun_of or run.run_id for run in runs}
        waiting = [run_id for run_id, original in pending.items() if original in originals]
        if unfinished := waiting or [run.run_id for run in runs if not run.is_complete and run.run_id != besides]:
            raise _still_running(unfinished[0])
        first = runs[0].first
        if first.count > 1:
            raise RerunError("run", f"{first.count} runs in a row did not start: use {rerun_command(first)}")
        if first.scheduled_time > self._now() and not runs[0].may_have_run:
            raise RerunError("run", f"run {first.run_id} was planned for a time in the future: trigger it again")

    def _pick_failure(self, request: Request, name: str, series: RunSeries) -> Run:
        """Return the job's newest open failure. But if the job works and another step has failed since, the user
        probably means that step, and would not want the whole chain to run for a night long ago."""

        def is_failing(job: str, since: int = 0) -> bool:
            state = state_of(self._mirror, job)
            return state.status in (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED) and state.status_run_id > since

        failure = series.newest_open_failure()
        jobs = self._mirror.jobs
        steps = find_steps(name, self._mirror.dependents)
        steps |= find_reachable(name, lambda job: jobs[job].value.parents if job in jobs else ())
        for step in sorted(filter(self._visibility_of(request).sees, steps)):
            if is_failing(step, failure.run_id if failure else 0) and not is_failing(name):
                fix = f'use "dkron job rerun {step}", or name a run of {name}'
                raise RerunError("run", f"the step that has failed is {step}, not {name}: {fix}")
        if failure is None and is_failing(name):  # A standby copies the job's status, but not its history.
            raise RerunError(
                "run", f"the history has no failure of job {name!r} to repeat: name a run, or use a backfill"
            )
        if failure is None:
            raise RerunError("run", f"job {name!r} has no recent unresolved failure: name the run to repeat")
        return failure

    async def _read_side_runs(self, run: Run, jobs: set[str]) -> list[Run]:
        """Return the runs of these jobs that are in the same chain as `run`, or that its steps were joined with."""
        if not jobs or (chain := await self._reader.read_chain(run.job, run.run_id)) is None:
            return []
        steps = chain.steps.values()
        keys = {one.key for step in steps for one in step.runs}
        parents = (
            parent for step in steps for one in (*step.runs, *step.earlier_runs) for parent in one.origin.parents
        )
        keys |= {parent.key for parent in parents if parent.job not in chain.steps}
        return [found for job, run_id in keys if job in jobs and (found := await self._reader.read_run(job, run_id))]

    def _validate_env(
        self, request: Request, job: Job, run: Run, env: dict[str, str], spec: RerunSpec
    ) -> dict[str, str]:
        """Return the rerun's variables, checked against the job's current parameters.

        Whoever may run the job may repeat what a leader has run. But the variables count as the caller's own if the
        caller changes any, or if the run was imported (it has no epoch), because nobody was checked for those."""
        env = {name: value for name, value in env.items() if name not in spec.parameters}
        usable: Container[str] = self._mirror.secrets
        if spec.parameters or not run.first.epoch:
            check_environment(request, self._mirror, job, env)
            usable = self._context.usable_secrets(request)
        trigger = TriggerSpec(parameters=spec.parameters, env=env)
        return to_trigger(
            with_days(trigger, job, self._now()), job.parameters, now=self._now(), by="", usable_secrets=usable
        ).env

    def _find_warnings(self, job: Job, run: Run) -> Iterator[str]:
        yield from warn_if_lost(run)
        parents = () if run.origin is None else run.origin.parents
        if former := [parent.job for parent in parents if parent.return_data and parent.job not in job.parents]:
            yield f"the job no longer runs after {join_names(former)}, so it doesn't get that return data again"
        if run.first.reason == Reason.SHADOW:
            yield "the job was a shadow then, so its old scheduler may have done the work"
        if (pause := self._context.shown_pause) is not None and pause.is_active and job.name in self._mirror.dependents:
            yield "scheduling is paused, so the steps after this one wait until it is resumed"


def warn_if_lost(run: Run) -> Iterator[str]:
    if lost := [one.node for one in run.last_attempts() if one.state is ExecutionState.LOST]:
        yield f"the run was lost on {join_names(lost)}, so it may have done its work"


def _still_running(run_id: int) -> RerunError:
    return RerunError("run", f"run {run_id} is already doing this work: wait until it has ended, or end it")
