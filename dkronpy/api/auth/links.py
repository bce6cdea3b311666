"""Signed links. Anyone who has a link can run one job with it, without a token.

The link's secret is part of its path. The path is only returned when the link is created, and is never logged."""

from __future__ import annotations

import logging
from html import escape
from typing import Final
from urllib.parse import quote

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType

from dkronpy.api.auth.link_owners import LinkOwners
from dkronpy.api.base.access import by, caller, check_environment, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.idempotency import gone, once
from dkronpy.api.base.requests import json_object
from dkronpy.api.base.responses import Problem, answer
from dkronpy.api.base.shapes import RunShape, Timestamp, time_or_null, triggered
from dkronpy.core.model.auth.credentials import Link, Via
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.records import Deed
from dkronpy.core.model.requests import LinkSpec
from dkronpy.core.values.fields import validated
from dkronpy.core.values.times import rfc3339
from dkronpy.storage.catalog.writers.requests import LinkExpired, LinkNotFound

log = logging.getLogger(__name__)

USE: Final = "/v1/links/{job}/{token}"
TAKE: Final = "/take/{job}/{token}"
"""The routes that need no token: one runs a job, the other takes its failure."""
_PRIVATE: Final = {"Cache-Control": "no-store", "Referrer-Policy": "same-origin"}
PAGE_HEADERS: Final = {
    **_PRIVATE,
    "Content-Security-Policy": "default-src 'none'; form-action 'self'; frame-ancestors 'none'",
}
_PAGE: Final = """<!doctype html><meta charset="utf-8"><title>Run {job}</title>
<p>This link runs the job <b>{job}</b>{once}. It is valid until {expires}.</p><p>{description}</p>
<form method="post"><button>Run {job}</button></form>
"""


class LinkShape(msgspec.Struct, frozen=True):
    """A signed link, which runs one job."""

    job_name: str
    id: str
    created_at: Timestamp | None
    created_by: str
    owner: str | None
    """The token or person with whose access it ends. Null if it has none in this cluster."""
    owner_via: Via | None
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


class UsedLinkShape(msgspec.Struct, frozen=True):
    """The run that a link has triggered."""

    job_name: str
    run: RunShape


class LinkRoutes:
    def __init__(self, context: Context, owners: LinkOwners) -> None:
        self._context = context
        self._owners = owners
        self._mirror = context.services.mirror
        self._links = context.services.catalog.links

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/links", self.of_all),
            web.get("/v1/jobs/{job}/links", self.of_job),
            web.post("/v1/jobs/{job}/links", once(self._context, self.create, self._created_again)),
            web.delete("/v1/jobs/{job}/links/{link}", self.revoke),
            web.put("/v1/jobs/{job}/links/{link}/owner", self.take),
            web.get(USE, self.ask),
            web.post(USE, once(self._context, self.use, _used)),
        ]

    @needs(Need.VIEW)
    async def of_all(self, request: web.Request) -> web.Response:
        """Return the links of all jobs, without their paths."""
        visibility = self._context.visibility(request)
        links = [shape for job in sorted(self._mirror.links) if visibility.sees(job) for shape in self._of(job)]
        return answer(request, links)

    @needs(Need.VIEW)
    async def of_job(self, request: web.Request) -> web.Response:
        self._context.job(name := request.match_info["job"])
        return answer(request, self._of(name))

    @needs(Need.EDIT)
    async def create(self, request: web.Request) -> web.Response:
        """Create a link. Only this response contains its `path`."""
        name = request.match_info["job"]
        spec = validated(LinkSpec, await json_object(request))
        check_environment(request, self._context.job(name).value, spec.env)
        usable = self._context.usable_secrets(request)
        owner = await self._owners.of_caller(caller(request))
        id, link = await self._links.create(name, spec, by=by(request), owner=owner, usable=usable)
        return self._created(request, name, id, link)

    def _created_again(self, request: web.Request, deed: Deed) -> web.Response:
        stored = self._links.of(deed.job).get(deed.id)
        if stored is None:
            raise gone(f"link {deed.id}")
        return self._created(request, deed.job, deed.id, stored.value)

    def _created(self, request: web.Request, name: str, id: str, link: Link) -> web.Response:
        path = f"/v1/links/{quote(name, safe='')}/{self._links.token(name, id, link)}"
        return answer(request, link_shape(self._owners, name, id, link, path), status=201, headers=_PRIVATE)

    @needs(Need.EDIT)
    async def revoke(self, request: web.Request) -> web.Response:
        self._context.job(name := request.match_info["job"])
        link = await self._links.revoke(name, id := request.match_info["link"], by=by(request))
        if link is None:
            raise _unknown(name, id)
        return answer(request, link_shape(self._owners, name, id, link))

    @needs(Need.ADMIN)
    async def take(self, request: web.Request) -> web.Response:
        """Make the caller the link's owner."""
        self._context.job(name := request.match_info["job"])
        owner = await self._owners.of_caller(caller(request))
        link = await self._links.take(name, id := request.match_info["link"], by=by(request), owner=owner)
        if link is None:
            raise _unknown(name, id)
        return answer(request, link_shape(self._owners, name, id, link))

    @needs(Need.NOTHING)
    async def ask(self, request: web.Request) -> web.Response:
        """Return a page with a button, so that programs that merely open links, such as mail scanners, do not run the
        job."""
        name = request.match_info["job"]
        link = self._opened(name, request)
        page = _PAGE.format(
            job=escape(name),
            once=", once" if link.once else "",
            expires=rfc3339(link.expires)[:19].replace("T", " ") + " UTC",
            description=escape(link.description),
        )
        return web.Response(text=page, content_type="text/html", headers=PAGE_HEADERS)

    @needs(Need.NOTHING)
    async def use(self, request: web.Request) -> web.Response:
        """Run the job. Ignores the body."""
        name = request.match_info["job"]
        self._opened(name, request)
        try:
            group = await self._links.use(name, request.match_info["token"], self._owners.lapse)
        except (LinkNotFound, LinkExpired) as error:
            raise _problem(error) from None
        id, _, _ = request.match_info["token"].partition(".")
        log.info("a signed link has triggered a run", extra={"job": name, "link": id, "group": group})
        return _used(request, Deed(name, str(group)))

    def _opened(self, name: str, request: web.Request) -> Link:
        try:
            return self._links.check(name, request.match_info["token"], self._owners.lapse)
        except (LinkNotFound, LinkExpired) as error:
            raise _problem(error) from None

    def _of(self, job: str) -> list[LinkShape]:
        links = sorted(self._links.of(job).items(), key=lambda item: (item[1].value.since, item[0]))
        return [link_shape(self._owners, job, id, stored.value) for id, stored in links]


def link_shape(owners: LinkOwners, job: str, id: str, link: Link, path: str | UnsetType = UNSET) -> LinkShape:
    owner = owners.of(link)
    return LinkShape(
        job_name=job,
        id=id,
        created_at=time_or_null(link.since),
        created_by=link.maker,
        owner=None if owner is None else link.by,
        owner_via=None if owner is None else owner.via,
        expires_at=time_or_null(link.expires),
        once=link.once,
        uses=link.uses,
        used_at=time_or_null(link.used),
        fault=owners.fault(job, link),
        type=link.type,
        description=link.description,
        env=link.env,
        path=path,
    )


def is_use(request: web.Request) -> bool:
    """Whether the request uses a link. It needs no token, and its path is a secret."""
    resource = request.match_info.route.resource
    return resource is not None and resource.canonical in (USE, TAKE)


def _used(request: web.Request, deed: Deed) -> web.Response:
    return answer(request, UsedLinkShape(deed.job, triggered(int(deed.id))), headers=_PRIVATE)


def _problem(error: LinkNotFound | LinkExpired) -> Problem:
    return Problem(404 if isinstance(error, LinkNotFound) else 410, str(error))


def _unknown(job: str, id: str) -> Problem:
    return Problem(404, f"job {job!r} has no link {id[:40]!r}")
