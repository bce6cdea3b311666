"""Amends the options of executors and processors that work in Dkron, although they are invalid here.

Each option gets the valid value with the same effect. Options that fail every run in Dkron stay unchanged."""

import re
import shlex
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, cast

import msgspec

from dkronpy.core.options.http import parse_status_codes
from dkronpy.core.options.options import GO_TRUE_WORDS
from dkronpy.core.options.script import runs_script
from dkronpy.core.options.shell_syntax import find_operators, mask_quoted_text
from dkronpy.core.values.environment import format_environment, parse_environment
from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.core.values.scalars import as_bool
from dkronpy.core.values.units import parse_duration
from dkronpy.core.values.words import split_shell_words

Notes = list[tuple[str, str]]
"""What was ignored or changed, as (field, message). Messages have no values of options, which may be secrets."""


class Amendment(NamedTuple):
    """The text that replaces an option (None: it is left out), and why."""

    text: str | None
    message: str


_Rule = Callable[[str], Amendment | None]


def amend_executor_config(executor: str, config: Mapping[str, Any], notes: Notes) -> dict[str, Any]:
    """Return an `executor_config` as Dkron uses it, and add what differs to `notes`."""
    options = _amend_options("executor_config", config, _RULES.get(executor, {}), notes)
    for option, needed in _DEPENDENT_OPTIONS.get(executor, ()):
        if options.get(option) and not options.get(needed):
            del options[option]
            notes.append((f"executor_config.{option}", f"is ignored without {needed}: write both or none"))
    return options


def amend_command(job: Mapping[str, Any], notes: Notes, *, stored: bool) -> dict[str, Any]:
    """Return a job's JSON object with the command that Dkron runs without a shell, and add what differs to `notes`.

    Dkron stops reading at the first operator. Unless the job is `stored` there, only redirections of the output are
    dropped. Other operators stay for the validation to refuse, because half of the work would count as a success."""
    config = job.get("executor_config")
    command = config.get("command") if isinstance(config, dict) and job.get("executor") == "shell" else None
    if not isinstance(command, str) or runs_script({"command": command}):
        return {**job}
    options = cast("dict[str, Any]", config)
    shell = options.get("shell")
    if as_bool(shell) is True or str(shell) in GO_TRUE_WORDS:
        return {**job}
    amendment = _amend_command(command, stored=stored)
    if amendment is None:
        return {**job}
    notes.append(("executor_config.command", amendment.message))
    return {**job, "executor_config": {**options, "command": amendment.text}}


def _amend_command(command: str, *, stored: bool) -> Amendment | None:
    masked = mask_quoted_text(command)
    operator = _DKRON_OPERATOR_PATTERN.search(masked)
    if not find_operators(command):
        if not (stored and operator):
            return None
        return Amendment(command, f"Dkron stopped reading at {operator[0]!r}, but here the whole command runs")
    if not stored:
        redirections = _REDIRECTIONS_PATTERN.search(masked)
        if redirections is None or masked[redirections.end() :].strip():
            return None
        message = "has no shell, so its redirection is dropped, as in Dkron: set executor_config.shell to true for it"
        return Amendment(command[: redirections.start()].rstrip(), message)
    kept = command[: operator.start()].rstrip() if operator else command
    changes = [f"Dkron stopped reading at {operator[0]!r}, so the rest is left out"] if operator else []
    if find_operators(kept) and _is_parsable(split_shell_words, kept):
        kept = shlex.join(split_shell_words(kept))
        changes.append("Dkron passed further lines and comments as arguments, so they are written as such")
    fix = "to run it with a shell, write the command again, and set executor_config.shell to true"
    return Amendment(kept, f"{'. '.join(changes)}: {fix}") if changes and kept else None


def amend_processor(name: str, options: Mapping[str, Any], notes: Notes) -> dict[str, Any]:
    """Return the options of a processor as Dkron uses them, and add what differs to `notes`."""
    return _amend_options(f"processors.{name[:80]}", options, {"forward": _else_false, "onSuccess": _else_false}, notes)


def _amend_options(path: str, options: Mapping[str, Any], rules: Mapping[str, _Rule], notes: Notes) -> dict[str, Any]:
    amended: dict[str, Any] = {}
    for name, value in options.items():
        if value is None or not name:
            amendment = Amendment(None, "is null, so it is ignored" if name else "has no name, so it is ignored")
        else:
            amendment = rules[name](value) if name in rules and value and isinstance(value, str) else None
        if amendment is None:
            amended[name] = value
            continue
        notes.append((f"{path}.{name[:80]}", amendment.message))
        if amendment.text is not None:
            amended[name] = amendment.text
    return amended


def _is_parsable(parse: Callable[[str], object], text: str) -> bool:
    try:
        parse(text)
    except ValueError:
        return False
    return True


def _boolean_rule(fallback: str | None, effect: str) -> _Rule:
    amendment = Amendment(fallback, f"is neither true nor false, so {effect}: write true or false")
    return lambda text: None if isinstance(as_bool(text), bool) or has_placeholders(text) else amendment


_else_false: Final = _boolean_rule(None, "it is ignored")
_else_true: Final = _boolean_rule("true", "it counts as true")


def _amend_env(text: str) -> Amendment | None:
    if "\0" in text or _is_parsable(lambda text: parse_environment(format_environment(text)), text):
        return None
    parts = [part.partition("=") for part in text.split(",")]
    variables = {name: value for name, equals, value in parts if name and equals}
    message = "is split at every comma, and what is not NAME=VALUE is ignored: write env as an object"
    return Amendment(format_environment(variables) if variables else None, message)


def _amend_headers(text: str) -> Amendment | None:
    fix = 'write a JSON list such as ["Name: value"]'
    try:
        decoded = msgspec.json.decode(text)
    except msgspec.DecodeError, RecursionError:
        decoded = None
    if isinstance(decoded, list):
        items = cast("list[object]", decoded)
        lines = [item for item in items if item and isinstance(item, str)]
        message = f"has entries that are empty or no texts, which are ignored: {fix}"
        return None if lines == items else Amendment(msgspec.json.encode(lines).decode(), message)
    if _HEADER_LINES_PATTERN.fullmatch(text):
        return None
    return Amendment(None, f"is not a list, so it is ignored and no headers are sent: {fix}")


def _amend_timeout(text: str) -> Amendment | None:
    if _is_parsable(parse_duration, text):
        return None
    if re.fullmatch(r"-[0-9]+", text):
        return Amendment("0", "is negative, so there is no time limit: write 0")
    return Amendment(None, "is not a duration, so the default of 30s applies: write seconds, or one such as 5m")


def _amend_status_codes(text: str) -> Amendment | None:
    codes = ",".join(code[0] for code in re.finditer(r"[0-9]{3}(?=,|$)", text))
    if _is_parsable(parse_status_codes, text) or not codes:
        return None
    return Amendment(codes, f"has parts that are no status codes, which are ignored: write {codes[:80]}")


def _amend_url(text: str) -> Amendment | None:
    if " " not in text or has_placeholders(text) or not re.match(r"https?://[^/\s]+/", text, re.IGNORECASE):
        return None
    return Amendment(text.replace(" ", "%20"), "contains spaces, which are sent as %20: write them so")


_DKRON_OPERATOR_PATTERN: Final = re.compile(r"(?<!\S)[0-9]>|[;&|<>]")
_REDIRECTIONS_PATTERN: Final = re.compile(r"(?:(?:(?<!\S)[0-9&])?>>?(?:&[0-9-]|[ \t]*+[^\s;&|<>]++)[ \t]*+)++")
_HEADER_LINES_PATTERN: Final = re.compile(r"\s*(?:[^\s:\[{\"]+[ \t]*:.*(?:\n\s*|\Z))+")
"""Matches a text with one header on each line. Dkron ignores such headers, but dkronpy sends them."""
_RULES: Final[Mapping[str, Mapping[str, _Rule]]] = {
    "shell": {"shell": _else_false, "env": _amend_env},
    "http": {
        "url": _amend_url,
        "headers": _amend_headers,
        "timeout": _amend_timeout,
        "expectCode": _amend_status_codes,
        "debug": _else_true,
        "tlsNoVerifyPeer": _else_false,
    },
    "kafka": {"debug": _else_true, "tlsEnable": _else_false, "tlsInsecureSkipVerify": _else_false},
    "nats": {"debug": _else_true},
    "rabbitmq": {
        "queue.create": _else_true,
        "queue.durable": _else_false,
        "queue.auto_delete": _else_false,
        "queue.exclusive": _else_false,
    },
}
_DEPENDENT_OPTIONS: Final = {
    "http": (("tlsCertificateKeyFile", "tlsCertificateFile"),),
    "kafka": (("saslUsername", "saslPassword"), ("saslPassword", "saslUsername")),
}
"""Pairs of options, of which the first has no effect without the second."""
