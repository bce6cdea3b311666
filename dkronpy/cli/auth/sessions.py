"""`dkron session …` and `dkron whoami`: who has signed in."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from dkronpy.cli.auth.roles import in_words
from dkronpy.cli.auth.tokens import aftermath, joined
from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Field, Listing
from dkronpy.cli.base.parser import add_command, add_group
from dkronpy.cli.base.terminal import show_relative, show_time

if TYPE_CHECKING:
    from argparse import Namespace
    from datetime import datetime

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Role

_SHORT: Final = 12
"""Characters of a session's id that the table shows."""
_VIA: Final = {
    "nothing": "nothing: this server lets everybody in",
    "token": "a token",
    "token-file": "a token of the token file",
    "provider": "the identity provider",
    "proxy": "a proxy",
}
_ALLOWS: Final = {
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
    which = end.add_mutually_exclusive_group(required=True)
    which.add_argument("session", metavar="ID", nargs="?", help="the id that `dkron session list` shows")
    which.add_argument("--person", metavar="NAME", help="end the sessions, the links and the token of this name")


def whoami(context: Context, _arguments: Namespace) -> Exit:
    me = context.client.whoami()
    via, expires = me.get("via", ""), me.get("expires_at")  # a server of 0.2.0 says neither
    never = "never" if via in ("token", "token-file") else ""
    roles = [f"{role['name']}: {in_words(cast('Role', role))}" for role in me["roles"]]
    context.output.fields(
        me,
        [
            Field("Name", me["name"]),
            Field("Signed in by", _VIA.get(via, "")),
            Field("Expires", f"{show_time(expires)} ({show_relative(expires, context.now)})" if expires else never),
            Field("Groups", ", ".join(me["groups"])),
            Field("Roles", "\n".join(roles) or "none"),
            Field("May", ", ".join(_ALLOWS[need] for need in me["allows"] if need in _ALLOWS) or "nothing"),
        ],
    )
    return Exit.OK


def _listing(now: datetime) -> Listing:
    return Listing(
        (
            Column("ID", lambda session: session["id"][:_SHORT], whole=True),
            Column("PERSON", lambda session: session["name"], whole=True),
            Column("ROLES", lambda session: joined(session["roles"])),
            Column("EXPIRES", lambda session: show_relative(session["expires_at"], now), rank=2),
            Column("USED", lambda session: show_relative(session["used_at"], now), rank=1),
            Column("FROM", lambda session: session["from"], rank=3),
        ),
        ("id", "name", "roles", "created_at", "expires_at", "used_at", "from"),
    )


def list_sessions(context: Context, _arguments: Namespace) -> Exit:
    empty = "Nobody has signed in at an identity provider."
    context.output.rows(context.client.sessions(), _listing(context.now), empty)
    return Exit.OK


def end_session(context: Context, arguments: Namespace) -> Exit:
    if arguments.person is not None:
        return _end_person(context, arguments.person)
    start = arguments.session
    ids = [session["id"] for session in context.client.sessions() if start and session["id"].startswith(start)]
    if not ids:
        fix = f"dkron session list shows the ids; for a person, write --person {start}"
        raise CommandError(f"there is no session {start!r}: {fix}", Exit.NOT_FOUND)
    if len(ids) > 1:
        raise CommandError(f"the ids of {len(ids)} sessions begin with {start!r}: write more of it", Exit.USAGE)
    ended = context.client.end_session(ids[0])
    context.output.done(ended, f"Ended a session of {ended['name']}.")
    return Exit.OK


def _end_person(context: Context, name: str) -> Exit:
    if not name:
        raise CommandError("--person is empty: write the name that dkron session list shows", Exit.USAGE)
    leaver = context.client.end_person(name)
    lines = [f"Ended {leaver['sessions']} session{'' if leaver['sessions'] == 1 else 's'} of {name}."]
    if leaver["token"]:
        lines.append(f"Revoked token {name}.")
    lines += aftermath(leaver)
    if leaver["in_token_file"]:
        lines.append(f"Token {name} of the token file still works.")
        lines.append("  Remove its line on every server, and send them the signal HUP.")
    context.output.done(leaver, "\n".join(lines))
    return Exit.OK
