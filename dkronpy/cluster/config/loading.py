"""Loads a node's settings. Flags override the environment, which overrides the file, which overrides the defaults."""

from __future__ import annotations

import argparse
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pydantic import ValidationError

from dkronpy.cluster.config.keys import Backend, SettingGroup, SettingInfo, SettingKey, SettingsError, ValueKind
from dkronpy.cluster.config.settings import SETTING_KEYS, Settings
from dkronpy.cluster.config.sources import (
    CONFIG_SUFFIXES,
    ConfigDiagnostics,
    RawSetting,
    find_file,
    read_environment,
    read_file,
    read_flags,
)
from dkronpy.cluster.config.tokens import TokenFile, read_tokens
from dkronpy.cluster.config.values import expand_path

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

CONFIG_FILE_KEY = SettingKey(
    "config",
    "config",
    ValueKind.ONE,
    SettingInfo(
        SettingGroup.NODE, "FILE", f"use this configuration file ({', '.join(CONFIG_SUFFIXES)}); it must exist"
    ),
    "dkron.yml, .yaml, .json or .toml in /etc/dkron, ~/.dkron or ./config",
)
"""The only key that a file can't hold."""


@dataclass(frozen=True, slots=True)
class LoadedSettings:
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
    positional_arguments: list[str] | None = None,
) -> LoadedSettings:
    """Load a node's settings from the arguments of `dkron agent`, the environment and the configuration file.

    `search` replaces the directories in which the file is looked for. Arguments that belong to no flag are appended to
    `positional_arguments`, or are errors if that is None. Raises SettingsError with every problem and its source."""
    diagnostics = ConfigDiagnostics()
    all_keys = (*SETTING_KEYS.values(), CONFIG_FILE_KEY)
    flags = read_flags(argv, all_keys, diagnostics, positional_arguments)
    overrides = read_environment(environ, all_keys, diagnostics) | flags
    path = _choose_file(
        overrides.pop("config", None), config_directories(environ) if search is None else search, diagnostics
    )
    raw = overrides if path is None else read_file(path, SETTING_KEYS.values(), diagnostics) | overrides
    raw = dict(_printable_values(raw, diagnostics))
    tokens = _load_tokens(raw.get("http-token-file"), diagnostics)
    values: dict[str, Any] = {name.replace("-", "_"): item.value for name, item in raw.items()}
    try:
        settings = Settings.model_validate({**values, "tokens": tokens})
    except ValidationError as error:
        raise SettingsError([*diagnostics.problems, *_describe_errors(error, raw)]) from None
    if diagnostics.problems:
        raise SettingsError(diagnostics.problems)

    def warn_unused(names: Iterable[str], reason: str) -> None:
        diagnostics.warnings.extend(
            f"{raw[name].source}: has no effect, because {reason}" for name in names if name in raw and raw[name].value
        )

    if settings.backend is Backend.EMBEDDED:
        warn_unused(_EXTERNAL_STORE_KEYS, f"the embedded store is in data-dir {settings.data_dir}")
    else:
        warn_unused(("etcd", "etcd-port", "etcd-quota"), "servers run an etcd only for the embedded store")
    if settings.history_server is None:
        warn_unused(("history-password", "history-password-file"), "the history is not in a database server")
    if settings.oidc_issuer.startswith("http:") and urlsplit(settings.oidc_issuer).hostname not in _LOOPBACK_HOSTS:
        diagnostics.warnings.append(
            f"{raw['oidc-issuer'].source}: without TLS, others on the network can sign in as anybody: use https"
        )
    diagnostics.warnings.extend(
        f"{raw['retry-join'].source}: {warning}" for lookup in settings.lookups for warning in lookup.warnings
    )
    if settings.job_dir is not None and not settings.server:
        warn_unused(["job-dir"], "only servers read a job directory")
    for name in ("webhook", "pre-webhook"):
        endpoint = f"{name}-endpoint"
        payload = f"{name}-payload"
        if endpoint in raw and raw[endpoint].value and not (payload in raw and raw[payload].value):
            diagnostics.warnings.append(f"{raw[endpoint].source}: has no effect without {payload}")
    source = {name: raw[name].source if name in raw else "default" for name in SETTING_KEYS}
    return LoadedSettings(settings, tuple(diagnostics.warnings), source, path)


_LOOPBACK_HOSTS = ("localhost", "127.0.0.1", "::1")
_EXTERNAL_STORE_KEYS = tuple(name for name in SETTING_KEYS if name.startswith("backend-"))


def add_agent_arguments(parser: argparse.ArgumentParser, groups: Iterable[SettingGroup] = SettingGroup) -> None:
    """Add the flags of `dkron agent` to a parser, for its help only: `load` parses them."""
    keys = (*SETTING_KEYS.values(), CONFIG_FILE_KEY)
    for group in groups:
        section = parser.add_argument_group(group.value)
        for key in keys:
            if key.info.group is not group:
                continue
            help_text = f"{key.info.description} (default: {key.default})".replace("%", "%%")
            if key.kind is ValueKind.SWITCH:
                section.add_argument(f"--{key.flag}", action="store_true", default=argparse.SUPPRESS, help=help_text)
            else:
                section.add_argument(
                    f"--{key.flag}", metavar=key.info.placeholder, default=argparse.SUPPRESS, help=help_text
                )


def config_directories(environ: Mapping[str, str]) -> list[Path]:
    """Return where configuration files are looked for, in order."""
    home = environ.get("HOME")
    return [Path("/etc/dkron"), *([Path(home) / ".dkron"] if home else []), Path("config")]


def _choose_file(config: RawSetting | None, search: Sequence[Path], diagnostics: ConfigDiagnostics) -> Path | None:
    """Return the file to read: the given one, or the first that exists."""
    if config is None:
        return find_file(search, diagnostics)
    text = str(config.value)
    if not text or not text.isprintable():
        diagnostics.problems.append(f"{config.source}: {text!r} is not a path")
        return None
    try:
        path = expand_path(text)
    except ValueError as error:
        diagnostics.problems.append(f"{config.source}: {error}")
        return None
    if not os.path.isfile(path):  # Path.is_file would raise without permission
        diagnostics.problems.append(f"{config.source}: no such file: {path}")
        return None
    return path


def _printable_values(
    raw: Mapping[str, RawSetting], diagnostics: ConfigDiagnostics
) -> Iterator[tuple[str, RawSetting]]:
    """Yield the values that have no control characters, and report the others: such characters would garble a log."""
    for name, item in raw.items():
        parts = [item.value] if isinstance(item.value, str) else item.value
        if SETTING_KEYS[name].kind in (ValueKind.TEXT, ValueKind.LINES):
            parts = re.split(r"[\r\n\t]", str(item.value))
        unprintable = next((character for part in parts for character in part if not character.isprintable()), None)
        if unprintable is None:
            yield name, item
        else:
            diagnostics.problems.append(f"{item.source}: contains an unprintable character, {unprintable!a}: remove it")


def _load_tokens(raw: RawSetting | None, diagnostics: ConfigDiagnostics) -> tuple[object, ...]:
    if raw is None or not raw.value:
        return ()
    try:
        path = expand_path(str(raw.value))
    except ValueError:
        return ()  # reported with the setting itself
    content: TokenFile = read_tokens(path)
    diagnostics.problems.extend(f"{raw.source}: {problem}" for problem in content.problems)
    diagnostics.warnings.extend(content.warnings)
    return content.tokens


def _describe_errors(error: ValidationError, raw: Mapping[str, RawSetting]) -> Iterator[str]:
    """Yield a line for each of pydantic's errors, with the source of the value."""
    for detail in error.errors(include_url=False, include_input=False):
        if detail["type"] == "default_factory_not_called":
            continue  # it depends on an invalid field, which has its own error
        name = str(detail["loc"][0]).replace("_", "-") if detail["loc"] else ""
        reason = detail.get("ctx", {}).get("error", detail["msg"])
        source = raw[name].source if name in raw else name
        yield from (f"{source}: {line}" if source else line for line in str(reason).split("\n"))
