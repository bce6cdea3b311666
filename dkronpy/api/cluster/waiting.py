"""Serves the HTTP port while a starting server waits for its store. The responses say why it waits. If the embedded
etcd has no quorum, /v1/store shows which server has the newest data."""

from __future__ import annotations

from collections.abc import Callable

from aiohttp import web
from msgspec import UNSET

from dkronpy.api.auth.callers import Callers
from dkronpy.api.auth.origin import Gate
from dkronpy.api.base.context import Services
from dkronpy.api.base.responses import Problem, answer, retry_later
from dkronpy.api.cluster.monitoring import HealthShape, LivenessShape
from dkronpy.api.cluster.servers import store_shape
from dkronpy.core.model.auth.roles import Need


def waiting_app(reason: Callable[[], str], services: Services) -> web.Application:
    """Return the application that serves the port until the real API takes over."""
    gate, callers = Gate(services.settings), Callers(services)

    async def may_see_store(request: web.Request) -> bool:
        """Without its store, the server only knows the tokens of its token file."""
        if request.method != "GET" or await gate.rejection(request, services.settings()) is not None:
            return False
        try:
            return callers.find(request).access.allows(Need.VIEW_ALL)
        except Problem:
            return False

    async def handle(request: web.Request) -> web.Response:
        if request.path == "/liveness":
            response = answer(request, LivenessShape())
        elif request.path == "/health":
            health = HealthShape("unhealthy", False, None, "unavailable", UNSET, [reason()], UNSET, UNSET, UNSET)
            response = answer(request, health, status=503)
        elif (
            request.path == "/v1/store" and (store_shape(services).tolerates or 0) < 0 and await may_see_store(request)
        ):
            response = answer(request, store_shape(services))
        else:
            response = retry_later(f"this server is not ready: {reason()}").response()
        response.force_close()  # the API takes over the port
        return response

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", handle)
    return app
