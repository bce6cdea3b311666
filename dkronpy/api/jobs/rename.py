"""POST /v1/jobs/{job}/rename: checks a rename, and waits until the leader has carried it out."""

import asyncio
import dataclasses
from collections.abc import Container, Iterator, Mapping
from contextlib import suppress
from itertools import chain
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of, raise_refusals
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.known_names import ALL_NAMES, graph_of
from dkronpy.api.base.parameters import InBody, JobName
from dkronpy.api.base.responses import HttpError, no_job, retry_later
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.jobs.apply_plan import after_renames
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.graph_checks import JobGraph, find_lost_variables
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.parent_variables import variable_name
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Name, parse_document
from dkronpy.storage.catalog.writing import JobError

WAIT_SECONDS: Final = 10.0
"""How long a request waits for an earlier rename or a deleted job to free the names, and then for the leader."""


class RenameSpec(Document, frozen=True):
    name: Name
    """The job's new name."""


class RenamedSchema(msgspec.Struct, frozen=True):
    """A job that has been renamed."""

    name: str
    previous_name: str
    notices: list[str]
    """What the new name changes, and what has to be adapted to it."""


class RenameRoutes(ContextResource, tag="jobs"):
    @route("POST /v1/jobs/{job}/rename", Permission.EDIT, errors=[409, 503, 507])
    async def rename_job(
        self, request: Request, name: JobName, body: Annotated[RenameSpec, InBody(required=True)]
    ) -> RenamedSchema:
        """Rename a job, with its history, dependents and silences. Its runs in flight continue. The steps of a chain
        follow it.

        Your roles must allow you to write the job under both names, and to edit its dependents. The request waits up to
        10 seconds. If it then responds with 503, the rename still takes place."""
        steps = [step for step in self._context.require_job(name).value.steps if step.startswith(f"{name}-")]
        new_names = {name: body.name} | {step: body.name + step.removeprefix(name) for step in steps}
        if steps:
            _check_variables(graph_of(self._mirror), new_names, (), self._visibility_of(request))
        for old, new in new_names.items() if steps else ():
            check_rename(self._context, request, old, parse_document(RenameSpec, {"name": new}).name, ALL_NAMES)
        notices: list[str] = []
        for old, new in new_names.items():
            notices += await rename_job(self._context, request, old, new, ALL_NAMES if steps else ())
        return RenamedSchema(body.name, name, [*dict.fromkeys(notices)])


def check_rename(context: ApiContext, request: Request, old: str, new: str, rewritten: Container[str]) -> list[str]:
    """Return the notices about a rename, or raise HttpError or JobError if it is impossible. The limits of roles are
    not checked for a caller who may only read. The request also writes the `rewritten` jobs, and has checked them."""
    services = context.services
    visibility = context.visibility(request)
    if old not in visibility.jobs:
        raise no_job(old)
    job = visibility.jobs[old].value
    rename = Rename(old, new, job.created)
    renamed = rename.job(job)
    access = visibility.access
    if access.allows(Permission.EDIT):
        raise_refusals(context.scope_of(visibility).refusals(job, renamed))
        if access.allows(Permission.OUTPUT, new, renamed) and not access.allows(Permission.OUTPUT, old, job):
            raise_refusals([("name", f"would show you output of {old!r} that your roles hide: ask an administrator")])
        if not all(visibility.allows(Permission.EDIT, name) for name in services.mirror.dependents.get(old, ())):
            raise_refusals([("name", f"{old!r} is the parent of jobs that you may not edit: ask an administrator")])
    services.catalog.renames.check(rename)
    _check_variables(graph_of(services.mirror), {old: new}, rewritten, visibility)
    return list(_find_notices(context, request, job, renamed))


def _check_variables(
    before: JobGraph, new_names: Mapping[str, str], rewritten: Container[str], visibility: Visibility
) -> None:
    """Raise JobError if another job uses a variable that has an old name in it."""
    others = [
        before.stored[name]
        for name in sorted({*chain(*(before.concerned_by(before.stored[old]) for old in new_names))})
    ]
    jobs = (after_renames(job, new_names) for job in (*map(before.stored.__getitem__, new_names), *others))
    after = dataclasses.replace(before, written={job.name: job for job in jobs})
    for other in (each for each in others if each.name not in rewritten):
        if lost := find_lost_variables(before, after, other, after_renames(other, new_names)):
            user = other.name if visibility.sees(other.name) else "a job that your roles don't show"
            fix = "change both jobs in one file, with renamed_from, and apply that"
            raise JobError("name", f"{user} uses the variable ${lost[0]}, which has the old name in it: {fix}")


async def rename_job(
    context: ApiContext, request: Request, old: str, new: str, rewritten: Container[str] = ()
) -> list[str]:
    """Rename a job and return the notices. Raises what `check_rename` raises, and StoreError."""
    mirror = context.services.mirror
    renames = context.services.catalog.renames
    with suppress(TimeoutError):  # The check says what the request has waited for.
        async with asyncio.timeout(WAIT_SECONDS):
            for id, earlier in mirror.renames_in(RenameStage.RECORDS, RenameStage.HISTORY).items():
                if earlier.involves(old, new):
                    await renames.wait_until_ended(id)
            if new not in mirror.jobs:
                await mirror.wait_until_absent(mirror.keys.state, new)
    notices = check_rename(context, request, old, new, rewritten)
    id = await renames.request(Rename(old, new, mirror.jobs[old].value.created), by=author_of(request))
    try:
        await asyncio.wait_for(renames.wait_until_ended(id), WAIT_SECONDS)
    except TimeoutError:
        if mirror.renames[id].value.stage in (RenameStage.REQUESTED, RenameStage.RECORDS):
            raise retry_later(f"the request is stored, and {old!r} is renamed as soon as a leader is ready") from None
        notices.append("its older runs are still moving to the new name")
    if refusal := mirror.renames[id].value.refusal:
        raise HttpError(409, refusal)
    return notices


def _find_notices(context: ApiContext, request: Request, old: Job, new: Job) -> Iterator[str]:
    if new.hash_id and not old.hash_id:
        yield f"its times derive from its name, so it gets hash_id: {old.name}; without that they would move"
    if old.executor == "shell" and any("RETURN_DATA" in text for text in old.executor_config.values()):
        was, becomes = (variable_name(job.name, "") for job in (old, new))
        yield f"programs that later jobs call, and that read variables such as {was}DATA must read {becomes}DATA"
    if old.is_external:
        yield f"hosts that report its runs by name, as dkron record does, must use {new.name}; its ping URL stays"
    for name, role in sorted(context.services.mirror.roles.items()):
        if (covers := role.value.covers(new.name, new)) != role.value.covers(old.name, old):
            subject = f"role {name!r}" if context.visibility(request).unlimited else "another role"
            yield f"{subject} {'now' if covers else 'no longer'} covers it"
    for hooks in context.hooks:
        yield from hooks.rename_notices(context.scope(request), old, new)
