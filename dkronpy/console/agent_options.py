"""Supports commands that take the options of `dkron agent`. The configuration loader parses those, not argparse."""

import argparse
import os
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.console.parser import CommandHandler, CommandParser

if TYPE_CHECKING:
    from dkronpy.cluster.config import LoadedSettings, SettingsError


def add_agent_command(
    commands: CommandParser,
    name: str,
    run: CommandHandler,
    summary: str,
    describe: Callable[[CommandParser], None],
    dest: str = "words",
) -> None:
    """Add a command that receives its arguments unparsed, in the attribute `dest`. `describe` adds the command's texts
    and options to a second parser, which only serves --help and shell completion."""

    def build_help_parser() -> CommandParser:
        parser = CommandParser(f"{commands.prog} {name}", summary)
        describe(parser)
        return parser

    def run_or_help(context: CommandContext, arguments: argparse.Namespace) -> int | None:
        if {"-h", "--help"}.isdisjoint(getattr(arguments, dest)):
            return run(context, arguments)
        build_help_parser().print_help()
        return ExitCode.OK

    # No argument starts with this prefix, so argparse takes every option as a positional argument.
    command = commands.add_command(name, run_or_help, summary, parents=[], add_help=False, prefix_chars="\0")
    command.add_argument(dest, nargs=argparse.REMAINDER)
    command.build_help_parser = build_help_parser


def load_config(options: Sequence[str], positionals: list[str] | None = None) -> LoadedSettings:
    """Load the agent's configuration, overridden by `options`. Positional arguments are appended to `positionals`, or
    rejected if that is None. Raises CommandError with all problems."""
    from dkronpy.cluster import config

    try:
        return config.load(options, os.environ, positional_arguments=positionals)
    except config.SettingsError as error:
        raise explain_invalid_settings(error) from error


def explain_invalid_settings(error: SettingsError) -> UsageError:
    return UsageError("invalid configuration", str(error).splitlines(), "docs/reference/settings.md")
