"""Reads and checks requests: JSON bodies, query parameters, preconditions."""

from __future__ import annotations

import json
import re
from typing import Any, Final

import msgspec
from aiohttp import web

from dkronpy.api.base.responses import Problem, invalid
from dkronpy.core.values.fields import check_name
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import parse_duration
from dkronpy.util.files.documents import Number, parse_one
from dkronpy.util.files.text import FormatError, decoded

MAX_BODY: Final = 1 << 20
"""The most bytes in a request's body. Restores and imports have their own limits."""
SAFE: Final = frozenset({"GET", "HEAD"})
"""The methods that change nothing."""
_DECODER: Final = msgspec.json.Decoder(float_hook=Number)
_ESCAPE: Final = re.compile(r"\\(?:ud[89ab]..\\ud[c-f]..|(?P<half>ud[89a-f][0-9a-f]{2})|.)", re.IGNORECASE)
"""An escape in a JSON string. `half` is a surrogate without its partner."""


def subject_of(path: str) -> str:
    """Return the first part of a path, not counting `/v1`: `jobs` of `/v1/jobs/backup`."""
    return path.removeprefix("/v1").removeprefix("/").partition("/")[0]


def name_in_path(request: web.Request, part: str) -> str:
    """Return the name in a part of the path. Raises Problem 400 if nothing can have it."""
    name = request.match_info[part]
    try:
        return check_name(name)
    except ValueError as error:
        raise invalid(("name", str(error))) from None


async def json_object(request: web.Request) -> dict[str, Any]:
    """Return the decoded body, which must be a JSON object or empty. Ignores the Content-Type.

    Raises Problem 400 or 413."""
    raw = await read_body(request)
    if not raw.strip():
        return {}
    return as_object(decode(raw))


def as_object(body: object) -> dict[str, Any]:
    """Return a decoded body if it is a JSON object. Raises Problem 400."""
    if not isinstance(body, dict):
        raise invalid(("", "the body must be a JSON object"))
    return body


async def read_body(request: web.Request) -> bytes:
    try:
        return await request.read()
    except web.HTTPRequestEntityTooLarge:
        raise Problem(413, f"the body is too large: at most {request.client_max_size} bytes are allowed") from None


def decode(raw: bytes) -> Any:
    """Decode JSON. Numbers keep their text. Raises Problem 400 that says where the JSON is invalid.

    The body may be a file that begins with a byte-order mark, also in UTF-16."""
    try:
        return _DECODER.decode(raw)
    except RecursionError:
        raise Problem(400, "the body is nested too deeply") from None
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        if not raw.strip():
            raise Problem(400, "the body is empty: send JSON") from None
        try:
            return parse_one(decoded(raw), ".json")
        except FormatError as place:
            raise Problem(400, f"the body is not JSON: {place}") from error


def decode_as_go(raw: bytes) -> tuple[Any, list[tuple[str, str]]]:
    """Decode JSON like `decode`, but take what Go takes: text after the object, and broken characters in it. Also
    return warnings about these, as (field, message)."""
    try:
        return decode(raw), []
    except Problem as problem:
        text = raw.decode(errors="replace").strip()
        text = _ESCAPE.sub(lambda escape: "\ufffd" if escape["half"] else escape[0], text)
        try:
            end = json.JSONDecoder().raw_decode(text)[1]
            data = _DECODER.decode(text[:end])
        except (ValueError, msgspec.DecodeError, RecursionError):
            raise problem from None
        if not isinstance(data, dict):
            raise
    flaws = {
        "the text after the first JSON object is ignored: send only that object": end < len(text),
        "characters that are not valid UTF-8 are replaced by \ufffd: send UTF-8": "\ufffd" in text[:end],
    }
    return data, [("", message) for message, applies in flaws.items() if applies]


def integer(request: web.Request, name: str, default: int, *, least: int = 0, most: int = 2**53) -> int:
    """Return a whole number from the query. Raises Problem 400."""
    text = request.query.get(name, "")
    if not text:
        return default
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit() and len(digits) < 20 and least <= int(text) <= most):
        raise invalid((name, f"must be a whole number from {least} to {most}, not {text[:40]!r}"))
    return int(text)


def run_in_path(request: web.Request, name: str) -> int:
    """Return the run that a part of the path names; 0, which no run has, if it can't be one."""
    text = request.match_info[name]
    number = int(text) if text.isascii() and text.isdigit() and len(text) < 20 else 0
    return number if number < 1 << 63 else 0


def tags(request: web.Request) -> dict[str, str]:
    """Return the tags in a query such as `tags[role]=web`."""
    return {match[1]: value for name, value in request.query.items() if (match := _TAG.fullmatch(name))}


def switch(request: web.Request, name: str) -> bool | None:
    """Return a boolean from the query; None if it is not given. Raises Problem 400."""
    text = request.query.get(name, "").lower()
    if text not in _SWITCH:
        raise invalid((name, f"must be true or false, not {text[:40]!r}"))
    return _SWITCH[text]


def present(request: web.Request, name: str) -> bool:
    """Whether the query sets a flag: `?name`, `?name=` or `?name=true`, but not `?name=false`."""
    return name in request.query and request.query[name].lower() not in ("false", "0")


_TAG: Final = re.compile(r"tags\[(.+)\]", re.DOTALL)
_SWITCH: Final = {"": None, "true": True, "1": True, "false": False, "0": False}


def time(request: web.Request, name: str, default: int | None) -> int | None:
    """Return an RFC 3339 time from the query as ns since the epoch. Raises Problem 400."""
    text = request.query.get(name, "")
    if not text:
        return default
    try:
        return parse_rfc3339(text.replace(" ", "+"))  # a + in a query stands for a space
    except ValueError as error:
        raise invalid((name, str(error))) from None


def duration(request: web.Request, name: str) -> int | None:
    """Return a duration from the query in ns; None if it is not given. Raises Problem 400."""
    text = request.query.get(name, "")
    if not text:
        return None
    try:
        return parse_duration(text, years=True)
    except ValueError as error:
        raise invalid((name, str(error))) from None


# ---- Entity tags in the headers If-Match and If-None-Match.
#
# Proxies that compress responses change their tags, and clients send these back: nginx makes `W/"9"` of `"9"`, Apache
# `"9-gzip"`. All of them name the same revision.

_ENTITY_TAG: Final = re.compile(r'(?:W/)?("[^"]*?)(?:-(?:gzip|br|zstd))?"')


def names(header: str, tag: str) -> bool:
    """Whether the header contains the entity tag, or `*`."""
    return header.strip() == "*" or any(f'{named}"' == tag for named in _ENTITY_TAG.findall(header))


def expected_revision(request: web.Request, stored: int) -> int | None:
    """Return the revision that If-Match or If-None-Match requires: 0 if the job must not exist, None if neither is
    given.

    `stored` is the job's current revision, or 0 if it does not exist. Raises Problem 412."""
    wanted = request.headers.get("If-Match")
    if wanted is not None:
        if stored and names(wanted, etag(stored)):
            return stored
        raise Problem(412, "the job has changed since you read it: read it again and use its new ETag")
    if request.headers.get("If-None-Match") == "*":
        if stored:
            raise Problem(412, "the job already exists")
        return 0
    return None


def is_conditional(request: web.Request) -> bool:
    return "If-Match" in request.headers or "If-None-Match" in request.headers


def etag(revision: int) -> str:
    """Return the entity tag for a revision of a job's definition."""
    return f'"{revision}"'
