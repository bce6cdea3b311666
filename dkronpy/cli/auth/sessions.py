"""Implements `dkron whoami`, and `dkron session` for the sessions of users who signed in at an identity provider."""

from argparse import Namespace
from typing import TYPE_CHECKING, Final, cast

from dkronpy.cli.auth.roles import describe_role
from dkronpy.cli.auth.tokens import describe_revocation
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import Column, Detail, Listing
from dkronpy.console.parser import CommandParser
from dkronpy.console.terminal import format_moment, format_relative
from dkronpy.util.plain_text import pluralize

if TYPE_CHECKING:
    from dkronpy.client import Role

_SHOWN_ID_CHARS: Final = 12
_SIGN_IN_LABELS: Final = {
    "nothing": "nothing: this server lets everybody in",
    "token": "a token",
    "token-file": "a token of the token file",
    "provider": "the identity provider",
    "proxy": "a proxy",
}
_PERMISSION_LABELS: Final = {
    "view": "see jobs",
    "output": "see output",
    "run": "run jobs",
    "edit": "write jobs",
    "edit-all": "write what all jobs share",
    "admin": "manage the cluster",
}


def add_commands(commands: CommandParser) -> None:
    commands.add_command("whoami", whoami, "show your identity, roles and permissions")
    group = commands.add_group("session", "manage single sign-on sessions")
    group.add_command("list", list_sessions, "list who has signed in at the identity provider")
    end = group.add_command("end", end_session, "end a session, or revoke all access of a user")
    end.details = (
        "Use --person to offboard a user. It ends their sessions and signed links, and revokes the token that has "
        "their name. They can sign in again for as long as the identity provider or the proxy lets them."
    )
    end.examples = ["dkron session end 3f9a1c0b77de", "dkron session end --person anna"]
    target = end.add_mutually_exclusive_group(required=True)
    target.add_argument("session", metavar="ID", nargs="?", help="the id that `dkron session list` shows")
    target.add_argument("--person", metavar="NAME", help="revoke this user's sessions, links and token")


def whoami(context: CommandContext, _arguments: Namespace) -> None:
    caller = context.client.whoami()
    via = caller["via"]
    never = "never" if via in ("token", "token-file") else ""
    roles = [f"{role['name']}: {describe_role(cast('Role', role))}" for role in caller["roles"]]
    context.output.print_details(
        caller,
        Detail("Name", caller["name"]),
        Detail("Signed in by", _SIGN_IN_LABELS.get(via, "")),
        Detail("Expires", format_moment(caller.get("expires_at"), context.now) or never),
        Detail("Groups", ", ".join(caller["groups"])),
        Detail("Roles", "\n".join(roles) or "none"),
        Detail("May", ", ".join(filter(None, map(_PERMISSION_LABELS.get, caller["allows"]))) or "nothing"),
    )


def list_sessions(context: CommandContext, _arguments: Namespace) -> None:
    listing = Listing(
        Column("ID", lambda session: session["id"][:_SHOWN_ID_CHARS], keep_whole=True),
        Column("PERSON", "name", keep_whole=True),
        Column("ROLES", "roles"),
        Column("EXPIRES", lambda session: format_relative(session["expires_at"], context.now), drop_rank=2),
        Column("USED", lambda session: format_relative(session["used_at"], context.now), drop_rank=1),
        Column("FROM", "from", drop_rank=3),
        keys="id name roles created_at expires_at used_at from",
    )
    empty = "Nobody has signed in at an identity provider."
    context.output.print_rows(context.client.sessions(), listing, empty)


def end_session(context: CommandContext, arguments: Namespace) -> None:
    if arguments.person is not None:
        return _offboard_user(context, arguments.person)
    id_prefix = arguments.session
    ids = [session["id"] for session in context.client.sessions() if id_prefix and session["id"].startswith(id_prefix)]
    if not ids:
        fix = f"dkron session list shows the ids; for a person, write --person {id_prefix}"
        raise CommandError(f"there is no session {id_prefix!r}: {fix}", ExitCode.NOT_FOUND)
    if len(ids) > 1:
        raise UsageError(f"the ids of {len(ids)} sessions begin with {id_prefix!r}: write more of it")
    ended = context.client.end_session(ids[0])
    context.output.print_result(ended, f"Ended a session of {ended['name']}.")


def _offboard_user(context: CommandContext, name: str) -> None:
    if not name:
        raise UsageError("--person is empty: write the name that dkron session list shows")
    result = context.client.end_person(name)
    lines = [f"Ended {pluralize(result['sessions'], 'session')} of {name}."]
    if result["token"]:
        lines.append(f"Revoked token {name}.")
    lines += describe_revocation(result)
    if result["in_token_file"]:
        lines.append(f"Token {name} of the token file still works.")
        lines.append("  Remove its line on every server, and send them the signal HUP.")
    context.output.print_result(result, "\n".join(lines))
