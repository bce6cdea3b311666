"""Parses the options of the executor `http`, with which a job sends an HTTP request."""

import re
import warnings
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cached_property, partial
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.options.options import (
    FieldProblem,
    OptionReader,
    OptionType,
    PluginDescription,
    PluginOption,
    parse_boolean,
    parse_integer,
    reject_nul,
    validate_http_url,
)
from dkronpy.core.options.webhooks import ID_HEADER, SIGNATURE_HEADER, TIMESTAMP_HEADER, parse_signing_keys
from dkronpy.core.values import layouts
from dkronpy.core.values.filling import Values, fill_url
from dkronpy.core.values.go_pattern import Pattern, PatternError, compile_go_pattern
from dkronpy.core.values.placeholders import (
    find_secret_names,
    find_variable_names,
    has_placeholders,
    is_url_with_placeholders,
    without_placeholders,
)
from dkronpy.core.values.units import SECOND, DurationNs, parse_duration
from dkronpy.util.net.urls import host_of, split_url

SIGNING_OPTION: Final = "signingSecret"
HOST_LIMIT_OPTION: Final = "maxCallsPerHost"
MAX_CALLS_PER_HOST: Final = 10_000
"""This also limits jobs without the option. Linux has about 28,000 ports for the connections to one address."""

_MAX_PATTERN_CHARS: Final = 10_000
_LAST_LISTED_CHAR: Final = 0xFFFF
"""To compile a range such as `[a-z]`, `re` visits each of its characters up to this one."""
_MAX_WIDE_RANGES: Final = 40
_RANGE_END_PATTERN: Final = re.compile(r"-(?:\\u([0-9a-fA-F]{4})|([^\0-\xff])|\\[UN])")
_TOKEN_PATTERN: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")  # RFC 9110, 5.6.2
_CERTIFICATE_PATTERN: Final = re.compile(r"(?a)-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")


class UrlParts(NamedTuple):
    """The results of `host_of` and `split_url`."""

    host: str
    server: str
    target: str


class HttpConfig(msgspec.Struct, frozen=True, dict=True):
    """The parsed options of the executor `http`. A `timeout` of 0 means no limit."""

    method: str = ""
    url: str = ""
    headers: tuple[tuple[str, str], ...] = ()
    body: str = ""
    timeout: DurationNs = 30 * SECOND
    success_codes: tuple[int, ...] = ()
    """Status codes that mean success. Empty: 200 … 299."""
    body_pattern: Pattern | None = None
    """The response's body must contain a match."""
    debug: bool = False
    verify: bool = True
    """Whether the server's certificate must be valid."""
    certificate: str = ""
    key: str = ""
    authorities: str = ""
    """This and the two fields above are paths of PEM files. The defaults are no client certificate and system CAs."""
    authorities_pem: str = ""
    """The CA certificates as text, instead of a file."""
    bypass_proxy: bool = False
    signing_keys: tuple[bytes, ...] = ()
    """The keys of stored secrets are missing until the runner has filled them in."""
    max_calls: int = 0
    """The call waits until fewer calls to its host are in flight. 0 means that the job sets no limit."""
    display_url: str = ""
    """The URL to show in messages if values were filled into `url`. It has their placeholders instead."""
    secret_headers: tuple[str, ...] = ()
    """The names of the headers into which stored secrets were filled."""
    has_secret_body: bool = False

    @cached_property
    def address(self) -> UrlParts:
        """The parts of the URL. A runner keeps a job's options, so it splits the URL only once."""
        return UrlParts(host_of(self.url), *split_url(self.url))

    @property
    def content_type(self) -> str:
        return next((text for name, text in self.headers if name.lower() == "content-type"), "")


def parse_http(config: Mapping[str, str]) -> HttpConfig:
    """Parse an `executor_config`. Raises ExecutorConfigError with every problem found."""
    reader = OptionReader("executor_config", config)
    reader.require("method", "write the HTTP method, such as GET or POST")
    reader.require("url", "write where to send the request")
    parsed = HttpConfig(**reader.read_given(_OPTIONS))
    if parsed.key and not parsed.certificate:
        reader.add_problem("tlsCertificateFile", "is empty, but tlsCertificateKeyFile is not: write both or none")
    if parsed.authorities and parsed.authorities_pem:
        reader.add_problem("tlsRootCAs", "is set, and so is tlsRootCAsFile: write only one of them")
    if config.get(SIGNING_OPTION):
        for name, value in parsed.headers:
            if name.lower() in (TIMESTAMP_HEADER, SIGNATURE_HEADER) or (name.lower() == ID_HEADER and not value):
                reader.add_problem("headers", f"has {name}, which {SIGNING_OPTION} needs to set: remove that header")
    reader.raise_problems()
    return parsed


def fill_request(config: HttpConfig, values: Values) -> tuple[HttpConfig, list[FieldProblem]]:
    """Return the request with the values in its URL, headers and body, and the problems."""
    problems: list[FieldProblem] = []

    def fill[**P](option: str, function: Callable[P, str], *args: P.args, **kwargs: P.kwargs) -> str:
        try:
            return function(*args, **kwargs)
        except ValueError as error:
            problems.append((f"executor_config.{option}", str(error)))
            return ""

    has_values = is_url_with_placeholders(config.url)
    filled = msgspec.structs.replace(
        config,
        url=fill("url", fill_url, config.url, values) if has_values else config.url,
        display_url=config.url if has_values else "",
        headers=tuple(
            (name, fill("headers", values.fill, text, layouts.of_header(name))) for name, text in config.headers
        ),
        secret_headers=tuple(name for name, text in config.headers if find_secret_names(text)),
        body=fill("body", values.fill, config.body, layouts.of_body(config.body, config.content_type)),
        has_secret_body=bool(find_secret_names(config.body)),
    )
    return filled, problems


def _parse_url(text: str) -> str:
    """Validate a URL, with dummy values for its placeholders. One at the beginning may supply the scheme and host."""
    if not is_url_with_placeholders(text):
        return validate_http_url(text)
    sample = without_placeholders(text, "1")
    try:
        validate_http_url(f"http://host/{sample}" if text.startswith("{{") else sample)
    except ValueError:
        raise ValueError(f"{text[:80]!r} is not a URL: write http://host/path or https://host/path") from None
    return text


def _parse_plain_keys(text: str) -> tuple[bytes, ...]:
    """Return the keys of the secrets that are written in the job itself."""
    if find_variable_names(text):
        raise ValueError("must not be a variable, which is no secret: write {{secret: NAME}}")
    plain = without_placeholders(text, " ")
    return () if plain.isspace() and has_placeholders(text) else parse_signing_keys(plain)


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
    if 0 < len(text) <= _MAX_PATTERN_CHARS and _has_many_wide_ranges(text):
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


_OPTIONS: Final[Mapping[str, tuple[str, Callable[[str], object]]]] = {
    "method": ("method", _parse_method),
    "url": ("url", _parse_url),
    "headers": ("headers", _parse_headers),
    "body": ("body", str),
    "timeout": ("timeout", parse_duration),
    "expectCode": ("success_codes", parse_status_codes),
    "expectBody": ("body_pattern", _compile_pattern),
    "debug": ("debug", parse_boolean),
    "tlsNoVerifyPeer": ("verify", lambda text: not parse_boolean(text)),
    "tlsCertificateFile": ("certificate", reject_nul),
    "tlsCertificateKeyFile": ("key", reject_nul),
    "tlsRootCAsFile": ("authorities", reject_nul),
    "tlsRootCAs": ("authorities_pem", _parse_certificates),
    "noProxy": ("bypass_proxy", parse_boolean),
    SIGNING_OPTION: ("signing_keys", _parse_plain_keys),
    HOST_LIMIT_OPTION: ("max_calls", partial(parse_integer, 1, MAX_CALLS_PER_HOST)),
}
"""Maps each option to its field in `HttpConfig`, and to the function that reads it."""

HTTP_DESCRIPTION: Final = PluginDescription(
    "http",
    "Sends a request and checks the response.",
    (
        PluginOption("method", description="The method, such as GET or POST.", required=True),
        PluginOption("url", description="Where to send the request.", required=True),
        PluginOption("headers", OptionType.LIST, 'Headers, as a list of "Name: value" or as an object.'),
        PluginOption(
            "body",
            description="The body. An object or list is sent as JSON, by default as application/json.",
        ),
        PluginOption("timeout", OptionType.DURATION, "The time limit for the request and response.", default="30s"),
        PluginOption("expectCode", OptionType.LIST, "Status codes that mean success, such as 200,201. Default: 2xx."),
        PluginOption("expectBody", description="A regular expression. The response's body must contain a match."),
        PluginOption("debug", OptionType.BOOLEAN, "Writes the response's headers to the node's log."),
        PluginOption("tlsNoVerifyPeer", OptionType.BOOLEAN, "Accepts any certificate."),
        PluginOption("tlsCertificateFile", description="A PEM file with the client certificate."),
        PluginOption("tlsCertificateKeyFile", description="A PEM file with the client's private key."),
        PluginOption("tlsRootCAsFile", description="A PEM file with the CAs to trust instead of the system's."),
        PluginOption("tlsRootCAs", description="The CAs to trust as PEM text, so that the nodes need no file."),
        PluginOption(
            "noProxy", OptionType.BOOLEAN, "Connects directly, even if the agent's environment names a proxy."
        ),
        PluginOption(
            SIGNING_OPTION,
            OptionType.SECRET,
            "Signs each call as Standard Webhooks specifies. A secret is whsec_ followed by 24 to 64 bytes in base64. "
            "Separate several secrets with spaces.",
        ),
        PluginOption(
            HOST_LIMIT_OPTION,
            OptionType.INTEGER,
            "Limits each node's concurrent calls to this host and port, among jobs with this option. Further calls "
            "wait in order, and their timeout starts when they are sent.",
        ),
    ),
)
