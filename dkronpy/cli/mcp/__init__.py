"""`dkron mcp`: tools for assistants, by the Model Context Protocol. They are clients of the API like any other command,
so the caller's roles, approvals and the audit log apply."""

import os
from argparse import Namespace

from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.parser import CommandParser, add_flag


def add_commands(commands: CommandParser) -> None:
    command = commands.add_command("mcp", serve, "give an assistant tools, by the Model Context Protocol")
    command.details = (
        "The assistant's program starts this command, and talks to it on standard input and output. The tools use "
        "DKRON_API_TOKEN, and can do no more than its roles allow."
    )
    command.examples = ["dkron mcp", "dkron mcp --allow-changes --api https://cron.example.com:8080"]
    add_flag(command, "--allow-changes", "add tools that run, rerun, silence and apply jobs")


def serve(context: CommandContext, arguments: Namespace) -> None:
    try:
        from dkronpy.cli.mcp.server import build_server
    except ModuleNotFoundError as error:
        raise CommandError(f"it needs a missing package ({error}): pip install 'dkronpy[mcp]'") from error
    # A password is only recognized in a line that has not been wrapped.
    os.environ.update(COLUMNS="1000000", NO_COLOR="1")
    build_server(context, arguments).run()
