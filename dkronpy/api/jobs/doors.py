"""Admits the jobs of a request with the rights of its caller."""

from collections.abc import Sequence

from aiohttp.web import Request

from dkronpy.api.base.access import raise_refusals
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.unknown_names import JOB_RESPONSE_FIELDS
from dkronpy.api.jobs.admission import AdmittedJobs, Door, admit, admit_one
from dkronpy.api.jobs.apply_plan import JobPlan
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.values.fields import SpecError
from dkronpy.util.time_slices import TimeSlicer


def door_of(context: ApiContext, request: Request, dialect: Dialect, permission: Permission = Permission.EDIT) -> Door:
    """`permission` is as for `ApiContext.usable_secrets`."""
    visibility = context.visibility(request)
    known, refusals = context.known_names(request, permission), context.scope_of(visibility).refusals
    return Door(dialect, known, context.services.now(), visibility, refusals, other_fields=JOB_RESPONSE_FIELDS)


def admit_allowed(document: object, door: Door, others: Sequence[object] = ()) -> JobPlan:
    """Raises SpecError, or HttpError 403."""
    plan = admit_one(document, door, others)
    raise_refusals(plan.refusals)
    return plan


async def admit_all(documents: Sequence[object], door: Door) -> AdmittedJobs:
    """Raises SpecError. The plans may still have `refusals`."""
    admission = await TimeSlicer().run(admit(documents, door))
    if admission.errors:
        raise SpecError(admission.problems)
    return admission
