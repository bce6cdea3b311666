"""Implements `dkron job ping`, which prints the URL at which a job that runs outside the cluster reports its runs."""

from argparse import Namespace

from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser, add_flag


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command("ping", print_ping_url, "print the ping URL to which an external job reports its runs")
    command.details = (
        "Request URL to report a success, URL/start to report a start, and URL/fail or URL/EXIT-CODE to report a "
        "failure. The URL needs no token, so keep it secret."
    )
    command.examples = ["dkron job ping backup", 'curl -fsS -m 10 --retry 5 "$(dkron job ping backup)"']
    command.add_argument("name", metavar="JOB")
    add_flag(command, "--renew", "make a new URL; the old one no longer works")


def print_ping_url(context: CommandContext, arguments: Namespace) -> None:
    ping = context.client.ping_url(arguments.name, renew=arguments.renew)
    url = ping["url"] or context.client.url + ping["path"]
    context.output.print_result({**ping, "url": url}, url)
