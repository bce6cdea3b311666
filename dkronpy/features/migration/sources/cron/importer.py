"""Converts crontabs into jobs for `dkron import crontab`, and notes where a job will differ from cron."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from dkronpy.core.model.names import RECEIVERS, Names, spelled, told
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.schedule.zones import zone
from dkronpy.core.values.fields import MAX_TEXT
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.importer.lines import check_text
from dkronpy.features.migration.importer.mapped import JobDraft, Mapped, payload, shell_line
from dkronpy.features.migration.model.move import Counterpart, CronKind, OldScheduler
from dkronpy.features.migration.sources.cron.lines import (
    RECORDING,
    Entry,
    account_of,
    command_of,
    entries,
    for_shell,
    further_fields,
    is_unfinished,
    legible,
    unwrapped,
    words_of,
)
from dkronpy.features.migration.sources.cron.names import wishes
from dkronpy.features.migration.sources.cron.times import REBOOT, cron_fires, read_times

PATH: Final = "/usr/bin:/bin:/usr/sbin:/sbin:/usr/local/bin:/usr/local/sbin"
"""The union of the PATHs of common crons. Debian's searches the first two directories (or its own PATH with -P), and
cronie the first four."""
_FORMER_PATH: Final = "/usr/bin:/bin"
"""The PATH that release 0.1 gave to jobs."""

NO_USER: Final = ImportChange(
    ChangeKind.MEANING,
    "cron ran it as the crontab's owner in their home; here it runs as the agent's user in /: set --user",
)

_USER_WITHOUT_HOME: Final = "nobody"
"""A user whose home often doesn't exist. Debian's cron then starts the job in another directory."""

_VARIABLE_NAME_PATTERN: Final = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_USER_PATTERN: Final = re.compile(r"\w[\w.@\\-]*\$?")
_ASSIGNMENT_PATTERN: Final = re.compile(r"""\s*["']?[A-Za-z_]\w*["']?\s*=""", re.ASCII)
_MAIL_VARIABLES: Final = frozenset(
    {"MAILTO", "MAILFROM", "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING", "CRON_CORRECT_MAIL_HEADER"}
)
_CRON_VARIABLES: Final = frozenset({*_MAIL_VARIABLES, "CRON_TZ", "RANDOM_DELAY", "SHELL", "LOGNAME", "USER"})
"""Variables that configure cron, or that cron sets itself."""


class Crontab(NamedTuple):
    """A crontab with its name for messages. If `system` is true, its lines have a column with users. Otherwise they run
    as `user` ("" if unknown). `path` is its absolute path, unless it is a user's crontab, which only `crontab` may
    change; `owner` is that user if `user` is unknown."""

    name: str
    text: str
    system: bool = False
    user: str = ""
    path: str = ""
    owner: str = ""
    cron: CronKind = CronKind.VIXIE
    fix: str = ""
    """Advice on how to specify the kind of cron. It is only set if `cron` is a guess."""
    names: Mapping[int, str] = {}
    """The names that the user has chosen, by the number of the line."""


def read_crontabs(crontabs: Iterable[Crontab], prefix: str = "") -> list[Mapped]:
    """Return the jobs of crontabs. A line that can't be imported becomes a job with a problem."""
    drafts = [draft for crontab in crontabs for draft in _convert_crontab(crontab, prefix)]
    unnamed = [draft for draft in drafts if draft.command and not draft.chosen]
    for draft, base_name in zip(unnamed, wishes([draft.command for draft in unnamed]), strict=True):
        draft.wish = base_name
    names = Names(prefix)
    for draft in sorted(drafts, key=lambda draft: not draft.chosen):
        draft.name = names.new(draft.wish)
    return [draft.done() for draft in drafts]


def _convert_crontab(crontab: Crontab, prefix: str) -> Iterator[JobDraft]:
    last = crontab.text.count("\n") + 1  # Vixie's cron ignores a line that has no end
    for entry in entries(crontab.text, crontab.cron):
        draft = JobDraft("", "cron", f"{crontab.name}, line {entry.number}", wish=f"line-{entry.number}")
        if name := crontab.names.get(entry.number) or re.sub("-+", "-", spelled(entry.name)).strip("-"):
            draft.wish, draft.chosen = name, True
        try:
            _convert_line(entry, crontab, prefix, draft)
        except ValueError as error:
            draft.problem = f"{draft.place}: {error}"
        if entry.number == last and crontab.cron is CronKind.VIXIE:
            draft.note(ChangeKind.MEANING, "cron ignored this line, because it has no line end; here it runs")
        if entry.taken:
            draft.wish, draft.chosen = entry.taken.removeprefix(spelled(prefix)), True
        yield draft


def _convert_line(entry: Entry, crontab: Crontab, prefix: str, draft: JobDraft) -> None:
    if _ASSIGNMENT_PATTERN.match(entry.line):
        raise ValueError("cron ignores this variable: remove what follows the closing quote, or close the quote")
    draft.schedule, *words = words_of(entry.line, int(crontab.system))
    if len(words) <= int(crontab.system):
        fields = "a name" if draft.schedule.startswith("@") else "five fields"
        raise ValueError(f"the line needs {fields}{', a user' if crontab.system else ''} and a command")
    user, raw_command = account_of(words[0] if crontab.system else crontab.user), legible(words[-1])
    text = _without_options(raw_command, draft)
    command, stdin = for_shell(text, crontab.cron)
    draft.command = unwrapped(command)
    if recorded := RECORDING.match(command):
        draft.wish, draft.chosen = recorded[1].removeprefix(spelled(prefix)), True
    if not draft.command and crontab.cron is CronKind.BUSYBOX:
        raise ValueError("the line has a comment, but no command")
    check_text(f"{draft.schedule} {user} {raw_command}")
    if not draft.schedule.startswith("@"):
        _check_field_count(" ".join(words))
    if crontab.system and not _USER_PATTERN.fullmatch(user):
        raise ValueError(f"{words[0][:40]!r} is not a user: write one before the command, as in the other lines")
    if crontab.cron is CronKind.BUSYBOX:
        _apply_busybox_rules(draft, entry, raw_command)
    else:
        _apply_vixie_rules(draft, text, crontab.fix)
    _set_schedule(draft, entry.env, crontab.cron)
    _set_command(draft, stdin, user, entry.env, crontab.cron)
    if draft.schedule != REBOOT:  # an @reboot line has no times to compare, so it stays with cron
        draft.counterpart = Counterpart(
            OldScheduler.CRON, raw_command, crontab.path, user or crontab.owner, draft.schedule
        )


def _apply_vixie_rules(draft: JobDraft, text: str, cron_hint: str) -> None:
    """Note the peculiarities of Vixie's cron. A `cron_hint` means that this kind is only a guess. Raises ValueError."""
    command, rest = command_of(text)
    if rest and is_unfinished(command):
        if cron_hint:
            raise ValueError(
                f"only BusyBox's crond passes % on; others end the command at {command[-30:]!r}: {cron_hint}"
            )
        draft.note(ChangeKind.MEANING, r"% ends the command too early, as in cron: write \% in the crontab")
    if r"\\" in draft.command:
        text = r"the command contains \\: cronie passes on both backslashes, as here, but Debian's cron only one"
        draft.note(ChangeKind.MEANING, text)


def _apply_busybox_rules(draft: JobDraft, entry: Entry, text: str) -> None:
    """Apply and note the peculiarities of BusyBox's crond. Raises ValueError for a line that it doesn't run."""
    if entry.line.startswith("-") or text.startswith("-"):
        raise ValueError("BusyBox's crond can't run a line with - before its time or its command: remove the option")
    command, rest = command_of(text, CronKind.BUSYBOX)
    if rest and (is_unfinished(command) or not command[-1].isspace()):
        draft.note(ChangeKind.MEANING, f"BusyBox's crond ends the command at #, so {rest[:40]!r} is left out here, too")
    if entry.ignored:
        names = ascii(", ".join(entry.ignored))[1:-1]
        draft.note(ChangeKind.LEFT_OUT, f"BusyBox's crond ignores {names} in a crontab, and so does the job")
    if "PATH" in entry.env:
        draft.note(ChangeKind.MEANING, "the job has the crontab's PATH, which older versions of BusyBox ignore")
    draft.note(ChangeKind.MEANING, "BusyBox's crond passed its own environment on: add what the job needs to its env")
    draft.document["concurrency"] = "forbid"  # crond skips a fire while the line's command is running
    draft.only_new = ("concurrency",)


def _without_options(text: str, draft: JobDraft) -> str:
    """Remove cronie's option before the command."""
    if not text.startswith("-"):
        return text
    option, *rest = text.split(None, 1)
    if option != "-n" or not rest or rest[0].startswith("-"):
        raise ValueError(f"{text[:40]!r} is not a command: the only option of cron before one is -n")
    draft.note(ChangeKind.MEANING, "-n made cronie mail the output only if the job failed")
    return rest[0]


def _check_field_count(text: str) -> None:
    """Raise ValueError if more time fields follow the first five."""
    if more := further_fields(text):
        fix = "the seconds at the start and the year at the end" if more == 2 else "the seconds or the year"
        raise ValueError(
            f"the line has {5 + more} time fields, but cron has five, which begin with minutes: remove {fix}"
        )


def _set_schedule(draft: JobDraft, env: dict[str, str], cron: CronKind) -> None:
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
    times = read_times(draft.schedule, cron)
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
        draft.source_fires = partial(cron_fires, draft.schedule, timezone or local_zone(), cron=cron)


def _set_command(draft: JobDraft, stdin: str, user: str, env: dict[str, str], cron: CronKind) -> None:
    command, shell = draft.command, env.get("SHELL", "/bin/sh")
    variables = {"PATH": PATH, "SHELL": shell}
    for name, value in env.items():
        if not _VARIABLE_NAME_PATTERN.fullmatch(name):
            draft.note(ChangeKind.LEFT_OUT, f"the variable {name[:40]!r} is left out: a shell can't read such a name")
            continue
        if name not in _CRON_VARIABLES:
            variables[name] = value
        if name in variables or name == "MAILTO":
            check_text(value, f"the variable {name} above it")
    before: list[str] = []
    if home := env.get("HOME"):
        before.append(f"cd {shlex.quote(home)} || exit 1")
    elif user == _USER_WITHOUT_HOME:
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
    draft.former_config = _former_config(config, has_default_path="PATH" not in env)
    draft.document["metadata"] = {"imported_from": draft.place, "imported_command": command[:MAX_TEXT]}
    draft.only_new += RECEIVERS
    if cron is CronKind.BUSYBOX:
        draft.document["metadata"]["imported_cron"] = cron.value
    if cron is CronKind.VIXIE or "MAILTO" in env:
        _set_recipients(draft, env.get("MAILTO", user or "its owner"))


def _former_config(config: Json, *, has_default_path: bool) -> Json:
    """Return the executor configuration that release 0.1 wrote for the same line."""
    command = config["command"]
    if command.startswith("cd /\n"):
        command = command.replace("cd /\n", f"cd ~{_USER_WITHOUT_HOME} || exit 1\n", 1)
    return {
        **config,
        "command": command,
        "env": config["env"].replace(PATH, _FORMER_PATH, 1) if has_default_path else config["env"],
    }


def _set_recipients(draft: JobDraft, mailto: str) -> None:
    """Make the job notify the recipients of cron's mail when it fails."""
    fields = told(mailto)
    draft.document |= fields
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
