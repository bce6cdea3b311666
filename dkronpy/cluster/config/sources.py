"""Where the values of settings come from."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final, cast

from dkronpy.cluster.config.keys import IGNORED, IGNORED_SWITCHES, PREFIX, Key, ValueKind, suggestion, variable
from dkronpy.cluster.discovery.lines import entries, is_line
from dkronpy.core.values.scalars import as_text
from dkronpy.util.files.documents import parse_one
from dkronpy.util.files.text import read_text

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

# ---- Reads the text of values in configuration files and variables. Each setting parses `8:30`, `no` or `0012` itself.

SUFFIXES: Final = (".yml", ".yaml", ".json", ".toml")


def read_config(path: Path) -> object:
    """Return the content of a file in the format of its suffix. Raises OSError, and ValueError with the place in the
    file."""
    return parse_one(read_text(path), path.suffix.lower())


def scalar_text(value: object) -> str:
    """Return the text of a value that is neither a map nor a list; "" for none. Raises ValueError."""
    if isinstance(value, (dict, list)):
        raise ValueError(f"must be one value, not a {'map' if isinstance(value, dict) else 'list'}")
    return "" if value is None else str(as_text(value))


def unquoted(text: str) -> str:
    """Return a value without the blanks and quotes around it. Docker keeps the quotes of an --env-file, and of
    `NAME="value"` in a list of a compose file."""
    text = text.strip()
    quote = text[:1]
    return text[1:-1].strip() if len(text) > 1 and quote in "\"'" and text.find(quote, 1) == len(text) - 1 else text


# ---- Read values as text from the command line, the environment and a file, each with its place.

OTHER_SUFFIXES = (".hcl", ".properties")
"""Dkron reads these too; dkronpy does not."""

_OTHER_VARIABLES = frozenset(
    [
        *("DKRON_API_URL", "DKRON_API_TOKEN", "DKRON_API_CA_FILE", "DKRON_API_CERT_FILE", "DKRON_API_KEY_FILE"),
        "DKRON_SOURCE_TOKENS",
        # Set for every execution, which may start an agent.
        *("DKRON_JOB_NAME", "DKRON_EXECUTION_ID", "DKRON_FIRE_TIME", "DKRON_ATTEMPT", "DKRON_EPOCH"),
        # Settings of django-dkron. Its `run_dkron` passes its environment on to the agent.
        *("DKRON_URL", "DKRON_PATH", "DKRON_BIN_DIR", "DKRON_VERSION", "DKRON_DOWNLOAD_URL_TEMPLATE", "DKRON_WORKDIR"),
        *("DKRON_JOB_LABEL", "DKRON_API_AUTH", "DKRON_TOKEN", "DKRON_NAMESPACE", "DKRON_SENTRY_CRON_URL"),
    ]
)
_SERVICE_NAME = re.compile(r"DKRON_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?)")
_SERVICE_URL = re.compile(r"(tcp|udp|sctp)://.*")


@dataclass(frozen=True, slots=True)
class Given:
    """A key's value as text, or as a list of texts for lists and tags, and where it was found."""

    value: str | list[str]
    where: str


@dataclass(slots=True)
class Findings:
    """Problems and warnings, collected while reading."""

    problems: list[str] = field(default_factory=list[str])
    warnings: list[str] = field(default_factory=list[str])

    def ignored(self, name: str, where: str) -> None:
        self.warnings.append(f"{where}: Dkron's {name} has no effect here: {IGNORED[name]}")


def read_flags(
    argv: Sequence[str], keys: Iterable[Key], findings: Findings, words: list[str] | None = None
) -> dict[str, Given]:
    """Read `--flag value`, `--flag=value`, `--switch` and `--switch=false`, with one dash or two. Other arguments are
    problems, or are added to `words`."""
    flags = {name: key for key in keys for name in _names(key.flag, key)}
    given: dict[str, Given] = {}
    arguments = iter(argv)
    before = line = ""
    for argument in arguments:
        if line and not argument.startswith("-") and (words is None or is_line(argument)):
            # The shell has split the line, and this part may be a secret.
            if (problem := f"{line}: put the provider's whole line in single quotes") not in findings.problems:
                findings.problems.append(problem)
            continue
        if words is not None and not argument.startswith("-"):
            words.append(argument)
            continue
        name, equals, text = argument.lstrip("-").partition("=")
        if not argument.startswith("-") or argument.startswith("---"):
            hint = f": write {before}={argument}" if before.lstrip("-") in flags else ""
            hint = ": write it with two hyphens" if argument[:1] in ("–", "—") else hint
            findings.problems.append(f'unexpected argument "{argument}"{hint}')
            before = ""
            continue
        before = where = f"--{name}"
        key = flags.get(name)
        if key is None and name not in IGNORED:
            findings.problems.append(f"{where}: unknown flag{suggestion(name, flags, '--')}")
            continue
        is_switch = name in IGNORED_SWITCHES if key is None else key.kind is ValueKind.SWITCH
        if not equals:
            value = "true" if is_switch else next(arguments, None)
            if value is None or (value.startswith("--") and value.partition("=")[0][2:] in flags):
                findings.problems.append(
                    f"{where}: the value is missing: write {where}={key.about.placeholder if key else 'VALUE'}"
                )
                if value is None:
                    break
                arguments = iter([value, *arguments])
                continue
            text = value
        line = where if key is not None and key.kind is ValueKind.PEERS and is_line(text) else ""
        if key is None:
            findings.ignored(name, where)
        else:
            value = _value(text, key.kind, where, findings)
            earlier = given[key.name].value if key.name in given and isinstance(value, list) else []
            given[key.name] = Given([*earlier, *value] if isinstance(value, list) else value, where)
    return given


def read_environment(environ: Mapping[str, str], keys: Iterable[Key], findings: Findings) -> dict[str, Given]:
    """Read the DKRON_… variables. An empty value counts as not set, even in quotes."""
    variables = {variable(name).removeprefix(PREFIX): key for key in keys for name in _names(key.flag, key)}
    ignored = {variable(name): name for name in IGNORED}
    given: dict[str, Given] = {}
    for name, text in environ.items():
        if name != name.upper() and name.upper().removeprefix(PREFIX) in variables:
            findings.warnings.append(f"{name}: has no effect: write {name.upper()}")
        if not (name.startswith(PREFIX) and text and unquoted(text)):
            continue
        if name in _OTHER_VARIABLES or _is_service(name, text):
            continue
        word = name.removeprefix(PREFIX)
        key = variables.get(word)
        if key is not None:
            if key.kind not in (ValueKind.TEXT, ValueKind.HEADERS) and re.search(r"\s#", text):
                findings.warnings.append(f"{name}: the # is part of the value: put comments on their own lines")
            value = _value(text, key.kind, name, findings, _BLANKS if key.kind is ValueKind.TAGS else None)
            _add(given, key, Given(value, name), findings, older=name != key.variable)
        elif name in ignored:
            findings.ignored(ignored[name], name)
        else:
            findings.problems.append(f"{name}: unknown variable{suggestion(word, variables, PREFIX)}")
    return given


def find_file(search: Sequence[Path], findings: Findings) -> Path | None:
    """Return the first dkron.yml, .yaml, .json or .toml in the directories."""
    file: Path | None = None
    for directory in search:
        for suffix in (*SUFFIXES, *OTHER_SUFFIXES):
            candidate = directory / f"dkron{suffix}"
            if not os.path.exists(candidate):  # Path.exists would raise without permission
                continue
            if suffix in OTHER_SUFFIXES:
                findings.warnings.append(f"{candidate}: ignored: convert it to {_suffixes()}")
            elif file is not None:
                findings.warnings.append(f"{candidate}: ignored: {file} comes first")
            else:
                file = candidate
    return file


def read_file(path: Path, keys: Iterable[Key], findings: Findings) -> dict[str, Given]:
    """Read a configuration file in the format of its suffix."""
    if path.suffix.lower() not in SUFFIXES:
        findings.problems.append(f"{path}: the name of a configuration file must end in {_suffixes()}")
        return {}
    try:
        content = read_config(path)
    except OSError as error:
        findings.problems.append(f"{path}: can't be read: {error.strerror}")
        return {}
    except ValueError as error:
        findings.problems.append(f"{path}: {error}")
        return {}
    if content is None:
        return {}
    if not isinstance(content, dict):
        findings.problems.append(f"{path}: must contain keys and values, such as log-level: debug")
        return {}
    return _from_map(cast("dict[object, object]", content), path, keys, findings)


def _from_map(content: dict[object, object], path: Path, keys: Iterable[Key], findings: Findings) -> dict[str, Given]:
    names = {_folded(name): key for key in keys for name in _names(key.name, key)}
    ignored = {_folded(name): name for name in IGNORED}
    given: dict[str, Given] = {}
    places: dict[str, str] = {}
    for name, value in _flat(content, names):
        where, folded = f"{path}: {name}", _folded(name)
        key = names.get(folded)
        if folded in ignored:
            findings.ignored(ignored[folded], str(path))
        elif key is None:
            allowed = [other for each in names.values() for other in _names(each.name, each)]
            findings.problems.append(f"{where}: unknown key{suggestion(name, allowed)}")
        elif folded in places:
            findings.problems.append(f"{where}: is the same setting as {places[folded]}: keep one of them")
        elif value is not None:
            try:
                _add(
                    given, key, Given(_file_value(value, key.kind), where), findings, older=folded != _folded(key.name)
                )
            except ValueError as error:
                findings.problems.append(f"{where}: {error}")
        elif key.kind is ValueKind.SWITCH:
            findings.warnings.append(f"{where}: has no value, so it has no effect: write true or false")
        places.setdefault(folded, name)
    return given


def _folded(name: str) -> str:
    """Return a key in the form that all its spellings share: `node-name`, `node_name`, `NodeName`."""
    return re.sub(r"[-_\s]", "", name).lower()


def _flat(content: dict[object, object], names: Container[str], outer: str = "") -> Iterator[tuple[str, object]]:
    """Yield the keys and their values. `log: {level: debug}` is `log-level`."""
    for name, value in content.items():
        full = f"{outer}{name}"
        inner = cast("dict[object, object]", value) if isinstance(value, dict) else {}
        if any(_folded(f"{full}{part}") in names for part in inner):
            yield from _flat(inner, names, f"{full}-")
        else:
            yield full, value


def _names(name: str, key: Key) -> Iterator[str]:
    yield name
    if key.about.older:
        yield key.about.older


def _add(given: dict[str, Given], key: Key, item: Given, findings: Findings, *, older: bool) -> None:
    """Add a value. If the key is there under both of its names, the newer name counts."""
    if key.name in given:
        loser = item if older else given[key.name]
        findings.warnings.append(f"{loser.where}: has no effect, because {key.name} is set, too")
        if older:
            return
    given[key.name] = item


def _value(text: str, kind: ValueKind, where: str, findings: Findings, separator: str | None = None) -> str | list[str]:
    """Return the value of a flag or variable, split if the key has several."""
    if kind in (ValueKind.EXACT, ValueKind.TEXT):
        if unquoted(text) != text.strip():
            findings.warnings.append(f"{where}: the quotes are part of the value: remove them unless you mean that")
        return text
    if kind is ValueKind.PEERS:
        return _peers(text)
    return _parts(text, kind, separator) if kind in _SEPARATORS else unquoted(text)


def _file_value(value: object, kind: ValueKind) -> str | list[str]:
    """Return a file's value as text. Raises ValueError if it doesn't fit the key's kind."""
    match kind:
        case ValueKind.EXACT | ValueKind.TEXT:
            return scalar_text(value)
        case ValueKind.ONE | ValueKind.SWITCH:
            return unquoted(scalar_text(value))
        case ValueKind.LIST | ValueKind.HEADERS | ValueKind.LINES:
            items = cast("list[object]", value) if isinstance(value, list) else [value]
            return [part for item in items for part in _file_parts(item, kind)]
        case ValueKind.PEERS if isinstance(value, list):
            return [part for item in cast("list[object]", value) for part in _peer_parts(scalar_text(item))]
        case ValueKind.PEERS:
            return _peers(scalar_text(value))
        case ValueKind.TAGS:
            return list(_file_tags(value))


def _file_parts(value: object, kind: ValueKind) -> Iterable[str]:
    if kind is ValueKind.HEADERS and isinstance(value, dict):
        return [f"{name}:{scalar_text(text)}" for name, text in cast("dict[object, object]", value).items()]
    return _parts(scalar_text(value), kind)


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
        yield from _parts(scalar_text(value), ValueKind.TAGS)


_BLANKS = r";\s*(?=[^\s=,;]+=)|[,\s]"
"""What separates the tags in a variable. Every part must be a tag."""
_SEPARATORS = {
    ValueKind.LIST: r"[,;\s](?![^{}]{0,99}\}\})",
    ValueKind.LINES: r"\n",
    ValueKind.TAGS: r",|(?<![\s;])[\s;]+(?=[^\s=,;]+=)",
    ValueKind.HEADERS: r"\n|,(?=\s*[\w-]+\s*:(?!//))",
}
"""What separates the parts of a text. These stay whole: the template `{{ GetPrivateIP }}`, the tag `about=a b` and the
header `Accept:text/html, text/plain`."""


def _parts(text: str, kind: ValueKind, separator: str | None = None) -> list[str]:
    """Split a text into its values, without the blanks and quotes around them."""
    parts = [part for part in map(unquoted, re.split(separator or _SEPARATORS[kind], unquoted(text))) if part]
    if kind is not ValueKind.TAGS:
        return parts
    return ["=".join([name.strip(), *map(unquoted, rest)]) for name, *rest in (part.split("=", 1) for part in parts)]


def _peers(text: str) -> list[str]:
    """Split a text into addresses and the lines of providers."""
    if not is_line(text):
        return _parts(text, ValueKind.LIST)
    return [part for entry in entries(unquoted(text)) for part in _peer_parts(entry)]


def _peer_parts(entry: str) -> list[str]:
    """Return a provider's line with blanks for line breaks, or the addresses in any other entry."""
    if not is_line(entry):
        return _parts(entry, ValueKind.LIST)
    return [re.sub(r"[\r\n\t]", " ", unquoted(entry))]


def _is_service(name: str, text: str) -> bool:
    """Return whether Kubernetes set the variable for a service named dkron…"""
    return bool(_SERVICE_NAME.fullmatch(name) or (name.endswith("_PORT") and _SERVICE_URL.fullmatch(text)))


def _suffixes() -> str:
    return f"{', '.join(SUFFIXES[:-1])} or {SUFFIXES[-1]}"
