"""`dkron status`, `members`, `raft list-peers`, `leave`, `pause` and `unpause`."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from dkronpy.cli.context import CommandError, Exit
from dkronpy.cli.output import Column, Field, Listing, pairs, state_style
from dkronpy.cli.parser import add_command, add_group
from dkronpy.cli.terminal import show_time
from dkronpy.client import Unreachable, Untrusted

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Sequence

    from dkronpy.cli.context import Context
    from dkronpy.cli.parser import Subcommands
    from dkronpy.client import Member

_ELECTION: Final = 10.0
"""How long (seconds) `status` waits for a leader. After a start or a failover, the servers take a moment to elect
one."""
_START: Final = 60.0
"""How long (seconds) `status --wait` waits for a server that starts."""
_ADDRESS_TAG, _SCHEME_TAG = "http_addr", "http_scheme"
"""The tags with the address of a server's API, and with `https` if it has TLS."""
_OWN_TAGS: Final = frozenset(
    [
        "dkron_server",
        "dkron_version",
        "dkron_rpc_addr",
        "role",
        "server",
        "region",
        "dc",
        "version",
        "rpc_addr",
        "port",
        "node",
        _ADDRESS_TAG,
        _SCHEME_TAG,
    ]
)


def add_commands(commands: Subcommands) -> None:
    status = add_command(
        commands,
        "status",
        show_status,
        "show the leader, the server's health and whether scheduling is paused",
        more="Exits with 1 if the server is not healthy, and with 4 if there is no leader.",
        examples=["dkron status --api http://10.0.0.1:8080", "dkron status --wait && dkron apply jobs.yml"],
    )
    status.add_argument("--wait", action="store_true", help="wait up to a minute for a server that is still starting")
    add_command(commands, "members", list_members, "list the nodes of the cluster")
    raft = add_group(commands, "raft", "show the servers that elect the leader")
    add_command(
        raft, "list-peers", list_peers, "list the servers that elect the leader, as seen by the server of --api"
    )
    leave = add_command(
        commands,
        "leave",
        leave_cluster,
        "make a server leave the cluster and stop",
        more="Its jobs keep running until they end.",
        examples=["dkron leave", "dkron leave --node n2"],
    )
    leave.add_argument("--node", metavar="NAME", help="the server to stop (default: the server of --api)")
    pause = add_command(
        commands,
        "pause",
        pause_scheduling,
        "pause all scheduling in the cluster",
        more="Runs in flight continue. Fires during the pause are recorded as skipped.",
        examples=["dkron pause 'moving the database'"],
    )
    pause.add_argument("reason", metavar="REASON", nargs="?", default="")
    add_command(commands, "unpause", unpause_scheduling, "resume scheduling")


def show_status(context: Context, arguments: Namespace) -> Exit:
    healthy, health = _health(context, starting=arguments.wait)
    pause = context.client.paused()
    leader = health.get("leader_name")
    issues: list[str] = health.get("issues", [])
    warnings: list[str] = health.get("warnings", [])
    alarms = _alarms(context) if health.get("alarms") else []
    paused = ": ".join(filter(None, (f"paused since {show_time(pause.get('since'))}", pause.get("reason"))))
    context.output.fields(
        {
            "server": context.url,
            "healthy": healthy,
            "issues": issues,
            "leader": leader,
            "pause": pause,
            "warnings": warnings,
            "alarms": alarms,
        },
        [
            Field("Server", context.url),
            Field("Health", "healthy" if healthy else f"unhealthy: {'; '.join(issues)}", "green" if healthy else "red"),
            Field("Alarms", "\n".join(alarms), "red"),
            Field("Warnings", "\n".join(warnings), "yellow"),
            Field("Leader", leader or "none", "" if leader else "red"),
            Field("Scheduling", paused if pause["paused"] else "on", "yellow" if pause["paused"] else ""),
        ],
    )
    return Exit.OK if healthy and leader else Exit.FAILED if leader else Exit.UNREACHABLE


def _health(context: Context, *, starting: bool) -> tuple[bool, dict[str, Any]]:
    """Return whether the server is healthy, and details. Gives the servers time to elect a leader, and more if this one
    is starting."""
    deadline = time.monotonic() + (_START if starting else _ELECTION)
    while True:
        late = time.monotonic() > deadline
        try:
            healthy, health = context.client.health()
            if late or (health.get("leader_name") if healthy else not starting):
                return healthy, health
        except Unreachable as error:
            if late or not starting or isinstance(error, Untrusted):
                raise
        time.sleep(0.1)


def _alarms(context: Context) -> list[str]:
    """Return what is wrong with the cluster."""
    return [alarm["text"] for alarm in context.client.overview()["alarms"]]


def list_members(context: Context, _arguments: Namespace) -> Exit:
    members, leader = context.client.members(), context.client.health()[1].get("leader_name")

    def role(member: Member) -> str:
        if member["Name"] == leader:
            return "leader"
        return "server" if member["Tags"].get("dkron_server") == "true" else "agent"

    listing = Listing(
        (
            Column("NAME", lambda member: member["Name"], whole=True),
            Column("ADDRESS", lambda member: f"{member['Addr']}:{member['Port']}", rank=2),
            Column("STATUS", lambda member: member["statusText"], style=state_style),
            Column("ROLE", role, rank=1),
            Column("VERSION", lambda member: member["Tags"].get("dkron_version", ""), rank=4),
            Column("TAGS", lambda member: pairs(_users_tags(member)), rank=3),
        ),
        ("Name", "Addr", "Port", "statusText", "Tags"),
    )
    context.output.rows(members, listing, "No members.")
    return Exit.OK


def list_peers(context: Context, _arguments: Namespace) -> Exit:
    listing = Listing(
        (
            Column("NODE", lambda peer: peer["node"], whole=True),
            Column("ADDRESS", lambda peer: peer["address"], rank=1),
            Column("STATE", lambda peer: peer["state"], style=state_style),
        ),
        ("node", "address", "state"),
    )
    context.output.rows(context.client.peers(), listing, "No servers.")
    return Exit.OK


def _users_tags(member: Member) -> dict[str, str]:
    return {key: value for key, value in member["Tags"].items() if key not in _OWN_TAGS}


def leave_cluster(context: Context, arguments: Namespace) -> Exit:
    client = context.client
    if arguments.node:
        url = _api_of(client.members(), arguments.node, urlsplit(client.url).scheme)
        client = context.client_for(url)
        node = client.index()["agent"]["name"]
        if node != arguments.node:
            raise CommandError(
                f"{url}, the address of {arguments.node}, belongs to {node}; pass the right address with --api"
            )
    client.leave()
    name = arguments.node or client.url
    context.output.done({"left": name}, f"{name} is leaving the cluster.")
    return Exit.OK


def _api_of(members: Sequence[Member], name: str, scheme: str) -> str:
    """Return the URL of a member's API, from its tags. `scheme` is that of the server that told them: a token that was
    sent over TLS is not sent without it. Raises CommandError if there is no such member or API."""
    member = next((member for member in members if member["Name"] == name), None)
    if member is None:
        known = ", ".join(member["Name"] for member in members)
        raise CommandError(f"no member {name}; the members are: {known}", Exit.NOT_FOUND)
    host, _, port = member["Tags"].get(_ADDRESS_TAG, "").rpartition(":")
    scheme = "https" if member["Tags"].get(_SCHEME_TAG) == "https" else scheme
    if not host or member["Tags"].get("dkron_server") != "true":
        raise CommandError(f"{name} is not a server: stop its agent with TERM")
    host = member["Addr"] if host.strip("[]") in ("0.0.0.0", "::") else host.strip("[]")
    return f"{scheme}://[{host}]:{port}" if ":" in host else f"{scheme}://{host}:{port}"


def pause_scheduling(context: Context, arguments: Namespace) -> Exit:
    context.output.done(context.client.pause(arguments.reason), "Scheduling is paused. To resume: dkron unpause")
    return Exit.OK


def unpause_scheduling(context: Context, _arguments: Namespace) -> Exit:
    context.output.done(context.client.unpause(), "Scheduling has resumed.")
    return Exit.OK
