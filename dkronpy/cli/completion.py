"""`dkron completion SHELL`: print a script that completes commands, options, values, names and ids.

When the tab key is pressed, the script fetches names and ids from the server with commands such as `dkron job list`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.parser import add_command

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands

SHELLS: Final = ("bash", "zsh", "fish")


def add_commands(commands: Subcommands) -> None:
    completion = add_command(
        commands,
        "completion",
        print_completion,
        "print a completion script for a shell",
        examples=[
            "dkron completion bash > /etc/bash_completion.d/dkron",
            "echo 'source <(dkron completion zsh)' >> ~/.zshrc",
            "dkron completion fish > ~/.config/fish/completions/dkron.fish",
        ],
    )
    completion.add_argument("shell", choices=SHELLS)


def print_completion(context: Context, arguments: Namespace) -> Exit:
    from dkronpy.cli import completion_scripts
    from dkronpy.cli.commands import build_parser
    from dkronpy.cli.completion_scripts import grammar

    context.output.write(getattr(completion_scripts, arguments.shell)(list(grammar(build_parser()))))
    return Exit.OK
