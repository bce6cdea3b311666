"""Serves the HTTP port while a starting server waits for its store. It tells those who may know why it waits.
If the embedded etcd has no quorum, /v1/store shows which server has the newest data."""

from collections.abc import Callable

from aiohttp import web
from msgspec import UNSET

from dkronpy.api.auth.callers import Authenticator
from dkronpy.api.auth.local_users import find_access
from dkronpy.api.auth.origin import OriginGuard
from dkronpy.api.base.responses import respond, retry_later
from dkronpy.api.base.services import Services
from dkronpy.api.cluster.monitoring import HealthSchema, LivenessSchema
from dkronpy.api.cluster.servers import describe_store
from dkronpy.cluster.node.local_status import HIDDEN_ISSUE
from dkronpy.core.model.auth.roles import Access, Permission


def waiting_app(reason: Callable[[], str], services: Services) -> web.Application:
    """Return the application that serves the port until the real API takes over."""
    guard = OriginGuard(services.settings())
    callers = Authenticator(services)

    async def access_of(request: web.Request) -> Access | None:
        """Return the caller's access; None for a stranger. Only the token file is known yet."""
        nonlocal guard
        if guard.settings is not services.settings():
            guard = OriginGuard(services.settings())
        return None if await guard.find_rejection(request) else find_access(request, callers, guard.settings)

    async def handle(request: web.Request) -> web.Response:
        access = await access_of(request)
        may_see = access is not None and access.allows(Permission.VIEW_ALL)
        asks_for_store = may_see and (request.method, request.path) == ("GET", "/v1/store")
        if request.path == "/liveness":
            response = respond(request, LivenessSchema())
        elif request.path == "/health":
            health = HealthSchema(
                status="unhealthy",
                leader=False,
                leader_name=None,
                store="unavailable",
                stale_since=UNSET,
                issues=[reason()],
                warnings=UNSET,
                alarms=UNSET,
                jobs_in_outage=UNSET,
            )
            response = respond(request, health.as_seen_with(access), status=503)
        elif asks_for_store and ((store := describe_store(services)).tolerates or 0) < 0:
            response = respond(request, store)
        else:
            response = retry_later(f"this server is not ready: {reason() if may_see else HIDDEN_ISSUE}").response()
        response.force_close()  # the API takes over the port
        return response

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", handle)
    return app
