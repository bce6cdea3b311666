"""GET /v1/jobs/{job}/runs/{run}/chain: one run of a chain, from any of its steps."""

from collections.abc import Container, Mapping

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import CHAIN_PATH
from dkronpy.api.base.parameters import JobName
from dkronpy.api.base.responses import no_job
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import ExecutionSchema, RunId, Timestamp, time_or_null
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.runs.executions import MAX_RUN_ID, LastLineFlag, allows_run, describe_with_output
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.api.runs.routes import RunInPath, no_run, parse_run_id
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.dependency import ParentOutcome
from dkronpy.core.model.runs.execution import ExecutionKey, ParentStatus
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.related_runs.chain_progress import ChainState, StepProgress, StepRun, StepState, chain_state
from dkronpy.core.related_runs.recorded_steps import without_heads
from dkronpy.util.plain_text import join_names


class ChainRunSchema(msgspec.Struct, frozen=True):
    """A run of a step."""

    run_id: RunId
    state: StepState
    started_at: Timestamp | None
    finished_at: Timestamp | None
    executions: list[ExecutionSchema]
    """Sorted by attempt and node. Their `output` is empty."""


class ChainStepSchema(msgspec.Struct, frozen=True):
    """A job's part in one run of a chain."""

    job_name: str
    chain: str
    """The chain in whose run it is a step; else empty."""
    parents: dict[str, ParentOutcome]
    """The steps that it runs after, and how each must end."""
    state: StepState
    """`blocked`: an earlier step failed or was skipped. `not_needed`: its condition was not met, although nothing went
    wrong. `waiting_for_parent`: it needs a run of a job outside this chain. `unknown`: the history lacks its run."""
    detail: str
    """Why it has not run, or has done nothing, in words; else empty."""
    blocked_by: list[str]
    """The failed or skipped steps that keep it from running."""
    waiting_for: list[str]
    """The parents whose runs it lacks."""
    runs: list[ChainRunSchema]
    """The runs that count, the newest first. A job with `require: any` can have several."""
    earlier_runs: list[ChainRunSchema]
    """The runs that don't count, because this step or one before it ran again, and reruns that were skipped."""


class ChainTrySchema(msgspec.Struct, frozen=True):
    """The run of a job that has `steps`."""

    job_name: str
    runs: list[ChainRunSchema]
    """Its tries, the one that counts first. Each has one execution, with the outcome."""


class ChainSchema(msgspec.Struct, frozen=True):
    """One run of a chain."""

    state: ChainState
    """`waiting`: a step needs a run of a job outside this chain. `incomplete`: no step failed, but one is skipped,
    blocked or unknown. A later step that is disabled, a shadow or excluded by a calendar does not count."""
    ended: bool
    """Whether nothing more will run, unless somebody runs a step again."""
    steps: list[ChainStepSchema]
    """Each step comes after its parents."""
    truncated: bool
    """Whether steps or reruns may be missing, because there are too many steps or newer runs to search."""
    chains: list[ChainTrySchema]
    """The chains whose steps these are. One that has not begun is also among the `steps`."""


class ChainRoutes(ContextResource, tag="executions"):
    @route(f"GET {CHAIN_PATH}", Permission.VIEW, errors=[503])
    async def get_chain(self, request: Request, name: JobName, id: RunInPath, last_line: LastLineFlag) -> ChainSchema:
        """The chain to which a run belongs: the runs that led to it, and all steps that follow from those.

        Steps that the caller may not see are left out, and only count through their chain. The search covers
        up to 1,000 steps and their newest 20,000 executions."""
        run_id = parse_run_id(id)
        if not await allows_run(self._context, request, Permission.VIEW, name, run_id):
            raise no_job(name)
        chain = await RelatedRunReader(self._context).read_chain(name, run_id)
        self._context.check_not_moving(run_id, name, *(() if chain is None else chain.steps))
        if chain is None:
            self._context.require_job(name)
            raise no_run(name, id)
        visibility = self._visibility_of(request)
        steps = [step for step in chain.steps.values() if await self._may_see(request, step)]
        executions = [each for step in steps for run in (*step.runs, *step.earlier_runs) for each in run.executions]
        described = await describe_with_output(self._context, request, executions, 0, last_line)
        by_key = {execution.key: item for execution, item in zip(executions, described, strict=True)}
        state = chain_state(steps)
        ended = state not in (ChainState.RUNNING, ChainState.WAITING)
        shown = without_heads(steps)
        names = {step.job for step in shown}
        schemas = [_describe(step, names, visibility, by_key) for step in shown]
        heads = [
            ChainTrySchema(step.job, [_describe_run(run, by_key) for run in (*step.runs, *step.earlier_runs)])
            for step in steps
            if step.record or step.job in self._mirror.chains
        ]
        return ChainSchema(state, ended, schemas, chain.is_truncated, heads)

    async def _may_see(self, request: Request, step: StepProgress) -> bool:
        run_id = min((run.run_id for run in (*step.runs, *step.earlier_runs)), default=MAX_RUN_ID)
        return await allows_run(self._context, request, Permission.VIEW, step.job, run_id)


def _describe(
    step: StepProgress,
    visible_steps: Container[str],
    visibility: Visibility,
    executions: Mapping[ExecutionKey, ExecutionSchema],
) -> ChainStepSchema:
    causes = [name for name in step.causes if visibility.sees_parent(step.job, name)]
    is_blocked = step.state is StepState.BLOCKED
    return ChainStepSchema(
        job_name=step.job,
        chain=step.chain,
        parents={parent.job: parent.on for parent in step.parents if parent.job in visible_steps},
        state=step.state,
        detail=_explain(step, join_names(causes) if causes else "a job that your roles don't show"),
        blocked_by=causes if is_blocked else [],
        waiting_for=[] if is_blocked else causes,
        runs=[_describe_run(run, executions) for run in step.runs],
        earlier_runs=[_describe_run(run, executions) for run in step.earlier_runs],
    )


def _explain(step: StepProgress, causes: str) -> str:
    last = step.runs[0].executions[-1] if step.runs and step.runs[0].executions else None
    match step.state:
        case StepState.NOT_NEEDED if last is not None:
            return last.error or explain_reason(last)
        case StepState.SUCCESS if step.runs and step.runs[0].status is ParentStatus.NOTHING_TO_DO:
            return "it had nothing to do"
        case StepState.BLOCKED:
            return f"{causes} did not succeed"
        case StepState.WAITING if step.causes:
            return f"it runs after {causes}"
        case StepState.WAITING_FOR_PARENT:
            return f"it also needs a run of {causes}"
        case StepState.SKIPPED if step.causes:
            return f"it also needed a run of {causes}, and none came in time"
        case StepState.NOT_NEEDED:
            return "its condition was not met"
        case StepState.ADDED_LATER:
            return "it was added or brought back after this run"
        case StepState.UNKNOWN:
            return "it did not run for this chain, or its run is no longer kept"
        case _:
            return ""


def _describe_run(run: StepRun, executions: Mapping[ExecutionKey, ExecutionSchema]) -> ChainRunSchema:
    has_ended = run.executions and all(execution.state.is_final for execution in run.executions)
    return ChainRunSchema(
        run_id=str(run.run_id),
        state=run.state,
        started_at=time_or_null(min((each.started for each in run.executions if each.started), default=None)),
        finished_at=time_or_null(run.ended_at if has_ended else None),
        executions=[executions[key] for key in sorted(execution.key for execution in run.executions)],
    )
