"""Loads a node's settings. Flags override the environment, which overrides the file, which overrides the defaults."""

import argparse
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from dkronpy.cluster.config import sources
from dkronpy.cluster.config.keys import Backend, SettingGroup, SettingInfo, SettingKey, SettingsError, ValueKind
from dkronpy.cluster.config.model import InvalidSettingsError
from dkronpy.cluster.config.settings import SETTING_KEYS, Settings
from dkronpy.cluster.config.sources import CONFIG_SUFFIXES, ConfigDiagnostics, RawSetting
from dkronpy.cluster.config.tokens import TokenFile, read_tokens
from dkronpy.cluster.config.values import expand_path

_FILE_HELP = f"use this configuration file ({', '.join(CONFIG_SUFFIXES)}); it must exist"
_FILE_INFO = SettingInfo(SettingGroup.NODE, "FILE", _FILE_HELP)
_FILE_DEFAULT = "dkron.yml, .yaml, .json or .toml in /etc/dkron, ~/.dkron or ./config"
CONFIG_FILE_KEY = SettingKey("config", "config", ValueKind.ONE, _FILE_INFO, _FILE_DEFAULT)
"""The only key that a file can't hold."""
_ALL_KEYS = (*SETTING_KEYS.values(), CONFIG_FILE_KEY)
_DKRON_CHART_FILE = Path("/etc/dkron/dkron.yaml")


@dataclass(frozen=True, slots=True)
class LoadedSettings:
    """A node's settings and their sources."""

    settings: Settings
    warnings: tuple[str, ...]
    source: dict[str, str]
    """Where the value of each key came from."""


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
    flags = sources.read_flags(argv, _ALL_KEYS, diagnostics, positional_arguments)
    overrides = sources.read_environment(environ, _ALL_KEYS, diagnostics) | flags
    directories = config_directories(environ) if search is None else search
    config = overrides.pop("config", None)
    if config is not None and _is_placeholder_of_dkrons_chart(config, environ):
        diagnostics.warnings.append(f"{config.source}: ignored, because {config.value} does not exist")
        config = None
    path = _choose_file(config, directories, diagnostics)
    raw = overrides if path is None else sources.read_file(path, SETTING_KEYS.values(), diagnostics) | overrides
    raw = dict(_printable_values(raw, diagnostics))
    tokens = _load_tokens(raw.get("http-token-file"), diagnostics)
    values: dict[str, Any] = {name.replace("-", "_"): item.value for name, item in raw.items()}
    try:
        settings = Settings(**{**values, "tokens": tokens})
    except InvalidSettingsError as error:
        raise SettingsError([*diagnostics.problems, *_describe_errors(error, raw)]) from None
    if diagnostics.problems:
        raise SettingsError(diagnostics.problems)
    source = {name: raw[name].source if name in raw else "default" for name in SETTING_KEYS}
    warnings = [f"{source[name]}: {text}" for name, text in _find_warnings(settings, raw) if _is_set(name, raw)]
    return LoadedSettings(settings, (*diagnostics.warnings, *warnings), source)


def _is_set(name: str, raw: Mapping[str, RawSetting]) -> bool:
    return name in raw and bool(raw[name].value)


def _find_warnings(settings: Settings, raw: Mapping[str, RawSetting]) -> Iterator[tuple[str, str]]:
    """Yield the names of settings, each with the warning to give if the user has set it."""
    if settings.backend is Backend.EMBEDDED:
        unused = f"has no effect, because the embedded store is in data-dir {settings.data_dir}"
        yield from ((name, unused) for name in SETTING_KEYS if name.startswith("backend-"))
    else:
        for name in ("etcd", "etcd-port", "etcd-quota"):
            yield name, "has no effect, because servers run an etcd only for the embedded store"
    if settings.history_server is None:
        for name in ("history-password", "history-password-file"):
            yield name, "has no effect, because the history is not in a database server"
    loopback_hosts = ("localhost", "127.0.0.1", "::1")
    if settings.oidc_issuer.startswith("http:") and urlsplit(settings.oidc_issuer).hostname not in loopback_hosts:
        yield "oidc-issuer", "without TLS, others on the network can sign in as anybody: use https"
    yield from (("retry-join", warning) for lookup in settings.lookups for warning in lookup.warnings)
    if settings.job_dir is not None and not settings.server:
        yield "job-dir", "has no effect, because only servers read a job directory"
    for name in ("webhook", "pre-webhook"):
        if not _is_set(f"{name}-payload", raw):
            yield f"{name}-endpoint", f"has no effect without {name}-payload"


def add_agent_arguments(parser: argparse.ArgumentParser, groups: Iterable[SettingGroup] = SettingGroup) -> None:
    """Add the flags of `dkron agent` to a parser, for its help only: `load` parses them."""
    for group in groups:
        section = parser.add_argument_group(group.value)
        for key in _ALL_KEYS:
            if key.info.group is not group:
                continue
            help_text = f"{key.info.description} (default: {key.default})".replace("%", "%%")
            if key.kind is ValueKind.SWITCH:
                section.add_argument(f"--{key.flag}", action="store_true", default=argparse.SUPPRESS, help=help_text)
            else:
                metavar = key.info.placeholder
                section.add_argument(f"--{key.flag}", metavar=metavar, default=argparse.SUPPRESS, help=help_text)


def config_directories(environ: Mapping[str, str]) -> list[Path]:
    """Return where configuration files are looked for, in order."""
    home = environ.get("HOME")
    return [Path("/etc/dkron"), *([Path(home) / ".dkron"] if home else []), Path("config")]


def _is_placeholder_of_dkrons_chart(config: RawSetting, environ: Mapping[str, str]) -> bool:
    """Dkron's Helm chart names a file without mounting anything. Any other missing file is an error, because it may
    hold limits that the node must not run without."""
    is_chart = "KUBERNETES_SERVICE_HOST" in environ and config.value == str(_DKRON_CHART_FILE)
    return is_chart and not os.path.lexists(_DKRON_CHART_FILE.parent)


def _choose_file(config: RawSetting | None, search: Sequence[Path], diagnostics: ConfigDiagnostics) -> Path | None:
    """Return the file to read: the given one, or the first that exists."""
    if config is None:
        return sources.find_file(search, diagnostics)
    text = str(config.value)
    try:
        if not text or not text.isprintable():
            raise ValueError(f"{text!r} is not a path")
        path = expand_path(text)
        if not os.path.isfile(path):  # Path.is_file would raise without permission
            raise ValueError(f"no such file: {path}")
    except ValueError as error:
        diagnostics.problems.append(f"{config.source}: {error}")
        return None
    return path


def _printable_values(raw: dict[str, RawSetting], diagnostics: ConfigDiagnostics) -> Iterator[tuple[str, RawSetting]]:
    """Yield the values that have no control characters, and report the others: such characters would garble a log."""
    for name, item in raw.items():
        parts = [item.value] if isinstance(item.value, str) else item.value
        if SETTING_KEYS[name].kind is ValueKind.TEXT:
            parts = re.split(r"[\r\n\t]", str(item.value))
        elif SETTING_KEYS[name].kind is ValueKind.LINES:
            # A command may need a control character, such as a delimiter. But no job can have NUL or invalid UTF-8.
            parts = re.findall(r"[\0\ud800-\udfff]", "".join(parts))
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


def _describe_errors(error: InvalidSettingsError, raw: Mapping[str, RawSetting]) -> Iterator[str]:
    """Yield a line for each problem, with the source of the value."""
    for field, message in error.problems:
        name = field.replace("_", "-")
        source = raw[name].source if name in raw else name
        yield from (f"{source}: {line}" if source else line for line in message.split("\n"))
