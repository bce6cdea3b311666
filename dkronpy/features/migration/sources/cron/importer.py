"""Converts crontabs into jobs for `dkron import crontab`, and notes where a job will differ from cron."""

import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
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
from dkronpy.features.migration.model.definitions import DISABLED, fingerprint
from dkronpy.features.migration.model.migration import Counterpart, CronKind, Fingerprint, OldScheduler
from dkronpy.features.migration.sources.cron import lines as cron_lines
from dkronpy.features.migration.sources.cron.guards import succeed_on_false_guards
from dkronpy.features.migration.sources.cron.names import suggest_names
from dkronpy.features.migration.sources.cron.times import REBOOT_SCHEDULE, cron_fires, parse_times
from dkronpy.util.plain_text import join_names

CRON_PATH: Final = "/usr/bin:/bin:/usr/sbin:/sbin:/usr/local/bin:/usr/local/sbin"
"""The union of the PATHs of common crons. Debian's searches the first two directories (or its own PATH with -P), and
cronie the first four."""

NO_USER_CHANGE: Final = ImportChange(
    ChangeKind.MEANING,
    "cron ran it as the crontab's owner in their home; here it runs as the agent's user in /: set --user",
)

_UNKNOWN_PAM_CHANGE: Final = ImportChange(
    ChangeKind.LEFT_OUT,
    "the import can't see the crontab's machine, so the job lacks what PAM gave it there (LANG, /etc/environment, "
    "limits.d): import on that machine, or set env, ulimits and nice",
)
KEEP_MAIL_HINT: Final = "To have the output mailed, import with --keep-mail, or set notify.output"
_FALLBACK_DIRECTORIES: Final = "2>/dev/null || cd /var/spool/cron 2>/dev/null || cd /"
"""Without a home, Debian's cron and BusyBox's crond run a command in their own directory, which a node may lack."""

_VARIABLE_NAME_PATTERN: Final = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_USER_PATTERN: Final = re.compile(r"\w[\w.@\\-]*\$?")
_ASSIGNMENT_PATTERN: Final = re.compile(r"""\s*["']?[A-Za-z_]\w*["']?\s*=""", re.ASCII)
_REFERENCE_PATTERN: Final = re.compile(r"\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})", re.ASCII)
_ADDRESS_VARIABLES: Final = ("MAILTO", "MAILFROM")
_MAIL_VARIABLES: Final = (*_ADDRESS_VARIABLES, "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING", "CRON_CORRECT_MAIL_HEADER")
_CRON_VARIABLES: Final = frozenset({*_MAIL_VARIABLES, "CRON_TZ", "RANDOM_DELAY", "SHELL", "LOGNAME", "USER"})
"""Variables that configure cron, or that cron sets itself."""


class PamSession(NamedTuple):
    """What PAM gives to a user's jobs: variables, options of the executor, and notes on what has no equivalent."""

    env: dict[str, str]
    config: dict[str, str]
    left_out: list[str]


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
    problems: Mapping[int, str] = {}
    """Why lines must not be imported, by their number."""
    timezone: str = ""
    """The time zone of its machine, if that is known."""
    pam_session: Callable[[str], PamSession] | None = None
    """Takes the name of a user. None if the machine is unknown."""
    needs_home: bool = False
    """Whether its cron is known to be cronie, which runs no command without its home directory."""
    keep_mail: bool = False
    """Whether the jobs mail their output, as cron does."""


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
    if len(entry.line) > cron_lines.MAX_LINE_CHARS:
        raise ValueError(f"the line has over {cron_lines.MAX_LINE_CHARS} characters: move its command into a script")
    if _ASSIGNMENT_PATTERN.match(entry.line):
        raise ValueError("cron ignores this variable: remove what follows the closing quote, or close the quote")
    draft.schedule, *words = cron_lines.split_line(entry.line, int(crontab.system))
    if len(words) <= int(crontab.system):
        fields = "a name" if draft.schedule.startswith("@") else "five fields"
        raise ValueError(f"the line needs {fields}{', a user' if crontab.system else ''} and a command")
    user = cron_lines.parse_user_name(words[0] if crontab.system else crontab.user)
    raw_command = cron_lines.sanitize_comment(words[-1])
    text = _without_options(raw_command, draft)
    command, stdin = cron_lines.parse_command_and_stdin(text, crontab.cron, draft.schedule)
    draft.command = cron_lines.strip_record_prefix(command)
    if recorded := cron_lines.RECORD_PREFIX_PATTERN.match(command):
        draft.base_name = recorded[1].removeprefix(replace_invalid_chars(prefix))
        draft.is_name_chosen = True
    if not draft.command and crontab.cron is CronKind.BUSYBOX:
        raise ValueError("the line has a comment, but no command")
    check_text(f"{draft.schedule} {user} {raw_command}")
    _check_field_count(draft.schedule, " ".join(words))
    if crontab.system and not _USER_PATTERN.fullmatch(user):
        raise ValueError(f"{words[0][:40]!r} is not a user: write one before the command, as in the other lines")
    if problem := crontab.problems.get(entry.number):
        raise ValueError(problem)
    if crontab.cron is CronKind.BUSYBOX:
        _apply_busybox_rules(draft, entry, raw_command)
    else:
        _apply_vixie_rules(draft, text, crontab.cron_hint)
    _set_schedule(draft, entry.env, crontab)
    _set_command(draft, stdin, user, entry.env, crontab)
    draft.suggested_fields += RECIPIENT_FIELDS
    if crontab.cron is CronKind.VIXIE or "MAILTO" in entry.env:
        keep_mail = crontab.keep_mail and text == raw_command  # -n limits the mail to failures
        mailto = entry.env.get("MAILTO", user or "its owner")
        if crontab.cron is CronKind.VIXIE:
            mailto = _expand_mailto(mailto, user or crontab.owner)
        _set_recipients(draft, mailto, keep_mail=keep_mail)
    if draft.schedule != REBOOT_SCHEDULE:  # an @reboot line has no times to compare, so it stays with cron
        owner = user or crontab.owner
        draft.counterpart = Counterpart(
            OldScheduler.CRON, raw_command, crontab.path, owner, draft.schedule, definition=fingerprint_entry(entry)
        )


def fingerprint_entry(entry: cron_lines.CrontabEntry) -> Fingerprint:
    """Return the fingerprint of a line. Its user and command are left out, because they identify the line."""
    schedule = cron_lines.split_line(entry.line, 0)[0]
    return fingerprint({"schedule": schedule, "variables": entry.env, DISABLED: bool(entry.cut_over_job)})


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
    command, rest = cron_lines.split_command(text, CronKind.BUSYBOX, draft.schedule)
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


def _check_field_count(schedule: str, text: str) -> None:
    """Raise ValueError if the text after a schedule begins with more time fields."""
    if more := cron_lines.count_extra_time_fields(text):
        if schedule.startswith("@"):
            raise ValueError(
                f"{text.split()[0][:40]!r} is not a command: cron has no time fields after {schedule[:40]}"
            )
        fix = "the seconds at the start and the year at the end" if more == 2 else "the seconds or the year"
        message = f"the line has {5 + more} time fields, but cron has five, which begin with minutes: remove {fix}"
        raise ValueError(message)


def _set_schedule(draft: ImportedJob, env: dict[str, str], crontab: Crontab) -> None:
    timezone = env.get("CRON_TZ") or crontab.timezone
    if env.get("CRON_TZ"):
        try:
            get_zone(timezone)
        except ScheduleError as error:
            raise ValueError(f"CRON_TZ: {error}") from error
        if timezone != (crontab.timezone or local_zone()):
            text = f"CRON_TZ={timezone} sets the zone in cronie, as here; Debian's cron uses that of its machine"
            draft.add_change(ChangeKind.MEANING, text)
    if timezone:
        draft.document["timezone"] = timezone
    elif draft.schedule != REBOOT_SCHEDULE:
        draft.add_change(ChangeKind.ZONE, "the time zone of the crontab's machine is unknown, so it uses the server's")
    if draft.schedule == REBOOT_SCHEDULE:
        draft.document["schedule"] = "@manually"
        note = "@reboot ran when the machine started, which has no equivalent here: it becomes @manually"
        draft.add_change(ChangeKind.NO_TIMES, note)
        return
    times = parse_times(draft.schedule, crontab.cron)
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
        draft.source_fires = partial(cron_fires, draft.schedule, timezone or local_zone(), cron=crontab.cron)


def _set_command(draft: ImportedJob, stdin: str, user: str, env: dict[str, str], crontab: Crontab) -> None:
    variables = _read_variables(draft, env)
    options = {"clean_env": "true"}
    if user:
        options["su"] = user
    elif not env.get("HOME"):
        draft.add_change(*NO_USER_CHANGE)
    if stdin:
        options["payload"] = encode_payload(stdin)
    if crontab.cron is CronKind.VIXIE:
        session = _open_pam_session(draft, crontab, user or crontab.owner)
        variables = _with_pam_variables(draft, variables, session.env, has_own_path="PATH" in env)
        variables |= {name: env[name] for name in _ADDRESS_VARIABLES if name in env}  # scripts read them, too
        options |= session.config
    command = succeed_on_false_guards(draft.command, variables["SHELL"])
    if command != draft.command:
        draft.add_change(ChangeKind.FIELDS, "if its test is false, the run does nothing and succeeds: cron was silent")
    otherwise = "|| exit 1" if crontab.needs_home else _FALLBACK_DIRECTORIES
    config = _build_config(command, variables, user, otherwise)
    draft.document |= {"executor": "shell", "executor_config": config | options}
    draft.document["metadata"] = {"imported_from": draft.location, "imported_command": draft.command[:MAX_TEXT_CHARS]}
    if crontab.cron is CronKind.BUSYBOX:
        draft.document["metadata"]["imported_cron"] = crontab.cron.value


def _read_variables(draft: ImportedJob, env: dict[str, str]) -> dict[str, str]:
    """Return the variables that a crontab gives to a command. Raises ValueError."""
    variables = {"PATH": CRON_PATH, "SHELL": env.get("SHELL", "/bin/sh")}
    if invalid := [name[:40] for name in env if not _VARIABLE_NAME_PATTERN.fullmatch(name)]:
        names = join_names([repr(name) for name in invalid])
        draft.add_change(ChangeKind.LEFT_OUT, f"a shell can't read such names, so the job lacks the variables {names}")
    for name in filter(_VARIABLE_NAME_PATTERN.fullmatch, env):
        if name not in _CRON_VARIABLES:
            variables[name] = env[name]
        if name in variables or name in _ADDRESS_VARIABLES:
            check_text(env[name], f"the variable {name} above it")
    return variables


def _open_pam_session(draft: ImportedJob, crontab: Crontab, user: str) -> PamSession:
    """Return what PAM gives to a user's job, and note its limits and what is left out."""
    if crontab.pam_session is None:
        draft.add_change(*_UNKNOWN_PAM_CHANGE)
        return PamSession({}, {}, [])
    session = crontab.pam_session(user)
    for text in session.left_out:
        draft.add_change(ChangeKind.LEFT_OUT, text)
    for option, value in session.config.items():
        draft.add_change(ChangeKind.FIELDS, f"it has {option} {value}, as PAM's limits say today")
    return session


def _with_pam_variables(
    draft: ImportedJob, variables: dict[str, str], pam_env: Mapping[str, str], *, has_own_path: bool
) -> dict[str, str]:
    """Add the variables of PAM that neither the crontab nor cron itself sets. Raises ValueError."""
    names = filter(_VARIABLE_NAME_PATTERN.fullmatch, pam_env)
    added = {name: pam_env[name] for name in names if name not in variables and name not in ("HOME", "LOGNAME", "USER")}
    if "PATH" in pam_env and not has_own_path:  # it only counts for some crons, such as Ubuntu's
        added["PATH"] = ":".join(dict.fromkeys(f"{CRON_PATH}:{pam_env['PATH']}".split(":")))
    for name, value in added.items():
        check_text(value, f"PAM's variable {name}")
    if added:
        draft.add_change(ChangeKind.FIELDS, f"its env has {', '.join(added)}, as PAM's files say today")
    return variables | added


def _build_config(command: str, variables: Mapping[str, str], user: str, otherwise: str) -> Json:
    """Return the configuration that runs a command by its shell, in its home. `otherwise` follows the `cd`."""
    shell = variables["SHELL"]
    line = command if shell in ("/bin/sh", "sh") else f"exec {shlex.quote(shell)} -c {shlex.quote(command)}"
    if variables.get("HOME"):
        home = shlex.quote(variables["HOME"])
    else:
        home = f"~{user}" if re.fullmatch(r"[a-z_][a-z0-9_.-]*", user) else user and '"$HOME"'
    return build_shell_config(line, variables, before=[f"cd {home} {otherwise}"] if home else [])


def _expand_mailto(mailto: str, user: str) -> str:
    """Fill in the user, as cronie does. Raises ValueError for other variables, which cronie takes from its own
    environment and not from the crontab."""

    def expand(match: re.Match[str]) -> str:
        if user and (match[1] or match[2]) in ("USER", "LOGNAME"):
            return user
        raise ValueError(f"MAILTO: the import can't know the value of {match[0][:40]}: write the address out")

    return _REFERENCE_PATTERN.sub(expand, mailto) if "@" in mailto else mailto


def _set_recipients(draft: ImportedJob, mailto: str, *, keep_mail: bool) -> None:
    """Make the job notify the recipients of cron's mail when it fails, and with `keep_mail` send them its output."""
    fields = fields_from_mailto(mailto)
    draft.document |= fields
    address = fields.get("owner_email")
    if fields and not address:
        note = "MAILTO is empty, so nobody is notified if the job fails: change notify if that matters"
        draft.add_change(ChangeKind.MEANING, note)
    elif keep_mail:
        draft.document["notify"] = {**fields.get("notify", {}), "output": True}
        draft.suggested_fields = tuple(name for name in draft.suggested_fields if name not in {"notify", *fields})
        if not address:
            text = f"cron mailed the output to {mailto} on its machine; here it goes to the job's mail channels, if any"
            draft.add_change(ChangeKind.MEANING, f"{text}: add one, or set MAILTO to an address")
    elif address:
        text = f"cron mailed all output to {address}; here they get a mail when the job fails and when it works again"
        draft.add_change(ChangeKind.MEANING, f"{text}. {KEEP_MAIL_HINT}")
    else:
        text = f"cron mailed the output to {mailto} on its machine; here it is stored"
        note = f"{text}, and the default channels are notified if the job fails"
        draft.add_change(ChangeKind.LEFT_OUT, f"{note}. {KEEP_MAIL_HINT}")
