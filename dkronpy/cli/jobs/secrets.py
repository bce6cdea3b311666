"""Implements `dkron secret`, which manages the passwords and keys that jobs refer to by name."""

from __future__ import annotations

import sys
from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.cli.base.context import CommandError, Context, Exit
from dkronpy.cli.base.files import read_argument
from dkronpy.cli.base.output import Column, Listing
from dkronpy.cli.base.parser import Subcommands, add_command, add_group
from dkronpy.cli.base.terminal import show_time

if TYPE_CHECKING:
    pass

_HELP_DETAILS = """\
The value is read from standard input, or from a prompt in a terminal. One line
break at its end is left out. Nobody can read it back.

Jobs name the secret in their environment, as in env: {PASSWORD: {secret: NAME}}.
They get a changed value from their next run on."""


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "secret", "manage the secrets of jobs, such as passwords")
    add_command(group, "list", list_secrets, "list the secrets, and the jobs that use them")
    change = add_command(
        group,
        "set",
        set_secret,
        "create a secret, or change its value",
        more=_HELP_DETAILS,
        examples=["dkron secret set db-password", "dkron secret set deploy-key --description 'for git' < id_ed25519"],
    )
    change.add_argument("--description", metavar="TEXT")
    delete = add_command(group, "delete", delete_secret, "delete a secret that no job uses")
    for command in (change, delete):
        command.add_argument("secret", metavar="SECRET")


_LISTING = Listing(
    (
        Column("NAME", "name", whole=True),
        Column("USED BY", "jobs"),
        Column("CHANGED", lambda secret: show_time(secret["updated_at"]), rank=1),
        Column("BY", "updated_by", rank=2),
        Column("DESCRIPTION", "description", rank=3),
    ),
    ("name", "jobs", "updated_at", "updated_by", "description"),
)


def list_secrets(context: Context, _arguments: Namespace) -> None:
    context.output.rows(context.client.secrets(), _LISTING, "No secrets. Create one: dkron secret set db-password")


def set_secret(context: Context, arguments: Namespace) -> None:
    name = arguments.secret
    secret = context.client.put_secret(name, _read_value(name), description=arguments.description)
    for warning in secret.get("warnings", ()):
        context.note(f"dkron: the value {warning['message']}")
    context.output.done(secret, f"Saved secret {name}. Jobs use it as env: {{PASSWORD: {{secret: {name}}}}}")


def _read_value(name: str) -> str:
    """Read a secret from a prompt or standard input. Raises CommandError if it is empty."""
    if sys.stdin.isatty():
        from getpass import getpass

        value = getpass(f"{name}: ")
    else:
        value = read_argument("-").removesuffix("\n")
    if not value:
        raise CommandError("the value is empty: type it, or write it to standard input", Exit.USAGE)
    return value


def delete_secret(context: Context, arguments: Namespace) -> None:
    context.output.done(context.client.delete_secret(arguments.secret), f"Deleted secret {arguments.secret}.")
