"""Implements `dkron agent`, which runs the long-lived process of a cluster node."""

import os
import signal
from argparse import Namespace
from typing import Final

from dkronpy.console.agent_options import add_agent_command, load_config
from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser

_HELP_DETAILS: Final = """\
Every option can also be set as an environment variable (DKRON_HTTP_ADDR for
--http-addr) or as a key in dkron.yml, .json or .toml in /etc/dkron, ~/.dkron or
./config. Options override variables, and variables override the file.

Signals: HUP reloads the configuration. QUIT logs what runs and what comes next.
USR1 makes a server look for trigger files. TERM stops the agent; its jobs keep
running. A second TERM stops it at once."""


def add_commands(commands: CommandParser) -> None:
    summary = "start a node that runs jobs; with --server it also schedules them"
    # The record of each release lists the argument under this name.
    add_agent_command(commands, "agent", run_agent, summary, _describe_command, dest="agent_arguments")


def _describe_command(parser: CommandParser) -> None:
    from dkronpy.cluster.config import add_agent_arguments

    parser.details = _HELP_DETAILS
    parser.examples = [
        "dkron agent --server",
        "dkron agent --server --http-addr :8080 --http-token-file /etc/dkron/tokens",
        "dkron agent --join 10.0.0.1 --tag role=web",
    ]
    add_agent_arguments(parser)


def run_agent(_context: CommandContext, arguments: Namespace) -> int:
    """Run the node until it is stopped. Returns its exit code."""
    from dkronpy.cli.cluster.agent_requirements import check_requirements
    from dkronpy.cluster import config

    options: list[str] = arguments.agent_arguments
    early_hangups: list[int] = []
    # By default, these signals would end the process before the node has installed its handlers. HUP asks for a reload
    # and is remembered. USR1 can be ignored, because the node looks for trigger files at its start anyway.
    signal.signal(signal.SIGHUP, lambda number, _: early_hangups.append(number))
    for number in (signal.SIGUSR1, signal.SIGQUIT):
        signal.signal(number, lambda _number, _frame: None)
    loaded = load_config(options)
    check_requirements(loaded.settings)

    from dkronpy.agent import main

    return main.run(loaded, reload=lambda: config.load(options, os.environ), had_sighup=lambda: bool(early_hangups))
