"""Implements the header Idempotency-Key, with which a request can be sent again without a second effect."""

import hashlib
import hmac
import re
from collections.abc import Awaitable, Callable
from typing import Final

from aiohttp.typedefs import Handler
from aiohttp.web import Request, Response, StreamResponse
from msgspec.structs import replace

from dkronpy.api.base.access import author_of, check_access, required_permission
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import STRING, HttpHeader
from dkronpy.api.base.requests import read_body
from dkronpy.api.base.responses import HttpError, invalid, retry_later
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.records import IdempotencyRecord, IdempotentRequest
from dkronpy.core.planner.state.rename import RenameStage, follow_renames
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog.job_names import find_new_name
from dkronpy.storage.catalog.writing import CURRENT_KEYED_REQUEST, JobError, KeyedRequest

HEADER: Final = "Idempotency-Key"
_KEY_PATTERN: Final = re.compile(r"[ -~]{1,255}")
IDEMPOTENCY_KEY: Final = HttpHeader(
    HEADER,
    "A text of your choice, such as a UUID, with or without quotes. If you send the same request with the same key "
    "within 24 hours, to any server, it has no second effect. The response then has the header "
    "`Idempotent-Replayed: true`, the first status, and the same run, backfill, link or silence. It shows them and the "
    "job as they are now, without warnings. A request that is refused or a dry run does not use up its key. Each "
    "caller and each signed link has its own keys, and keeps the newest 50,000. Routes that don't list this header "
    "ignore it.",
    schema={**STRING, "minLength": 1, "maxLength": 255, "pattern": "^[ -~]+$"},
)


def make_idempotent(
    context: ApiContext,
    handler: Handler,
    replay: Callable[[Request, IdempotentRequest], Response | Awaitable[Response]],
) -> Handler:
    """Return a handler that carries out each request with a key only once, and calls `replay` for its repetitions.
    `handler` must pass an `IdempotentRequest` to the commit that has its effect."""
    records = context.services.catalog.idempotency_records

    async def handle(request: Request) -> StreamResponse:
        keyed = await _digest_request(request)
        if (record := await records.find(keyed.id)) is None:
            check_access(request, required_permission(request), context.services.mirror)
            token = CURRENT_KEYED_REQUEST.set(keyed)
            try:
                return await handler(request)
            except HttpError, SpecError, JobError:  # maybe because the same request has just been carried out
                if (record := await records.find(keyed.id)) is None:
                    raise
            finally:
                CURRENT_KEYED_REQUEST.reset(token)
        if record.digest != keyed.digest:
            message = "was used for another request: send a new key, or the same method, URL and body"
            raise HttpError(422, f"{HEADER} {message}", [(HEADER, message)])
        response = replay(request, _follow_renames(context, request, record))
        if not isinstance(response, Response):
            response = await response
        response.headers["Idempotent-Replayed"] = "true"
        return response

    def choose(request: Request) -> Awaitable[StreamResponse]:
        return handle(request) if HEADER in request.headers else handler(request)

    vars(choose)["is_idempotent"] = True
    return choose


def _follow_renames(context: ApiContext, request: Request, record: IdempotencyRecord) -> IdempotentRequest:
    """Return a request's effect with the name that its job has now. Raises HttpError 410 and 503."""
    mirror = context.services.mirror
    former = record.deed.job
    name = follow_renames(mirror.past_renames, former, record.at)
    if name not in mirror.jobs:  # The clocks may disagree about whether the request or a rename came first.
        name = find_new_name(mirror, former) or former
    if name != former and not context.visibility(request).allows(required_permission(request), name):
        raise result_gone(f"job {former!r}")
    if any(rename.involves(name) for rename in mirror.renames_in(RenameStage.RECORDS).values()):
        raise retry_later("the job is being renamed")
    return replace(record.deed, job=name)


def result_gone(what: str) -> HttpError:
    """Return the error for a repeated request whose result, which `what` names, no longer exists."""
    return HttpError(410, f"the request with this {HEADER} has been carried out, but {what} no longer exists")


async def _digest_request(request: Request) -> KeyedRequest:
    """Return digests of a request, because its key, path and body may be secrets. Raises HttpError 400 and 413."""
    key = request.headers[HEADER]
    if len(key) > 2 and key[0] == key[-1] == '"':
        key = key[1:-1]
    if not _KEY_PATTERN.fullmatch(key):
        raise invalid(HEADER, "must be 1 to 255 printable ASCII characters, such as a UUID")
    is_link = required_permission(request) is Permission.NOTHING
    sender = f"link {request.path}" if is_link else f"caller {author_of(request)}"
    content = _encode(f"{request.method} {request.raw_path}\n") + await read_body(request)
    return KeyedRequest((_digest(sender), _digest(key)), hmac.new(key.encode(), content, "sha256").hexdigest()[:32])


def _digest(text: str) -> str:
    return hashlib.sha256(_encode(text)).hexdigest()[:32]


def _encode(text: str) -> bytes:
    return text.encode(errors="surrogatepass")
