"""Refuses the query parameters and body fields that a route doesn't know. Ignoring them could turn a dry run into a
deletion, or make a filter match everything.

Dkron ignores them, and its clients rely on that. So Dkron's routes only refuse near misses, and so do the routes
without a token, which get what webhooks and identity providers send. `Prefer: handling=strict` ends this tolerance."""

from collections.abc import Collection
from itertools import islice
from typing import Final

from aiohttp.web import Request

from dkronpy.api.base.access import required_permission
from dkronpy.api.base.requests import SAFE_METHODS, is_conditional, route_pattern
from dkronpy.api.base.schemas import JOB_FIELDS
from dkronpy.core.model import unknown_fields
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import SpecError

JOB_RESPONSE_FIELDS: Final = frozenset((*JOB_FIELDS, "run", "warnings"))
"""Clients may send the fields of a response back."""
_DKRON_METHODS: Final = {
    "/": "GET",
    "/debug/vars": "GET",
    "/metrics": "GET",
    "/v1": "GET",
    "/v1/": "GET",
    "/v1/busy": "GET",
    "/v1/isleader": "GET",
    "/v1/jobs": "GET POST PATCH",
    "/v1/jobs/{job}": "GET POST PUT DELETE",
    "/v1/jobs/{job}/executions": "GET DELETE",
    "/v1/jobs/{job}/executions/{execution}": "GET",
    "/v1/jobs/{job}/run": "POST",
    "/v1/jobs/{job}/toggle": "POST",
    "/v1/leader": "GET",
    "/v1/leave": "POST",
    "/v1/members": "GET",
    "/v1/pause": "GET POST",
    "/v1/restore": "POST",
    "/v1/stats": "GET",
    "/v1/unpause": "POST",
}
_FILTERS: Final = frozenset({"before", "since", "status", "until"})
"""Parameters with which a client would expect a write to affect less."""


def is_dkron_route(method: str, path: str) -> bool:
    return method in _DKRON_METHODS.get(path, "").split()


def is_tolerant(request: Request) -> bool:
    # Programs for Dkron send no conditional requests. The dashboard and the command line do.
    if "handling=strict" in request.headers.get("Prefer", "") or is_conditional(request):
        return False
    method = "GET" if request.method == "HEAD" else request.method
    return is_dkron_route(method, route_pattern(request)) or required_permission(request) is Permission.NOTHING


def check_parameters(request: Request, known: Collection[str], in_body: Collection[str]) -> None:
    """Raise SpecError for unknown query parameters. In `known`, `tags[KEY]` stands for any key. `in_body` are the
    fields of the route's body."""
    unknown = (name for name in request.query if name != "pretty" and _pattern_of(name) not in known)
    errors: list[tuple[str, str]] = []
    for name in islice(unknown, unknown_fields.MAX_REPORTED_FIELDS):
        names = {each.partition("[")[0]: each for each in known}
        stem = name.partition("[")[0]
        meant = unknown_fields.find_near_miss(stem, names)
        limits_write = request.method not in SAFE_METHODS and (unknown_fields.is_safeguard(stem) or stem in _FILTERS)
        if field := "" if meant else unknown_fields.find_near_miss(stem, in_body):
            errors.append((name[:80], f"unknown parameter; send {field} in the JSON body"))
        elif meant:
            errors.append((name[:80], f"unknown parameter; {unknown_fields.describe_fix(stem, names[meant])}"))
        elif limits_write or not is_tolerant(request):
            errors.append((name[:80], f"unknown parameter; this route has {', '.join(sorted(known)) or 'none'}"))
    if errors:
        raise SpecError(errors)


def _pattern_of(parameter: str) -> str:
    stem, _, key = parameter.partition("[")
    return f"{stem}[KEY]" if key[1:].endswith("]") else parameter


def check_fields(request: Request, record: type[Document] | None, data: object, also: Collection[str]) -> None:
    """Raise SpecError for the fields of a body that are neither in the `record` nor among `also`."""
    unknown = unknown_fields.find_unknown_fields(record, data, also)
    if unknown and is_tolerant(request):
        unknown = unknown_fields.find_unknown_fields(record, data, also, only_near_misses=True)
    if unknown:
        raise SpecError(unknown)
