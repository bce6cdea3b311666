"""Recognises two kinds of requests that need no token: for the dashboard's files, and pings (reports of external
runs)."""

from __future__ import annotations

from typing import Final

from aiohttp import web

PING_PATH: Final = "/v1/ping/{key}"
PING_SIGNAL_PATH: Final = f"{PING_PATH}/{{signal}}"
REVALIDATE: Final = "no-cache"
_DASHBOARD_PATHS: Final = frozenset({"/ui", "/dashboard"})


def is_dashboard(request: web.Request) -> bool:
    """Whether a request is for the dashboard's own files, which contain nothing secret."""
    path = request.path
    return (
        path in _DASHBOARD_PATHS or path.startswith(("/ui/", "/dashboard/")) or (path == "/" and accepts_html(request))
    )


def accepts_html(request: web.Request) -> bool:
    """Whether the client accepts HTML, or sends no Accept header. Programs send `*/*` or ask for JSON."""
    return request.method in ("GET", "HEAD") and "text/html" in (request.headers.get("Accept") or "text/html")


def redirect_to_dashboard(request: web.Request) -> web.Response:
    """Redirect to the dashboard, by a relative path because a proxy may serve this node under a prefix. What follows
    `/dashboard/` in the addresses of Dkron 1 to 3 names the view."""
    path = request.rel_url.raw_path
    view = path.partition("/dashboard/")[2]
    location = "../" * (path.count("/") - 1) + (f"ui/#/{view}" if view else "ui/")
    return web.Response(status=302, headers={"Location": location, "Cache-Control": REVALIDATE, "Vary": "Accept"})


def is_ping(request: web.Request) -> bool:
    """Whether the request is a ping. It needs no token, and its path is a secret."""
    return route_pattern(request) in (PING_PATH, PING_SIGNAL_PATH)


def route_pattern(request: web.Request) -> str:
    """Return the path of the request's route, with placeholders instead of their values."""
    resource = request.match_info.route.resource
    return "" if resource is None else resource.canonical
