"""The routes that run a job again for the scheduled time of an earlier run."""

from collections.abc import Iterable
from typing import Annotated

import msgspec
from aiohttp.web import Request, Response

from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.parameters import InBody, JobName
from dkronpy.api.base.responses import HttpError, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunId, RunSchema, Timestamp, describe_run
from dkronpy.api.runs.chain_rerun_planner import ChainRerunPlanner
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.api.runs.rerun_planner import RerunPlanner
from dkronpy.api.runs.routes import RunInPath
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import IdempotentRequest
from dkronpy.core.model.runs.execution import ChainStart, Execution, TriggerOrigin
from dkronpy.core.model.trigger_requests import RerunSpec
from dkronpy.core.planner.chains.chain_run import begin_record
from dkronpy.core.related_runs.reruns import RerunError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.versions import find_head
from dkronpy.storage.catalog.writing import check_startable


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
    async def _replay(self, request: Request, replayed: IdempotentRequest) -> Response:
        name = replayed.job
        run_id = int(replayed.id)
        if (trigger := self._mirror.triggers.get((name, run_id))) is not None:
            return respond(request, self._describe(request, name, run_id, trigger.value.origin))
        if (run := await RelatedRunReader(self._context).read_run(name, run_id)) is None or run.origin is None:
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
            head = stored.value if stored.value.steps else find_head(self._mirror, stored.value)
            planner = RerunPlanner(self._context) if head is None else ChainRerunPlanner(self._context, head)
            try:
                record, warnings, handlers = await planner.plan(request, stored.value, id, spec)
            except RerunError as error:
                raise HttpError(409, str(error), [(error.field, str(error))]) from None
            job = head.name if head else name
            if spec.dry_run:
                return self._describe(request, job, None, record.origin, warnings, handlers)
            if (run_id := await self._catalog.requests.rerun(job, record, guard)) is not None:
                return self._describe(request, job, run_id, record.origin, warnings, handlers)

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
