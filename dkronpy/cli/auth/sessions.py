"""Implements `dkron whoami`, and `dkron session` for the sessions of users who signed in at an identity provider."""

from __future__ import annotations

from argparse import Namespace
from datetime import datetime
from typing import TYPE_CHECKING, Final, cast

from dkronpy.cli.auth.roles import in_words
from dkronpy.cli.auth.tokens import aftermath
from dkronpy.cli.base.context import CommandError, Context, Exit
from dkronpy.cli.base.output import Column, Field, Listing, pluralize
from dkronpy.cli.base.parser import Subcommands, add_command, add_group
from dkronpy.cli.base.terminal import format_moment, show_relative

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


def add_commands(commands: Subcommands) -> None:
    add_command(commands, "whoami", whoami, "show who the server takes you for, and what you may do")
    group = add_group(commands, "session", "manage the sessions of people who have signed in")
    add_command(group, "list", list_sessions, "list who has signed in at the identity provider")
    end = add_command(
        group,
        "end",
        end_session,
        "end a session, or everything of a person",
        more="--person is for somebody who leaves. It ends their sessions and signed links, and revokes the token of "
        "their name. They can sign in again for as long as the identity provider or the proxy lets them.",
        examples=["dkron session end 3f9a1c0b77de", "dkron session end --person anna"],
    )
    target = end.add_mutually_exclusive_group(required=True)
    target.add_argument("session", metavar="ID", nargs="?", help="the id that `dkron session list` shows")
    target.add_argument("--person", metavar="NAME", help="end the sessions, the links and the token of this name")


def whoami(context: Context, _arguments: Namespace) -> None:
    caller = context.client.whoami()
    via, expires = caller.get("via", ""), caller.get("expires_at")  # a server of 0.2.0 says neither
    never = "never" if via in ("token", "token-file") else ""
    roles = [f"{role['name']}: {in_words(cast('Role', role))}" for role in caller["roles"]]
    context.output.fields(
        caller,
        [
            Field("Name", caller["name"]),
            Field("Signed in by", _SIGN_IN_LABELS.get(via, "")),
            Field("Expires", format_moment(expires, context.now) or never),
            Field("Groups", ", ".join(caller["groups"])),
            Field("Roles", "\n".join(roles) or "none"),
            Field("May", ", ".join(filter(None, map(_PERMISSION_LABELS.get, caller["allows"]))) or "nothing"),
        ],
    )


def _build_listing(now: datetime) -> Listing:
    return Listing(
        (
            Column("ID", lambda session: session["id"][:_SHOWN_ID_CHARS], whole=True),
            Column("PERSON", "name", whole=True),
            Column("ROLES", "roles"),
            Column("EXPIRES", lambda session: show_relative(session["expires_at"], now), rank=2),
            Column("USED", lambda session: show_relative(session["used_at"], now), rank=1),
            Column("FROM", "from", rank=3),
        ),
        ("id", "name", "roles", "created_at", "expires_at", "used_at", "from"),
    )


def list_sessions(context: Context, _arguments: Namespace) -> None:
    empty = "Nobody has signed in at an identity provider."
    context.output.rows(context.client.sessions(), _build_listing(context.now), empty)


def end_session(context: Context, arguments: Namespace) -> None:
    if arguments.person is not None:
        return _offboard_user(context, arguments.person)
    id_prefix = arguments.session
    ids = [session["id"] for session in context.client.sessions() if id_prefix and session["id"].startswith(id_prefix)]
    if not ids:
        fix = f"dkron session list shows the ids; for a person, write --person {id_prefix}"
        raise CommandError(f"there is no session {id_prefix!r}: {fix}", Exit.NOT_FOUND)
    if len(ids) > 1:
        raise CommandError(f"the ids of {len(ids)} sessions begin with {id_prefix!r}: write more of it", Exit.USAGE)
    ended = context.client.end_session(ids[0])
    context.output.done(ended, f"Ended a session of {ended['name']}.")


def _offboard_user(context: Context, name: str) -> None:
    if not name:
        raise CommandError("--person is empty: write the name that dkron session list shows", Exit.USAGE)
    result = context.client.end_person(name)
    lines = [f"Ended {pluralize(result['sessions'], 'session')} of {name}."]
    if result["token"]:
        lines.append(f"Revoked token {name}.")
    lines += aftermath(result)
    if result["in_token_file"]:
        lines.append(f"Token {name} of the token file still works.")
        lines.append("  Remove its line on every server, and send them the signal HUP.")
    context.output.done(result, "\n".join(lines))
