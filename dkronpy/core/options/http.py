"""The config of the executor `http`, which sends a request."""

from __future__ import annotations

import re
import warnings
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.core.options.options import (
    ConfigError,
    Description,
    Option,
    OptionReader,
    OptionType,
    boolean,
    http_url,
    text_without_nul,
)
from dkronpy.core.values.environment import is_url_with_secrets, without_placeholders
from dkronpy.core.values.go_pattern import Pattern, PatternError, compiled
from dkronpy.core.values.units import SECOND, parse_duration

if TYPE_CHECKING:
    from collections.abc import Mapping

_LONGEST_PATTERN: Final = 10_000
_TOKEN: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")  # RFC 9110, 5.6.2
_CERTIFICATE: Final = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----", re.ASCII)


class HttpConfig(msgspec.Struct, frozen=True, gc=False):
    """Config of the executor `http`. `timeout` in ns, 0 means no limit."""

    method: str
    url: str
    headers: tuple[tuple[str, str], ...]
    body: str
    timeout: int
    codes: tuple[int, ...]
    """Status codes that mean success. Empty: 200 … 299."""
    pattern: Pattern | None
    """The response's body must contain a match."""
    debug: bool
    verify: bool
    """Whether the server's certificate must be valid."""
    certificate: str
    key: str
    authorities: str
    """`certificate`, `key` and `authorities` are paths of PEM files. Empty: no client certificate; the system's CAs."""
    authorities_pem: str
    """The certificates themselves, instead of a file with them."""
    direct: bool
    """Whether to do without the proxy of the node's environment."""
    written_url: str = ""
    """If `url` has the values of secrets: the URL with their names, for messages."""


def parse_http(config: Mapping[str, str]) -> HttpConfig:
    """Raises ConfigError with every problem found."""
    reader = OptionReader("executor_config", config)
    reader.require("method", "write the HTTP method, such as GET or POST")
    reader.require("url", "write where to send the request")
    parsed = HttpConfig(
        method=reader.read("method", _method, ""),
        url=reader.read("url", _url, ""),
        headers=reader.read("headers", _headers, ()),
        body=reader.read("body", str, ""),
        timeout=reader.read("timeout", parse_duration, 30 * SECOND),
        codes=reader.read("expectCode", parse_codes, ()),
        pattern=reader.read("expectBody", _pattern, None),
        debug=reader.read("debug", boolean, False),
        verify=not reader.read("tlsNoVerifyPeer", boolean, False),
        certificate=reader.read("tlsCertificateFile", text_without_nul, ""),
        key=reader.read("tlsCertificateKeyFile", text_without_nul, ""),
        authorities=reader.read("tlsRootCAsFile", text_without_nul, ""),
        authorities_pem=reader.read("tlsRootCAs", _certificates, ""),
        direct=reader.read("noProxy", boolean, False),
    )
    if parsed.key and not parsed.certificate:
        reader.complain("tlsCertificateFile", "is empty, but tlsCertificateKeyFile is not: write both or none")
    if parsed.authorities and parsed.authorities_pem:
        reader.complain("tlsRootCAs", "is set, and so is tlsRootCAsFile: write only one of them")
    if reader.problems:
        raise ConfigError(reader.problems)
    return parsed


def _url(text: str) -> str:
    """A URL with secrets is checked as far as it is known. One that begins with a secret gets its scheme from there."""
    if not is_url_with_secrets(text):
        return http_url(text)
    sample = without_placeholders(text, "1")
    try:
        http_url(f"http://host/{sample}" if text.startswith("{{") else sample)
    except ValueError:
        raise ValueError(f"{text[:80]!r} is not a URL: write http://host/path or https://host/path") from None
    return text


def _method(text: str) -> str:
    if not _TOKEN.fullmatch(text):
        raise ValueError(f"{text[:80]!r} is not an HTTP method: write one such as GET or POST")
    return text.upper()


def _headers(text: str) -> tuple[tuple[str, str], ...]:
    fix = 'write a JSON list of "Name: value"'
    try:
        lines = msgspec.json.decode(text, type=list[str])
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{error}: {fix}") from None
    headers: list[tuple[str, str]] = []
    for line in lines:
        name, colon, value = line.partition(":")
        value = value.strip()
        if not colon or not _TOKEN.fullmatch(name.strip()) or any(char in value for char in "\r\n\0"):
            raise ValueError(f"{line[:80]!r} is not a header: {fix}")
        headers.append((name.strip(), value))
    return tuple(headers)


def _certificates(text: str) -> str:
    """Return the certificates in a PEM text, without the comments between them, which may not be ASCII."""
    if "PRIVATE KEY-----" in text:
        raise ValueError("contains a private key: write only the certificates of the authorities")
    if not (certificates := _CERTIFICATE.findall(text)):
        raise ValueError("has no certificate: write the content of a PEM file, from -----BEGIN CERTIFICATE----- on")
    return "\n".join(certificates)


def parse_codes(text: str) -> tuple[int, ...]:
    """Read status codes separated by commas. Raises ValueError."""
    codes = [code.strip() for code in text.split(",") if code.strip()]
    for code in codes:
        if not (code.isascii() and code.isdigit() and len(code) == 3):
            raise ValueError(f"{code[:80]!r} is not a status code: write codes such as 200,201, or nothing for any 2xx")
    return tuple(map(int, codes))


def _pattern(text: str) -> Pattern:
    fix = "write a regular expression as in Python or Go"
    if len(text) > _LONGEST_PATTERN:
        raise ValueError(f"is longer than {_LONGEST_PATTERN} characters: {fix} of at most that length")
    try:
        with warnings.catch_warnings(action="ignore"):  # a later Python may read the pattern differently
            return re.compile(text)
    except (re.error, OverflowError, RecursionError) as error:
        with suppress(PatternError):
            return compiled(text)  # what only Go reads, such as \p{L}
        raise ValueError(f"is not a regular expression ({error}): {fix}") from None


HTTP: Final = Description(
    "http",
    "Sends a request and checks the response.",
    (
        Option("method", description="The method, such as GET or POST.", required=True),
        Option("url", description="Where to send the request.", required=True),
        Option("headers", OptionType.LIST, 'Headers as "Name: value". An object has their names as keys.'),
        Option("body", description="The body. An object is sent as JSON."),
        Option("timeout", OptionType.DURATION, "How long the whole exchange may take.", default="30s"),
        Option("expectCode", OptionType.LIST, "Status codes that mean success, such as 200,201. None: any 2xx."),
        Option("expectBody", description="A regular expression. The response's body must contain a match."),
        Option("debug", OptionType.BOOLEAN, "Writes the response's headers to the node's log."),
        Option("tlsNoVerifyPeer", OptionType.BOOLEAN, "Accepts any certificate."),
        Option("tlsCertificateFile", description="A PEM file with the client certificate."),
        Option("tlsCertificateKeyFile", description="A PEM file with its key."),
        Option("tlsRootCAsFile", description="A PEM file with the CAs to trust instead of the system's."),
        Option("tlsRootCAs", description="The content of such a file, so that the nodes need none."),
        Option("noProxy", OptionType.BOOLEAN, "Connects directly, even if the agent's environment names a proxy."),
    ),
)
