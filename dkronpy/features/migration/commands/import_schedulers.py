"""`dkron import crontab|systemd|kubernetes|nrpe`: import jobs from other schedulers."""

import argparse
import os
import shlex
import sys
from argparse import Namespace
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final

from dkronpy.client import DEFAULT_URL
from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.console.files import display_name, read_data, read_text
from dkronpy.console.output import sanitize
from dkronpy.console.parser import CommandParser, add_flag, add_pairs, add_repeatable, parse_pair
from dkronpy.console.tls_options import TLS_FILE_VARIABLES
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.commands.import_jobs import IMPORT_HELP_DETAILS, import_jobs
from dkronpy.util.files.text import decode_document

if TYPE_CHECKING:
    from dkronpy.features.migration.commands.import_jobs import MatchJobs
    from dkronpy.features.migration.importer.imported_job import ImportedJob
    from dkronpy.features.migration.sources.cron.files import CrontabOptions
    from dkronpy.features.migration.sources.cron.importer import Crontab

_TERMINAL_DEVICE: Final = "/dev/tty"
_CRON_DIALECTS: Final = ("vixie", "busybox")


def add_commands(group: CommandParser) -> list[CommandParser]:
    crontab = _add_crontab_command(group)
    systemd = group.add_command("systemd", import_systemd, "import systemd timers and their services")
    systemd.details = (
        f"{IMPORT_HELP_DETAILS}\n\n"
        "Looks for a timer's service beside the timer, and in systemd's unit directories\n"
        "of the same machine. Also finds this machine's timers by name: backup.timer."
    )
    systemd.examples = ["dkron import systemd /etc/systemd/system/*.timer --tag node=db1 --dry-run"]
    systemd.add_argument("files", metavar="FILE.timer", nargs="+", type=Path)
    kubernetes = group.add_command("kubernetes", import_kubernetes, "import Kubernetes CronJobs")
    kubernetes.details = (
        f"{IMPORT_HELP_DETAILS}\n\nFILE can be - for standard input. Objects of other kinds are ignored."
    )
    kubernetes.examples = ["kubectl get cronjobs -o yaml | dkron import kubernetes - --runtime kubernetes --dry-run"]
    kubernetes.add_argument("files", metavar="FILE", nargs="+")
    kubernetes.add_argument(
        "--runtime",
        default="",
        metavar="COMMAND",
        help="what runs the containers: kubernetes, where they stay in the cluster, or a command such as docker "
        "(default: run commands without containers, where that is possible)",
    )
    nrpe = group.add_command("nrpe", import_nrpe, "import the checks of Nagios' NRPE")
    nrpe.details = f"{IMPORT_HELP_DETAILS}\n\nFollows the file's includes."
    nrpe.examples = ["dkron import nrpe /etc/nagios/nrpe.cfg --schedule '@every 1m' --tag node=db1"]
    nrpe.add_argument("file", metavar="FILE", type=Path)
    nrpe.add_argument(
        "--schedule", default="@every 5m", metavar="SCHEDULE", help="when to run each check (default: %(default)s)"
    )
    nrpe.add_argument(
        "--concurrency-group",
        default="",
        metavar="NAME",
        help="the concurrency group of the checks; it allows one run until you use `dkron group set`",
    )
    commands = [crontab, systemd, kubernetes, nrpe]
    for command in commands:
        command.add_argument("--prefix", default="", metavar="TEXT", help="a prefix for the jobs' names")
        add_pairs(command, "--tag", "run the jobs on nodes with this tag")
    return commands


def _add_crontab_command(group: CommandParser) -> CommandParser:
    crontab = group.add_command("crontab", import_crontab, "import crontabs")
    crontab.details = (
        f"{IMPORT_HELP_DETAILS}\n\nFILE can be a directory, such as /etc/cron.d, or - for standard input.\n"
        "When a crontab has changed, import it again: each line keeps its job, and\n"
        "jobs whose lines were removed are listed with the command to delete them."
    )
    crontab.examples = [
        "crontab -l | dkron import crontab - --user $USER --tag node=$(hostname) --dry-run",
        "dkron import crontab /etc/crontab /etc/cron.d --tag role=db:1",
        "crontab -l | dkron import crontab --record - > crontab.new && crontab crontab.new",
    ]
    crontab.add_argument("files", metavar="FILE", nargs="+")
    crontab.add_argument("--user", default="", metavar="NAME", help="the crontab's owner: the jobs run as this user")
    add_flag(
        crontab,
        "--system",
        "the lines name users, as in /etc/crontab (default: detected from the file's path or content)",
        default=None,
    )
    crontab.add_argument(
        "--no-system", dest="system", action="store_false", default=None, help="the lines don't name users"
    )
    crontab.add_argument(
        "--cron",
        choices=_CRON_DIALECTS,
        help="the cron dialect: vixie for Debian's cron and cronie, or busybox, as on Alpine and OpenWrt (default: "
        "detected from the file's path or content; otherwise ask if it matters)",
    )
    add_repeatable(
        crontab,
        "--name",
        "LINE=NAME",
        "name the job of the line with this number, as `# dkronpy name: NAME` above it does",
        dest="names",
        type=_parse_line_name,
        default=[],
    )
    add_flag(crontab, "--keep-mail", "mail the output of each run that has any, as cron does")
    add_flag(crontab, "--record", "import nothing, but print the crontab with each command wrapped in `dkron record`")
    return crontab


def _parse_line_name(text: str) -> tuple[int, str]:
    from dkronpy.core.values.fields import check_name

    line, name = parse_pair(text)
    if not line.isdecimal():
        raise argparse.ArgumentTypeError(f"{line!r} is not the number of a line: write it like 3=backup")
    try:
        return int(line), check_name(name)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{name!r} {error}") from error


def import_crontab(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.cron.files import find_crontabs
    from dkronpy.features.migration.sources.cron.importer import read_crontabs
    from dkronpy.features.migration.sources.cron.matching import CrontabImportScope, match_jobs
    from dkronpy.features.migration.sources.cron.pam import with_machine

    if arguments.record:
        return _print_wrapped_crontab(context, arguments)

    def read(_now: TimeNs) -> list[ImportedJob]:
        options = _get_crontab_options(arguments, system=arguments.system)
        crontabs = [*find_crontabs(arguments.files, options, _read_crontab, context.warn)]
        if arguments.names and len(crontabs) > 1:
            raise ValueError("--name is for one crontab: write `# dkronpy name: NAME` above the lines instead")
        crontabs = [_apply_user_choices(context, crontab, dict(arguments.names)) for crontab in crontabs]
        crontabs = [with_machine(crontab)._replace(keep_mail=arguments.keep_mail) for crontab in crontabs]
        return read_crontabs(crontabs, arguments.prefix)

    origin = CrontabImportScope([display_name(name) for name in arguments.files], dict(arguments.tag), arguments.prefix)
    return _import_with_tags(context, arguments, read, lambda jobs, stored: match_jobs(jobs, stored, origin))


def _get_crontab_options(arguments: Namespace, *, system: bool | None) -> CrontabOptions:
    from dkronpy.features.migration.model.migration import CronKind
    from dkronpy.features.migration.sources.cron.files import CrontabOptions

    return CrontabOptions(system, arguments.user, CronKind(arguments.cron) if arguments.cron else None)


def _read_crontab(name: str) -> str:
    from dkronpy.features.migration.importer.lines import decode_source_text

    try:
        return decode_source_text(read_data(name))
    except ValueError as error:
        raise ValueError(f"{display_name(name)}: {error}") from None


def _apply_user_choices(context: CommandContext, crontab: Crontab, names: dict[int, str]) -> Crontab:
    """Add the job names from --name to a crontab, and ask the user for its cron dialect if that is unclear and matters.
    Raises ValueError if a name is for a line without a job."""
    from dkronpy.features.migration.model.migration import CronKind
    from dkronpy.features.migration.sources.cron.kinds import describe_ambiguous_line
    from dkronpy.features.migration.sources.cron.lines import parse_entries

    # The crontab only carries a hint on how to set the dialect if the dialect was guessed.
    if crontab.cron_hint and (why := describe_ambiguous_line(crontab.text)):
        question = "Which cron reads it, vixie (Debian's, cronie) or busybox?"
        if answer := _ask_for_dialect(f"{sanitize(crontab.name)}, {sanitize(why)}.\n{question}"):
            crontab = crontab._replace(cron=CronKind(answer), cron_hint="")
        else:
            context.warn(f"{crontab.name}, {why}. Assuming {crontab.cron}: {crontab.cron_hint}")
    if names:
        job_lines = {entry.number for entry in parse_entries(crontab.text, crontab.cron)}
        if lines_without_job := names.keys() - job_lines:
            raise ValueError(f"--name: {crontab.name} has no job in line {min(lines_without_job)}")
    return crontab._replace(names=names)


def _ask_for_dialect(question: str) -> str:
    """Ask the user for the cron dialect. Return an empty text without a terminal or an answer."""
    if not sys.stderr.isatty():
        return ""
    try:
        # Standard input may be the crontab itself.
        with open(_TERMINAL_DEVICE, encoding="utf-8", errors="replace") as terminal:
            while os.tcgetpgrp(terminal.fileno()) == os.getpgrp():  # a process in the background would be stopped
                sys.stderr.write(f"{question} ")
                sys.stderr.flush()
                answer = terminal.readline().strip().lower()
                if kinds := [kind for kind in _CRON_DIALECTS if kind.startswith(answer)]:
                    return kinds[0] if answer else ""
    except OSError:  # the process has no terminal of its own
        return ""
    return ""


def _print_wrapped_crontab(context: CommandContext, arguments: Namespace) -> ExitCode:
    """Print a crontab with each command wrapped in `dkron record`. Lines that can't be decoded or wrapped stay as they
    are, because the output may be piped straight into `crontab -`."""
    from dkronpy.features.migration.importer.lines import decode_source_text
    from dkronpy.features.migration.sources.cron.files import build_crontab
    from dkronpy.features.migration.sources.cron.recording import wrap_crontab

    if arguments.shadow or arguments.old_nodes:
        raise UsageError("--record imports nothing: leave out --shadow and --old-node, or --record")
    if len(arguments.files) > 1:
        raise UsageError("--record prints one crontab: name one file")
    name: str = arguments.files[0]
    try:
        data = read_data(name)
    except OSError as error:
        raise UsageError(f"cannot read {name}: {error.strerror}") from error
    try:
        text = decode_source_text(data)
    except ValueError:
        text = data.decode(errors="surrogateescape")
    system = False if name == "-" and arguments.system is None else arguments.system  # `crontab -l` names no users
    try:
        crontab = build_crontab(name, text, _get_crontab_options(arguments, system=system), context.warn)
        crontab = _apply_user_choices(context, crontab, dict(arguments.names))
    except ValueError as error:
        context.output.write_bytes(data)  # an empty output would replace the crontab, too
        raise UsageError(str(error)) from error
    wrapped = wrap_crontab(crontab, arguments.prefix, _build_record_command(context, crontab))
    for note in wrapped.notes:
        context.warn(note)
    context.output.write_bytes(wrapped.text.encode(errors="surrogateescape"))
    return ExitCode.OK


def _build_record_command(context: CommandContext, crontab: Crontab) -> str:
    """Return the `dkron record` command for a crontab. It has absolute paths, because cron has a different PATH."""
    # BusyBox's cron ignores the DKRON_API_… variables in a crontab.
    text, place = (crontab.text, "the crontab") if crontab.cron == "vixie" else ("", "the environment of crond")
    program = Path(sys.argv[0])
    if program.name != "dkron":  # such as `python -m dkronpy`
        program = Path(sys.executable).with_name("dkron")
    words = [*([str(program.absolute())] if program.is_file() else [sys.executable, "-m", "dkronpy"]), "record"]
    if context.url != DEFAULT_URL and "DKRON_API_URL" not in text:
        words += ["--api", context.url]
    for (option, variable), file in zip(TLS_FILE_VARIABLES.items(), context.certificates, strict=True):
        if file and variable not in text:
            words += [option, str(Path(file).absolute())]
    if (context.token or context.local_server.token) and "DKRON_API_TOKEN" not in text:
        context.note(f"dkron: the server may want a token: set DKRON_API_TOKEN in {place}")
    return shlex.join(words)


def import_systemd(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.systemd.importer import read_timers

    return _import_with_tags(context, arguments, lambda now: read_timers(arguments.files, arguments.prefix, now))


def import_kubernetes(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.kubernetes import importer

    def read(_now: TimeNs) -> list[ImportedJob]:
        files = [
            importer.parse_manifests(read_text(name, decode_document), display_name(name)) for name in arguments.files
        ]
        manifests = [manifest for file in files for manifest in file]
        return importer.read_cron_jobs(manifests, arguments.prefix, arguments.runtime, context.warn)

    return _import_with_tags(
        context, arguments, read, lambda jobs, stored: (importer.keep_stored_names(jobs, stored, arguments.prefix), [])
    )


def import_nrpe(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.nrpe import NrpeImportOptions, read_nrpe

    options = NrpeImportOptions(arguments.schedule, arguments.prefix, arguments.concurrency_group)
    return _import_with_tags(context, arguments, lambda _now: read_nrpe(arguments.file, options, context.warn))


def _import_with_tags(
    context: CommandContext,
    arguments: Namespace,
    read: Callable[[TimeNs], list[ImportedJob]],
    match: MatchJobs | None = None,
) -> ExitCode:
    from dkronpy.features.migration.importer.imported_job import with_target_tags

    def targeted_jobs(now: TimeNs) -> list[ImportedJob]:
        jobs = read(now)
        if not jobs:
            raise ValueError("no jobs found")
        return [with_target_tags(job, dict(arguments.tag)) for job in jobs]

    return import_jobs(context, arguments, targeted_jobs, match)
