"""Reads lines such as `provider=k8s label_selector="app=dkron,role=server"`, in the syntax of go-discover.

Any part of a mistyped line may be a secret, so messages only repeat names that are known, and values of known options.
"""

from __future__ import annotations

import difflib
import json
import re
from collections.abc import Iterable, Iterator
from typing import Final

from dkronpy.cluster.discovery.providers import PROVIDERS, SECRETS, Lookup
from dkronpy.core.values.scalars import as_switch
from dkronpy.core.values.units import parse_duration

_QUOTED: Final = r'"(?:\\.|[^"\\])*"'
_CSV: Final = r'"(?P<csv>(?:[^"]|"")*)"'
_ENTRY: Final = re.compile(rf"\s*{_CSV}\s*(?=,|\Z)|(?:{_QUOTED}|='[^']*'|[^,])+")
_OPTION: Final = re.compile(
    rf"""\s*(?P<name>[\w.-]+)\s*=(?:\s*(?P<double>{_QUOTED})|\s*'(?P<single>[^']*)'|(?P<bare>[^\s"]\S*|\s+[^\s"=]+))"""
    r"(?=\s|\Z)"
)
_FORM: Final = 'write NAME=VALUE or NAME="VALUE" with blanks between the options, and \\" or \\\\ inside quotes'
_SERVICE: Final = re.compile(r"[\w-]{1,63}(\.[\w-]{1,63}){0,3}\.?")


def is_line(text: str) -> bool:
    """Whether an entry is meant for a provider: no address has an equals sign."""
    return "=" in text


def entries(text: str) -> list[str]:
    """Split a flag or variable at the commas outside quotes. Dkron reads flags as CSV, so its Helm chart puts the line
    in quotes and doubles those inside. Docker keeps the quotes around a whole variable."""
    if text[:1] == text[-1:] == '"' and not re.match(rf"{_CSV}\s*(,|\Z)", text):
        text = text[1:-1]
    return [match[0] if match["csv"] is None else match["csv"].replace('""', '"') for match in _ENTRY.finditer(text)]


def parse_line(line: str) -> Lookup:
    """Raises ValueError."""
    given = _options(line)
    provider = given.pop("provider", None)
    if provider is None:
        raise ValueError('a line has no provider: write provider=NAME OPTION="VALUE", with quotes around any commas')
    if provider not in PROVIDERS:
        name = provider if provider.isalnum() else "…"
        raise ValueError(
            f"provider={name} is not supported: use one of {', '.join(PROVIDERS)}, or write a DNS name that has the "
            "addresses of the servers"
        )
    known = {name: value for name, value in given.items() if name in PROVIDERS[provider].names}
    warnings = tuple(f"provider={provider}: {warning}" for warning in _warnings(provider, given))
    lookup = Lookup(provider, known, warnings)
    if problems := [f"provider={provider}: {problem}" for problem in _problems(lookup)]:
        raise ValueError("\n".join(problems))
    return lookup


def _options(line: str) -> dict[str, str]:
    """Raises ValueError."""
    options: dict[str, str] = {}
    line, position = line.strip(), 0
    while position < len(line):
        match = _OPTION.match(line, position)
        value = None if match is None else _value(match)
        if match is None or value is None or not value.isprintable():
            raise ValueError(f"option {len(options) + 1} of a provider's line can't be read: {_FORM}")
        if match["name"] in options:
            raise ValueError(
                f"option {len(options) + 1} of a provider's line is given twice: remove it, or put a comma between "
                "two lines"
            )
        options[match["name"]], position = value, match.end()
    return options


def _value(match: re.Match[str]) -> str | None:
    """Return None if it has an unknown escape."""
    if match["double"] is None:
        return match["bare"].strip() if match["single"] is None else match["single"]
    try:
        return json.loads(match["double"])
    except ValueError:
        return None


def _warnings(provider: str, given: dict[str, str]) -> Iterator[str]:
    """Yield what go-discover overlooks, too."""
    known, before = PROVIDERS[provider], ""
    for name, value in given.items():
        if name not in known.names:
            which = f"the option after {before}" if before in SECRETS else name
            yield f"{which} is unknown and has no effect{_meant(name, known.names)}"
        elif value and (choices := known.choices.get(name)) and value not in choices:
            yield f"{name} must be one of {', '.join(choices)}: using {choices[0]}"
        before = name


def _meant(wrong: str, names: Iterable[str]) -> str:
    return "".join(f" (did you mean {name}?)" for name in difflib.get_close_matches(wrong.lower(), names, n=1))


def _problems(lookup: Lookup) -> Iterator[str]:
    for name in PROVIDERS[lookup.provider].required:
        if name not in lookup.options:
            yield f"{name} is missing: add {name}=VALUE"
    for name in ("host_network", "v4", "v6"):
        if lookup[name] and isinstance(as_switch(lookup[name]), str):
            yield f"{name} must be true or false"
    match lookup.provider:
        case "azure":
            given = {name for name in ("tag_name", "tag_value", "resource_group", "vm_scale_set") if lookup[name]}
            if given not in ({"tag_name", "tag_value"}, {"resource_group", "vm_scale_set"}):
                yield "write either tag_name and tag_value, or resource_group and vm_scale_set"
        case "mdns":
            yield from _mdns_problems(lookup)
        case _:
            pass


def _mdns_problems(lookup: Lookup) -> Iterator[str]:
    if "service" in lookup.options and not _SERVICE.fullmatch(lookup["service"]):
        yield "service must be a name such as _dkron._tcp"
    if lookup["domain"].strip(".") != "local":
        yield "domain must be local: for another domain, write a DNS name that has the addresses of the servers"
    if not (lookup.on("v4") or lookup.on("v6")):
        yield "v4 and v6 are both off: remove one of them"
    try:
        parse_duration(lookup["timeout"])
    except ValueError as error:
        yield f"timeout: {error}"
