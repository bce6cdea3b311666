"""Recognises the requests that need no token because they are pings or ask for the dashboard's files."""

from __future__ import annotations

from typing import Final

from aiohttp import web

PING: Final = "/v1/ping/{key}"
"""The route that needs no token."""
SIGNAL: Final = f"{PING}/{{signal}}"
REVALIDATE: Final = "no-cache"
_PLACES: Final = frozenset({"/ui", "/dashboard"})


def is_dashboard(request: web.Request) -> bool:
    """Whether a request is for the dashboard's own files, which contain nothing secret."""
    path = request.path
    return path in _PLACES or path.startswith(("/ui/", "/dashboard/")) or (path == "/" and wants_page(request))


def wants_page(request: web.Request) -> bool:
    """Whether the client is a browser, or doesn't say what it takes. Programs say `*/*` or ask for JSON."""
    return request.method in ("GET", "HEAD") and "text/html" in (request.headers.get("Accept") or "text/html")


def redirect(request: web.Request) -> web.Response:
    """Redirect to the dashboard, by a relative path because a proxy may serve this node under a prefix. What follows
    `/dashboard/` in the addresses of Dkron 1 to 3 names the view."""
    path = request.rel_url.raw_path
    view = path.partition("/dashboard/")[2]
    place = "../" * (path.count("/") - 1) + (f"ui/#/{view}" if view else "ui/")
    return web.Response(status=302, headers={"Location": place, "Cache-Control": REVALIDATE, "Vary": "Accept"})


def is_ping(request: web.Request) -> bool:
    """Whether the request is a ping. It needs no token, and its path is a secret."""
    resource = request.match_info.route.resource
    return resource is not None and resource.canonical in (PING, SIGNAL)
