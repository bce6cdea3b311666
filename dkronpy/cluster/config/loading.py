"""Load the settings: flags override the environment, which overrides the file, which overrides the defaults."""

from __future__ import annotations

import argparse
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pydantic import ValidationError

from dkronpy.cluster.config.keys import About, Backend, ConfigError, Group, Key, ValueKind
from dkronpy.cluster.config.settings import KEYS, Settings
from dkronpy.cluster.config.sources import SUFFIXES, Findings, Given, find_file, read_environment, read_file, read_flags
from dkronpy.cluster.config.tokens import TokenFile, read_tokens
from dkronpy.cluster.config.values import expand

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

CONFIG = Key(
    "config",
    "config",
    ValueKind.ONE,
    About(Group.NODE, "FILE", f"use this configuration file ({', '.join(SUFFIXES)}); it must exist"),
    "dkron.yml, .yaml, .json or .toml in /etc/dkron, ~/.dkron or ./config",
)
"""The only key that a file can't hold."""


@dataclass(frozen=True, slots=True)
class Loaded:
    """A node's settings and their sources."""

    settings: Settings
    warnings: tuple[str, ...]
    source: dict[str, str]
    """Where the value of each key came from."""
    file: Path | None
    """The file that was read."""


def load(
    argv: Sequence[str],
    environ: Mapping[str, str],
    *,
    search: Sequence[Path] | None = None,
    words: list[str] | None = None,
) -> Loaded:
    """Load a node's settings from the arguments of `dkron agent`, the environment and the configuration file.

    `search` replaces the directories in which the file is looked for. Arguments that belong to no flag are added to
    `words`, or are problems without it. Raises ConfigError with every problem and its
    place.
    """
    findings = Findings()
    outer = (*KEYS.values(), CONFIG)
    flags = read_flags(argv, outer, findings, words)
    above = read_environment(environ, outer, findings) | flags
    path = _file(above.pop("config", None), config_directories(environ) if search is None else search, findings)
    given = above if path is None else read_file(path, KEYS.values(), findings) | above
    given = dict(_printable(given, findings))
    tokens = _tokens(given.get("http-token-file"), findings)
    values: dict[str, Any] = {name.replace("-", "_"): item.value for name, item in given.items()}
    try:
        settings = Settings.model_validate({**values, "tokens": tokens})
    except ValidationError as error:
        raise ConfigError([*findings.problems, *_problems(error, given)]) from None
    if findings.problems:
        raise ConfigError(findings.problems)
    if settings.backend is Backend.EMBEDDED:
        findings.warnings.extend(
            f"{given[name].where}: has no effect, because the embedded store is in data-dir {settings.data_dir}"
            for name in _OF_SHARED_STORES
            if name in given and given[name].value
        )
    else:
        findings.warnings.extend(
            f"{given[name].where}: has no effect, because servers run an etcd only for the embedded store"
            for name in ("etcd", "etcd-port", "etcd-quota")
            if name in given
        )
    if settings.history_server is None:
        findings.warnings.extend(
            f"{given[name].where}: has no effect, because the history is not in a database server"
            for name in ("history-password", "history-password-file")
            if name in given and given[name].value
        )
    if settings.oidc_issuer.startswith("http:") and urlsplit(settings.oidc_issuer).hostname not in _HERE:
        findings.warnings.append(
            f"{given['oidc-issuer'].where}: without TLS, others on the network can sign in as anybody: use https"
        )
    findings.warnings.extend(
        f"{given['retry-join'].where}: {warning}" for lookup in settings.lookups for warning in lookup.warnings
    )
    if settings.job_dir is not None and not settings.server:
        findings.warnings.append(f"{given['job-dir'].where}: has no effect, because only servers read a job directory")
    for name in ("webhook", "pre-webhook"):
        endpoint, payload = f"{name}-endpoint", f"{name}-payload"
        if endpoint in given and given[endpoint].value and not (payload in given and given[payload].value):
            findings.warnings.append(f"{given[endpoint].where}: has no effect without {payload}")
    source = {name: given[name].where if name in given else "default" for name in KEYS}
    return Loaded(settings, tuple(findings.warnings), source, path)


_HERE = ("localhost", "127.0.0.1", "::1")
_OF_SHARED_STORES = tuple(name for name in KEYS if name.startswith("backend-"))


def add_agent_arguments(parser: argparse.ArgumentParser, groups: Iterable[Group] = Group) -> None:
    """Add the flags of `dkron agent` to a parser, for its help only: `load` parses them."""
    keys = (*KEYS.values(), CONFIG)
    for group in groups:
        section = parser.add_argument_group(group.value)
        for key in keys:
            if key.about.group is not group:
                continue
            help_text = f"{key.about.meaning} (default: {key.default})".replace("%", "%%")
            if key.kind is ValueKind.SWITCH:
                section.add_argument(f"--{key.flag}", action="store_true", default=argparse.SUPPRESS, help=help_text)
            else:
                section.add_argument(
                    f"--{key.flag}", metavar=key.about.placeholder, default=argparse.SUPPRESS, help=help_text
                )


def config_directories(environ: Mapping[str, str]) -> list[Path]:
    """Return where configuration files are looked for, in order."""
    home = environ.get("HOME")
    return [Path("/etc/dkron"), *([Path(home) / ".dkron"] if home else []), Path("config")]


def _file(config: Given | None, search: Sequence[Path], findings: Findings) -> Path | None:
    """Return the file to read: the given one, or the first that exists."""
    if config is None:
        return find_file(search, findings)
    text = str(config.value)
    if not text or not text.isprintable():
        findings.problems.append(f"{config.where}: {text!r} is not a path")
        return None
    try:
        path = expand(text)
    except ValueError as error:
        findings.problems.append(f"{config.where}: {error}")
        return None
    if not os.path.isfile(path):  # Path.is_file would raise without permission
        findings.problems.append(f"{config.where}: no such file: {path}")
        return None
    return path


def _printable(given: Mapping[str, Given], findings: Findings) -> Iterator[tuple[str, Given]]:
    """Yield the values without control characters. They would garble a log, and only templates need line breaks."""
    for name, item in given.items():
        parts = [item.value] if isinstance(item.value, str) else item.value
        if KEYS[name].kind in (ValueKind.TEXT, ValueKind.LINES):
            parts = re.split(r"[\r\n\t]", str(item.value))
        wrong = next((character for part in parts for character in part if not character.isprintable()), None)
        if wrong is None:
            yield name, item
        else:
            findings.problems.append(f"{item.where}: contains an unprintable character, {wrong!a}: remove it")


def _tokens(given: Given | None, findings: Findings) -> tuple[object, ...]:
    if given is None or not given.value:
        return ()
    try:
        path = expand(str(given.value))
    except ValueError:
        return ()  # reported with the setting itself
    content: TokenFile = read_tokens(path)
    findings.problems.extend(f"{given.where}: {problem}" for problem in content.problems)
    findings.warnings.extend(content.warnings)
    return content.tokens


def _problems(error: ValidationError, given: Mapping[str, Given]) -> Iterator[str]:
    """Yield a line for each of pydantic's errors, with its place."""
    for detail in error.errors(include_url=False, include_input=False):
        if detail["type"] == "default_factory_not_called":
            continue  # it depends on an invalid field, which has its own error
        name = str(detail["loc"][0]).replace("_", "-") if detail["loc"] else ""
        reason = detail.get("ctx", {}).get("error", detail["msg"])
        place = given[name].where if name in given else name
        yield from (f"{place}: {line}" if place else line for line in str(reason).split("\n"))
