"""Converts the service that a systemd timer starts into the command, user, environment and limits of a job."""

import re
import shlex
from pathlib import Path
from typing import Any, Final

from dkronpy.core.values.units import format_duration
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.imported_job import (
    ImportedJob,
    build_argv_config,
    build_shell_config,
    with_env,
)
from dkronpy.features.migration.importer.machines import SourceMachine
from dkronpy.features.migration.sources.systemd import unit_commands, unit_files
from dkronpy.features.migration.sources.systemd.unit_commands import SpecifierExpander, UnitCommand
from dkronpy.features.migration.sources.systemd.unit_files import SystemdUnit, UnitError
from dkronpy.features.migration.sources.systemd.unit_limits import list_limit_settings, read_process_limits

# ---- Reads the files of systemd's `EnvironmentFile=` with a shell, if systemd and a shell read them alike.

_PORTABLE_LINE_PATTERN: Final = re.compile(
    r"""[ \t]*(?:[\#;].*|([A-Za-z_][A-Za-z0-9_]*)=(?:([\w@%+=:,./-]*)|'([^']*)'|"([^"$`\\]*)")[ \t]*)?""", re.ASCII
)
"""A comment, or a line that means the same to systemd and to a shell."""
_SEMICOLON_COMMENT_PATTERN: Final = re.compile(r"^[ \t]*;", re.MULTILINE)
"""The start of a comment that a shell doesn't know."""
_LOCALE_PATTERN: Final = re.compile(r"""^(LANG|LANGUAGE|LC_(?!ALL)[A-Z]+)=["']?([\w.:@-]+)""", re.MULTILINE | re.ASCII)


def _load_file_command(path: str, text: str, *, optional: bool) -> str:
    """Return the shell command that loads an environment file. `text` is the file's current content."""
    quoted_path = shlex.quote(path)
    line = f". {quoted_path}"
    if _SEMICOLON_COMMENT_PATTERN.search(text):
        line = f"""eval "$(sed '/^[[:blank:]]*;/d' {quoted_path} || echo exit 1)\""""
    return f"[ ! -r {quoted_path} ] || {line}" if optional else line


def read_locale(machine: SourceMachine) -> dict[str, str]:
    """Return the variables with the language, which systemd gives to all services. Raises FormatError."""
    text = machine.read_text("/etc/locale.conf") or machine.read_text("/etc/default/locale")
    return dict(_LOCALE_PATTERN.findall(text))


def parse_environment_file(text: str, path: Path) -> dict[str, str]:
    """Return the variables of a file. Raises UnitError if a shell would read it differently than systemd."""
    variables: dict[str, str] = {}
    for number, line in enumerate(text.split("\n"), 1):
        match = _PORTABLE_LINE_PATTERN.fullmatch(line)
        if match is None:
            fix = "write NAME='value', which systemd and a shell read alike"
            raise UnitError(f"{path}, line {number}: jobs read this file with a shell: {fix}")
        if match[1]:
            variables[match[1]] = match[2] or match[3] or match[4] or ""
    return variables


# ---- Turns systemd's services into configurations of the `shell` executor.
#
# Source: systemd.service(5) and systemd.exec(5).

_LIMIT_SETTINGS: Final = frozenset({"TimeoutStartSec", "TimeoutSec", "RuntimeMaxSec", "MemoryMax", "TimeoutStopSec"})
_PROCESS_SETTINGS: Final = ("Type", "Environment", "EnvironmentFile", "User", "Group", "WorkingDirectory")
"""These settings, the limits above and the `Exec…` commands have an equivalent in a job."""
_DESCRIPTIVE_SETTINGS: Final = frozenset({"Description", "Documentation", "SourcePath"})
"""Settings that are purely descriptive, so that dropping them isn't reported."""
_MAX_REPEATED_CHARS: Final = 1_000_000
"""Limits the text that a job's command repeats: the values of variables, and the lines that load files."""


def add_service(draft: ImportedJob, service: SystemdUnit, locale: dict[str, str]) -> None:
    """Add what the service runs, and report the settings that have no equivalent. Raises ValueError."""
    expand = SpecifierExpander(service)
    before: list[str] = []
    if folder := service.last("Service", "WorkingDirectory").read(expand.unquoted):
        optional = folder.startswith("-")
        path = folder.removeprefix("-")
        quoted_path = '"$HOME"' if path == "~" else shlex.quote(path)
        before.append(f"cd {quoted_path} || {'true' if optional else 'exit 200'}")
    env = _read_environment(draft, service, expand)
    load_commands, from_files = _read_environment_files(draft, service)
    commands = _read_commands(service, env, from_files)
    if not service.all("Service", "ExecStart") or not commands:
        raise UnitError(f"{service.path} has no ExecStart, so there is nothing to run")
    _check_repetition(service, len(commands) * sum(map(len, load_commands)))
    for word in dict.fromkeys(word for command in commands for word in command.dropped):
        note = f"systemd drops the argument {word!r}, because it is not a variable's name; so does the job"
        draft.add_change(ChangeKind.MEANING, note)
    if load_commands:
        before.append("set -a")  # exports what the files set
    *first, final = commands
    for command in first:  # each may write the files for the next
        before += [*load_commands, f"{command.line} || {'true' if command.optional else 'exit'}"]
    before += load_commands
    if final.needs_no_shell and not first and not final.optional:
        config = build_argv_config(shlex.split(final.line), env, before=before)
    else:
        config = build_shell_config(f"{final.line} || true" if final.optional else final.line, env, before=before)
    if account := _read_account(draft, service, expand):
        config["su"] = account
    for prefixes in sorted({command.privilege_prefixes for command in commands if command.privilege_prefixes}):
        text = f"'{prefixes}' before a command disabled some of the unit's settings for it; here they all apply"
        draft.add_change(ChangeKind.LEFT_OUT, f"{text}, so it runs as {account} instead of root" if account else text)
    config["clean_env"] = "true"
    _set_limits(draft, service, config)
    complete = with_env(config, locale | env) | read_process_limits(draft, service)
    directory = {} if folder else {"cwd": "/"}  # systemd's default, while a job's is the user's home
    draft.document |= {"executor": "shell", "executor_config": complete | directory}
    known = _LIMIT_SETTINGS.union(_PROCESS_SETTINGS, list_limit_settings(service), _command_settings(service))
    report_left_out(draft, service, "Service", known)


def _read_account(draft: ImportedJob, service: SystemdUnit, expand: SpecifierExpander) -> str:
    """Return the user, and the group if the service names one; empty for the agent's."""
    user = service.last("Service", "User").read(expand.unquoted)
    group = service.last("Service", "Group").read(expand.unquoted)
    if not user and service.owner:
        user = service.owner.name
    if not user:
        usual = "the user who owns it" if service.path.match("systemd/user/*") else "systemd's user, usually root"
        ran = f"it ran as {usual}{f' with the group {group}' if group else ''}"
        draft.add_change(ChangeKind.MEANING, f"without User=, {ran}; here it runs as the agent's user")
        return ""
    return f"{user}:{group}" if group else user


def _read_environment(draft: ImportedJob, service: SystemdUnit, expand: SpecifierExpander) -> dict[str, str]:
    env: dict[str, str] = {}
    for setting in service.all("Service", "Environment"):
        ignored: list[str] = []
        for word in setting.read(lambda text: [*map(expand, unit_files.split_words(text))]):
            name, equals, value = word.partition("=")
            if equals and unit_commands.VARIABLE_NAME_PATTERN.fullmatch(name):
                env[name] = value
            else:
                ignored.append(word)
        if ignored:
            reason = "a comment needs a line of its own" if "#" in ignored else "it is not NAME=value"
            note = f"{setting.location}: systemd ignores {' '.join(ignored)[:80]!r}: {reason}"
            draft.add_change(ChangeKind.LEFT_OUT, note)
    return env


def _read_environment_files(draft: ImportedJob, service: SystemdUnit) -> tuple[list[str], dict[str, str]]:
    """Return lines that read the files of `EnvironmentFile=`, and the variables in them on the service's machine."""
    lines: list[str] = []
    known: dict[str, str] = {}
    for setting in service.all("Service", "EnvironmentFile"):
        name = setting.read(SpecifierExpander(service))
        label = f"EnvironmentFile={name}"
        path = name.removeprefix("-")  # which makes the file optional
        if path.startswith("/") and not re.search(r"[*?\[]", path):
            text = service.machine.read_text(path)
            lines.append(_load_file_command(path, text, optional=name != path))
            known |= parse_environment_file(text, service.machine.to_local_path(path))
            note = f"{label}: each run reads it on its node with a shell, as the job's user"
            draft.add_change(ChangeKind.MEANING, note)
        else:
            draft.add_change(ChangeKind.LEFT_OUT, f"{label} is not imported: name one file by its whole path")
    return lines, known


def _read_commands(service: SystemdUnit, env: dict[str, str], from_files: dict[str, str]) -> list[UnitCommand]:
    known = {name: value for name, value in env.items() if name not in from_files}
    split = {f"${name}" for name, value in from_files.items() if not unit_commands.splits_alike(value)}
    settings = [setting for key in _command_settings(service) for setting in service.all("Service", key)]
    words = (word for setting in settings for line in setting.read(unit_files.split_commands) for word in line)
    _check_repetition(service, sum(len(known.get(word[1:], "")) for word in words if word.startswith("$")))
    commands: list[UnitCommand] = []
    for setting in settings:
        if variable := next((word for word in setting.text.split() if word in split), ""):
            reason = f"a shell splits {variable}, which an EnvironmentFile sets, differently than systemd"
            raise UnitError(f"{setting.location}: {reason}: write the arguments here")
        commands += setting.read(lambda text: unit_commands.parse_commands(text, SpecifierExpander(service), known))
    return commands


def _check_repetition(service: SystemdUnit, chars: int) -> None:
    if chars > _MAX_REPEATED_CHARS:
        raise UnitError(f"{service.path}: with their variables, its commands are too long: move them into a script")


def _command_settings(service: SystemdUnit) -> tuple[str, ...]:
    """Return the settings with the commands of a run. Only with Type=oneshot, ExecStartPost waits for the others."""
    after = ("ExecStartPost",) if service.last("Service", "Type").text == "oneshot" else ()
    return ("ExecStartPre", "ExecStart", *after)


def _set_limits(draft: ImportedJob, service: SystemdUnit, config: dict[str, Any]) -> None:
    kind = service.last("Service", "Type", "simple").text
    if kind not in ("simple", "exec", "oneshot", "idle"):
        note = f"Type={kind}: here the run ends with its command, even if other processes continue"
        draft.add_change(ChangeKind.MEANING, note)
    start, stop = (
        service.last("Service", key) if service.all("Service", key) else service.last("Service", "TimeoutSec")
        for key in ("TimeoutStartSec", "TimeoutStopSec")
    )
    limits = [service.last("Service", "RuntimeMaxSec"), *([start] if kind == "oneshot" else [])]
    spans = [setting.read(unit_files.parse_time_span) for setting in limits if setting.text not in ("", "infinity")]
    if spans := [span for span in spans if span]:
        config["timeout"] = format_duration(min(spans))
    config["kill_grace"] = (
        format_duration(stop.read(unit_files.parse_time_span)) if stop.text not in ("", "infinity") else "1m30s"
    )
    memory = service.last("Service", "MemoryMax").text
    if match := re.fullmatch(r"(\d+)([KMGT]?)", memory, re.ASCII):
        config["mem_limit"] = f"{match[1]}{match[2]}B"
    elif memory not in ("", "infinity"):
        note = f"MemoryMax={memory} is not imported: here, a limit must be a number of bytes"
        draft.add_change(ChangeKind.LEFT_OUT, note)


def report_left_out(draft: ImportedJob, unit: SystemdUnit, section: str, known: frozenset[str]) -> None:
    """Report the settings in `section` and in [Unit] that are not `known`, and the lines that systemd ignores."""
    for name in (section, "Unit"):
        for key, settings in unit.sections.get(name, {}).items():
            if key not in known and key not in _DESCRIPTIVE_SETTINGS and settings and not key.startswith("X-"):
                values = " ".join(setting.text for setting in settings)
                draft.add_change(ChangeKind.LEFT_OUT, f"[{name}] {key}={values[:80]} is not imported")
    draft.changes += tuple(ImportChange(ChangeKind.LEFT_OUT, text) for text in unit.ignored)
