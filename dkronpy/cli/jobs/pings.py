"""Implements `dkron job ping`, which prints the URL at which a job that runs outside the cluster reports its runs."""

from __future__ import annotations

from argparse import Namespace

from dkronpy.cli.base.context import CommandContext
from dkronpy.cli.base.parser import CommandParser, add_flag


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command(
        "ping", print_ping_url, "print the URL at which a job that runs elsewhere reports its runs"
    )
    command.details = (
        "A request to URL reports a success, to URL/start a start, and to URL/fail or URL/EXIT-CODE a failure. It "
        "needs no token, so keep the URL secret."
    )
    command.examples = ["dkron job ping backup", 'curl -fsS -m 10 --retry 5 "$(dkron job ping backup)"']
    command.add_argument("name", metavar="JOB")
    add_flag(command, "--renew", "make a new URL; the old one no longer works")


def print_ping_url(context: CommandContext, arguments: Namespace) -> None:
    ping = context.client.ping_url(arguments.name, renew=arguments.renew)
    url = ping["url"] or context.client.url + ping["path"]
    context.output.print_result({**ping, "url": url}, url)
