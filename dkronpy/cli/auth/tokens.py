"""Implements `dkron token`, which creates, lists and revokes the bearer tokens of the HTTP API."""

import shlex
from argparse import Namespace
from typing import TYPE_CHECKING, Final

from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_repeatable, add_time
from dkronpy.console.terminal import TIME_FORMATS_HELP, format_relative, format_time
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Leaver, Token

_MAX_LISTED_JOBS: Final = 10


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("token", "manage API tokens")
    group.add_command("list", list_tokens, "list the tokens, and when they were last used")
    create = group.add_command("create", create_token, "create an API token")
    create.details = "Prints the token, which is shown only once. Changes are recorded under its name."
    create.examples = [
        "dkron token create ci --role runner --expires-in 90d",
        "dkron token create anna --role team-a --role viewer > anna.token",
    ]
    add_repeatable(create, "--role", "ROLE", "a role to give the token", required=True)
    expiry = create.add_mutually_exclusive_group()
    expiry.add_argument("--expires-in", default="", metavar="DURATION", help="the token's lifetime, such as 90d")
    add_time(expiry, "--expires-at", f"the expiry time: {TIME_FORMATS_HELP}")
    revoke = group.add_command("revoke", revoke_token, "revoke a token at once")
    revoke.details = "The token's signed links stop working too. Lists them, and any access that its holder may keep."
    for command in (create, revoke):
        command.add_argument("token", metavar="NAME")


def list_tokens(context: CommandContext, _arguments: Namespace) -> None:
    listing = Listing(
        Column("NAME", "name", keep_whole=True),
        Column("ROLES", "roles"),
        Column("EXPIRES", lambda token: format_relative(token["expires_at"], context.now, "never")),
        Column("USED", lambda token: format_relative(token["used_at"], context.now, "never"), drop_rank=1),
        Column("FROM", "used_from", drop_rank=2),
        Column("MADE BY", "created_by", drop_rank=3),
        keys="name roles expires_at expired used_at used_from created_at created_by",
    )
    empty = "No tokens, except for those of the token file. Make one: dkron token create ci --role runner"
    context.output.print_rows(context.client.tokens(), listing, empty)


def create_token(context: CommandContext, arguments: Namespace) -> None:
    created = context.client.create_token(
        arguments.token, arguments.role, expires_in=arguments.expires_in, expires_at=arguments.expires_at or ""
    )
    until = f"works until {format_time(created['expires_at'])}" if created["expires_at"] else "does not expire"
    context.note(f"dkron: token {created['name']} {until} and is not shown again")
    context.output.print_result(created, created.get("token", ""))


def revoke_token(context: CommandContext, arguments: Namespace) -> None:
    revoked = context.client.revoke_token(arguments.token)
    lines = [f"Revoked token {arguments.token}.", *describe_revocation(revoked)]
    context.output.print_result(revoked, "\n".join(lines))


def describe_revocation(revoked: Token | Leaver) -> list[str]:
    """Return lines about the access that ended with a token or user, and the access that the holder may still have.

    Signed links, which start a job, end with their owner. Ping URLs, at which external runs are reported, don't."""
    name = revoked["name"]
    lines = list[str]()
    if links := revoked.get("links"):
        lines.append("These links have ended:")
        lines += [f"  {link['job_name']} {link['id']}  {link['description']}".rstrip() for link in links]
        lines.append(f"To keep their URLs working, which {name} may still know: dkron link take JOB ID")
        lines.append(f"  or all of them: dkron link take --owner {shlex.quote(name)}")
    if tokens := revoked.get("made_tokens"):
        lines.append(f"These tokens were made by {name}, and still work: {', '.join(tokens)}")
        lines.append("  End one: dkron token revoke NAME")
    if jobs := revoked.get("ping_jobs"):
        lines.append(f"{name} could read the ping URLs of these jobs: {join_names(jobs, _MAX_LISTED_JOBS)}")
        lines.append(f"  See which were read: dkron activity --by {shlex.quote(name)} --kind ping")
        lines.append("  Replace one: dkron job ping JOB --renew")
    return lines
