"""Implements `dkron config`, which checks or prints a job directory without a server. A job directory defines jobs in
the configuration format of dsari, another scheduler."""

import time
from argparse import Namespace
from pathlib import Path
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.parser import CommandParser, add_flag

if TYPE_CHECKING:
    from dkronpy.features.dsari.jobs import JobDirectoryContent

_HELP_DETAILS = "The default DIR is dsari's: $DSARI_HOME/etc, ~/.dsari/etc, /usr/local/etc/dsari or /etc/dsari."


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("config", "check or show a job directory (a configuration directory of dsari)")
    check = group.add_command("check", check_config, "check a job directory, as a server with --job-dir does")
    check.details = f"{_HELP_DETAILS}\nReports every problem with its location, and warns of unknown keys."
    check.examples = ["dkron config check /etc/dsari --strict"]
    add_flag(check, "--strict", "treat warnings as errors")
    dump = group.add_command("dump", dump_config, "show the jobs that a directory defines")
    dump.details = f"{_HELP_DETAILS}\nThe output can be passed to `dkron job apply`."
    dump.examples = ["dkron config dump /etc/dsari --raw --format json"]
    add_flag(dump, "--raw", "show the merged files instead of the jobs")
    for command in (check, dump):
        command.add_argument("directory", metavar="DIR", nargs="?", type=Path)


def check_config(context: CommandContext, arguments: Namespace) -> None:
    content = _read_directory(arguments)
    warnings = [str(warning) for warning in content.warnings]
    for warning in warnings:
        context.warn(warning)
    if arguments.strict and warnings:
        raise UsageError("the warnings above are errors with --strict")
    counts = {
        "files": len(content.merged.files),
        "jobs": len(content.jobs),
        "concurrency_groups": len(content.config.groups),
    }
    summary = ", ".join(f"{name.replace('_', ' ')}: {count}" for name, count in counts.items())
    context.output.print_result(counts | {"warnings": warnings}, summary)


def dump_config(context: CommandContext, arguments: Namespace) -> None:
    content = _read_directory(arguments)
    jobs = [document.value for document in content.documents]
    context.output.print_data(content.merged.values if arguments.raw else jobs)


def _read_directory(arguments: Namespace) -> JobDirectoryContent:
    """Read and check the directory. Raises CommandError with every problem."""
    from dkronpy.api.base.known_names import ANY_NAMES
    from dkronpy.features.dsari.config_files import default_directory
    from dkronpy.features.dsari.jobs import load_job_directory
    from dkronpy.features.dsari.values import DsariConfigError

    directory: Path = arguments.directory or default_directory()
    try:
        return load_job_directory(directory, ANY_NAMES, source=str(directory), now=time.time_ns())
    except DsariConfigError as error:
        problems = tuple(map(str, error.problems))
        raise UsageError(f"the job directory {directory} is invalid", problems) from error
