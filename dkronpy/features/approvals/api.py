"""The routes that list the runs which wait for approval, and approve or reject one."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request
from pydantic import Field

from dkronpy.api.base.access import FORBIDDEN_HEADERS, RUN_PATH, author_of, caller
from dkronpy.api.base.parameters import InBody, JobName
from dkronpy.api.base.query import OptionalText
from dkronpy.api.base.responses import CountedList, HttpError, JsonResponse, respond, respond_counted
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunId, Timestamp
from dkronpy.api.jobs.node_filters import NodeFilterSchema, describe_node_filter
from dkronpy.api.runs.routes import RunInPath, parse_run_id
from dkronpy.core.model.auth.audit import MAX_DETAIL_CHARS
from dkronpy.core.model.auth.chain_rights import list_approving_roles, may_approve
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import ApprovalAnswer
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ParentRun, Trigger, TriggerOrigin
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Text
from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.approvals.store import ANSWERS, AnswerWriter
from dkronpy.storage.catalog.chain_runs import list_open_runs
from dkronpy.util.plain_text import join_names

ANSWER_TIMEOUT_SECONDS: Final = 5.0
"""If the leader takes longer to apply an answer, the response is 202."""


class AnswerSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """The answer to a run that waits for approval."""

    comment: Annotated[Text, Field(max_length=MAX_DETAIL_CHARS)] = ""
    """Why you approve or reject it, for the run's record and the audit log."""


_AnswerBody = Annotated[AnswerSpec, InBody()]


class ApprovalParentSchema(msgspec.Struct, frozen=True):
    """What a parent's run hands on to a run that waits for approval."""

    job: str
    run_id: RunId
    status: str
    parameters: dict[str, str] | None
    """Null if you may not see the parent's output."""
    return_data: dict[str, msgspec.Raw] | None
    """The data of each node that has returned any. Null if you may not see the parent's output."""


class ApprovalStepSchema(msgspec.Struct, frozen=True):
    """What an earlier step of the chain has returned."""

    job: str
    return_data: dict[str, msgspec.Raw] | None
    """The data of each node that has returned any. Null if you may not see the step's output."""


class ApprovalSchema(msgspec.Struct, frozen=True):
    """A run that waits for approval, and what it would run with."""

    job_name: str
    run_id: RunId
    role: str
    """Its holders may answer, and so may administrators. If a step has got another role since its chain began, both
    are joined by `and`."""
    may_answer: bool
    """Whether you may."""
    scheduled_time: Timestamp
    expires_at: Timestamp
    """When the run is missed if nobody has answered."""
    trigger: Trigger
    triggered_by: str
    trigger_description: str
    env: dict[str, str]
    """Its parameters, and the variables of its trigger or schedule."""
    only: NodeFilterSchema | None
    parents: list[ApprovalParentSchema]
    earlier_steps: list[ApprovalStepSchema]
    """What the steps of its chain before the parents have returned."""


@dataclass(eq=False, repr=False)
class ApprovalRoutes(ContextResource, tag="jobs"):
    _writer: AnswerWriter

    @route("GET /v1/approvals", Permission.VIEW)
    async def approvals(self, request: Request, job: OptionalText) -> CountedList[ApprovalSchema]:
        """The runs that wait for approval, the oldest first.

        job: Only of this job, or of this chain and its steps."""
        named = self._mirror.definitions.get(job or "", Job(""))
        names = (job, *self._mirror.chains.get(job or "", ()), named.chain if named.first_step else job)
        runs = (run for run in self._visibility_of(request).in_flight() if job is None or run.job in names)
        waiting = [(found, run) for run in runs if (found := self._job_if_open(run))]
        waiting.sort(key=lambda pair: pair[1].decided)
        return await respond_counted(request, waiting, lambda pair: self._describe(request, *pair), total=len(waiting))

    @route(f"GET {RUN_PATH}/approval", Permission.VIEW, errors=[409])
    async def approval(self, request: Request, name: JobName, id: RunInPath) -> ApprovalSchema:
        """A run that waits for approval, with its parameters and its parents' data.

        409: The run doesn't wait for approval."""
        return self._describe(request, *await self._require_open(request, name, parse_run_id(id)))

    @route(f"POST {RUN_PATH}/approve", Permission.VIEW, errors=[409, 503, 507])
    async def approve(
        self, request: Request, name: JobName, id: RunInPath, spec: _AnswerBody
    ) -> JsonResponse[ApprovalSchema]:
        """Let a run start that waits for approval. You need the role in the job's `approval`, or be an administrator.

        200: What you have approved.
        202: Your answer is stored, but no leader has applied it yet.
        409: The run doesn't wait for approval."""
        return await self._answer(request, name, parse_run_id(id), spec.comment, approves=True)

    @route(f"POST {RUN_PATH}/reject", Permission.VIEW, errors=[409, 503, 507])
    async def reject(
        self, request: Request, name: JobName, id: RunInPath, spec: _AnswerBody
    ) -> JsonResponse[ApprovalSchema]:
        """Skip a run that waits for approval. You need the role in the job's `approval`, or be an administrator.

        200: What you have rejected.
        202: Your answer is stored, but no leader has applied it yet.
        409: The run doesn't wait for approval."""
        return await self._answer(request, name, parse_run_id(id), spec.comment, approves=False)

    async def _answer(
        self, request: Request, name: str, run_id: int, comment: str, *, approves: bool
    ) -> JsonResponse[ApprovalSchema]:
        mirror = self._mirror
        while True:
            job, run = await self._require_open(request, name, run_id)
            body = self._describe(request, job, run)
            if not body.may_answer:
                problem = f"you need the role {body.role!r} for job {name!r}: GET /v1/whoami lists your roles"
                raise HttpError(403, problem, headers=FORBIDDEN_HEADERS)
            assert run.approval is not None, "the run waits for one"
            answer = ApprovalAnswer(approves, run.approval.revision, self._now(), author_of(request), comment)
            name, run_id = run.job, run.run_id
            if await self._writer.put(mirror.jobs[name], run_id, mirror.run_records[name, run_id], answer):
                break
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_SECONDS):
                await mirror.wait_until_absent(ANSWERS, (name, run_id))
        except TimeoutError:
            return respond(request, body, status=202)
        for result in await self._executions.of_run(name, run_id):
            if result.approval is not None and not result.approval.at:
                raise HttpError(409, f"your answer came too late, because {explain_reason(result)}")
        return respond(request, body)

    async def _require_open(self, request: Request, name: str, run_id: int) -> tuple[Job, Execution]:
        """Return a run that can be answered now, and its job. The run of a chain stands for its step that waits, and
        that of a step for its chain. Raises HttpError 404 or 409."""
        named = self._context.require_job(name).value
        await self._catalog.requests.wait_for_run(name, run_id)
        keys = [ExecutionKey(each, run_id, 0, "") for each in (name, named.chain)]
        runs = [stored.value for key in keys if (stored := self._mirror.executions.get(key.job, {}).get(key))]
        runs += [
            run.first
            for each in list_open_runs(self._mirror, name)
            if each.key[1] == run_id
            for run in each.runs.values()
        ]
        visible = (run for run in runs if self._visibility_of(request).sees(run.job))
        waiting = [(job, run) for run in visible if (job := self._job_if_open(run))]
        if len(waiting) > 1:
            raise HttpError(
                409, f"several steps wait: answer for each of {join_names([job.name for job, _ in waiting])}"
            )
        if waiting:
            return waiting[0]
        fix = "it has been answered, has ended or is not due yet; dkron job approvals lists those that wait"
        raise HttpError(409, f"run {run_id} of job {name!r} doesn't wait for approval: {fix}")

    def _job_if_open(self, run: Execution) -> Job | None:
        """Return the run's job if the run can be answered. The leader may have yet to end a run that can't."""
        job = self._mirror.definitions.get(run.job)
        if job is None or run.approval is None or not run.awaits_approval:
            return None
        if run.approval.revision != job.revision:
            return None
        is_answered = self._mirror.get(ANSWERS, (run.job, run.run_id)) is not None
        return None if is_answered or run.deadline <= self._now() else job

    def _describe(self, request: Request, job: Job, run: Execution) -> ApprovalSchema:
        roles = list_approving_roles(job, run)
        for chain in list_open_runs(self._mirror, run.shared.chain) if run.shared else ():
            run = chain.with_earlier_data(run) if run.shared and chain.key[1] == run.shared.run_id else run
        origin = run.origin or TriggerOrigin()
        visibility = self._visibility_of(request)
        earlier: Mapping[str, Mapping[str, str]] = {} if run.shared is None else run.shared.data
        hidden = visibility.with_hidden_output((*earlier, *(parent.job for parent in origin.parents)))
        return ApprovalSchema(
            job_name=job.name,
            run_id=str(run.run_id),
            role=" and ".join(roles),
            may_answer=bool(roles) and all(may_approve(caller(request).access, job, role) for role in roles),
            scheduled_time=format_rfc3339(run.scheduled_time),
            expires_at=format_rfc3339(run.deadline),
            trigger=run.trigger,
            triggered_by=origin.by,
            trigger_description=origin.description,
            env=run.env,
            only=describe_node_filter(run.only),
            parents=[_describe_parent(parent, is_hidden=parent.job in hidden) for parent in origin.parents],
            earlier_steps=[
                ApprovalStepSchema(name, None if name in hidden else _as_json(data))
                for name, data in earlier.items()
                if visibility.sees(name)
            ],
        )


def _as_json(data: Mapping[str, str]) -> dict[str, msgspec.Raw]:
    return {node: msgspec.Raw(text) for node, text in data.items()}


def _describe_parent(run: ParentRun, *, is_hidden: bool) -> ApprovalParentSchema:
    if is_hidden:
        return ApprovalParentSchema(run.job, str(run.run_id), run.status, None, None)
    return ApprovalParentSchema(run.job, str(run.run_id), run.status, run.parameters, _as_json(run.return_data))
