"""Turns crontabs into jobs.

This follows Debian's cron (Vixie's) and cronie. A line is an environment variable, or five fields (or a name) and a
command. `%` ends the command and begins its standard input."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import takewhile
from typing import Final, NamedTuple

from dkronpy.importing.changes import ChangeKind, ImportChange
from dkronpy.importing.crontab_times import REBOOT, cron_fires, read_times
from dkronpy.importing.dump import Json
from dkronpy.importing.mapped import JobDraft, Mapped, payload, program_name, shell_line
from dkronpy.model.fields import MAX_TEXT
from dkronpy.model.moving import Counterpart, OldScheduler
from dkronpy.model.names import RECEIVERS, Names, spelled, told
from dkronpy.model.times import rfc3339
from dkronpy.schedule import ScheduleError, local_zone
from dkronpy.schedule.cron import MONTH, WEEKDAY
from dkronpy.schedule.zones import zone

PATH: Final = "/usr/bin:/bin:/usr/sbin:/sbin:/usr/local/bin:/usr/local/sbin"
"""The directories in which some cron looks for programs: Debian's in the first two, or in its own PATH if it runs with
-P; cronie in the first four."""
_FORMER_PATH: Final = "/usr/bin:/bin"
"""The PATH that release 0.1 gave to jobs."""

NO_USER: Final = ImportChange(
    ChangeKind.MEANING,
    "cron ran it as the crontab's owner in their home; here it runs as the agent's user in /: set --user",
)

_HOMELESS: Final = "nobody"
"""A user whose home often doesn't exist. Debian's cron then starts the job in another directory."""

_VARIABLE: Final = re.compile(r"""\s*("[^"]*"|'[^']*'|[^\s="']+)\s*=\s*("[^"]*"|'[^']*'|(?!["']).*?)\s*""")
_ASSIGNMENT: Final = re.compile(r"""\s*["']?[A-Za-z_]\w*["']?\s*=""", re.ASCII)
_TIME: Final = re.compile(rf"(?:[*?\d,/#LW-]|{'|'.join((*MONTH.names.split(), *WEEKDAY.names.split()))})+", re.ASCII)
"""What looks like a time field, also one of Quartz or Spring."""
RECORDED: Final = re.compile(r"""\bdkron(?:py)?['"]?\s+record\s+(?:--\w+(?:=|\s+)(?>'[^']*'\s+|\S+\s+))*([\w-]+)""")
"""A wrapped command up to its job's name."""
_RECORDING: Final = re.compile(rf"(?:'[^']*|\S*(?:\s-m\s+)?){RECORDED.pattern}\s+--\s+")
"""What `dkron import crontab --record` has put before a command."""
_COMMAND: Final = re.compile(r"(?:[^\\%]|\\.)*\\?", re.DOTALL)
"""A command up to its first `%` that has no backslash of its own before it."""
TAKEN: Final = re.compile(r"[ \t]*# dkronpy took job (?P<job>\S+) at (?P<time>\d{4}-[\d-]+T[\d:.]+Z): ")
"""What `dkron take` puts before a line."""
_MAIL: Final = frozenset(
    {"MAILTO", "MAILFROM", "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING", "CRON_CORRECT_MAIL_HEADER"}
)
_OWN: Final = frozenset({*_MAIL, "CRON_TZ", "RANDOM_DELAY", "SHELL", "LOGNAME", "USER"})
"""Variables that configure cron, or that cron sets itself."""


class Crontab(NamedTuple):
    """A crontab, and what messages call it. If `system` is true, its lines have a column with users. Otherwise they run
    as `user` ("" if unknown). `path` is its absolute path, unless it is a user's crontab, which only `crontab` may
    change; `owner` is that user if `user` is unknown."""

    name: str
    text: str
    system: bool = False
    user: str = ""
    path: str = ""
    owner: str = ""


def read_crontabs(crontabs: Iterable[Crontab], prefix: str = "") -> list[Mapped]:
    """Return the jobs of crontabs. A line that can't be imported becomes a job with a problem."""
    names = Names(prefix)
    return [job for crontab in crontabs for job in _jobs(crontab, prefix, names)]


class Entry(NamedTuple):
    """A line with a job. `env` are the variables above it. If `dkron take` has commented it out, `taken` is its job."""

    number: int
    line: str
    env: dict[str, str]
    taken: str = ""


def taken_mark(job: str, time: int) -> str:
    """Return what comments a line out for its job at `time` (ns)."""
    return f"# dkronpy took job {job} at {rfc3339(time)}: "


def entries(text: str) -> Iterator[Entry]:
    """Yield the lines of a crontab that are neither comments nor variables, and those that jobs have taken."""
    env: dict[str, str] = {}
    for number, line in enumerate(text.split("\n"), 1):
        mark = TAKEN.match(line)
        stripped = line[mark.end() if mark else 0 :].strip(" \t\r")
        if not stripped or stripped.startswith("#"):
            continue
        if mark:
            yield Entry(number, stripped, env, mark["job"])
        elif variable := _variable(stripped):
            env = {**env, variable[0]: variable[1]}
        else:
            yield Entry(number, stripped, env)


def words_of(line: str, count: int) -> list[str]:
    """Split a line into its time (five fields or a name), up to `count` further words, and the rest."""
    line = line.removeprefix("-")  # tells cron not to log the run
    fields = 1 if line.startswith("@") else 5
    parts = line.split(None, fields + count)
    return [" ".join(parts[:fields]), *parts[fields:]]


def command_of(text: str) -> tuple[str, str]:
    """Split a command at the `%` that begins its standard input."""
    match = _COMMAND.match(text)
    end = match.end() if match else 0
    return text[:end], text[end:]


def account_of(word: str) -> str:
    """Return a user's name without the group or login class that follows it."""
    return word.partition(":")[0].partition("/")[0]


def unwrapped(command: str) -> str:
    """Return a command without the `dkron record` before it."""
    recorded = _RECORDING.match(command)
    return command[recorded.end() :] if recorded else command


def _jobs(crontab: Crontab, prefix: str, names: Names) -> Iterator[Mapped]:
    last = crontab.text.count("\n") + 1  # cron ignores a line that has no end
    for entry in entries(crontab.text):
        draft = JobDraft("", "cron", f"{crontab.name}, line {entry.number}", wish=f"line-{entry.number}")
        try:
            _job(entry, crontab, prefix, draft)
        except ValueError as error:
            draft.problem = f"{draft.place}: {error}"
        if entry.number == last:
            draft.note(ChangeKind.MEANING, "cron ignored this line, because it has no line end; here it runs")
        if entry.taken:
            draft.wish = entry.taken.removeprefix(spelled(prefix))
        draft.name = names.new(draft.wish)
        yield draft.done()


def _variable(line: str) -> tuple[str, str] | None:
    match = _VARIABLE.fullmatch(line)
    if match is None or line[0] in "*@0123456789":
        return None
    return _unquoted(match[1]), _unquoted(match[2])


def _unquoted(text: str) -> str:
    return text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


def _job(entry: Entry, crontab: Crontab, prefix: str, draft: JobDraft) -> None:
    if _ASSIGNMENT.match(entry.line):
        raise ValueError("cron ignores this variable: remove what follows the closing quote, or close the quote")
    draft.schedule, *words = words_of(entry.line, int(crontab.system))
    if len(words) <= crontab.system:
        fields = "a name" if draft.schedule.startswith("@") else "five fields"
        raise ValueError(f"the line needs {fields}{', a user' if crontab.system else ''} and a command")
    user = account_of(words[0] if crontab.system else crontab.user)
    text = _without_options(words[-1], draft)
    command, rest = command_of(text)
    stdin = re.sub(r"(\\?)%", lambda match: "%" if match[1] else "\n", rest[1:])
    command = re.sub(r"\\(.)", lambda match: "%" if match[1] == "%" else match[0], command, flags=re.DOTALL)
    recorded, command = _RECORDING.match(command), unwrapped(command)
    draft.wish = recorded[1].removeprefix(spelled(prefix)) if recorded else program_name(command)
    if not draft.schedule.startswith("@"):
        _check_count(" ".join(words))
    if r"\\" in command:
        text = r"the command contains \\: cronie passes on both backslashes, as here, but Debian's cron only one"
        draft.note(ChangeKind.MEANING, text)
    _schedule(draft, entry.env)
    _run(draft, command, stdin if stdin.endswith("\n") or not stdin else f"{stdin}\n", user, entry.env)
    if draft.schedule != REBOOT:  # it has no fires to compare, so it stays with cron
        draft.counterpart = Counterpart(
            OldScheduler.CRON, words[-1], crontab.path, user or crontab.owner, draft.schedule
        )


def _without_options(text: str, draft: JobDraft) -> str:
    """Remove cronie's option before the command."""
    if not text.startswith("-"):
        return text
    option, *rest = text.split(None, 1)
    if option != "-n" or not rest or rest[0].startswith("-"):
        raise ValueError(f"{text[:40]!r} is not a command: the only option of cron before one is -n")
    draft.note(ChangeKind.MEANING, "-n made cronie mail the output only if the job failed")
    return rest[0]


def _check_count(text: str) -> None:
    """Raise ValueError if more time fields follow the first five."""
    more = len([*takewhile(_TIME.fullmatch, text.split(None, 2)[:2])])
    if more:
        fix = "the seconds at the start and the year at the end" if more == 2 else "the seconds or the year"
        raise ValueError(
            f"the line has {5 + more} time fields, but cron has five, which begin with minutes: remove {fix}"
        )


def _schedule(draft: JobDraft, env: dict[str, str]) -> None:
    timezone = env.get("CRON_TZ", "")
    if timezone:
        try:
            zone(timezone)
        except ScheduleError as error:
            raise ValueError(f"CRON_TZ: {error}") from error
        draft.document["timezone"] = timezone
        if timezone != local_zone():
            text = f"CRON_TZ={timezone} sets the zone in cronie, as here; Debian's cron uses that of its machine"
            draft.note(ChangeKind.MEANING, text)
    elif draft.schedule != REBOOT:
        draft.note(ChangeKind.ZONE, "it has no time zone: cron used its machine's, and here it uses the server's")
    if draft.schedule == REBOOT:
        draft.document["schedule"] = "@manually"
        draft.note(
            ChangeKind.NO_TIMES,
            "@reboot ran when the machine started, which has no equivalent here: it becomes @manually",
        )
        return
    times = read_times(draft.schedule)
    draft.document["schedule"] = times.schedule
    for text in times.rewritten:
        draft.note(ChangeKind.FIELDS, text)
    if times.drawn:
        draft.note(
            ChangeKind.CHANCE,
            f"{draft.schedule!r} changed whenever cron read it; here the time is derived from the job's name",
        )
    delay = env.get("RANDOM_DELAY") or "0"
    if not delay.isascii() or not delay.isdigit():
        raise ValueError(f"RANDOM_DELAY: {delay!r} is not a number of minutes")
    if int(delay):
        draft.document["spread"] = f"{int(delay)}m"
        draft.note(
            ChangeKind.CHANCE,
            f"RANDOM_DELAY={delay}: the delay changed when cron started; here it is derived from the job's name",
        )
    if not times.drawn and not int(delay):
        draft.source_fires = partial(cron_fires, draft.schedule, timezone or local_zone())


def _run(draft: JobDraft, command: str, stdin: str, user: str, env: dict[str, str]) -> None:
    shell = env.get("SHELL", "/bin/sh")
    variables = {"PATH": PATH, "SHELL": shell, **{key: env[key] for key in env if key not in _OWN}}
    before: list[str] = []
    if home := env.get("HOME"):
        before.append(f"cd {shlex.quote(home)} || exit 1")
    elif user == _HOMELESS:
        before.append("cd /")
    elif user:
        before.append(f"cd ~{user} || exit 1" if re.fullmatch(r"[a-z_][a-z0-9_.-]*", user) else 'cd "$HOME" || exit 1')
    else:
        draft.changes.append(NO_USER)
    line = command if shell in ("/bin/sh", "sh") else f"exec {shlex.quote(shell)} -c {shlex.quote(command)}"
    config = {**shell_line(line, variables, before=before), "clean_env": "true"}
    if user:
        config["su"] = user
    if stdin:
        config["payload"] = payload(stdin)
    draft.document |= {"executor": "shell", "executor_config": config}
    draft.former_config = _former(config, path="PATH" not in env)
    draft.document["metadata"] = {"imported_from": draft.place, "imported_command": command[:MAX_TEXT]}
    _mail(draft, env.get("MAILTO", user or "its owner"))


def _former(config: Json, *, path: bool) -> Json:
    """Return what release 0.1 wrote. `path` is whether the PATH is ours."""
    command = config["command"]
    if command.startswith("cd /\n"):
        command = command.replace("cd /\n", f"cd ~{_HOMELESS} || exit 1\n", 1)
    return {
        **config,
        "command": command,
        "env": config["env"].replace(PATH, _FORMER_PATH, 1) if path else config["env"],
    }


def _mail(draft: JobDraft, mailto: str) -> None:
    """If the job fails, notify those who got cron's mail."""
    fields = told(mailto)
    draft.document |= fields
    draft.only_new = RECEIVERS
    if address := fields.get("owner_email"):
        text = f"cron mailed all output to {address}; here they get a mail when the job fails and when it works again"
        draft.note(ChangeKind.MEANING, text)
    elif fields:
        draft.note(
            ChangeKind.MEANING, "MAILTO is empty, so nobody is notified if the job fails: change notify if that matters"
        )
    else:
        text = f"cron mailed the output to {mailto} on its machine; here it is stored"
        draft.note(ChangeKind.LEFT_OUT, f"{text}, and the default channels are notified if the job fails")
