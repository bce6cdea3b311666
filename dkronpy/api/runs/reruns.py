"""The routes that run a job again for the scheduled time of an earlier run."""

from collections.abc import Container, Iterable, Iterator
from typing import Annotated

import msgspec
from aiohttp.web import Request, Response
from msgspec.structs import replace

from dkronpy.api.base.access import author_of, check_environment
from dkronpy.api.base.days import with_days
from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.parameters import InBody, JobName
from dkronpy.api.base.responses import HttpError, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunId, RunSchema, Timestamp, describe_run
from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.api.runs.routes import RunInPath, no_run, parse_run_id
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import IdempotentRequest, TriggerRecord
from dkronpy.core.model.runs.execution import ExecutionState, NodeResult, Reason, TriggerOrigin
from dkronpy.core.model.trigger_requests import RerunSpec, TriggerSpec, to_trigger
from dkronpy.core.planner.chains.graph import find_reachable, find_side_parents, find_steps
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.reruns import NodeChoice, RerunError, RunSeries, build_rerun, choose_nodes, rerun_command
from dkronpy.core.schedule.wording import job_time_formatter
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.writing import check_startable
from dkronpy.util.plain_text import join_names


class RerunSchema(msgspec.Struct, frozen=True):
    """A run that repeats an earlier one."""

    job_name: str
    run: RunSchema | None
    """The new run; null after a dry run."""
    rerun_of: RunId
    scheduled_time: Timestamp
    """The time that it works for."""
    nodes: list[str]
    """Where it runs. Empty: the job's tags pick the nodes."""
    other_nodes: list[str]
    """The nodes whose earlier results still count."""
    dependent_jobs: list[str]
    """The jobs that run after this one."""
    warnings: list[str]


_RerunBody = Annotated[RerunSpec, InBody()]


class RerunRoutes(ContextResource, tag="jobs"):
    @property
    def _reader(self) -> RelatedRunReader:
        return RelatedRunReader(self._context)

    async def _replay(self, request: Request, replayed: IdempotentRequest) -> Response:
        name = replayed.job
        run_id = int(replayed.id)
        if (trigger := self._mirror.triggers.get((name, run_id))) is not None:
            return respond(request, self._describe(request, name, run_id, trigger.value.origin))
        if (run := await self._reader.read_run(name, run_id)) is None or run.origin is None:
            self._context.check_not_moving(run_id, name)
            raise result_gone("its run")
        return respond(request, self._describe(request, name, run_id, run.origin))

    @route("POST /v1/jobs/{job}/runs/{run}/rerun", Permission.RUN, errors=[409, 503, 507], replay=_replay)
    async def rerun(self, request: Request, name: JobName, id: RunInPath, spec: _RerunBody) -> RerunSchema:
        """Run the job again, with the scheduled time, parameters and environment of a run that has ended.

        The job runs as it is defined now, even if it is disabled. Its dependents follow for the same time."""
        return await self._start(request, name, id, spec)

    @route("POST /v1/jobs/{job}/rerun", Permission.RUN, errors=[409, 503, 507], replay=_replay)
    async def rerun_failure(self, request: Request, name: JobName, spec: _RerunBody) -> RerunSchema:
        """Repeat the job's newest run that failed or was missed, and that no rerun or backfill has made up for."""
        return await self._start(request, name, None, spec)

    async def _start(self, request: Request, name: str, id: str | None, spec: RerunSpec) -> RerunSchema:
        while True:
            guard = await self._catalog.requests.guard_reruns()
            stored = self._context.require_job(name)
            check_startable(stored.value)
            try:
                record, warnings = await self._plan(request, stored.value, id, spec)
            except RerunError as error:
                raise HttpError(409, str(error), [(error.field, str(error))]) from None
            if spec.dry_run:
                return self._describe(request, name, None, record.origin, warnings)
            if (run_id := await self._catalog.requests.rerun(name, record, guard)) is not None:
                return self._describe(request, name, run_id, record.origin, warnings)

    async def _plan(
        self, request: Request, job: Job, id: str | None, spec: RerunSpec
    ) -> tuple[TriggerRecord, list[str]]:
        """Return the trigger of the rerun, and warnings. Raises RerunError, HttpError and SpecError."""
        named, run = await self._find_runs(request, job.name, id)
        if run.succeeded and (spec.nodes == "failed" or (spec.nodes is None and not named.succeeded)):
            ended = job_time_formatter(job, self._now())(run.ended_at)
            how = "succeeded" if named.succeeded else "was made up for"
            raise RerunError("nodes", f"this run {how} on {ended}: to repeat it anyway, choose all nodes")
        names = spec.nodes if isinstance(spec.nodes, tuple) else ()
        choice = NodeChoice()
        if names or not (spec.nodes == "all" or run.succeeded):
            unprepared = {node for parent in (run.origin.parents if run.origin else ()) for node in parent.left_out}
            results = [result for result in run.node_results() if result.node not in unprepared]
            if unprepared and not names and results and all(result.success for result in results):
                raise RerunError("run", f"only its parent has failed, on {join_names(sorted(unprepared))}: rerun that")
            choice = choose_nodes(job, results, names, candidates_of(self._services).for_job(job, run.first.only))
        job_of = self._mirror.definitions.get
        side_runs = await self._read_side_runs(run, find_side_parents(job.name, job_of, self._mirror.dependents))
        record = build_rerun(
            run, choice.nodes, side_runs, job_of, self._mirror.chains, now=self._now(), by=author_of(request)
        )
        env = self._validate_env(request, job, run, record.env, spec)
        left_out = (NodeResult(node, False) for parent in record.parents for node in parent.left_out)
        record = replace(record, env=env, kept=(*choice.kept, *left_out), traceparent=traceparent_of(request))
        return record, [*choice.warnings, *self._find_warnings(job, run)]

    async def _find_runs(self, request: Request, name: str, id: str | None) -> tuple[Run, Run]:
        """Return the run that the request means, and the run that did its work last, which may be the same."""
        # Triggers are read first, because they turn into runs meanwhile.
        pending = {
            run_id: one.rerun_of for (job, run_id), one in self._mirror.immediate_triggers.items() if job == name
        }
        named = None
        if id is not None:
            if (name, parse_run_id(id)) in self._mirror.triggers:
                raise _still_running(parse_run_id(id))
            if (named := await self._reader.read_run(name, parse_run_id(id))) is None:
                raise HttpError(404, f"{no_run(name, id)}: if it is no longer kept, a backfill can run its time again")
            if named.first.rerun_of and not named.may_have_run:
                named = await self._reader.read_run(name, named.first.rerun_of) or named
        series = await self._reader.read_series(name, named.run_id if named else 0)
        named = named or self._pick_failure(request, name, series)
        runs = [named, *series.repeats_of(named)]
        originals = {run.first.rerun_of or run.run_id for run in runs}
        waiting = [run_id for run_id, original in pending.items() if original in originals]
        if unfinished := waiting or [run.run_id for run in runs if not run.is_complete]:
            raise _still_running(unfinished[0])
        first = named.first
        if first.count > 1:
            raise RerunError("run", f"{first.count} runs in a row did not start: use {rerun_command(first)}")
        if first.scheduled_time > self._now() and not named.may_have_run:
            raise RerunError("run", f"run {named.run_id} was planned for a time in the future: trigger it again")
        latest = series.latest_of(named)
        if latest.first.reason in (Reason.BLOCKED, Reason.NOT_NEEDED):
            raise RerunError("run", f"this step was not meant to run, because {latest.first.error}: rerun that step")
        return named, latest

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
            check_environment(request, job, env)
            usable = self._context.usable_secrets(request)
        trigger = TriggerSpec(parameters=spec.parameters, env=env)
        return to_trigger(
            with_days(trigger, job, self._now()), job.parameters, now=self._now(), by="", usable_secrets=usable
        ).env

    def _find_warnings(self, job: Job, run: Run) -> Iterator[str]:
        if lost := [one.node for one in run.last_attempts() if one.state is ExecutionState.LOST]:
            yield f"the run was lost on {join_names(lost)}, so it may have done its work"
        parents = () if run.origin is None else run.origin.parents
        if former := [parent.job for parent in parents if parent.return_data and parent.job not in job.parents]:
            yield f"the job no longer runs after {join_names(former)}, so it doesn't get that return data again"
        if run.first.reason == Reason.SHADOW:
            yield "the job was a shadow then, so its old scheduler may have done the work"
        if (pause := self._context.shown_pause) is not None and pause.is_active and job.name in self._mirror.dependents:
            yield "scheduling is paused, so the steps after this one wait until it is resumed"

    def _describe(
        self, request: Request, name: str, run_id: int | None, origin: TriggerOrigin, warnings: Iterable[str] = ()
    ) -> RerunSchema:
        assert origin.chain is not None, "a rerun always has the time that it works for"
        return RerunSchema(
            job_name=name,
            run=None if run_id is None else describe_run(run_id),
            rerun_of=str(origin.rerun_of),
            scheduled_time=format_rfc3339(origin.chain.past_time),
            nodes=list(origin.nodes),
            other_nodes=sorted(result.node for result in origin.kept),
            dependent_jobs=sorted(filter(self._visibility_of(request).sees, self._mirror.dependents.get(name, ()))),
            warnings=list(warnings),
        )


def _still_running(run_id: int) -> RerunError:
    return RerunError("run", f"run {run_id} is already doing this work: wait until it has ended, or end it")
