"""The routes that run a job again for the scheduled time of an earlier run."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Annotated

import msgspec
from aiohttp.web import Request, Response
from msgspec.structs import replace

from dkronpy.api.base.access import author_of, check_environment, forbidden
from dkronpy.api.base.days import with_days
from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.parameters import InBody, JobName
from dkronpy.api.base.responses import HttpError, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunId, RunSchema, Timestamp, describe_run
from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.api.runs.former_chain_runs import read_former_try
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.api.runs.routes import RunInPath, no_run, parse_run_id
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import IdempotentRequest, TriggerRecord
from dkronpy.core.model.runs.execution import NO_CHAIN, ChainStart, Execution, ExecutionState, Reason, TriggerOrigin
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.model.trigger_requests import RerunSpec, TriggerSpec, to_trigger
from dkronpy.core.planner.chains.chain_run import begin_record
from dkronpy.core.planner.chains.graph import find_reachable, find_side_parents, find_steps
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.chain_reruns import ChainRerun, ChainTry
from dkronpy.core.related_runs.reruns import NodeChoice, RerunError, RunSeries, build_rerun, choose_nodes, rerun_command
from dkronpy.core.schedule.wording import job_time_formatter
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.versions import find_head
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
    kept_steps: list[str]
    """The steps of a chain whose earlier runs still count."""
    repeated_steps: list[str]
    """The steps that get a new run. `nodes` and `other_nodes` are about the first of them."""
    handlers_run: list[str]
    """The steps with `on` that had run."""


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

        The job runs as it is defined now, even if it is disabled. Its dependents follow for the same time. A chain
        keeps the steps that have succeeded and follow nothing that is repeated. The rerun of a step is one of its
        chain, which repeats that step in any case."""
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
                head = stored.value if stored.value.steps else find_head(self._mirror, stored.value)
                if head is None:
                    (record, warnings), handlers = await self._plan(request, stored.value, id, spec), ()
                else:
                    record, warnings, handlers = await self._plan_chain(request, head, name, id, spec)
            except RerunError as error:
                raise HttpError(409, str(error), [(error.field, str(error))]) from None
            job = head.name if head else name
            if spec.dry_run:
                return self._describe(request, job, None, record.origin, warnings, handlers)
            if (run_id := await self._catalog.requests.rerun(job, record, guard)) is not None:
                return self._describe(request, job, run_id, record.origin, warnings, handlers)

    async def _plan_chain(
        self, request: Request, head: Job, name: str, id: str | None, spec: RerunSpec
    ) -> tuple[TriggerRecord, list[str], Sequence[str]]:
        """Like `_plan`, for a chain or its step `name`. Also return the handlers that had run."""
        named, last = await self._find_tries(request, head, name, id)
        jobs, run, step = self._mirror.definitions, Run([last.head]), "" if name == head.name else name
        if step and (step not in head.steps or step not in {each.job for each in last.steps or head.version}):
            raise RerunError(
                "run", f"this run and the chain don't both have the step {step}: rerun {head.name} instead"
            )
        if run.succeeded:
            self._check_repeatable(head, named, run, spec)
        candidates = candidates_of(self._services)
        first = (last.head.start.first or head.steps[0]) if run.succeeded else ""
        only = last.head.only
        rerun = ChainRerun(
            head,
            jobs,
            last,
            step or first,
            spec.nodes,
            lambda job: candidates.for_job(job, None if only and job.name in only.exempt else only),
        )
        start, warnings = rerun.plan()
        repeated = [head.version[position].job for position in sorted(rerun.list_repeated())]
        if not repeated:
            raise RerunError(
                "run", f"the steps that had failed are no longer part of {head.name}: name a step to repeat"
            )
        allowed = find_steps(name, self._mirror.dependents) if step else {*repeated}
        if others := [
            each
            for each in repeated
            if each not in allowed and not self._visibility_of(request).allows(Permission.RUN, each)
        ]:
            raise forbidden(Permission.RUN, others[0] if self._visibility_of(request).sees(others[0]) else head.name)
        if not run.is_complete:
            if executing := [each for each, it in last.runs.items() if it.placeholder is None and not it.is_complete]:
                raise RerunError("run", f"{join_names(executing)} is still running: wait until it has ended, or end it")
            ended = len(last.list_statuses()) + len(last.head.steps.left_out if last.head.steps else ())
            start = replace(start, replaces=(run.run_id, ended))
            warnings.append(f"this ends the open run {run.run_id}, without its handlers, and withdraws its approvals")
        after = {each for job in (head.name, *repeated) for each in self._mirror.dependents.get(job, ())} - {
            *head.steps
        }
        needed = {
            each
            for job in after
            for each in (*jobs[job].parents, *find_side_parents(job, jobs.get, self._mirror.dependents))
        }
        side_runs = await self._read_side_runs(run, needed - {head.name, *repeated})
        record = build_rerun(run, (), side_runs, jobs.get, now=self._now(), by=author_of(request))
        env = self._validate_env(request, jobs[start.first] if start.first else head, run, record.env, spec)
        chain = replace(record.chain or NO_CHAIN, start=replace(start, named=step))
        for each in (last.runs[job] for job in repeated if job in last.runs):
            warnings += (f"{each.job}: {warning}" for warning in _warn_if_lost(each))
        if last.head.reason == Reason.UNKNOWN_OUTCOME:
            warnings.append("the run may have gone on after the backup, so these steps may have done their work")
        return (
            replace(record, env=env, chain=chain, traceparent=traceparent_of(request)),
            warnings,
            last.list_handlers_run(),
        )

    async def _find_tries(self, request: Request, head: Job, name: str, id: str | None) -> tuple[Run, ChainTry]:
        """Return the run that the request means, and the newest try of the chain's run to which that belongs."""
        pending = self._list_pending(head.name)
        tries = ChainTryReader(self._context)
        named = await self._read_named(name, id) if id is not None else await self._find_failed_try(request, head, name)
        own, former = named, None
        if named.job != head.name:
            shared = named.first.shared
            own = await self._reader.read_run(head.name, shared.run_id) if shared and shared.run_id else None
        if own is None:
            if (former := await read_former_try(self._reader, head, named.job, named.run_id)) is None:
                raise HttpError(
                    404, f"the history no longer has that run of {head.name}: a backfill can run its time again"
                )
            own = Run([former.head])
        series = await self._reader.read_series(head.name, own.run_id)
        latest = series.latest_of(own)
        may_replace = latest.run_id if latest.first.steps is not None else 0
        self._check_ended([own, *series.repeats_of(own)], pending, besides=may_replace)
        return named, former if former is not None and latest is own else await tries.read_newest(latest.first)

    async def _find_failed_try(self, request: Request, head: Job, name: str) -> Run:
        """A step's own failure stands for a run that is still open, or from before the chain had runs of its own."""
        series = await self._reader.read_series(name, 0)
        if name == head.name and (failure := series.newest_open_failure()) is not None:
            return failure
        for step in head.steps if name == head.name else ():
            state = state_of(self._mirror, step)
            has_failed = state.status in (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED)
            if has_failed and (run := await self._reader.read_run(step, state.status_run_id)) is not None:
                shared = run.first.shared
                if shared is None or not shared.run_id or (head.name, shared.run_id) in self._mirror.run_records:
                    return run
        return self._pick_failure(request, name, series)

    def _check_repeatable(self, job: Job, named: Run, run: Run, spec: RerunSpec) -> None:
        """Raise RerunError unless the user means to repeat a `run` that has succeeded."""
        if spec.nodes == "failed" or (spec.nodes is None and not named.succeeded):
            ended = job_time_formatter(job, self._now())(run.ended_at)
            how = "succeeded" if named.succeeded else "was made up for"
            raise RerunError("nodes", f"this run {how} on {ended}: to repeat it anyway, choose all nodes")

    async def _plan(
        self, request: Request, job: Job, id: str | None, spec: RerunSpec
    ) -> tuple[TriggerRecord, list[str]]:
        """Return the trigger of the rerun, and warnings. Raises RerunError, HttpError and SpecError."""
        named, run = await self._find_runs(request, job.name, id)
        if run.succeeded:
            self._check_repeatable(job, named, run, spec)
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
        record = build_rerun(run, choice.nodes, side_runs, job_of, now=self._now(), by=author_of(request))
        env = self._validate_env(request, job, run, record.env, spec)
        left_out = (NodeResult(node, False) for parent in record.parents for node in parent.left_out)
        record = replace(record, env=env, kept=(*choice.kept, *left_out), traceparent=traceparent_of(request))
        return record, [*choice.warnings, *self._find_warnings(job, run)]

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
        yield from _warn_if_lost(run)
        parents = () if run.origin is None else run.origin.parents
        if former := [parent.job for parent in parents if parent.return_data and parent.job not in job.parents]:
            yield f"the job no longer runs after {join_names(former)}, so it doesn't get that return data again"
        if run.first.reason == Reason.SHADOW:
            yield "the job was a shadow then, so its old scheduler may have done the work"
        if (pause := self._context.shown_pause) is not None and pause.is_active and job.name in self._mirror.dependents:
            yield "scheduling is paused, so the steps after this one wait until it is resumed"

    def _describe(
        self,
        request: Request,
        name: str,
        run_id: int | None,
        origin: TriggerOrigin,
        warnings: Iterable[str] = (),
        handlers: Iterable[str] = (),
    ) -> RerunSchema:
        assert origin.chain is not None, "a rerun always has the time that it works for"
        sees = self._visibility_of(request).sees
        start, head = origin.chain.start or ChainStart(), self._mirror.definitions.get(name) or Job(name)
        record = begin_record(head, Execution(name, 0, origin=origin))
        repeated = [step.job for at, step in enumerate(record.steps) if at not in (*record.kept, *record.left_out)]
        choice = start.nodes.get(start.named or "".join(repeated[:1])) or origin
        return RerunSchema(
            job_name=start.named or name,
            run=None if run_id is None else describe_run(run_id),
            rerun_of=str(origin.rerun_of),
            scheduled_time=format_rfc3339(origin.chain.past_time),
            nodes=list(choice.nodes),
            other_nodes=sorted(result.node for result in choice.kept),
            dependent_jobs=sorted(filter(sees, self._mirror.dependents.get(start.named or name, ()))),
            warnings=list(warnings),
            kept_steps=[*filter(sees, (record.steps[at].job for at in record.kept))],
            repeated_steps=[*filter(sees, repeated)],
            handlers_run=[*filter(sees, handlers)],
        )


def _warn_if_lost(run: Run) -> Iterator[str]:
    if lost := [one.node for one in run.last_attempts() if one.state is ExecutionState.LOST]:
        yield f"the run was lost on {join_names(lost)}, so it may have done its work"


def _still_running(run_id: int) -> RerunError:
    return RerunError("run", f"run {run_id} is already doing this work: wait until it has ended, or end it")
