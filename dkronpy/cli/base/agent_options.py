"""Supports commands that take the options of `dkron agent`. The configuration loader parses those, not argparse."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from dkronpy.cli.base.context import CommandContext, CommandError, ExitCode
from dkronpy.cli.base.parser import CommandHandler, CommandParser, Subcommands

if TYPE_CHECKING:
    from dkronpy.cluster.config import LoadedSettings


def add_agent_command(
    commands: Subcommands,
    name: str,
    run: CommandHandler,
    summary: str,
    build_help_parser: Callable[[], CommandParser],
    dest: str = "words",
) -> None:
    """Add a command that receives its arguments unparsed, in the attribute `dest`. `build_help_parser` returns a parser
    that only serves --help and shell completion."""

    def run_or_help(context: CommandContext, arguments: argparse.Namespace) -> int | None:
        if {"-h", "--help"}.isdisjoint(getattr(arguments, dest)):
            return run(context, arguments)
        build_help_parser().print_help()
        return ExitCode.OK

    # No argument starts with this prefix, so argparse takes every option as a positional argument.
    command = commands.add_parser(name, help=summary, add_help=False, prefix_chars="\0")
    command.add_argument(dest, nargs=argparse.REMAINDER)
    command.set_defaults(run=run_or_help)
    command.build_help_parser = build_help_parser


def load_config(options: Sequence[str], positionals: list[str] | None = None) -> LoadedSettings:
    """Load the agent's configuration, overridden by `options`. Positional arguments are appended to `positionals`, or
    rejected if that is None. Raises CommandError with all problems."""
    from dkronpy.cluster import config

    try:
        return config.load(options, os.environ, positional_arguments=positionals)
    except config.SettingsError as error:
        raise CommandError("invalid configuration", ExitCode.USAGE, tuple(str(error).splitlines())) from error
