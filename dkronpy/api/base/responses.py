"""Builds the API's responses: JSON, and problem documents for errors."""

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from http import HTTPStatus
from io import BytesIO
from typing import Annotated, Any, Final, TypeVar

import msgspec
from aiohttp.web import Request, Response

from dkronpy.api.base.describe import TOTAL_COUNT, MediaTypes, schema_ref
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog import writing
from dkronpy.storage.catalog.writers.links import LinkExpiredError, LinkNotFoundError
from dkronpy.storage.catalog.writers.pings import PingNotFoundError
from dkronpy.storage.history.contract import HistoryError, HistoryFullError, HistoryRejectedError
from dkronpy.storage.store.contract import CommitTooLargeError, OutcomeUnknownError, StoreError, StoreFullError
from dkronpy.util.time_slices import cooperatively

# ---- JSON responses. `?pretty` indents them by four spaces.

encode: Final = msgspec.json.Encoder().encode
_JSON_HEADERS: Final = {"Content-Type": "application/json; charset=utf-8"}
_MAX_SINGLE_WRITE_BYTES: Final = 1 << 22
"""A larger body is sent in pieces, because aiohttp would block the event loop while it copies it."""
_Value = TypeVar("_Value")
FieldErrors = Sequence[tuple[str, str]]
_Headers = Mapping[str, str] | None


class JsonResponse[Value](Response):
    """A response whose body is the JSON of a `Value`."""


CountedList = Annotated[JsonResponse[list[_Value]], TOTAL_COUNT]


def respond[Value](request: Request, body: Value, status: int = 200, headers: _Headers = None) -> JsonResponse[Value]:
    """Return a response with `body` as JSON. `body` is a struct or a JSON value."""
    return respond_bytes(request, encode(body), status=status, headers=headers)


async def respond_counted[Item, Value](
    request: Request, items: Sequence[Item], describe: Callable[[Item], Value], *, total: int = 0
) -> JsonResponse[list[Value]]:
    """Return a response with the descriptions of the items, and with their number in a header. If they are a slice,
    `total` is the length of the whole list."""
    body = await join_array(encode(describe(item)) for item in items)
    return respond_bytes(request, body, headers={"X-Total-Count": str(total or len(items))})


def respond_bytes(request: Request, body: bytes, status: int = 200, headers: _Headers = None) -> JsonResponse[Any]:
    """Return a response with `body`, which is already encoded as JSON."""
    if "?" in request.raw_path and "pretty" in request.query:
        body = msgspec.json.format(body, indent=4)
    headers = _JSON_HEADERS if headers is None else {**_JSON_HEADERS, **headers}
    if len(body) <= _MAX_SINGLE_WRITE_BYTES:
        return JsonResponse(body=body, status=status, headers=headers)
    return JsonResponse(body=_split(body), status=status, headers={**headers, "Content-Length": str(len(body))})


async def _split(body: bytes) -> AsyncIterator[bytes]:
    async for start in cooperatively(range(0, len(body), _MAX_SINGLE_WRITE_BYTES)):
        yield body[start : start + _MAX_SINGLE_WRITE_BYTES]


async def join_array(encoded_items: Iterable[bytes]) -> bytes:
    """Return a JSON array of the items. Other tasks run meanwhile, because a leader that blocks is replaced."""
    array = BytesIO()
    array.write(b"[")
    separator = b""
    async for item in cooperatively(encoded_items):
        array.writelines((separator, item))
        separator = b","
    array.write(b"]")
    return array.getvalue()


# ---- Errors as RFC 9457 problem documents: {type, title, status, detail, errors: [{field, message}]}.

PROBLEM_JSON: Final = "application/problem+json"
ProblemResponse = Annotated[Response, MediaTypes({PROBLEM_JSON: schema_ref("Problem")})]


class FieldErrorSchema(msgspec.Struct, frozen=True):
    """A problem in one field, and how to fix it."""

    field: str
    """With dots inside nested fields; empty for the whole."""
    message: str


class ProblemSchema(msgspec.Struct, frozen=True):
    """An error, as in RFC 9457."""

    title: str
    status: int
    detail: str
    errors: Sequence[FieldErrorSchema]
    type: str = "about:blank"


class HttpError(Exception):
    """Raised to respond with an error. `errors` holds (field, message) pairs."""

    def __init__(self, status: int, detail: str, errors: FieldErrors = (), headers: _Headers = None) -> None:
        super().__init__(detail)
        self.status = status
        self.detail = detail
        self.errors = [FieldErrorSchema(_sanitize(field), _sanitize(message)) for field, message in errors]
        self.headers = headers

    def response(self) -> Response:
        document = ProblemSchema(HTTPStatus(self.status).phrase, self.status, _sanitize(self.detail), self.errors)
        return Response(body=encode(document), status=self.status, headers=self.headers, content_type=PROBLEM_JSON)


def _sanitize(text: str) -> str:
    """Replace lone surrogates, which stand for bytes of a request that are not UTF-8. JSON can't hold them."""
    return text.encode("utf-8", "replace").decode()


def invalid(field: str, message: str) -> HttpError:
    """Return a 400 for an invalid value. For several values, raise SpecError."""
    return to_problem(SpecError([(field, message)]))


def parse_field[Value](field: str, parse: Callable[[Any], Value], value: object) -> Value:
    """Return `parse(value)`. A ValueError becomes HttpError 400 for this field."""
    try:
        return parse(value)
    except ValueError as error:
        raise invalid(field, str(error)) from None


def no_job(name: str) -> HttpError:
    return HttpError(404, f"there is no job {name[:80]!r}")


def no_execution(execution: str, job: str = "") -> HttpError:
    where = f"job {job!r} has" if job else "there is"
    return HttpError(404, f"{where} no execution {execution[:200]!r}")


def unauthorized(detail: str) -> HttpError:
    return HttpError(401, detail, headers={"WWW-Authenticate": 'Bearer realm="dkron"'})


def retry_later(detail: str, status: int = 503) -> HttpError:
    return HttpError(status, detail, headers={"Retry-After": "1"})


EXPECTED_ERRORS: Final = (HttpError, SpecError, writing.JobError, StoreError, HistoryError)
"""The exceptions that handlers raise on purpose. `to_problem` turns them into responses."""


def to_problem(error: Exception) -> HttpError:
    """Return the problem to respond with for one of the `EXPECTED_ERRORS`."""
    match error:
        case HttpError():
            return error
        case SpecError():
            return HttpError(400, str(error), error.errors)
        case writing.JobNotFoundError() | PingNotFoundError() | LinkNotFoundError():
            return HttpError(404, str(error))
        case LinkExpiredError():
            return HttpError(410, str(error))
        case (
            writing.HasDependentsError()
            | writing.RecordExistsError()
            | writing.OwnedByDirectoryError()
            | writing.NotExternalError()
            | writing.CannotStartError()
            | writing.WrongSchedulerError()
            | writing.NotBrokenError()
        ):
            return HttpError(409, str(error), [(error.field, str(error))])
        case writing.EditConflictError():
            return HttpError(412, str(error))
        case writing.JobError():
            return HttpError(400, str(error), [(error.field, str(error))])
        case StoreFullError():
            return HttpError(507, f"the store is full and nothing was written: {error}")
        case HistoryRejectedError():
            return HttpError(413, f"the run history can't hold this: {error}")
        case HistoryFullError():
            return HttpError(507, f"the run history is full: {error}")
        case CommitTooLargeError():
            return HttpError(413, f"the job is too large to store: {error}")
        case OutcomeUnknownError():
            detail = f"the store did not answer, so the change may have been written: read before you retry ({error})"
            return HttpError(503, detail)
        case StoreError():
            return retry_later(f"the store is unavailable and nothing was written: try again ({error})")
        case HistoryError():
            return retry_later(f"the run history is unavailable: try again ({error})")
        case _:
            raise TypeError(f"not an expected error: {error!r}")
