"""Wraps every handler: authenticates the request, turns exceptions into responses, and adds the common headers."""

import functools
import logging
from collections.abc import Iterable, Sequence
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler

from dkronpy.api.auth.callers import Authenticator, audit_refusal
from dkronpy.api.auth.local_users import is_from_own_user, other_user
from dkronpy.api.auth.origin import OriginGuard
from dkronpy.api.base import idempotency
from dkronpy.api.base.access import ANONYMOUS_CALLER, CALLER, caller, check_access, required_permission, requires
from dkronpy.api.base.backpressure import LoopBackpressure
from dkronpy.api.base.client_address import client_address
from dkronpy.api.base.context import ApiHooks
from dkronpy.api.base.requests import SAFE_METHODS, is_ping, is_signed_link, route_pattern
from dkronpy.api.base.responses import EXPECTED_ERRORS, HttpError, to_problem
from dkronpy.api.base.services import Services
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.job_names import find_job, find_new_name
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import REQUEST_ORIGIN
from dkronpy.util.compressed_bodies import drop_compressed_body

log = logging.getLogger(__name__)

_PUBLIC: Final = Permission.NOTHING
_ANY_PATH: Final = "/{unrouted:(?s:.*)}"


class ApiMiddleware:
    """Wraps each handler directly, because aiohttp's middlewares and signals would make a request 10% slower."""

    def __init__(self, services: Services, callers: Authenticator, hooks: Sequence[ApiHooks]) -> None:
        self._services = services
        self._mirror = services.mirror
        self._callers = callers
        self._write_checks = [one.check_write for one in hooks]
        self._node = services.settings().node_name
        self._backpressure = LoopBackpressure()
        self._use_settings(services.settings())

    def _use_settings(self, settings: Settings) -> None:
        """Derive what every request needs from the settings, which a reload may replace."""
        self._settings = settings
        self._origin_guard = OriginGuard(settings)
        self._requires_authentication = settings.requires_authentication
        self._is_for_own_user = settings.api_is_for_own_user

    def wrap_routes(self, routes: Iterable[web.RouteDef]) -> list[web.RouteDef]:
        """Return the wrapped routes, followed by a route for all other requests."""
        # aiohttp tries its patterns one by one, and only consecutive routes of the same path share a pattern.
        by_path: dict[str, list[web.RouteDef]] = {}
        for one in (*routes, web.route("*", _ANY_PATH, self._handle_unrouted)):
            wrapped = web.route(one.method, one.path, self._wrap(one.handler), **one.kwargs)
            by_path.setdefault(one.path, []).append(wrapped)
        return [one for same_path in by_path.values() for one in same_path]

    def is_still_allowed(self, request: web.Request) -> bool:
        """Return whether the caller of an open stream still has the same roles, and may still see the path's job."""
        try:
            check_access(request, required_permission(request), self._mirror)
        except HttpError:
            return False
        return self._callers.is_still_valid(request)

    def add_headers(self, request: web.Request, response: web.StreamResponse) -> None:
        """Add the headers that every response has."""
        headers = response.headers
        headers["X-Whom"] = self._node
        if (since := self._services.stale_since()) is not None:
            headers["X-Stale-Since"] = format_rfc3339(since)
        if self._settings.cors_origin:
            headers.extend(self._origin_guard.cors_headers(request))  # keeps an existing Vary header

    def _wrap(self, handler: Handler) -> Handler:
        @functools.wraps(handler)
        async def serve(request: web.Request) -> web.StreamResponse:
            settings = self._services.settings()
            if settings is not self._settings:
                self._use_settings(settings)
            REQUEST_ORIGIN.set(client_address(request, settings))
            headers = request.headers
            # Most requests come from programs, not from browsers, and name a host that was accepted before.
            is_browser = "origin" in headers or "sec-fetch-site" in headers
            needs_check = is_browser or not self._origin_guard.own_hosts.get(headers.get("host", ""))
            if needs_check and (rejection := await self._origin_guard.find_rejection(request)) is not None:
                response: web.StreamResponse = rejection.response()
            else:
                try:
                    is_stranger = self._is_for_own_user and not is_from_own_user(request)
                    if is_stranger and required_permission(request) is not _PUBLIC:
                        raise other_user()
                    permission = required_permission(request) if self._requires_authentication else _PUBLIC
                    sender = ANONYMOUS_CALLER if permission is _PUBLIC else self._callers.authenticate(request)
                    request[CALLER] = sender
                    if self._mirror.hash_ids and request.match_info.get("job") in self._mirror.hash_ids:
                        _use_current_name(request, self._mirror)
                    if request.method not in SAFE_METHODS and "job" in request.match_info:
                        await self._find_new_job(request)
                    if sender is not ANONYMOUS_CALLER:
                        check_access(request, permission, self._mirror, may_repeat=idempotency.HEADER in headers)
                    if request.method not in SAFE_METHODS:
                        for check in self._write_checks:
                            check(request)
                    if (stored := self._mirror.jobs.get(request.match_info.get("job", ""))) is not None:
                        await self._mirror.compiler.compile_pending([stored.value])
                    # A request with nothing to parse, such as a health check, never waits for the others.
                    has_input = request.body_exists or "?" in request.raw_path
                    response = await (self._backpressure.run(handler(request)) if has_input else handler(request))
                except Exception as error:  # noqa: BLE001 - `_to_problem` logs unexpected errors
                    response = self._to_problem(request, error).response()
            # A stream has sent its headers already.
            if not response.prepared:
                self.add_headers(request, response)
            if "content-encoding" in headers:
                await drop_compressed_body(request, response)
            return response

        return serve

    async def _find_new_job(self, request: web.Request) -> None:
        """Ask the store about the job in the path, if this server doesn't know it. Another server may just have created
        it, and a 404 would tell the caller that there is nothing to delete or stop."""
        name = request.match_info["job"]
        access, permission = caller(request).access, required_permission(request)
        if permission is _PUBLIC or not access.allows(permission):
            return
        job = self._mirror.definitions.get(name)
        if job is not None and access.allows(Permission.VIEW, name, job):  # A hidden job must look like an absent one.
            return
        if (request.method, route_pattern(request)) != ("PUT", "/v1/jobs/{job}"):  # Its commit would notice.
            await self._services.catalog.jobs.catch_up_with(name)

    def _to_problem(self, request: web.Request, error: Exception) -> HttpError:
        if isinstance(error, EXPECTED_ERRORS):
            refusal = to_problem(error)
            if "unrouted" not in request.match_info:
                audit_refusal(self._services.catalog.auditor, self._mirror, request, refusal.status)
            return _with_new_name(refusal, request, self._mirror) if refusal.status == 404 else refusal
        if isinstance(error, web.HTTPException):
            return _no_route(request) if error.status == 404 else HttpError(error.status, error.text or error.reason)
        if isinstance(error, web.RequestPayloadError):
            return HttpError(400, f"the body does not match its headers: {' '.join(str(error).split())[:200]}")
        if isinstance(error, ConnectionResetError) and request.transport is None:
            return HttpError(400, "the connection was closed during the request")
        log.error("a request failed", exc_info=error, extra={"method": request.method, "path": _loggable_path(request)})
        return HttpError(500, "the server failed to handle the request: see its log")

    @requires(Permission.SIGN_IN)
    async def _handle_unrouted(self, request: web.Request) -> web.Response:
        """Answer a CORS preflight request, or redirect a path with a trailing slash. Raises HttpError 404 or 405."""
        if (preflight := self._origin_guard.preflight(request)) is not None:
            return preflight
        if allowed := ", ".join(sorted(await _allowed_methods(request))):
            raise HttpError(405, f"{request.method} is not allowed here: use {allowed}", headers={"Allow": allowed})
        path = request.rel_url.raw_path
        if len(path) > 1 and path.endswith("/"):
            target = request.rel_url.with_path(path[:-1], encoded=True, keep_query=True)
            if "unrouted" not in await request.app.router.resolve(request.clone(rel_url=target)):
                status = 301 if request.method in SAFE_METHODS else 307
                # The location is relative, because a proxy may serve this node under a prefix.
                location = f"../{target.raw_path_qs[target.raw_path.rindex('/') + 1 :]}"
                return web.Response(status=status, headers={"Location": location})
        raise _no_route(request)


async def _allowed_methods(request: web.Request) -> set[str]:
    resources = request.app.router.resources()
    return {method for resource in resources for method in (await resource.resolve(request))[1]} - {"*"}


def _no_route(request: web.Request) -> HttpError:
    return HttpError(404, f"there is no route {request.path[:200]!r}: GET /v1/openapi.yaml lists them")


def _use_current_name(request: web.Request, mirror: Mirror) -> None:
    """Replace an imported job's former name (`hash_id`) in the path by its current name. This is only done if the
    caller may see the job, because the response would reveal the name."""
    path = request.match_info
    creates = request.method == "PUT" and len(path) == 1
    if not creates:
        stored = find_job(mirror, path["job"])
        if stored is not None and caller(request).access.allows(Permission.VIEW, stored.value.name, stored.value):
            path["job"] = stored.value.name


def _with_new_name(error: HttpError, request: web.Request, mirror: Mirror) -> HttpError:
    """Return a 404 that gives the new name of the job in the path, if it was renamed and the caller may see it."""
    old = request.match_info.get("job")
    if old and required_permission(request) is not _PUBLIC:
        new = find_new_name(mirror, old)
        if new and caller(request).access.allows(Permission.VIEW, new, mirror.jobs[new].value):
            return HttpError(404, f"job {old!r} was renamed to {new!r}, where its runs continue: use that name")
    return error


def _loggable_path(request: web.Request) -> str:
    """Return the request's path for the log. The paths of signed links and pings are secrets."""
    return route_pattern(request) if is_signed_link(request) or is_ping(request) else request.path
