"""Commands that take the options of `dkron agent`. The configuration parses these options, not argparse."""

from __future__ import annotations

import argparse
import os
from typing import TYPE_CHECKING

from dkronpy.cli.base.context import CommandError, Exit

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Parser, Run, Subcommands
    from dkronpy.cluster.config import Loaded


def add_agent_command(
    commands: Subcommands, name: str, run: Run, about: str, described: Callable[[], Parser], argument: str = "words"
) -> None:
    """Add a command that gets all its arguments unparsed, as `argument`. `described` returns a parser with its options,
    for the help and for completion."""

    def run_or_help(context: Context, arguments: argparse.Namespace) -> int:
        if {"-h", "--help"}.isdisjoint(getattr(arguments, argument)):
            return run(context, arguments)
        described().print_help()
        return Exit.OK

    # No argument starts with this prefix, so argparse takes every option as a positional argument.
    command = commands.add_parser(name, help=about, add_help=False, prefix_chars="\0")
    command.add_argument(argument, nargs=argparse.REMAINDER)
    command.set_defaults(run=run_or_help)
    command.described = described


def load_config(options: Sequence[str], words: list[str] | None = None) -> Loaded:
    """Load the configuration with these options. Arguments that belong to no option are added to `words`, or are
    problems without it. Raises CommandError with every problem."""
    from dkronpy.cluster import config

    try:
        return config.load(options, os.environ, words=words)
    except config.ConfigError as error:
        raise CommandError("invalid configuration", Exit.USAGE, tuple(str(error).splitlines())) from error
