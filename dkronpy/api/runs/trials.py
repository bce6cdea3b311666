"""POST /v1/trials: runs a definition once, without saving it."""

from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of
from dkronpy.api.base.days import with_days
from dkronpy.api.base.describe import NULLABLE_STRING, JsonObject, array_of, object_of, schema_ref
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.responses import FieldErrorSchema, HttpError, JsonResponse, invalid, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Int64, RunId
from dkronpy.api.base.unknown_names import JOB_RESPONSE_FIELDS
from dkronpy.api.jobs.audit_log import audited_values
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.doors import admit_allowed, door_of
from dkronpy.api.jobs.node_filters import read_node_filter
from dkronpy.api.jobs.placement import Placements, candidates_of, refusal_warnings
from dkronpy.api.runs.trial_inputs import TrialInputs, find_missing_inputs
from dkronpy.client.short_form import MAX_STEPS
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.chain_version import as_first_step
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import IdempotentRequest
from dkronpy.core.model.runs.execution import NodeFilter
from dkronpy.core.model.trigger_requests import parse_trigger, to_trigger
from dkronpy.core.planner.missing_nodes import executor_obstacle
from dkronpy.storage.catalog.ancestors import MAX_ANCESTORS
from dkronpy.storage.catalog.writing import check_startable
from dkronpy.util.plain_text import join_names

_VALUES: Final = {"type": "object", "nullable": True, "description": "Values of the job's parameters."}
_INPUTS_OF: Final = {
    **NULLABLE_STRING,
    "description": "The `run_id` of a run of the job. The trial gets its scheduled time and its parents' results.",
}
_NODES: Final = {
    "oneOf": [{"type": "string", "enum": ["all"]}, {"type": "array", "minItems": 1, "items": {"type": "string"}}],
    "description": "`all` that the job's tags pick, or the names of some, even drained ones. Default: one of them.",
}
_MAX_OTHERS: Final = MAX_ANCESTORS + MAX_STEPS
_WITH_JOBS: Final = {
    **array_of(schema_ref("JobDefinition")),
    "maxItems": _MAX_OTHERS,
    "description": "Its unsaved chain, its parents, and theirs. They don't run, but a job without tags gets theirs.",
}
_OWN_FIELDS: Final = {"with_jobs": _WITH_JOBS, "values": _VALUES, "inputs_of": _INPUTS_OF, "nodes": _NODES}
_BODY: Final = {"allOf": [schema_ref("JobDefinition"), object_of(**_OWN_FIELDS)]}
_TrialBody = Annotated[JsonObject, InBody(_BODY, required=True)]


class TrialSchema(msgspec.Struct, frozen=True):
    """A single run of an unsaved job."""

    job_name: str
    """A temporary name, for the routes that read a run, read an execution or its output, and kill it."""
    group: Int64
    run_id: RunId
    warnings: list[FieldErrorSchema]


class TrialRoutes(ContextResource, tag="jobs"):
    def _replay(self, request: Request, replayed: IdempotentRequest) -> JsonResponse[TrialSchema]:
        return respond(request, TrialSchema(replayed.job, int(replayed.id), replayed.id, []), status=201)

    @route("POST /v1/trials", Permission.EDIT, status=201, errors=[409, 503], replay=_replay)
    async def try_job(self, request: Request, data: _TrialBody) -> JsonResponse[TrialSchema]:
        """Run a job once on one or more of its nodes, without saving it. Your roles must allow you to save it.

        The job needs no schedule. The run has no retries, starts no dependents, notifies nobody, and is not counted. It
        is skipped if the job's `concurrency` or groups would make it wait, and killed after an hour. Its result is
        deleted 10 minutes after its end. Without `inputs_of`, it gets the newest results of its parents."""
        visibility = self._visibility_of(request)
        door = door_of(self._context, request, Dialect.OWN)
        door.other_fields = (*JOB_RESPONSE_FIELDS, *_OWN_FIELDS)
        document = {**data, "schedule": data.get("schedule") or "@manually"}
        nodes = data.get("nodes")
        if nodes and not (data.get("depends_on") or data.get("parent_job")):
            document.setdefault("every_node", True)
        if not isinstance(others := data.get("with_jobs") or [], list) or len(others) > _MAX_OTHERS:
            raise invalid("with_jobs", f"must be a list of at most {_MAX_OTHERS} jobs")
        door.is_trial = True
        plan = admit_allowed(document, door, others)
        job = plan.job
        if job.steps:
            raise invalid("steps", f"a trial runs one step: try one of {join_names(job.steps)}")
        if job.first_step and plan.head is not None:
            job = as_first_step(job, plan.head)
        spec = parse_trigger(
            {"type": "trial", "parameters": data.get("values"), "nodes": None if nodes == "all" else nodes}
        )
        usable = self._context.usable_secrets(request)
        trigger = to_trigger(
            with_days(spec, job, self._now()),
            job.parameters,
            now=self._now(),
            by=author_of(request),
            usable_secrets=usable,
        )
        self._check_can_run(request, job, NodeFilter(ignores_drains=bool(spec.nodes)))
        only = NodeFilter() if nodes == "all" else read_node_filter(self._services, job, spec, ignores_drains=True)
        trigger = msgspec.structs.replace(trigger, only=only)
        trigger = await TrialInputs(self._context).add_to(trigger, job, data.get("inputs_of"), visibility)
        name, run_id = await self._catalog.trials.start(job, trigger, audited_values(job))
        warnings = [*plan.warnings, *find_missing_inputs(job, trigger, visibility)]
        refusing = candidates_of(self._services).for_job(job).refusing if nodes == "all" else ()
        if refusing and (obstacle := executor_obstacle(job, refusing)):
            warnings.append(("nodes", f"some nodes are left out: {obstacle.refusals}"))
        trial = TrialSchema(name, run_id, str(run_id), [FieldErrorSchema(*each) for each in warnings])
        return respond(request, trial, status=201)

    def _check_can_run(self, request: Request, job: Job, only: NodeFilter) -> None:
        check_startable(job)
        if not candidates_of(self._services).for_job(job, only).alive:
            refusals = [message for _, message in refusal_warnings(self._services)(job)]
            reason = Placements(self._services, self._context.scope(request).members).describe(job).reason
            missing = f"no node in service can run it, because {reason}: change the tags, or start such a node"
            raise HttpError(409, refusals[0] if refusals else missing)
