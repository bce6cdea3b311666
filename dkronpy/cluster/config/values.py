"""Provides the parsers for the text of settings. Each ValueError says what is allowed.

The input is a text, a list of texts, or for tags a list of `name=value`. Values that are already typed pass through."""

import base64
import re
from collections.abc import Callable, Iterable, Mapping
from enum import StrEnum
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urlsplit

from dkronpy.cluster.config.addresses import HostPort, parse_address
from dkronpy.cluster.config.go_template import parse_go_template
from dkronpy.cluster.config.keys import did_you_mean
from dkronpy.cluster.config.model import (
    Parser,
)
from dkronpy.cluster.discovery.lines import is_provider_line, parse_line
from dkronpy.core.model.nodes.member import NODE_NAME_PATTERN
from dkronpy.core.options.executors import BUILT_IN_EXECUTORS
from dkronpy.core.options.processors import validate_syslog_address
from dkronpy.core.values.scalars import as_bool
from dkronpy.core.values.units import (
    UNLIMITED_RUNS,
    DurationNs,
    format_duration,
    format_size,
    parse_duration,
    parse_size,
)
from dkronpy.plugins.found import EXECUTORS, offered

_INTEGER_PATTERN = re.compile(r"([0-9]{1,18})(?:\.0{1,2})?")
"""Up to two decimal zeros are accepted, because some programs write 3.0. 1.000 is not: it may mean a thousand."""
_HELO_PATTERN = re.compile(r"[A-Za-z0-9.-]+|\[[A-Za-z0-9.:]+\]")
_KEYSPACE_PATTERN = re.compile(r"[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*")
_ORIGIN_PATTERN = re.compile(r"https?://[a-z0-9.-]+(:[0-9]{1,5})?|https?://\[[0-9a-f:]+\](:[0-9]{1,5})?")
_WEB_ADDRESS_PATTERN = re.compile(r"https?://[A-Za-z0-9.:\[\]-]+(/[A-Za-z0-9._~/%-]*)?")
_COLLECTOR_PATTERN = re.compile(rf"{_WEB_ADDRESS_PATTERN.pattern}|[\w.:\[\]-]+")
_QUANTILE_PATTERN = re.compile(r"0?\.[0-9]{1,17}|0|1(\.0+)?")
_HEADER_NAME_PATTERN = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_STATSD_TAG_PATTERN = re.compile(r"[^\s|#,]+")
_KEY_SIZES_BYTES = (16, 24, 32)
_KEY_FORMAT_HINT = "it must be base64 of 16, 24 or 32 bytes; dkron keygen makes one"
SYSLOG = "syslog"
"""The value of `activity-log` that selects this machine's syslog daemon."""
HISTORY_EXTRAS = {
    "postgresql": "postgresql",
    "postgres": "postgresql",
    "mysql": "mysql",
    "mariadb": "mysql",
    "mongodb": "mongodb",
    "mongodb+srv": "mongodb",
}
"""The schemes of databases that can hold the history, with the extra to install for each."""


def _from_text(parse: Callable[[str], object], *, optional: bool = False) -> Parser:
    """Return a parser that applies `parse` to a text. With `optional`, an empty text gives None."""

    def validate(value: Any) -> Any:
        if optional and value == "":
            return None
        return parse(value) if isinstance(value, str) else value

    return Parser(validate)


def _from_each_text(parse: Callable[[str], object]) -> Parser:
    """Return a parser that applies `parse` to each text of a list."""

    def parse_each(items: Iterable[object]) -> tuple[object, ...]:
        return tuple(parse(item) if isinstance(item, str) else item for item in items)

    return Parser(parse_each)


def _matching(pattern: re.Pattern[str], requirement: str, *, allow_empty: bool = True) -> Parser:
    def validate(text: str) -> str:
        if (text or not allow_empty) and not pattern.fullmatch(text):
            raise ValueError(f'"{text}" must be {requirement}')
        return text

    return _from_text(validate)


def _switch(value: Any) -> Any:
    on = as_bool(value)
    if isinstance(on, str):
        raise ValueError(f'"{value}" must be true or false')
    return on


Switch = Annotated[bool, Parser(_switch)]


def integer(minimum: int, maximum: int) -> Parser:
    """Parse a whole number within bounds."""

    def parse(value: Any) -> Any:
        text = str(value)
        match = _INTEGER_PATTERN.fullmatch(text)
        if match is None or not minimum <= int(match[1]) <= maximum:
            raise ValueError(f'"{text}" must be a whole number from {minimum} to {maximum}')
        return int(match[1])

    return Parser(parse)


def retention_limit(parse: Callable[[str], int], no_limit: int | None = None, unit: str = "") -> Parser:
    """Parse how much the history keeps, or `none` for no limit. Rejects 0: it would keep nothing, but users may expect
    it to mean no limit. If there is a usual `unit`, also rejects a number without one: 90 seconds is not 90 days."""

    def validate(value: Any) -> Any:
        if value is None or str(value).lower() in ("", "none"):
            return no_limit
        if unit and isinstance(value, str) and re.fullmatch(r"[0-9.]*[1-9][0-9.]*", value):
            raise ValueError(f'"{value}" has no unit: write {value}{unit} if you mean that')
        if value in ("-1", "unlimited"):
            raise ValueError(f'"{value}": write none for no limit')
        amount = parse(value) if isinstance(value, str) and value != "0" else int(value)
        if amount == 0:
            raise ValueError(f'"{value}" would keep nothing: write none for no limit')
        return amount

    return Parser(validate)


retention_age = retention_limit(partial(parse_duration, years=True), unit="d")
"""Parse how long the history keeps something."""


def parse_count(text: str) -> int:
    """Return a number of executions. Raises ValueError."""
    match = _INTEGER_PATTERN.fullmatch(text)
    if match is None or int(match[1]) > UNLIMITED_RUNS:
        raise ValueError(f'"{text}" must be a whole number from 1 to {UNLIMITED_RUNS}, or none')
    return int(match[1])


def choice(members: type[StrEnum], aliases: Mapping[str, str] | None = None) -> Parser:
    """Parse one of an enum's values or an alias, ignoring case."""
    names = {member.value: member for member in members}
    names |= {alias: members(name) for alias, name in (aliases or {}).items()}

    def parse(value: str) -> StrEnum:
        if value.lower() not in names:
            allowed = ", ".join(member.value for member in members)
            raise ValueError(f'"{value}" must be one of {allowed}{did_you_mean(value, names)}')
        return names[value.lower()]

    return _from_text(parse)


def duration(minimum: DurationNs = 0) -> Parser:
    """Parse a duration of at least `minimum`. A value that is already an int is in nanoseconds."""

    def parse(value: Any) -> Any:
        ns = parse_duration(value, years=True) if isinstance(value, str) else value
        if isinstance(ns, int) and ns < minimum:
            raise ValueError(f'"{value}" is too short: it must be at least {format_duration(minimum)}')
        return ns

    return Parser(parse)


def size(minimum: int) -> Parser:
    """Parse a size of at least `minimum` bytes."""

    def parse(value: Any) -> Any:
        amount = parse_size(value) if isinstance(value, str) else value
        if amount < minimum:
            raise ValueError(f'"{value}" is too small: write at least {format_size(minimum)}')
        return amount

    return Parser(parse)


def address(default_port: int, *, optional: bool = False) -> Parser:
    """Parse an address to listen on. With `optional`, an empty text means none."""
    return _from_text(lambda text: parse_address(text, default_port), optional=optional)


def parse_peer(value: str, default_port: int) -> HostPort:
    """Return the address of another node. Raises ValueError if no node can be reached there."""
    if is_provider_line(value):  # A discovery specification may hold a secret, so the error doesn't quote it.
        raise ValueError("only retry-join can ask a provider: use that, or write HOST or HOST:PORT")
    address = parse_address(value, default_port)
    if address.is_unspecified or not address.port:
        raise ValueError(f'"{value}" names no node: write HOST or HOST:PORT')
    return address


def peers(default_port: int, *, providers: bool = False) -> Parser:
    """Parse the addresses of other nodes, and with `providers` also discovery specifications (`provider=aws …`)."""

    def parse(item: str) -> object:
        return parse_line(item) if providers and is_provider_line(item) else parse_peer(item, default_port)

    return _from_each_text(parse)


def optional_peer(default_port: int) -> Parser:
    """Parse the address of another program; an empty text means none."""
    return _from_text(lambda text: parse_peer(text, default_port), optional=True)


collector = _matching(_COLLECTOR_PATTERN, "a URL such as http://HOST:4318, or HOST:PORT for gRPC")


def parse_quantile(text: str) -> float:
    """Return a quantile. Raises ValueError."""
    if not _QUANTILE_PATTERN.fullmatch(text.strip()):
        raise ValueError(f'"{text.strip()}" must be a number from 0 to 1, as in 0.99')
    return float(text)


@Parser
def quantiles(parts: Iterable[str | float]) -> list[float]:
    """Parse quantiles; sorts them and drops duplicates."""
    return sorted({parse_quantile(part) if isinstance(part, str) else float(part) for part in parts})


@_from_each_text
def headers(text: str) -> tuple[str, str]:
    """Return the name and the value. Raises ValueError, which shows neither, because the value may be a secret."""
    header, colon, value = text.partition(":")
    if not colon or not _HEADER_NAME_PATTERN.fullmatch(header.strip()):
        raise ValueError("each header must be NAME:VALUE, such as Content-Type:application/json")
    return header.strip(), value.strip()


@Parser
def template(value: str) -> str:
    parse_go_template(value)
    return value


@_from_each_text
def statsd_tags(tag: str) -> str:
    if not _STATSD_TAG_PATTERN.fullmatch(tag):
        raise ValueError(f'"{tag}" must be a name or NAME:VALUE, such as role:web, without blanks, | or #')
    return tag


name = _matching(
    NODE_NAME_PATTERN, "1 to 128 letters (A-Z, a-z), digits, dots, dashes or underscores", allow_empty=False
)
_KEYSPACE_RULE = "parts of letters (A-Z, a-z), digits, dots, dashes or underscores, separated by single slashes"
keyspace = _matching(_KEYSPACE_PATTERN, _KEYSPACE_RULE, allow_empty=False)


def _path(value: str) -> Path:
    if not value:
        raise ValueError("the path is empty")
    return expand_path(value)


path = _from_text(_path)
OptionalPath = Annotated[Path | None, _from_text(_path, optional=True)]


@_from_text
def activity_log(value: str) -> str:
    """Parse the path of a file, `syslog`, or the address of a syslog daemon."""
    if value in ("", SYSLOG):
        return value
    return validate_syslog_address(value) if "://" in value else str(expand_path(value))


def expand_path(text: str) -> Path:
    """Return a path with `~` resolved. Raises ValueError if there is no such home directory."""
    try:
        return Path(text).expanduser()
    except RuntimeError:
        raise ValueError(f'"{text}": there is no such home directory: write the full path') from None


@_from_text
def history(value: str) -> str:
    """Return the history's address with its path expanded. Errors show only the scheme, to hide any password."""
    if value == "store":
        return value
    scheme, _, rest = value.partition(":")
    if scheme in HISTORY_EXTRAS:
        if not urlsplit(value).path.strip("/"):
            raise ValueError(f"the database's name is missing: write {scheme}://USER:PASSWORD@HOST/DATABASE")
        return value
    if scheme != "sqlite":
        supported = "sqlite:PATH, postgresql://…, mysql://…, mongodb://… or store"
        raise ValueError(f'"{scheme}" is not a supported history: use {supported}')
    if not rest:
        raise ValueError(f'"{value}": the path is missing: write sqlite:PATH')
    return f"sqlite:{expand_path(rest)}"


@_from_each_text
def origins(text: str) -> str:
    site = text.lower().rstrip("/")
    if site != "*" and not _ORIGIN_PATTERN.fullmatch(site):
        raise ValueError(f'"{site}" is not an origin: write https://HOST or https://HOST:PORT, or * for every site')
    return site


def parse_web_address(value: str) -> str:
    if value and not _WEB_ADDRESS_PATTERN.fullmatch(value):
        raise ValueError(f'"{value}" must be an address such as https://cron.example.com or https://example.com/cron')
    return value.rstrip("/")


web_address = _from_text(parse_web_address)
"""Parse the address of a web site, which may have a path; an empty text means none."""
issuer = _matching(_WEB_ADDRESS_PATTERN, "the provider's URL, such as https://login.example.com/realms/main")
"""Check the URL of an identity provider. Providers compare it as it is written, so a slash at its end stays."""
header_name = _matching(_HEADER_NAME_PATTERN, "the name of a header, such as Remote-User")
helo = _matching(_HELO_PATTERN, "the name of a host, such as cron1.example.com")


@Parser
def web_addresses(items: Iterable[str]) -> list[str]:
    return [parse_web_address(item) for item in items if item]


@_from_each_text
def networks(text: str) -> IPv4Network | IPv6Network:
    try:
        return ip_network(text, strict=False)
    except ValueError:
        raise ValueError(f'"{text}" must be an IP address or a network, such as 10.0.0.5 or 10.0.0.0/24') from None


@_from_text
def secret_url(value: str) -> str:
    """Check a URL. The ValueError does not show it, because it may contain a token."""
    if not value:
        return value
    try:
        parts = urlsplit(value)
        valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        valid = False
    if not valid or not value.isprintable() or " " in value:
        raise ValueError("it must be a URL that begins with http:// or https://, without blanks")
    return value


def parse_key(value: str) -> bytes:
    """Decode the cluster's key, which may be empty, from base64. Raises ValueError, which never holds the key."""
    try:
        key = base64.b64decode(value, validate=True)
    except ValueError:
        raise ValueError(f"the key is not base64: {_KEY_FORMAT_HINT}") from None
    if key and len(key) not in _KEY_SIZES_BYTES:
        raise ValueError(f"the key has {len(key)} bytes: {_KEY_FORMAT_HINT}")
    return key


gossip_key = _from_text(lambda text: parse_key(text) or None)


def allow_list(check: Callable[[str], object]) -> Parser:
    """Parse a list such as `allow-su`, where `none` allows nothing. `check` raises ValueError for an invalid entry."""

    def parse(value: Any) -> Any:
        if value is None:
            return None
        entries = tuple(value)
        if not entries:
            raise ValueError("it allows nothing: write none if you mean that, or remove it to allow everything")
        if entries == ("none",):
            return ()
        if "none" in entries:
            raise ValueError("none can't be combined with other values: write it alone, or remove it")
        for entry in entries:
            check(entry)
        return entries

    return Parser(parse)


def check_executor(text: str) -> None:
    """Raise ValueError for a misspelt executor. Any other name may belong to a package that is installed later."""
    is_known = text in BUILT_IN_EXECUTORS or text in offered(EXECUTORS)
    if not is_known and (hint := did_you_mean(text, BUILT_IN_EXECUTORS)):
        raise ValueError(f'there is no executor "{text}"{hint}')


def check_user(text: str) -> None:
    """Raise ValueError if an entry of `allow-su` has the form USER:GROUP."""
    if ":" in text:
        raise ValueError(f'"{text}" names a group: write only the user, who may have their own groups')


@Parser
def tags(value: Any) -> Any:
    if isinstance(value, dict):
        return value
    items: Iterable[str] = value
    parsed: dict[str, str] = {}
    for item in items:
        tag, equals, text = item.partition("=")
        if not equals or not tag:
            raise ValueError(f'"{item}" must be NAME=VALUE, such as role=web')
        if tag in parsed:
            raise ValueError(f'tag "{tag}" is given twice: keep one of them')
        parsed[tag] = text
    return parsed
