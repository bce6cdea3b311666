"""What a server answers until it has a store: why it waits. It can't check tokens yet, and needs none for that."""

from __future__ import annotations

from collections.abc import Callable

from aiohttp import web
from msgspec import UNSET

from dkronpy.api.answers import Problem, answer
from dkronpy.api.monitoring import HealthShape, LivenessShape


def waiting_app(reason: Callable[[], str]) -> web.Application:
    """Return the application of the HTTP port."""

    async def handle(request: web.Request) -> web.Response:
        if request.path == "/liveness":
            response = answer(request, LivenessShape())
        elif request.path == "/health":
            health = HealthShape("unhealthy", False, None, "unavailable", UNSET, [reason()], UNSET, UNSET, UNSET)
            response = answer(request, health, status=503)
        else:
            response = Problem(503, f"this server is not ready: {reason()}", headers={"Retry-After": "1"}).response()
        response.force_close()  # the API takes over the port
        return response

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", handle)
    return app
