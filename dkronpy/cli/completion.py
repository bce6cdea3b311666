"""`dkron completion SHELL`: print a script that completes commands, options, values, names and ids.

When the tab key is pressed, the script runs `dkron` with the variable `_ARGCOMPLETE`, and argcomplete answers."""

import os
from argparse import Action, ArgumentParser, Namespace
from collections.abc import Callable, Iterable
from typing import Final

from argcomplete import autocomplete
from argcomplete.completers import BaseCompleter
from argcomplete.shell_integration import shellcode

from dkronpy.client import Client, ClientError
from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.parser import CommandParser

SHELLS: Final = ("bash", "zsh", "fish")
_MAX_EXECUTIONS: Final = 50
_NAMES_BY_METAVAR: Final[dict[str, Callable[[Client], Iterable[str]]]] = {
    "JOB": lambda client: (job["name"] for job in client.jobs()),
    "NODE": lambda client: (member["Name"] for member in client.members()),
    "GROUP": lambda client: (group["name"] for group in client.groups()),
    "CALENDAR": lambda client: (calendar["name"] for calendar in client.calendars()),
    "CHANNEL": lambda client: (channel["name"] for channel in client.channels()),
    "EXECUTOR": lambda client: (executor["name"] for executor in client.executors()),
}
_IDS_BY_COMMAND: Final[dict[str, Callable[[Client, str], Iterable[str]]]] = {
    "execution": lambda client, job: (each["id"] for each in client.executions(job, limit=_MAX_EXECUTIONS)),
    "trigger": lambda client, job: (str(trigger["group"]) for trigger in client.triggers(job)),
    "link": lambda client, job: (link["id"] for link in client.links(job)),
    "notification": lambda client, _: (notification["id"] for notification in client.notifications()),
    "silence": lambda client, _: (silence["id"] for silence in client.silences()),
}
"""The values of the placeholders ID and RUN, for the job that the user has already typed."""


def add_commands(commands: CommandParser) -> None:
    completion = commands.add_command("completion", print_completion, "print a completion script for a shell")
    completion.examples = [
        "dkron completion bash > /etc/bash_completion.d/dkron",
        "echo 'source <(dkron completion zsh)' >> ~/.zshrc",
        "dkron completion fish > ~/.config/fish/completions/dkron.fish",
    ]
    completion.add_argument("shell", choices=SHELLS)


def print_completion(context: CommandContext, arguments: Namespace) -> None:
    context.output.write(shellcode(["dkron"], shell=arguments.shell))


def complete(build_parser: Callable[[list[str]], CommandParser]) -> None:
    """Answer the shell and exit. `build_parser` gets the words that have been typed."""
    parser = build_parser(os.environ["COMP_LINE"][: int(os.environ["COMP_POINT"])].split()[1:])
    _describe_unparsed_commands(parser)
    autocomplete(parser, always_complete_options=False, default_completer=_ServerValues())


def _describe_unparsed_commands(parser: CommandParser) -> None:
    """Replace the parsers of commands such as `agent`, which know no options, by those that their help shows."""
    for name, command in [*parser.subcommands.items()]:
        _describe_unparsed_commands(command)
        if parser.commands and command.build_help_parser:
            parser.commands.choices[name] = command.build_help_parser()


class _ServerValues(BaseCompleter):
    def __call__(self, *, prefix: str, action: Action, parser: ArgumentParser, parsed_args: Namespace) -> list[str]:
        """Fetch the names or ids that an argument accepts. If there are none, the shell offers file names."""
        command = parser.prog.split()[1:2]  # `prog` has the real command, also for an alias.
        try:
            with CommandContext(parsed_args) as context:
                if list_names := _NAMES_BY_METAVAR.get(str(action.metavar)):
                    return [*list_names(context.client)]
                if action.metavar in ("ID", "RUN") and (list_ids := _IDS_BY_COMMAND.get("".join(command))):
                    # Where the job is optional, argparse takes a single word for the id.
                    job = getattr(parsed_args, "job", "") or getattr(parsed_args, "id", "")
                    return [*list_ids(context.client, job or "")]
        except ClientError, CommandError:  # A message would garble the line, and running the command shows it.
            return []
        return []
