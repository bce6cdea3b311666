"""Signed links. Anyone who has a link can run one job with it, without a token.

The link's secret is part of its path. The path is only returned when the link is created, and is never logged."""

import logging
from dataclasses import dataclass
from html import escape
from typing import Annotated, Final
from urllib.parse import quote

import msgspec
from aiohttp.web import Request, Response
from msgspec import UNSET, UnsetType

from dkronpy.api.auth.link_owners import LinkOwners
from dkronpy.api.base.access import author_of, caller, check_environment
from dkronpy.api.base.describe import STRING, HtmlPage, extended_json
from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.parameters import InBody, JobName, PathText
from dkronpy.api.base.requests import RUN_LINK_PATH
from dkronpy.api.base.responses import HttpError, JsonResponse, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunSchema, Timestamp, describe_run, time_or_null
from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.core.model.auth.credentials import AuthMethod, Link
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.records import IdempotentRequest
from dkronpy.core.model.trigger_requests import LinkSpec
from dkronpy.core.values.times import format_rfc3339

log = logging.getLogger(__name__)

_PRIVATE_HEADERS: Final = {"Cache-Control": "no-store", "Referrer-Policy": "same-origin"}
PAGE_POLICY: Final = "default-src 'none'; form-action 'self'; frame-ancestors 'none'"
PAGE_HEADERS: Final = {**_PRIVATE_HEADERS, "Content-Security-Policy": PAGE_POLICY}
_PAGE_TEMPLATE: Final = """<!doctype html><meta charset="utf-8"><title>Run {job}</title>
<p>This link runs the job <b>{job}</b>{once}. It is valid until {expires}.</p><p>{description}</p>
<form method="post"><button>Run {job}</button></form>
"""
_LinkBody = Annotated[LinkSpec, InBody(adjust={"at": None})]
_NewLink = Annotated[Response, extended_json("Link", "path", path=STRING)]


class LinkSchema(msgspec.Struct, frozen=True):
    """A signed link, which runs one job."""

    job_name: str
    id: str
    created_at: Timestamp | None
    created_by: str
    owner: str | None
    """The token or user whose loss of access ends the link. Null if the link has no owner in this cluster."""
    owner_via: AuthMethod | None
    """How the owner signs in."""
    expires_at: Timestamp | None
    once: bool
    """It can be used only once."""
    uses: int
    used_at: Timestamp | None
    """When it was last used."""
    fault: str | None
    """Why it can't be used any more."""
    type: str
    description: str
    env: dict[str, str]
    path: str | UnsetType = UNSET
    """It contains the secret, so only the response to its creation has it."""


class UsedLinkSchema(msgspec.Struct, frozen=True):
    """The run that a link has triggered."""

    job_name: str
    run: RunSchema


@dataclass(eq=False, repr=False)
class LinkRoutes(ContextResource, tag="links"):
    _owners: LinkOwners

    def _replay_creation(self, request: Request, replayed: IdempotentRequest) -> Response:
        stored = self._catalog.links.list_for_job(replayed.job).get(replayed.id)
        if stored is None:
            raise result_gone(f"link {replayed.id}")
        return self._respond_created(request, replayed.job, replayed.id, stored.value)

    def _respond_used(self, request: Request, replayed: IdempotentRequest) -> JsonResponse[UsedLinkSchema]:
        return respond(request, UsedLinkSchema(replayed.job, describe_run(int(replayed.id))), headers=_PRIVATE_HEADERS)

    @route("GET /v1/links", Permission.VIEW)
    async def links(self, request: Request) -> list[LinkSchema]:
        """The signed links of all jobs, without their paths, the oldest first."""
        visibility = self._visibility_of(request)
        return [link for job in sorted(self._mirror.links) if visibility.sees(job) for link in self._list_links(job)]

    @route("GET /v1/jobs/{job}/links", Permission.VIEW)
    async def job_links(self, request: Request, name: JobName) -> list[LinkSchema]:
        """A job's signed links, without their paths, the oldest first."""
        self._context.require_job(name)
        return self._list_links(name)

    @route("POST /v1/jobs/{job}/links", Permission.EDIT, status=201, replay=_replay_creation)
    async def create_link(self, request: Request, name: JobName, spec: _LinkBody) -> _NewLink:
        """Create a link that runs the job without a token until it expires, is revoked, or ends with its owner.

        valid_for: A duration, such as 24h or 30d.
        once: It can be used only once.
        parameters: The parameters of its runs. Users of the link can't change them.
        env: Environment variables for its runs, at most 64,000 bytes. Users of the link can't change them.
        201: The link. Only this response has its `path`, which contains the secret."""
        check_environment(request, self._mirror, self._context.require_job(name).value, spec.env)
        usable = self._context.usable_secrets(request)
        owner = await self._owners.owner_for_caller(caller(request))
        id, link = await self._catalog.links.create(name, spec, by=author_of(request), owner=owner, usable=usable)
        return self._respond_created(request, name, id, link)

    def _respond_created(self, request: Request, name: str, id: str, link: Link) -> Response:
        path = f"/v1/links/{quote(name, safe='')}/{self._catalog.links.token(name, id, link)}"
        return respond(request, describe_link(self._owners, name, id, link, path), status=201, headers=_PRIVATE_HEADERS)

    @route("DELETE /v1/jobs/{job}/links/{link}", Permission.EDIT, errors=[503, 507])
    async def revoke_link(self, request: Request, name: JobName, id: PathText) -> LinkSchema:
        """Revoke a link. Returns the link as it was.

        link: The link's id."""
        self._context.require_job(name)
        return self._describe(name, id, await self._catalog.links.revoke(name, id, by=author_of(request)))

    @route("PUT /v1/jobs/{job}/links/{link}/owner", Permission.ADMIN, errors=[503, 507])
    async def take_link(self, request: Request, name: JobName, id: PathText) -> LinkSchema:
        """Take a link over, also one that has ended with its owner. It then belongs to the caller, and keeps its URL.

        link: The link's id."""
        self._context.require_job(name)
        owner = await self._owners.owner_for_caller(caller(request))
        link = await self._catalog.links.transfer(name, id, by=author_of(request), owner=owner)
        return self._describe(name, id, link)

    def _describe(self, name: str, id: str, link: Link | None) -> LinkSchema:
        if link is None:
            raise HttpError(404, f"job {name!r} has no link {id[:40]!r}")
        return describe_link(self._owners, name, id, link)

    @route(f"GET {RUN_LINK_PATH}", Permission.NOTHING)
    async def ask_link(self, request: Request, name: JobName, token: PathText) -> HtmlPage:
        """A page with a button that uses the link. The page itself does not run the job. Needs no token.

        410: The link has expired or has been used."""
        # Mail scanners open links, so only the page's button runs the job.
        link = self._catalog.links.check(name, token, self._owners.find_lost_access)
        once = ", once" if link.once else ""
        expires = format_rfc3339(link.expires)[:19].replace("T", " ") + " UTC"
        page = _PAGE_TEMPLATE.format(job=escape(name), once=once, expires=expires, description=escape(link.description))
        return Response(text=page, content_type="text/html", headers=PAGE_HEADERS)

    @route(f"POST {RUN_LINK_PATH}", Permission.NOTHING, errors=[409], replay=_respond_used)
    async def use_link(self, request: Request, name: JobName, token: PathText) -> JsonResponse[UsedLinkSchema]:
        """Run the link's job. Needs no token, and ignores the body.

        200: The trigger is stored.
        410: The link has expired or has been used."""
        run_id = await self._catalog.links.use(name, token, self._owners.find_lost_access, traceparent_of(request))
        id, _, _ = token.partition(".")
        name = self._catalog.links.find_job(name, token)
        log.info("a signed link has triggered a run", extra={"job": name, "link": id, "group": run_id})
        return self._respond_used(request, IdempotentRequest(name, str(run_id)))

    def _list_links(self, job: str) -> list[LinkSchema]:
        links = sorted(self._catalog.links.list_for_job(job).items(), key=lambda item: (item[1].value.since, item[0]))
        return [describe_link(self._owners, job, id, stored.value) for id, stored in links]


def describe_link(owners: LinkOwners, job: str, id: str, link: Link, path: str | UnsetType = UNSET) -> LinkSchema:
    owner = owners.find_owner(link)
    return LinkSchema(
        job_name=job,
        id=id,
        created_at=time_or_null(link.since),
        created_by=link.creator,
        owner=None if owner is None else link.by,
        owner_via=None if owner is None else owner.via,
        expires_at=time_or_null(link.expires),
        once=link.once,
        uses=link.uses,
        used_at=time_or_null(link.used),
        fault=owners.find_fault(job, link),
        type=link.type,
        description=link.description,
        env=link.env,
        path=path,
    )
