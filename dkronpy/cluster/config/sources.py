"""Reads the raw text of settings from flags, environment variables and files, and records each value's source."""

import os
import re
from collections import deque
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, cast

from dkronpy.cluster.config.keys import (
    IGNORED_SETTINGS,
    IGNORED_SWITCHES,
    VARIABLE_PREFIX,
    SettingKey,
    ValueKind,
    did_you_mean,
    variable_name,
)
from dkronpy.cluster.discovery.lines import is_provider_line, split_entries
from dkronpy.core.values.scalars import as_text
from dkronpy.util.files.text import read_document

# ---- Values stay text, because YAML would misread `8:30`, `no` or `0012`. Each setting has its own parser.

CONFIG_SUFFIXES: Final = (".yml", ".yaml", ".json", ".toml")
_SUFFIXES_TEXT: Final = f"{', '.join(CONFIG_SUFFIXES[:-1])} or {CONFIG_SUFFIXES[-1]}"


def read_config(path: Path) -> object:
    """Parse a file in the format of its suffix. Raises OSError, and ValueError with the position in the file."""
    from dkronpy.util.files.documents import parse_single_document  # Workers start without PyYAML.

    return parse_single_document(read_document(path), path.suffix.lower())


def scalar_text(value: object) -> str:
    """Return the text of a value that is neither a map nor a list; "" for none. Raises ValueError."""
    if isinstance(value, (dict, list)):
        raise ValueError(f"must be one value, not a {'map' if isinstance(value, dict) else 'list'}")
    return "" if value is None else str(as_text(value))


def strip_quotes(text: str) -> str:
    """Return a value without the blanks and quotes around it. Docker keeps the quotes of an --env-file, and of
    `NAME="value"` in a list of a compose file."""
    text = text.strip()
    quote = text[:1]
    return text[1:-1].strip() if len(text) > 1 and quote in "\"'" and text.find(quote, 1) == len(text) - 1 else text


# ---- Read values as text from the command line, the environment and a file, each with its source.

UNSUPPORTED_SUFFIXES = (".hcl", ".properties")
"""Dkron reads these too; dkronpy does not."""

_NON_SETTING_VARIABLES = {
    *("DKRON_API_URL", "DKRON_API_TOKEN", "DKRON_API_CA_FILE", "DKRON_API_CERT_FILE", "DKRON_API_KEY_FILE"),
    "DKRON_SOURCE_TOKENS",
    # Set for every execution, which may start an agent.
    *("DKRON_JOB_NAME", "DKRON_EXECUTION_ID", "DKRON_FIRE_TIME", "DKRON_ATTEMPT", "DKRON_EPOCH", "DKRON_NODE"),
    # Settings of django-dkron. Its `run_dkron` passes its environment on to the agent.
    *("DKRON_URL", "DKRON_PATH", "DKRON_BIN_DIR", "DKRON_VERSION", "DKRON_DOWNLOAD_URL_TEMPLATE", "DKRON_WORKDIR"),
    *("DKRON_JOB_LABEL", "DKRON_API_AUTH", "DKRON_TOKEN", "DKRON_NAMESPACE", "DKRON_SENTRY_CRON_URL"),
}
_SERVICE_NAME_PATTERN = re.compile(r"DKRON_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?)")
_SERVICE_URL_PATTERN = re.compile(r"(tcp|udp|sctp)://.*")


@dataclass(frozen=True, slots=True)
class RawSetting:
    """A key's value as text, or as a list of texts for lists and tags, and where it was found."""

    value: str | list[str]
    source: str


@dataclass(slots=True)
class ConfigDiagnostics:
    """Problems and warnings, collected while reading."""

    problems: list[str] = field(default_factory=list[str])
    warnings: list[str] = field(default_factory=list[str])

    def warn_ignored(self, name: str, source: str) -> None:
        self.warnings.append(f"{source}: Dkron's {name} has no effect here: {IGNORED_SETTINGS[name]}")


def read_flags(
    argv: Sequence[str],
    keys: Iterable[SettingKey],
    diagnostics: ConfigDiagnostics,
    positionals: list[str] | None = None,
) -> dict[str, RawSetting]:
    """Read `--flag value`, `--flag=value`, `--switch` and `--switch=false`, with one dash or two. Other arguments are
    problems, or are added to `positionals`."""
    flags = {name: key for key in keys for name in _names(key.flag, key)}
    settings: dict[str, RawSetting] = {}
    arguments = deque(argv)
    previous_flag = discovery_flag = ""
    while arguments:
        argument = arguments.popleft()
        if discovery_flag and not argument.startswith("-") and (positionals is None or is_provider_line(argument)):
            # The shell has split an unquoted `provider=…` specification, and this part may be a secret.
            problem = f"{discovery_flag}: put the provider's whole line in single quotes"
            if problem not in diagnostics.problems:
                diagnostics.problems.append(problem)
            continue
        if positionals is not None and (argument == "-" or not argument.startswith("-")):
            positionals.append(argument)
            continue
        name, equals, text = argument.lstrip("-").partition("=")
        if not argument.startswith("-") or argument.startswith("---"):
            hint = f": write {previous_flag}={argument}" if previous_flag.lstrip("-") in flags else ""
            hint = ": write it with two hyphens" if argument[:1] in ("–", "—") else hint
            diagnostics.problems.append(f'unexpected argument "{argument}"{hint}')
            previous_flag = ""
            continue
        previous_flag = source = f"--{name}"
        key = flags.get(name)
        if key is None and name not in IGNORED_SETTINGS:
            diagnostics.problems.append(f"{source}: unknown flag{did_you_mean(name, flags, '--')}")
            continue
        is_switch = name in IGNORED_SWITCHES if key is None else key.kind is ValueKind.SWITCH
        if not equals:
            is_before_flag = arguments and arguments[0].startswith("--") and arguments[0].partition("=")[0][2:] in flags
            if not is_switch and (is_before_flag or not arguments):
                placeholder = key.info.placeholder if key else "VALUE"
                diagnostics.problems.append(f"{source}: the value is missing: write {source}={placeholder}")
                continue
            text = "true" if is_switch else arguments.popleft()
        discovery_flag = source if key is not None and key.kind is ValueKind.PEERS and is_provider_line(text) else ""
        if key is None:
            diagnostics.warn_ignored(name, source)
        else:
            value = _value(text, key.kind, source, diagnostics)
            earlier = settings[key.name].value if key.name in settings and isinstance(value, list) else []
            settings[key.name] = RawSetting([*earlier, *value] if isinstance(value, list) else value, source)
    return settings


def read_environment(
    environ: Mapping[str, str], keys: Iterable[SettingKey], diagnostics: ConfigDiagnostics
) -> dict[str, RawSetting]:
    """Read the DKRON_… variables. An empty value counts as not set, even in quotes."""
    flags = {name: key for key in keys for name in _names(key.flag, key)}
    variables = {variable_name(name).removeprefix(VARIABLE_PREFIX): key for name, key in flags.items()}
    ignored = {variable_name(name): name for name in IGNORED_SETTINGS}
    settings: dict[str, RawSetting] = {}
    for name, text in environ.items():
        if name != name.upper() and name.upper().removeprefix(VARIABLE_PREFIX) in variables:
            diagnostics.warnings.append(f"{name}: has no effect: write {name.upper()}")
        if not (name.startswith(VARIABLE_PREFIX) and text and strip_quotes(text)):
            continue
        if name in _NON_SETTING_VARIABLES or _is_kubernetes_variable(name, text):
            continue
        word = name.removeprefix(VARIABLE_PREFIX)
        key = variables.get(word)
        if key is not None:
            if key.kind not in (ValueKind.TEXT, ValueKind.HEADERS) and re.search(r"\s#", text):
                diagnostics.warnings.append(f"{name}: the # is part of the value: put comments on their own lines")
            separator = _TAG_VARIABLE_SEPARATOR if key.kind is ValueKind.TAGS else None
            value = _value(text, key.kind, name, diagnostics, separator)
            _add(settings, key, RawSetting(value, name), diagnostics, older=name != key.variable)
        elif name in ignored:
            diagnostics.warn_ignored(ignored[name], name)
        else:
            diagnostics.problems.append(f"{name}: unknown variable{did_you_mean(word, variables, VARIABLE_PREFIX)}")
    return settings


def find_file(search: Sequence[Path], diagnostics: ConfigDiagnostics) -> Path | None:
    """Return the first dkron.yml, .yaml, .json or .toml in the directories."""
    file: Path | None = None
    for directory in search:
        for suffix in (*CONFIG_SUFFIXES, *UNSUPPORTED_SUFFIXES):
            candidate = directory / f"dkron{suffix}"
            if not os.path.exists(candidate):  # Path.exists would raise without permission
                continue
            if suffix in UNSUPPORTED_SUFFIXES:
                diagnostics.warnings.append(f"{candidate}: ignored: convert it to {_SUFFIXES_TEXT}")
            elif file is not None:
                diagnostics.warnings.append(f"{candidate}: ignored: {file} comes first")
            else:
                file = candidate
    return file


def read_file(path: Path, keys: Iterable[SettingKey], diagnostics: ConfigDiagnostics) -> dict[str, RawSetting]:
    """Read a configuration file in the format of its suffix."""
    if path.suffix.lower() not in CONFIG_SUFFIXES:
        diagnostics.problems.append(f"{path}: the name of a configuration file must end in {_SUFFIXES_TEXT}")
        return {}
    try:
        content = read_config(path)
    except OSError as error:
        diagnostics.problems.append(f"{path}: can't be read: {error.strerror}")
        return {}
    except ValueError as error:
        diagnostics.problems.append(f"{path}: {error}")
        return {}
    if content is None:
        return {}
    if not isinstance(content, dict):
        diagnostics.problems.append(f"{path}: must contain keys and values, such as log-level: debug")
        return {}
    return _from_map(cast("dict[object, object]", content), path, keys, diagnostics)


def _from_map(
    content: dict[object, object], path: Path, keys: Iterable[SettingKey], diagnostics: ConfigDiagnostics
) -> dict[str, RawSetting]:
    names = {_normalize_key(name): key for key in keys for name in _names(key.name, key)}
    ignored = {_normalize_key(name): name for name in IGNORED_SETTINGS}
    settings: dict[str, RawSetting] = {}
    spellings: dict[str, str] = {}
    for name, value in _flatten(content, names):
        source = f"{path}: {name}"
        normalized = _normalize_key(name)
        key = names.get(normalized)
        if normalized in ignored:
            diagnostics.warn_ignored(ignored[normalized], str(path))
        elif key is None:
            allowed = [other for each in names.values() for other in _names(each.name, each)]
            diagnostics.problems.append(f"{source}: unknown key{did_you_mean(name, allowed)}")
        elif normalized in spellings:
            diagnostics.problems.append(f"{source}: is the same setting as {spellings[normalized]}: keep one of them")
        elif value is not None:
            try:
                item = RawSetting(_file_value(value, key.kind), source)
                _add(settings, key, item, diagnostics, older=normalized != _normalize_key(key.name))
            except ValueError as error:
                diagnostics.problems.append(f"{source}: {error}")
        elif key.kind is ValueKind.SWITCH:
            diagnostics.warnings.append(f"{source}: has no value, so it has no effect: write true or false")
        spellings.setdefault(normalized, name)
    return settings


def _normalize_key(name: str) -> str:
    """Return a key in the form that all its spellings share: `node-name`, `node_name`, `NodeName`."""
    return re.sub(r"[-_\s]", "", name).lower()


def _flatten(content: dict[object, object], names: Container[str], outer: str = "") -> Iterator[tuple[str, object]]:
    """Yield the keys and their values. `log: {level: debug}` is `log-level`."""
    for name, value in content.items():
        full = f"{outer}{name}"
        inner = cast("dict[object, object]", value) if isinstance(value, dict) else {}
        if any(_normalize_key(f"{full}{part}") in names for part in inner):
            yield from _flatten(inner, names, f"{full}-")
        else:
            yield full, value


def _names(name: str, key: SettingKey) -> Iterator[str]:
    yield name
    if key.info.legacy_name:
        yield key.info.legacy_name


def _add(
    settings: dict[str, RawSetting], key: SettingKey, item: RawSetting, diagnostics: ConfigDiagnostics, *, older: bool
) -> None:
    """Add a value. If the key is there under both of its names, the newer name counts."""
    if key.name in settings:
        overridden = item if older else settings[key.name]
        diagnostics.warnings.append(f"{overridden.source}: has no effect, because {key.name} is set, too")
        if older:
            return
    settings[key.name] = item


def _value(
    text: str, kind: ValueKind, source: str, diagnostics: ConfigDiagnostics, separator: str | None = None
) -> str | list[str]:
    """Return the value of a flag or variable, split if the key has several."""
    if kind in (ValueKind.EXACT, ValueKind.TEXT):
        if strip_quotes(text) != text.strip():
            diagnostics.warnings.append(f"{source}: the quotes are part of the value: remove them unless you mean that")
        return text
    if kind is ValueKind.PEERS:
        return _split_peers(text)
    return _split_values(text, kind, separator) if kind in _SEPARATORS else strip_quotes(text)


def _file_value(value: object, kind: ValueKind) -> str | list[str]:
    """Return a file's value as text. Raises ValueError if it doesn't fit the key's kind."""
    match kind:
        case ValueKind.EXACT | ValueKind.TEXT:
            return scalar_text(value)
        case ValueKind.ONE | ValueKind.SWITCH:
            return strip_quotes(scalar_text(value))
        case ValueKind.LIST | ValueKind.HEADERS | ValueKind.LINES:
            items = cast("list[object]", value) if isinstance(value, list) else [value]
            return [part for item in items for part in _file_parts(item, kind)]
        case ValueKind.PEERS if isinstance(value, list):
            return [part for item in cast("list[object]", value) for part in _peer_parts(scalar_text(item))]
        case ValueKind.PEERS:
            return _split_peers(scalar_text(value))
        case ValueKind.TAGS:
            return list(_file_tags(value))


def _file_parts(value: object, kind: ValueKind) -> Iterable[str]:
    if kind is ValueKind.HEADERS and isinstance(value, dict):
        return [f"{name}:{scalar_text(text)}" for name, text in cast("dict[object, object]", value).items()]
    return _split_values(scalar_text(value), kind)


def _file_tags(value: object) -> Iterator[str]:
    """Yield `name=value` for the tags in a map, a list of maps or a text."""
    if isinstance(value, dict):
        for name, text in cast("dict[object, object]", value).items():
            if "=" in str(name):
                raise ValueError(f'tag "{name}" must not contain "="')
            yield f"{name}={scalar_text(text)}"
    elif isinstance(value, list):
        for item in cast("list[object]", value):
            if isinstance(item, list):
                raise ValueError("must be a map or a list of maps, such as role: web")
            yield from _file_tags(item)
    else:
        yield from _split_values(scalar_text(value), ValueKind.TAGS)


_TAG_VARIABLE_SEPARATOR = r";\s*(?=[^\s=,;]+=)|[,\s]"
"""The regular expression that separates the tags in an environment variable, where any blank does."""
_SEPARATORS = {
    ValueKind.LIST: r"[,;\s](?![^{}]{0,99}\}\})",
    ValueKind.LINES: r"\n",
    ValueKind.TAGS: r",|(?<![\s;])[\s;]+(?=[^\s=,;]+=)",
    ValueKind.HEADERS: r"\n|,(?=\s*[\w-]+\s*:(?!//))",
}
"""The regular expression that separates the values of each kind. It does not split the template `{{ GetPrivateIP }}`,
the tag `about=a b` or the header `Accept:text/html, text/plain`."""


def _split_values(text: str, kind: ValueKind, separator: str | None = None) -> list[str]:
    """Split a text into its values, without the blanks and quotes around them."""
    parts = [part for part in map(strip_quotes, re.split(separator or _SEPARATORS[kind], strip_quotes(text))) if part]
    if kind is not ValueKind.TAGS:
        return parts
    return ["=".join([name.strip(), *map(strip_quotes, rest)]) for name, *rest in (tag.split("=", 1) for tag in parts)]


def _split_peers(text: str) -> list[str]:
    """Split a text into addresses and discovery specifications (`provider=aws …`)."""
    if not is_provider_line(text):
        return _split_values(text, ValueKind.LIST)
    return [part for entry in split_entries(strip_quotes(text)) for part in _peer_parts(entry)]


def _peer_parts(entry: str) -> list[str]:
    """Return a discovery specification as a single line, or else the addresses in the entry."""
    if not is_provider_line(entry):
        return _split_values(entry, ValueKind.LIST)
    return [re.sub(r"[\r\n\t]", " ", strip_quotes(entry))]


def _is_kubernetes_variable(name: str, text: str) -> bool:
    """Return whether Kubernetes has set the variable for a service whose name begins with "dkron"."""
    is_service_url = name.endswith("_PORT") and _SERVICE_URL_PATTERN.fullmatch(text)
    return bool(is_service_url or _SERVICE_NAME_PATTERN.fullmatch(name))
