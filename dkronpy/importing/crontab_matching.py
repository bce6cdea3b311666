"""Matches the lines of a crontab with jobs, and wraps them in `dkron record`."""

from __future__ import annotations

import base64
import re
import shlex
from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from dkronpy.files.text import STANDARD_INPUT
from dkronpy.importing.crontab import RECORDED, Crontab, command_of, entries, read_crontabs
from dkronpy.importing.mapped import BUILTIN, Mapped, program_name, renamed
from dkronpy.model.fields import MAX_TEXT
from dkronpy.model.names import Names, name_for, spelled, unnumbered

# ---- Matches the lines of a crontab with the jobs of an earlier import, so that each line keeps its job.
#
# A crontab has no names. Its jobs are named after their programs and numbered, so without this, a removed line would
# give the later ones each other's names.

_PLACE: Final = re.compile(r"(.+), line \d+", re.DOTALL)
_START: Final = re.compile(r"cd (?:[^\n]* \|\| exit 1|/)\n")
"""The line that an import puts before a command, to start it in the user's home."""


class Origin(NamedTuple):
    """What an import reads: crontabs, or directories with them, by their names in messages. Its jobs run on nodes with
    `tags`, and their names begin with `prefix`."""

    files: Sequence[str]
    tags: Mapping[str, str]
    prefix: str = ""

    def has(self, file: str) -> bool:
        """Whether the file is or was one of them."""
        return any(file == name or file.startswith(f"{name.rstrip('/')}/") for name in self.files)


class _Line(NamedTuple):
    """A line of a crontab, as its job describes it."""

    name: str
    program: str
    """The name without its number."""
    place: str
    command: str
    stdin: bytes
    user: str
    when: tuple[str, str]
    tags: frozenset[tuple[str, str]]

    @property
    def file(self) -> str:
        return self.place.rpartition(", line ")[0]

    def may_be(self, old: _Line) -> bool:
        """Whether this can be an earlier line after a change. Two users' crontabs can have equal lines."""
        same_file = self.file == old.file != STANDARD_INPUT  # each user's crontab can come by standard input
        return same_file or not self.user or not old.user or self.user == old.user


_SIGNS: Final[tuple[Callable[[_Line], Hashable], ...]] = (
    lambda line: (line.command, line.stdin, line.user, line.tags, line.when),
    lambda line: (line.command, line.stdin, line.user, line.tags),
    lambda line: (line.command, line.stdin, line.program),
    lambda line: (line.place, line.tags, line.program),
)
"""What a line and its job have in common, from the surest sign to the weakest: everything; all but the time; only the
command, for another user or on other nodes; only the place, with another command."""
_COMMAND_SIGNS: Final[tuple[Callable[[_Line], Hashable], ...]] = (
    _SIGNS[0],
    lambda line: (line.command, line.stdin, line.when),
    lambda line: (line.command, line.stdin),
)


def match_jobs(
    found: Sequence[Mapped], stored: Iterable[Mapping[str, Any]], origin: Origin
) -> tuple[list[Mapped], list[Mapped]]:
    """Return the jobs of crontabs under the names that they have on the server, and the server's jobs that the crontabs
    no longer have. `stored` are all jobs on the server."""
    prefix = spelled(origin.prefix)
    known = [line for job in stored if job["name"].startswith(prefix) and (line := _line(job, job["name"]))]
    if not known:
        return [*found], []
    lines = {
        number: line
        for number, job in enumerate(found)
        if (line := _line(job.document, name_for(origin.prefix + job.wish)))
    }
    names, known = _paired(lines, known, _SIGNS)
    new = Names(origin.prefix, [*names.values(), *(line.name for line in known)])
    named = [renamed(job, names.get(number) or new.new(job.wish)) for number, job in enumerate(found)]
    unread = {name_for(origin.prefix + job.wish) for job in found if job.problem}
    users = {line.user for line in lines.values()}
    gone = [
        Mapped(line.name, {}, "cron", line.place)
        for line in known
        if origin.has(line.file)
        and line.tags == frozenset(origin.tags.items())
        and line.program not in unread
        and (line.file != STANDARD_INPUT or line.user in users)
    ]
    return named, gone


def earlier_jobs(documents: Sequence[Mapping[str, Any]], stored: Iterable[Mapping[str, Any]]) -> dict[int, str]:
    """Return the names of the imported jobs that have the commands of these, by their index. Names and places don't
    count, because they say nothing about a pasted crontab."""
    lines = {number: line for number, job in enumerate(documents) if (line := _line(job, ""))}
    known = [line for job in stored if (line := _line(job, job["name"]))]
    return _paired(lines, known, _COMMAND_SIGNS)[0]


def _paired(
    lines: Mapping[int, _Line], known: list[_Line], signs: Iterable[Callable[[_Line], Hashable]]
) -> tuple[dict[int, str], list[_Line]]:
    """Return the name of the known job for each line that has one, and the jobs that are left."""
    names: dict[int, str] = {}
    for sign in signs:
        jobs: defaultdict[Hashable, deque[_Line]] = defaultdict(deque)
        for line in known:
            jobs[sign(line)].append(line)
        for number, line in lines.items():
            same = jobs.get(sign(line), ()) if number not in names else ()
            if old := next(filter(line.may_be, same), None):
                jobs[sign(line)].remove(old)
                names[number] = old.name
        taken = set(names.values())
        known = [line for line in known if line.name not in taken]
    return names, known


def _line(job: Mapping[str, Any], name: str) -> _Line | None:
    """Return the line that a job was imported from; None if it comes from elsewhere."""
    metadata = job.get("metadata") or {}
    place = metadata.get("imported_from", "")
    config = job.get("executor_config") or {}
    if not _PLACE.fullmatch(place) or "nrpe_command" in metadata or "command" not in config:
        return None
    return _Line(
        name,
        unnumbered(name),
        place,
        metadata.get("imported_command") or _command(config["command"])[:MAX_TEXT],
        base64.b64decode(config.get("payload", "")).rstrip(b"\n"),
        config.get("su", ""),
        (job["schedule"], job.get("timezone", "")),
        frozenset((job.get("tags") or {}).items()),
    )


def _command(script: str) -> str:
    """Return the command as the crontab had it. Jobs that release 0.1 imported only have the script."""
    script = _START.sub("", script, count=1)
    if script.startswith("exec "):
        try:
            words = shlex.split(script)
        except ValueError:  # somebody has changed it
            return script
        if len(words) == 4 and words[2] == "-c":
            return words[3]
    return script


# ---- Wraps each command of a crontab in `dkron record`. cron keeps running them, and everything else stays as it is.

_MAX_COMMAND: Final = 998
"""The longest command (bytes) that Vixie's cron accepts."""
_SHELLS: Final = frozenset({"ash", "bash", "csh", "dash", "fish", "ksh", "mksh", "sh", "tcsh", "zsh"})
"""Shells that read a text in single quotes alike."""

_PARTS: Final = re.compile(r"(\s*-?(?:@\S+|\S+(?:[ \t]+\S+){4})[ \t]+(?:-n[ \t]+)?)(\S.*)", re.DOTALL)
_SYSTEM_PARTS: Final = re.compile(r"(\s*-?(?:@\S+|\S+(?:[ \t]+\S+){4})[ \t]+\S+[ \t]+(?:-n[ \t]+)?)(\S.*)", re.DOTALL)
"""What precedes the command, with cronie's option -n, and the command."""
_SCHEDULE: Final = re.compile(r"--schedule(?:=|\s+)(?:'[^']*'|\S+)")

_PROGRAM: Final = re.compile(r"[A-Za-z0-9_./~+-]+")
_OPERATOR: Final = re.compile(r"[;|&()`]")
_REDIRECTION: Final = re.compile(r"[0-9]*[<>]&[0-9-]+|&>>?")
"""Redirections with a character that is otherwise an operator."""


class Recorded(NamedTuple):
    """The new crontab, and notes on the lines that stay as they are."""

    text: str
    notes: list[str]


def recorded(crontab: Crontab, prefix: str, program: str) -> Recorded:
    """Return the crontab with each command wrapped in `program`, the shell's text for `dkron record`.

    The jobs have the names that an import gives them. Commands that are wrapped already only get their new schedule."""
    text = crontab.text
    names = Names(prefix, (match[1] for match in RECORDED.finditer(text)))
    lines = text.split("\n")
    notes: list[str] = []
    for entry, job in zip(entries(text), read_crontabs([crontab], prefix), strict=True):
        if entry.taken:
            continue
        place = entry.number - 1
        if match := RECORDED.search(lines[place]):
            lines[place] = _rescheduled(lines[place], match, job)
            continue
        try:
            shell = entry.env.get("SHELL", "/bin/sh")
            lines[place] = _wrapped(lines[place], shell, program, job, names, system=crontab.system)
        except ValueError as error:
            notes.append(f"{job.place} stays as it is: {error}")
    return Recorded("\n".join(lines), notes)


def _wrapped(line: str, shell: str, program: str, job: Mapped, names: Names, *, system: bool) -> str:
    """Return a line with its command wrapped. Raises ValueError if that is not possible."""
    parts = (_SYSTEM_PARTS if system else _PARTS).fullmatch(line)
    if parts is None:
        raise ValueError("it has no command")
    before, command = parts.groups()
    if r"\\%" in command:
        raise ValueError(r"not every cron reads \\% alike")
    if shell.rpartition("/")[2] not in _SHELLS:
        raise ValueError(f"{shell} may not be a shell")
    command, rest = command_of(command)
    if not rest:
        rest = command[len(command.rstrip()) :]
        command = command.rstrip()
    name = names.new(program_name(command.replace(r"\%", "%")))
    if not _is_simple(command):
        quoted = command.replace("'", r"'\''")
        command = f"{shlex.quote(shell)} -c '{quoted}'"
    settings = _settings(job)
    for chosen in (settings, settings[:0]):
        start = " ".join([program, *chosen, name, "-- "]).replace("%", r"\%")
        if len((start + command + rest).encode(errors="surrogateescape")) <= _MAX_COMMAND:
            return before + start + command + rest
    raise ValueError(f"with dkron record, the command would be longer than the {_MAX_COMMAND} bytes that cron allows")


def _is_simple(command: str) -> bool:
    """Whether the command needs no shell of its own. Its redirections then belong to `dkron record`, which so records
    what goes to a log or to /dev/null."""
    program = command.partition(" ")[0]
    if not _PROGRAM.fullmatch(program) or BUILTIN.fullmatch(program):
        return False
    return not _OPERATOR.search(_REDIRECTION.sub(" ", command))


def _settings(job: Mapped) -> list[str]:
    """Return the options with the job's schedule, if it has one that this server can follow."""
    if job.problem or job.source_fires is None:
        return []
    fields = ((name, job.document.get(name)) for name in ("schedule", "timezone"))
    return [f"--{name} {shlex.quote(str(value))}" for name, value in fields if value]


def _rescheduled(line: str, match: re.Match[str], job: Mapped) -> str:
    """Return a wrapped line with the schedule that its fields have now."""
    old, settings = _SCHEDULE.search(match[0]), _settings(job)
    if old is None or not settings:
        return line
    start = match.start()
    return line[: start + old.start()] + settings[0] + line[start + old.end() :]
