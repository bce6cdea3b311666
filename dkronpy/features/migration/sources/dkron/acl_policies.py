"""Reads the ACL policies of Dkron Pro, and tells which requests they allow."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from itertools import product
from typing import Any, Final, NamedTuple, cast

from dkronpy.util.files.documents import parse, parse_one

CAPABILITIES: Final = ("create", "read", "update", "delete", "list")
_FORM: Final = '{"path": {"/v1/jobs": {"capabilities": ["read"]}}}'
_CHOICE: Final = re.compile(r"\{([^{}]*)\}")
_MOST_CHOICES: Final = 100
_WILDCARDS: Final = {"**": ".*", "*": "[^/]*", "?": "[^/*]"}


class PathRule(NamedTuple):
    """`patterns` are what `path` stands for, with no other wildcards than `**`, `*` and `?`. There are none if it can't
    be written so."""

    path: str
    patterns: tuple[str, ...]
    capabilities: frozenset[str]

    def covers(self, path: str) -> bool:
        return any(includes(pattern, path) for pattern in self.patterns)


@dataclass(frozen=True)
class AclPolicy:
    """`problem` says why nobody can tell what the policy allows."""

    name: str
    place: str
    rules: tuple[PathRule, ...]
    problem: str = ""

    def allows(self, capability: str, path: str) -> bool:
        """Whether one rule allows this on every path that `path` stands for."""
        return any(capability in rule.capabilities and rule.covers(path) for rule in self.rules)


def includes(pattern: str, other: str) -> bool:
    """Whether a pattern certainly fits every text that another fits, which has no `**`."""
    return _expression(pattern).fullmatch(other) is not None


@cache
def _expression(pattern: str) -> re.Pattern[str]:
    parts: list[str] = re.findall(r"\*\*|.", pattern, re.DOTALL)
    return re.compile("".join(_WILDCARDS.get(part) or re.escape(part) for part in parts))


def read_policies(text: str, source: str, name: str) -> list[AclPolicy]:
    """Read a file of rules, whose policy gets `name`, or answers to `GET /v1/acl/policies/NAME`. Raises ValueError."""
    try:
        values = [item for value in parse(text) if value is not None for item in _items(value)]
        if not values:
            raise ValueError("is empty")
        return [_policy(value, source, name) for value in values]
    except ValueError as error:
        raise ValueError(f"{source}: {error}") from None


def _items(value: object) -> list[object]:
    return cast("list[object]", value) if isinstance(value, list) else [value]


def _policy(value: object, source: str, name: str) -> AclPolicy:
    wrapped = {key.lower(): item for key, item in _object(value).items()}
    if "rules" in wrapped and "path" not in wrapped:
        name, value = str(wrapped.get("name") or name), wrapped["rules"]
        try:
            value = parse_one(value) if isinstance(value, str) else value
        except ValueError as error:
            raise ValueError(f"the rules of {name}: {error}") from None
    document = _object(value)
    if not isinstance(document.get("path"), dict):
        raise ValueError(f"is not a policy of Dkron, which looks like {_FORM}")
    paths = _object(document["path"])
    rules = tuple(_rule(path, _object(rule).get("capabilities")) for path, rule in paths.items())
    if not name:
        raise ValueError("the policy has no name: save it as NAME.json")
    return AclPolicy(name, source, rules, next(_doubts(document, rules), ""))


def _object(value: object) -> Mapping[str, Any]:
    return cast("Mapping[str, Any]", value) if isinstance(value, dict) else {}


def _rule(path: str, capabilities: object) -> PathRule:
    if not isinstance(capabilities, list):
        raise ValueError(f'{path}: capabilities: must be a list, such as ["read"]')
    return PathRule(path, _expanded(path), frozenset(map(str, cast("list[object]", capabilities))))


def _expanded(path: str) -> tuple[str, ...]:
    """Return a pattern for each choice in `{a,b}`."""
    parts = [part.split(",") if index % 2 else [part] for index, part in enumerate(_CHOICE.split(path))]
    if re.search(r"[\[\\{}]", _CHOICE.sub(r"\1", path)) or math.prod(map(len, parts)) > _MOST_CHOICES:
        return ()
    return tuple(map("".join, product(*parts)))


def _doubts(document: Mapping[str, Any], rules: tuple[PathRule, ...]) -> Iterator[str]:
    """Yield what may take rights away. Dkron lets users change the program that evaluates policies."""
    fix = "which may limit the other rules: remove it if it doesn't, or write the role with dkron role create"
    yield from (f"it has the unknown field {key!r}, {fix}" for key in document if key != "path")
    for rule in rules:
        extra = (key for key in document["path"][rule.path] if key != "capabilities")
        yield from (f"{rule.path} has the unknown field {key!r}, {fix}" for key in extra)
        unknown = sorted(rule.capabilities.difference(CAPABILITIES))
        yield from (f"{rule.path} has the unknown capability {name!r}, {fix}" for name in unknown)
        if not rule.capabilities:
            yield f"{rule.path} is a rule without capabilities, {fix}"
