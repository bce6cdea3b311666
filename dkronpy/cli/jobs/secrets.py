"""Implements `dkron secret`, which manages the passwords and keys that jobs refer to by name."""

import sys
from argparse import Namespace

from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.files import read_input_file
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser
from dkronpy.console.terminal import format_time
from dkronpy.console.trash import warn_of_deleted_users

_HELP_DETAILS = """\
The value is read from standard input, or from a prompt in a terminal. One
trailing newline is removed. The API never returns the value.

Jobs name the secret in their environment, as in
`env: {PASSWORD: {secret: NAME}}`. They get a changed value from their next run
on."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("secret", "manage the secrets of jobs, such as passwords")
    group.add_command("list", list_secrets, "list the secrets, and the jobs that use them")
    change = group.add_command("set", set_secret, "create a secret, or change its value")
    change.details = _HELP_DETAILS
    change.examples = [
        "dkron secret set db-password",
        "dkron secret set deploy-key --description 'for git' < id_ed25519",
    ]
    change.add_argument("--description", metavar="TEXT", help="what the secret is for")
    delete = group.add_command("delete", delete_secret, "delete a secret that no job uses")
    for command in (change, delete):
        command.add_argument("secret", metavar="SECRET")


_LISTING = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("USED BY", "jobs"),
    Column("CHANGED", lambda secret: format_time(secret["updated_at"]), drop_rank=1),
    Column("BY", "updated_by", drop_rank=2),
    Column("DESCRIPTION", "description", drop_rank=3),
    keys="name jobs updated_at updated_by description",
)


def list_secrets(context: CommandContext, _arguments: Namespace) -> None:
    empty = "No secrets. Create one: dkron secret set db-password"
    context.output.print_rows(context.client.secrets(), _LISTING, empty)


def set_secret(context: CommandContext, arguments: Namespace) -> None:
    name = arguments.secret
    secret = context.client.put_secret(name, _read_value(name), description=arguments.description)
    for warning in secret.get("warnings", ()):
        context.note(f"dkron: the value {warning['message']}")
    context.output.print_result(secret, f"Saved secret {name}. Jobs use it as env: {{PASSWORD: {{secret: {name}}}}}")


def _read_value(name: str) -> str:
    """Read a secret from a prompt or standard input. Raises CommandError if it is empty."""
    if sys.stdin.isatty():
        from getpass import getpass

        value = getpass(f"{name}: ")
    else:
        value = read_input_file("-").removesuffix("\n")
    if not value:
        raise UsageError("the value is empty: type it, or write it to standard input")
    return value


def delete_secret(context: CommandContext, arguments: Namespace) -> None:
    context.output.print_result(context.client.delete_secret(arguments.secret), f"Deleted secret {arguments.secret}.")
    warn_of_deleted_users(context, "secret", arguments.secret)
