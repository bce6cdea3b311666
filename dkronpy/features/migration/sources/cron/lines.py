"""Splits a crontab into lines, and a line into its parts, as each kind of cron does.

For Vixie's cron, `%` ends the command and begins its standard input. BusyBox's crond passes it on. It ends a line at
`#`, joins it with the next after a backslash, and knows hardly any variables."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import takewhile
from typing import Final, NamedTuple

from dkronpy.core.schedule.cron import MONTH, WEEKDAY
from dkronpy.core.values.times import rfc3339
from dkronpy.features.migration.importer.lines import ODD
from dkronpy.features.migration.model.move import CronKind

# ---- The lines of a crontab.

_VARIABLE: Final = re.compile(r"""\s*("[^"]*"|'[^']*'|[^\s="']+)\s*=\s*("[^"]*"|'[^']*'|(?!["']).*?)\s*""")
_BUSYBOX_VARIABLE: Final = re.compile(r"(MAILTO|SHELL|PATH)=([^\s#]*)")
TAKEN: Final = re.compile(r"[ \t]*# dkronpy took job (?P<job>\S+) at (?P<time>\d{4}-[\d-]+T[\d:.]+Z): ")
"""What `dkron take` puts before a line."""
_NAME: Final = re.compile(r"#\s*(?:(?:dkron(?:py)?|Puppet) name|Ansible):\s*+(?!None$)(.*\w.*)", re.IGNORECASE)
"""A comment that names the job below it. Ansible writes `None` for a job without a name."""


class Entry(NamedTuple):
    """A line with a job. `env` are the variables above it, and `ignored` those that its cron doesn't know. If `dkron
    take` has commented it out, `taken` is its job."""

    number: int
    line: str
    env: dict[str, str]
    ignored: tuple[str, ...]
    name: str
    """What a comment above it calls it."""
    taken: str


def taken_mark(job: str, time: int) -> str:
    """Return what comments a line out for its job at `time` (ns)."""
    return f"# dkronpy took job {job} at {rfc3339(time)}: "


def entries(text: str, cron: CronKind = CronKind.VIXIE) -> Iterator[Entry]:
    """Yield the lines of a crontab that are neither comments nor variables, and those that jobs have taken."""
    env: dict[str, str] = {}
    ignored: tuple[str, ...] = ()
    name = ""
    for number, line in _joined(text) if cron is CronKind.BUSYBOX else enumerate(text.split("\n"), 1):
        mark = TAKEN.match(line)
        stripped = line[mark.end() if mark else 0 :].strip(" \t\r")
        if not stripped or stripped.startswith("#"):
            named = _NAME.fullmatch(stripped)
            name = named[1] if named else name if stripped else ""
        elif mark or not (variable := _variable(stripped)):
            yield Entry(number, stripped, env, ignored, name, mark["job"] if mark else "")
            name = ""
        elif cron is CronKind.VIXIE:
            env = {**env, variable[0]: variable[1]}
        elif known := _BUSYBOX_VARIABLE.match(stripped):
            env = {**env, known[1]: _unquoted(known[2])}
        elif variable[0] not in ignored:
            ignored = (*ignored, variable[0])


def _joined(text: str) -> Iterator[tuple[int, str]]:
    """Yield numbered lines. A backslash at the end joins a line with the next, even a comment."""
    begun, first = "", 0
    for number, line in enumerate([*text.split("\n"), ""], 1):
        begun, first = begun + line.removesuffix("\\"), first or number
        if not line.endswith("\\"):
            yield first, begun
            begun, first = "", 0


def _variable(line: str) -> tuple[str, str] | None:
    match = _VARIABLE.fullmatch(line)
    if match is None or line[0] in "*@0123456789":
        return None
    return _unquoted(match[1]), _unquoted(match[2])


def _unquoted(text: str) -> str:
    return text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


# ---- The parts of a line.

_TIME: Final = re.compile(rf"(?:[*?\d,/#LW-]|{'|'.join((*MONTH.names.split(), *WEEKDAY.names.split()))})+", re.ASCII)
"""What looks like a time field, also one of Quartz or Spring."""
RECORDED: Final = re.compile(r"""\bdkron(?:py)?['"]?\s+record\s+(?:--\w+(?:=|\s+)(?>'[^']*'\s+|\S+\s+))*([\w-]+)""")
"""A wrapped command up to its job's name."""
RECORDING: Final = re.compile(rf"(?:'[^']*|\S*(?:\s-m\s+)?){RECORDED.pattern}\s+--\s+")
"""What `dkron import crontab --record` has put before a command."""
_COMMAND: Final = re.compile(r"(?:[^\\%]|\\.)*\\?", re.DOTALL)
"""A command up to its first `%` that has no backslash of its own before it."""
_QUOTED: Final = re.compile(r"""\\.|'[^']*'|"(?:[^"\\]|\\.)*"|`[^`]*`|(?<!\S)#.*""", re.DOTALL)
"""Text in which a shell looks for no brackets: in quotes, or in a comment."""


def words_of(line: str, count: int) -> list[str]:
    """Split a line into its time (five fields or a name), up to `count` further words, and the rest."""
    line = line.removeprefix("-")  # tells cron not to log the run
    fields = 1 if line.startswith("@") else 5
    parts = line.split(None, fields + count)
    return [" ".join(parts[:fields]), *parts[fields:]]


def further_fields(text: str) -> int:
    """Return how many more time fields are at the start of what follows the first five."""
    return len([*takewhile(_TIME.fullmatch, text.split(None, 2)[:2])])


def account_of(word: str) -> str:
    """Return a user's name without the group or login class that follows it."""
    return word.partition(":")[0].partition("/")[0]


def command_of(text: str, cron: CronKind = CronKind.VIXIE) -> tuple[str, str]:
    """Split the rest of a line where cron ends the command."""
    match = re.match(r"[^#]*", text) if cron is CronKind.BUSYBOX else _COMMAND.match(text)
    end = match.end() if match else 0
    return text[:end], text[end:]


def for_shell(text: str, cron: CronKind) -> tuple[str, str]:
    """Return the command and the standard input that cron makes of the rest of a line."""
    command, rest = command_of(text, cron)
    if cron is CronKind.BUSYBOX:
        return command.rstrip(" \t"), ""
    stdin = re.sub(r"(\\?)%", lambda match: "%" if match[1] else "\n", rest[1:])
    command = re.sub(r"\\(.)", lambda match: "%" if match[1] == "%" else match[0], command, flags=re.DOTALL)
    return command, stdin if stdin.endswith("\n") or not stdin else f"{stdin}\n"


def unwrapped(command: str) -> str:
    """Return a command without the `dkron record` before it."""
    recorded = RECORDING.match(command)
    return command[recorded.end() :] if recorded else command


def comment_of(command: str) -> str:
    """Return the end of a command that is a comment to the shell."""
    return next((match[0] for match in _QUOTED.finditer(command) if match[0].startswith("#")), "")


def legible(command: str) -> str:
    """Return a command with `?` for the odd bytes in its comment."""
    comment = comment_of(command) if ODD.search(command) else ""
    return command.removesuffix(comment) + ODD.sub("?", comment)


def is_unfinished(command: str) -> bool:
    """Whether a command ends within quotes or brackets, or before the format of `date +`."""
    bare = _QUOTED.sub("x", command)
    return bool(re.search(r"""['"`]|\s\+$""", bare)) or bare.count("(") > bare.count(")")
