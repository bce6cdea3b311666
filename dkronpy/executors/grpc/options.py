"""Defines and validates the options of jobs that call a gRPC method."""

import base64
import re
from collections.abc import Iterable
from typing import Annotated, Final

import msgspec

from dkronpy.core.values.go_pattern import PatternError, matches_go_pattern
from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.publisher import TlsOptions
from dkronpy.plugins.options import Duration

URL_PATTERN: Final = re.compile(r"([^/]+)/(.+)[/.]([^/.]+)")
"""The groups are the server, the service and the method."""
_HEADER_PATTERN: Final = re.compile(r"([0-9A-Za-z_.-]+)\s*+:\s*+([\x20-\x7e]*)")


class GrpcOptions(TlsOptions, frozen=True, kw_only=True):
    url: Annotated[str, "The server and the method: HOST:PORT/PACKAGE.SERVICE/METHOD."]
    body: Annotated[str, "The request, in JSON."] = ""
    headers: Annotated[tuple[str, ...], 'Metadata as "name: value".'] = ()
    code: Annotated[int, "The status code that means success. Default: 0 (OK)."] = msgspec.field(
        name="expectCode", default=0
    )
    pattern: Annotated[str, "A regular expression. The response, in JSON, must contain a match."] = msgspec.field(
        name="expectBody", default=""
    )
    tls: Annotated[bool, "Encrypts the connection."] = msgspec.field(name="tlsEnable", default=False)
    timeout: Annotated[Duration, "How long the call may take."] = 30

    def __post_init__(self) -> None:
        super().__post_init__()
        if not has_placeholders(self.url) and not URL_PATTERN.fullmatch(self.url):
            example = "localhost:9000/shop.Orders/Ship"
            raise ValueError(f"url: is not HOST:PORT/PACKAGE.SERVICE/METHOD: write it as {example}")
        if not 0 <= self.code <= 16:
            raise ValueError("expectCode: is not a status code of gRPC: write a number from 0 to 16")
        if not self.tls and (self.certificate or self.key or self.authorities):
            raise ValueError("tlsEnable: is not true, but there are files for TLS: write true, or remove them")
        parse_metadata(self.headers)
        if self.pattern:
            try:
                matches_go_pattern(self.pattern, "")
            except PatternError as error:
                raise ValueError(f"expectBody: is not a regular expression ({error}): write one as in Go") from None


def parse_metadata(headers: Iterable[str]) -> tuple[tuple[str, str | bytes], ...]:
    """Parse "name: value" lines as gRPC metadata. Raises ValueError."""
    return tuple(map(_parse_header, headers))


def _parse_header(line: str) -> tuple[str, str | bytes]:
    header = _HEADER_PATTERN.fullmatch(line.strip())
    if header is None:
        raise ValueError(f'headers: {line[:80]!r} is not metadata: write "name: value", in ASCII')
    name = header[1].lower()
    value = header[2]
    if not name.endswith("-bin") or has_placeholders(value):
        return name, value
    try:
        return name, base64.b64decode(value)
    except ValueError:
        raise ValueError(f"headers: the value of {name} is not base64, as names with -bin require") from None
