"""Converts crontabs into jobs for `dkron import crontab`, and notes where a job will differ from cron."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from dkronpy.core.model.names import RECIPIENT_FIELDS, UniqueNameGenerator, fields_from_mailto, replace_invalid_chars
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.schedule.zones import get_zone
from dkronpy.core.values.fields import MAX_TEXT_CHARS
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.importer.imported_job import ImportedJob, build_shell_config, encode_payload
from dkronpy.features.migration.importer.lines import check_text
from dkronpy.features.migration.model.migration import Counterpart, CronKind, OldScheduler
from dkronpy.features.migration.sources.cron import lines as cron_lines
from dkronpy.features.migration.sources.cron.names import suggest_names
from dkronpy.features.migration.sources.cron.times import REBOOT_SCHEDULE, cron_fires, parse_times

CRON_PATH: Final = "/usr/bin:/bin:/usr/sbin:/sbin:/usr/local/bin:/usr/local/sbin"
"""The union of the PATHs of common crons. Debian's searches the first two directories (or its own PATH with -P), and
cronie the first four."""
_FORMER_PATH: Final = "/usr/bin:/bin"
"""The PATH that release 0.1 gave to jobs."""

NO_USER_CHANGE: Final = ImportChange(
    ChangeKind.MEANING,
    "cron ran it as the crontab's owner in their home; here it runs as the agent's user in /: set --user",
)

_USER_WITHOUT_HOME: Final = "nobody"
"""A user whose home often doesn't exist. Debian's cron then starts the job in another directory."""

_VARIABLE_NAME_PATTERN: Final = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_USER_PATTERN: Final = re.compile(r"\w[\w.@\\-]*\$?")
_ASSIGNMENT_PATTERN: Final = re.compile(r"""\s*["']?[A-Za-z_]\w*["']?\s*=""", re.ASCII)
_MAIL_VARIABLES: Final = ("MAILTO", "MAILFROM", "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING", "CRON_CORRECT_MAIL_HEADER")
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
    cron_hint: str = ""
    """Advice on how to specify the kind of cron. It is only set if `cron` is a guess."""
    names: Mapping[int, str] = {}
    """The names that the user has chosen, by the number of the line."""


def read_crontabs(crontabs: Iterable[Crontab], prefix: str = "") -> list[ImportedJob]:
    """Return the jobs of crontabs. A line that can't be imported becomes a job with a problem."""
    drafts = [draft for crontab in crontabs for draft in _convert_crontab(crontab, prefix)]
    unnamed = [draft for draft in drafts if draft.command and not draft.is_name_chosen]
    for draft, base_name in zip(unnamed, suggest_names([draft.command for draft in unnamed]), strict=True):
        draft.base_name = base_name
    names = UniqueNameGenerator(prefix)
    for draft in sorted(drafts, key=lambda draft: not draft.is_name_chosen):
        draft.name = names.generate(draft.base_name)
    return [draft.build() for draft in drafts]


def _convert_crontab(crontab: Crontab, prefix: str) -> Iterator[ImportedJob]:
    last = crontab.text.count("\n") + 1  # Vixie's cron ignores a line that has no end
    for entry in cron_lines.parse_entries(crontab.text, crontab.cron):
        draft = ImportedJob("", {}, "cron", f"{crontab.name}, line {entry.number}", base_name=f"line-{entry.number}")
        if name := crontab.names.get(entry.number) or re.sub("-+", "-", replace_invalid_chars(entry.name)).strip("-"):
            draft.base_name = name
            draft.is_name_chosen = True
        try:
            _convert_line(entry, crontab, prefix, draft)
        except ValueError as error:
            draft.problem = f"{draft.location}: {error}"
        if entry.number == last and crontab.cron is CronKind.VIXIE:
            draft.add_change(ChangeKind.MEANING, "cron ignored this line, because it has no line end; here it runs")
        if entry.cut_over_job:
            draft.was_cut_over = True
            draft.base_name = entry.cut_over_job.removeprefix(replace_invalid_chars(prefix))
            draft.is_name_chosen = True
        yield draft


def _convert_line(entry: cron_lines.CrontabEntry, crontab: Crontab, prefix: str, draft: ImportedJob) -> None:
    if _ASSIGNMENT_PATTERN.match(entry.line):
        raise ValueError("cron ignores this variable: remove what follows the closing quote, or close the quote")
    draft.schedule, *words = cron_lines.split_line(entry.line, int(crontab.system))
    if len(words) <= int(crontab.system):
        fields = "a name" if draft.schedule.startswith("@") else "five fields"
        raise ValueError(f"the line needs {fields}{', a user' if crontab.system else ''} and a command")
    user = cron_lines.parse_user_name(words[0] if crontab.system else crontab.user)
    raw_command = cron_lines.sanitize_comment(words[-1])
    text = _without_options(raw_command, draft)
    command, stdin = cron_lines.parse_command_and_stdin(text, crontab.cron)
    draft.command = cron_lines.strip_record_prefix(command)
    if recorded := cron_lines.RECORD_PREFIX_PATTERN.match(command):
        draft.base_name = recorded[1].removeprefix(replace_invalid_chars(prefix))
        draft.is_name_chosen = True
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
        _apply_vixie_rules(draft, text, crontab.cron_hint)
    _set_schedule(draft, entry.env, crontab.cron)
    _set_command(draft, stdin, user, entry.env, crontab.cron)
    if draft.schedule != REBOOT_SCHEDULE:  # an @reboot line has no times to compare, so it stays with cron
        owner = user or crontab.owner
        draft.counterpart = Counterpart(OldScheduler.CRON, raw_command, crontab.path, owner, draft.schedule)


def _apply_vixie_rules(draft: ImportedJob, text: str, cron_hint: str) -> None:
    """Note the peculiarities of Vixie's cron. A `cron_hint` means that this kind is only a guess. Raises ValueError."""
    command, rest = cron_lines.split_command(text)
    if rest and cron_lines.is_unfinished(command):
        if cron_hint:
            message = f"only BusyBox's crond passes % on; others end the command at {command[-30:]!r}: {cron_hint}"
            raise ValueError(message)
        draft.add_change(ChangeKind.MEANING, r"% ends the command too early, as in cron: write \% in the crontab")
    if r"\\" in draft.command:
        text = r"the command contains \\: cronie passes on both backslashes, as here, but Debian's cron only one"
        draft.add_change(ChangeKind.MEANING, text)


def _apply_busybox_rules(draft: ImportedJob, entry: cron_lines.CrontabEntry, text: str) -> None:
    """Apply and note the peculiarities of BusyBox's crond. Raises ValueError for a line that it doesn't run."""
    if entry.line.startswith("-") or text.startswith("-"):
        raise ValueError("BusyBox's crond can't run a line with - before its time or its command: remove the option")
    command, rest = cron_lines.split_command(text, CronKind.BUSYBOX)
    if rest and (cron_lines.is_unfinished(command) or not command[-1].isspace()):
        note = f"BusyBox's crond ends the command at #, so {rest[:40]!r} is left out here, too"
        draft.add_change(ChangeKind.MEANING, note)
    if entry.ignored:
        names = ascii(", ".join(entry.ignored))[1:-1]
        draft.add_change(ChangeKind.LEFT_OUT, f"BusyBox's crond ignores {names} in a crontab, and so does the job")
    if "PATH" in entry.env:
        draft.add_change(ChangeKind.MEANING, "the job has the crontab's PATH, which older versions of BusyBox ignore")
    note = "BusyBox's crond passed its own environment on: add what the job needs to its env"
    draft.add_change(ChangeKind.MEANING, note)
    draft.document["concurrency"] = "forbid"  # crond skips a fire while the line's command is running
    draft.suggested_fields = ("concurrency",)


def _without_options(text: str, draft: ImportedJob) -> str:
    """Remove cronie's option before the command."""
    if not text.startswith("-"):
        return text
    option, *rest = text.split(None, 1)
    if option != "-n" or not rest or rest[0].startswith("-"):
        raise ValueError(f"{text[:40]!r} is not a command: the only option of cron before one is -n")
    draft.add_change(ChangeKind.MEANING, "-n made cronie mail the output only if the job failed")
    return rest[0]


def _check_field_count(text: str) -> None:
    """Raise ValueError if more time fields follow the first five."""
    if more := cron_lines.count_extra_time_fields(text):
        fix = "the seconds at the start and the year at the end" if more == 2 else "the seconds or the year"
        message = f"the line has {5 + more} time fields, but cron has five, which begin with minutes: remove {fix}"
        raise ValueError(message)


def _set_schedule(draft: ImportedJob, env: dict[str, str], cron: CronKind) -> None:
    timezone = env.get("CRON_TZ", "")
    if timezone:
        try:
            get_zone(timezone)
        except ScheduleError as error:
            raise ValueError(f"CRON_TZ: {error}") from error
        draft.document["timezone"] = timezone
        if timezone != local_zone():
            text = f"CRON_TZ={timezone} sets the zone in cronie, as here; Debian's cron uses that of its machine"
            draft.add_change(ChangeKind.MEANING, text)
    elif draft.schedule != REBOOT_SCHEDULE:
        draft.add_change(ChangeKind.ZONE, "it has no time zone: cron used its machine's, and here it uses the server's")
    if draft.schedule == REBOOT_SCHEDULE:
        draft.document["schedule"] = "@manually"
        note = "@reboot ran when the machine started, which has no equivalent here: it becomes @manually"
        draft.add_change(ChangeKind.NO_TIMES, note)
        return
    times = parse_times(draft.schedule, cron)
    draft.document["schedule"] = times.schedule
    for text in times.rewritten:
        draft.add_change(ChangeKind.FIELDS, text)
    if times.is_random:
        note = f"{draft.schedule!r} changed whenever cron read it; here the time is derived from the job's name"
        draft.add_change(ChangeKind.CHANCE, note)
    delay = env.get("RANDOM_DELAY") or "0"
    if not delay.isascii() or not delay.isdigit():
        raise ValueError(f"RANDOM_DELAY: {delay!r} is not a number of minutes")
    if int(delay):
        draft.document["spread"] = f"{int(delay)}m"
        note = f"RANDOM_DELAY={delay}: the delay changed when cron started; here it is derived from the job's name"
        draft.add_change(ChangeKind.CHANCE, note)
    if not times.is_random and not int(delay):
        draft.source_fires = partial(cron_fires, draft.schedule, timezone or local_zone(), cron=cron)


def _set_command(draft: ImportedJob, stdin: str, user: str, env: dict[str, str], cron: CronKind) -> None:
    command = draft.command
    shell = env.get("SHELL", "/bin/sh")
    variables = {"PATH": CRON_PATH, "SHELL": shell}
    for name, value in env.items():
        if not _VARIABLE_NAME_PATTERN.fullmatch(name):
            note = f"the variable {name[:40]!r} is left out: a shell can't read such a name"
            draft.add_change(ChangeKind.LEFT_OUT, note)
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
        draft.add_change(*NO_USER_CHANGE)
    line = command if shell in ("/bin/sh", "sh") else f"exec {shlex.quote(shell)} -c {shlex.quote(command)}"
    config = {**build_shell_config(line, variables, before=before), "clean_env": "true"}
    if user:
        config["su"] = user
    if stdin:
        config["payload"] = encode_payload(stdin)
    draft.document |= {"executor": "shell", "executor_config": config}
    draft.former_config = _former_config(config, has_default_path="PATH" not in env)
    draft.document["metadata"] = {"imported_from": draft.location, "imported_command": command[:MAX_TEXT_CHARS]}
    draft.suggested_fields += RECIPIENT_FIELDS
    if cron is CronKind.BUSYBOX:
        draft.document["metadata"]["imported_cron"] = cron.value
    if cron is CronKind.VIXIE or "MAILTO" in env:
        _set_recipients(draft, env.get("MAILTO", user or "its owner"))


def _former_config(config: Json, *, has_default_path: bool) -> Json:
    """Return the executor configuration that release 0.1 wrote for the same line."""
    command = config["command"]
    if command.startswith("cd /\n"):
        command = command.replace("cd /\n", f"cd ~{_USER_WITHOUT_HOME} || exit 1\n", 1)
    env = config["env"].replace(CRON_PATH, _FORMER_PATH, 1) if has_default_path else config["env"]
    return {**config, "command": command, "env": env}


def _set_recipients(draft: ImportedJob, mailto: str) -> None:
    """Make the job notify the recipients of cron's mail when it fails."""
    fields = fields_from_mailto(mailto)
    draft.document |= fields
    if address := fields.get("owner_email"):
        text = f"cron mailed all output to {address}; here they get a mail when the job fails and when it works again"
        draft.add_change(ChangeKind.MEANING, text)
    elif fields:
        note = "MAILTO is empty, so nobody is notified if the job fails: change notify if that matters"
        draft.add_change(ChangeKind.MEANING, note)
    else:
        text = f"cron mailed the output to {mailto} on its machine; here it is stored"
        draft.add_change(ChangeKind.LEFT_OUT, f"{text}, and the default channels are notified if the job fails")
