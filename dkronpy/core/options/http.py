"""Parses the options of the executor `http`, with which a job sends an HTTP request."""

from __future__ import annotations

import re
import warnings
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

import msgspec

from dkronpy.core.options.options import (
    FieldProblem,
    OptionReader,
    OptionType,
    PluginDescription,
    PluginOption,
    parse_boolean,
    reject_nul,
    validate_http_url,
)
from dkronpy.core.values.environment import is_url_with_secrets, without_placeholders
from dkronpy.core.values.go_pattern import Pattern, PatternError, compile_go_pattern
from dkronpy.core.values.units import SECOND, DurationNs, parse_duration

_MAX_PATTERN_CHARS: Final = 10_000
_LAST_LISTED_CHAR: Final = 0xFFFF
"""To compile a range such as `[a-z]`, `re` visits each of its characters up to this one."""
_MAX_WIDE_RANGES: Final = 40
_RANGE_END_PATTERN: Final = re.compile(r"-(?:\\u([0-9a-fA-F]{4})|([^\0-\xff])|\\[UN])")
_TOKEN_PATTERN: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")  # RFC 9110, 5.6.2
_CERTIFICATE_PATTERN: Final = re.compile(r"(?a)-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")


class HttpConfig(msgspec.Struct, frozen=True, gc=False):
    """The parsed options of the executor `http`. A `timeout` of 0 means no limit."""

    method: str
    url: str
    headers: tuple[tuple[str, str], ...]
    body: str
    timeout: DurationNs
    success_codes: tuple[int, ...]
    """Status codes that mean success. Empty: 200 … 299."""
    body_pattern: Pattern | None
    """The response's body must contain a match."""
    debug: bool
    verify: bool
    """Whether the server's certificate must be valid."""
    certificate: str
    key: str
    authorities: str
    """This and the two fields above are paths of PEM files. The defaults are no client certificate and system CAs."""
    authorities_pem: str
    """The CA certificates as text, instead of a file."""
    bypass_proxy: bool
    display_url: str = ""
    """The URL to show in messages if secrets were filled into `url`. It has their placeholders instead."""


def parse_http(config: Mapping[str, str]) -> HttpConfig:
    """Parse an `executor_config`. Raises ExecutorConfigError with every problem found."""
    reader = OptionReader("executor_config", config)
    reader.require("method", "write the HTTP method, such as GET or POST")
    reader.require("url", "write where to send the request")
    parsed = HttpConfig(
        method=reader.read("method", _parse_method, ""),
        url=reader.read("url", _parse_url, ""),
        headers=reader.read("headers", _parse_headers, ()),
        body=reader.read("body", str, ""),
        timeout=reader.read("timeout", parse_duration, 30 * SECOND),
        success_codes=reader.read("expectCode", parse_status_codes, ()),
        body_pattern=reader.read("expectBody", _compile_pattern, None),
        debug=reader.read("debug", parse_boolean, False),
        verify=not reader.read("tlsNoVerifyPeer", parse_boolean, False),
        certificate=reader.read("tlsCertificateFile", reject_nul, ""),
        key=reader.read("tlsCertificateKeyFile", reject_nul, ""),
        authorities=reader.read("tlsRootCAsFile", reject_nul, ""),
        authorities_pem=reader.read("tlsRootCAs", _parse_certificates, ""),
        bypass_proxy=reader.read("noProxy", parse_boolean, False),
    )
    if parsed.key and not parsed.certificate:
        reader.add_problem("tlsCertificateFile", "is empty, but tlsCertificateKeyFile is not: write both or none")
    if parsed.authorities and parsed.authorities_pem:
        reader.add_problem("tlsRootCAs", "is set, and so is tlsRootCAsFile: write only one of them")
    reader.raise_problems()
    return parsed


def _parse_url(text: str) -> str:
    """Validate a URL, with dummy values for its secrets. A secret at the beginning may supply the scheme and host."""
    if not is_url_with_secrets(text):
        return validate_http_url(text)
    sample = without_placeholders(text, "1")
    try:
        validate_http_url(f"http://host/{sample}" if text.startswith("{{") else sample)
    except ValueError:
        raise ValueError(f"{text[:80]!r} is not a URL: write http://host/path or https://host/path") from None
    return text


def _parse_method(text: str) -> str:
    if not _TOKEN_PATTERN.fullmatch(text):
        raise ValueError(f"{text[:80]!r} is not an HTTP method: write one such as GET or POST")
    return text.upper()


def _parse_headers(text: str) -> tuple[tuple[str, str], ...]:
    fix = 'write a JSON list of "Name: value"'
    try:
        lines = msgspec.json.decode(text, type=list[str])
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{error}: {fix}") from None
    headers: list[tuple[str, str]] = []
    for line in lines:
        name, colon, value = line.partition(":")
        value = value.strip()
        if not colon or not _TOKEN_PATTERN.fullmatch(name.strip()) or any(char in value for char in "\r\n\0"):
            raise ValueError(f"{line[:80]!r} is not a header: {fix}")
        headers.append((name.strip(), value))
    return tuple(headers)


def _parse_certificates(text: str) -> str:
    """Return the certificates in a PEM text, without the comments between them, which may not be ASCII."""
    if "PRIVATE KEY-----" in text:
        raise ValueError("contains a private key: write only the certificates of the authorities")
    if not (certificates := _CERTIFICATE_PATTERN.findall(text)):
        raise ValueError("has no certificate: write the content of a PEM file, from -----BEGIN CERTIFICATE----- on")
    return "\n".join(certificates)


def parse_status_codes(text: str) -> tuple[int, ...]:
    """Read status codes separated by commas. Raises ValueError."""
    codes = [code.strip() for code in text.split(",") if code.strip()]
    for code in codes:
        if not (code.isascii() and code.isdigit() and len(code) == 3):
            raise ValueError(f"{code[:80]!r} is not a status code: write codes such as 200,201, or nothing for any 2xx")
    return tuple(map(int, codes))


def _compile_pattern(text: str) -> Pattern:
    fix = "write a regular expression as in Python or Go"
    if len(text) > _MAX_PATTERN_CHARS:
        raise ValueError(f"is longer than {_MAX_PATTERN_CHARS} characters: {fix} of at most that length")
    if _has_many_wide_ranges(text):
        with suppress(PatternError):
            return compile_go_pattern(text)  # RE2 compiles these quickly.
    try:
        with warnings.catch_warnings(action="ignore"):  # `re` warns of syntax that a later Python may change.
            return re.compile(text)
    except (re.error, OverflowError, RecursionError) as error:
        with suppress(PatternError):
            return compile_go_pattern(text)  # Some syntax only exists in Go, such as \p{L}
        raise ValueError(f"is not a regular expression ({error}): {fix}") from None


def find_slow_pattern(executor: str, config: Mapping[str, str]) -> list[FieldProblem]:
    """Return a problem if a new job's `expectBody` would take too long to compile. A stored job has no such budget."""
    text = config.get("expectBody", "") if executor == HTTP_DESCRIPTION.name else ""
    if len(text) <= _MAX_PATTERN_CHARS and _has_many_wide_ranges(text):
        try:
            compile_go_pattern(text)
        except PatternError:
            fix = "write fewer of them, or a regular expression as in Go"
            return [("executor_config.expectBody", f"has too many wide ranges of characters: {fix}")]
    return []


def _has_many_wide_ranges(pattern: str) -> bool:
    ends = (
        int(code, 16) if code else ord(char) if char else _LAST_LISTED_CHAR
        for code, char in _RANGE_END_PATTERN.findall(pattern)
    )
    return sum(min(end, _LAST_LISTED_CHAR) for end in ends) > _MAX_WIDE_RANGES * _LAST_LISTED_CHAR


HTTP_DESCRIPTION: Final = PluginDescription(
    "http",
    "Sends a request and checks the response.",
    (
        PluginOption("method", description="The method, such as GET or POST.", required=True),
        PluginOption("url", description="Where to send the request.", required=True),
        PluginOption("headers", OptionType.LIST, 'Headers as "Name: value". An object has their names as keys.'),
        PluginOption("body", description="The body. An object is sent as JSON."),
        PluginOption("timeout", OptionType.DURATION, "How long the whole exchange may take.", default="30s"),
        PluginOption("expectCode", OptionType.LIST, "Status codes that mean success, such as 200,201. None: any 2xx."),
        PluginOption("expectBody", description="A regular expression. The response's body must contain a match."),
        PluginOption("debug", OptionType.BOOLEAN, "Writes the response's headers to the node's log."),
        PluginOption("tlsNoVerifyPeer", OptionType.BOOLEAN, "Accepts any certificate."),
        PluginOption("tlsCertificateFile", description="A PEM file with the client certificate."),
        PluginOption("tlsCertificateKeyFile", description="A PEM file with its key."),
        PluginOption("tlsRootCAsFile", description="A PEM file with the CAs to trust instead of the system's."),
        PluginOption("tlsRootCAs", description="The content of such a file, so that the nodes need none."),
        PluginOption(
            "noProxy", OptionType.BOOLEAN, "Connects directly, even if the agent's environment names a proxy."
        ),
    ),
)
