"""Finds crontabs and their users."""

from __future__ import annotations

import os
import pwd
import re
import shutil
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.features.migration.importer.lines import ODD
from dkronpy.features.migration.importer.mapped import BUILTIN
from dkronpy.features.migration.model.move import CronKind
from dkronpy.features.migration.sources.cron.importer import PATH, Crontab
from dkronpy.features.migration.sources.cron.kinds import machine_cron, text_cron
from dkronpy.features.migration.sources.cron.lines import Entry, entries, further_fields, words_of
from dkronpy.features.migration.sources.cron.names import INTERPRETER
from dkronpy.features.migration.sources.cron.times import REBOOT, read_times
from dkronpy.util.files.text import STANDARD_INPUT

# ---- Decides by a crontab's content whether its lines have a column with users.

_ENOUGH: Final = 1000
"""How many lines to look at."""
_USER: Final = re.compile(r"[a-z_][a-z0-9_.-]*\$?(?:[:/].*)?")
_COMMAND: Final = re.compile(r"""[/~$.(\[{"'!]|-n\s|\w+=""")
"""How a command begins that is not just the name of a program."""
_SCRIPT: Final = re.compile(r"(?:if|for|while|case|test|cd|\[+)\s")
"""How a command begins that is no program's argument."""
_ARGUMENT: Final = re.compile(r"[|&;<>)%]|-(?!n\s)")
"""How no command begins."""

_LAUNCHER: Final = re.compile(
    rf"{INTERPRETER.pattern}|(?:ba|da|z)?sh|chronic|env|exec|flock|ionice|nice|nohup|sudo|timeout"
)
"""Programs that run another one."""
_SERVICE: Final = re.compile(r"(?:apache|nobody|postgres|www-data)(?:[:/].*)?")
"""Users that often run jobs."""


class Surroundings(NamedTuple):
    """What is known about a crontab's machine. `is_program` takes a word and the PATH."""

    is_program: Callable[[str, str], bool]
    is_account: Callable[[str], bool]
    has_file: Callable[[str], bool]


@cache
def _is_program(word: str, path: str) -> bool:
    return bool(BUILTIN.fullmatch(word) or INTERPRETER.fullmatch(word)) or shutil.which(word, path=path) is not None


@cache
def _is_account(word: str) -> bool:
    try:
        pwd.getpwnam(re.split("[:/]", word)[0])
    except KeyError:
        return False
    return True


def _is_usual_program(word: str, _path: str) -> bool:
    return bool(BUILTIN.fullmatch(word) or _LAUNCHER.fullmatch(word))


def _is_usual_account(word: str) -> bool:
    return bool(_SERVICE.fullmatch(word))


def _is_usual_file(name: str) -> bool:
    return name in ("/", ".", "..")


_HERE: Final = Surroundings(_is_program, _is_account, os.path.exists)
ELSEWHERE: Final = Surroundings(_is_usual_program, _is_usual_account, _is_usual_file)
"""Any machine. It never looks at this one."""


class _IsUser(Enum):
    """Whether the first word after a line's time is a user."""

    YES = auto()
    PERHAPS = auto()
    HARDLY = auto()
    NO = auto()


def is_script(text: str) -> bool:
    """Whether a text is a script. A crontab can begin with `#!`, too."""
    return text.startswith("#!") and not any(map(_has_time, entries(text)))


def has_users(text: str, machine: Surroundings = _HERE) -> bool:
    """Whether the lines name users before their commands. A single line doesn't count against several others. Raises
    ValueError if it is unclear."""
    signs: defaultdict[_IsUser, list[tuple[int, str, str]]] = defaultdict(list)
    for entry in filter(_has_time, islice(entries(text), _ENOUGH)):
        if words := words_of(entry.line, 1)[1:]:
            word, rest = words[0], " ".join(words[1:])
            if not ODD.search(word):
                sign = _is_user(word, rest, entry.env.get("PATH", PATH), machine)
                signs[sign].append((entry.number, word, rest))
    yes, perhaps, no = signs[_IsUser.YES], signs[_IsUser.PERHAPS], signs[_IsUser.NO]
    if len(yes) == 1 and len(no) > 1:
        return False
    alike = max(Counter(word for _, word, _ in perhaps).values(), default=0)
    against = len(no) > 1 or (bool(no) and (len(yes) + len(perhaps) if yes else alike) < 2)
    if yes and not against:
        return True
    unsure = yes if against else perhaps
    if not unsure:
        return False
    number, user, command = unsure[0]
    raise ValueError(f"line {number} may run {command[:60]!r} as the user {user}, or the program {user!r}")


def _has_time(entry: Entry) -> bool:
    time, *rest = words_of(entry.line, 0)
    try:
        if time != REBOOT:
            read_times(time)
    except ValueError:
        return False
    return not further_fields("".join(rest))


def _is_user(word: str, rest: str, path: str, machine: Surroundings) -> _IsUser:
    """Say whether a word is a user, and the rest of the line a command."""
    if not _USER.fullmatch(word) or not rest or _ARGUMENT.match(rest):
        return _IsUser.NO
    if word == "root":
        return _IsUser.YES
    program, account = machine.is_program(word, path), machine.is_account(word)
    if program and not account:
        return _IsUser.NO
    if _SCRIPT.match(rest):
        return _IsUser.YES
    first = rest.split()[0]
    elsewhere = _COMMAND.match(rest) and not machine.has_file(first)  # its machine may have the program
    command = machine.is_program(first, path) or elsewhere
    if account and not program:
        return _IsUser.YES if command else _IsUser.PERHAPS
    return _IsUser.PERHAPS if command else _IsUser.HARDLY


# ---- Finds crontabs, and determines which users run their commands.

SYSTEM: Final = (Path("/etc/crontab"), Path("/etc/cron.d"))
"""The system's crontab, and the directory with more of them. Their lines name users."""
SPOOLS: Final = tuple(
    map(Path, ("/var/spool/cron", "/var/spool/cron/crontabs", "/var/spool/cron/tabs", "/etc/crontabs"))
)
"""Where cron keeps the crontabs of users, each under the user's name."""
_ROOT: Final = Path("/")
_DEBIAN: Final = Path("/etc/debian_version")
_SCRIPTS: Final = re.compile(r"cron\.(?:hourly|daily|weekly|monthly)")
_LEFT_OVER: Final = re.compile(r"#.*|.*(?:~|\.rpmsave|\.rpmorig|\.rpmnew|\.dpkg-\w+)", re.DOTALL)
"""Copies that editors and package managers leave. No cron reads them."""
_PLAIN: Final = re.compile(r"[A-Za-z0-9_-]+")
"""The names in /etc/cron.d that Debian's cron reads."""

Note = Callable[[str], None]
"""Prints a message for the user."""


class Given(NamedTuple):
    """What the user said about the crontabs. `system`: whether their lines name users; None if not given. `user`: who
    owns the others. `cron`: which kind reads them."""

    system: bool | None = None
    user: str = ""
    cron: CronKind | None = None


def find_crontabs(names: Iterable[str], given: Given, read: Callable[[str], str], note: Note) -> Iterator[Crontab]:
    """Yield the crontabs with these names, and those in directories. `-` is standard input. `read` returns a file's
    text. Raises ValueError if a file is no crontab, or if it is unclear who runs its commands."""
    for name in names:
        for file in _files(name, note):
            text = read(file)
            if is_script(text):
                raise ValueError(f"{file} is a script, not a crontab: import the crontab that runs it")
            yield crontab_of(file, text, given, note)


def crontab_of(file: str, text: str, given: Given, note: Note) -> Crontab:
    """Return a crontab with its owner. If no option says whether its lines name users, decide by its place or content.
    Raises ValueError if it is unclear."""
    path = Path(os.path.abspath(file))
    crontab = _with_users(STANDARD_INPUT if file == "-" else file, path, text, given, note)
    crontab = _with_cron(crontab, path, given)
    if path.parent in SPOOLS:
        return crontab._replace(owner=path.name)
    return crontab._replace(path="" if file == "-" else str(path), owner=own_name())


def own_name() -> str:
    """Return the name of this process's user; "" if it has none."""
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        return ""


def is_dropped(name: str, *, debian: bool) -> bool:
    """Whether cron passes over a file of this name in /etc/cron.d."""
    return not _PLAIN.fullmatch(name) and (debian or name.startswith(".") or bool(_LEFT_OVER.fullmatch(name)))


def _with_cron(crontab: Crontab, path: Path, given: Given) -> Crontab:
    """Return a crontab with its kind of cron. If nothing tells that, guess that it is this machine's."""
    here = machine_cron(_ROOT)
    by_place = here if path.parent in SPOOLS else None
    by_name = CronKind.BUSYBOX if path.match("etc/crontabs/*") else None
    if cron := given.cron or by_place or by_name or text_cron(crontab.text, system=crontab.system):
        return crontab._replace(cron=cron)
    return crontab._replace(cron=here or CronKind.VIXIE, fix="give --cron busybox or --cron vixie")


def _with_users(name: str, path: Path, text: str, given: Given, note: Note) -> Crontab:
    if given.system is not None:
        return Crontab(name, text, given.system, given.user)
    if path in SYSTEM or path.parent in SYSTEM:
        return Crontab(name, text, system=True)
    if path.parent in SPOOLS:
        return Crontab(name, text, user=given.user or path.name)
    if given.cron is CronKind.BUSYBOX:
        return Crontab(name, text, user=given.user)
    try:
        system = has_users(text)
    except ValueError as error:
        if not given.user:
            fix = "give --system if the file has a column with users, or --no-system"
            raise ValueError(f"{name}: {error}: {fix}") from None
        system = False
    if system and given.user:
        note(f"{name}: its lines seem to name users: give --system instead of --user if they do")
    elif system:
        note(f"{name}: its lines name users, who run the commands: give --no-system if these are programs")
    return Crontab(name, text, system and not given.user, given.user)


def _files(name: str, note: Note) -> Iterator[str]:
    """Yield the name, or the files in the directory of that name, without those that cron doesn't read."""
    path = Path(name)
    if name == "-" or not path.is_dir():
        files = [path]
    elif _SCRIPTS.fullmatch(path.absolute().name):
        raise ValueError(f"{name} has scripts, not crontabs: import /etc/crontab, which runs them")
    else:
        files = sorted(file for file in path.iterdir() if file.is_file() and not file.name.startswith("."))
    for file in files:
        dropped = file.absolute().parent.name == "cron.d" and not _PLAIN.fullmatch(file.name)
        if dropped and is_dropped(file.name, debian=_DEBIAN.exists()):
            note(f"{file} is left out, because cron doesn't read files with such names: rename it to import it")
            continue
        if dropped:
            note(f"{file}: Debian's cron doesn't read it, because its name has a dot; cronie does")
        yield str(file) if path.is_dir() else name
