"""Implements `dkron node`, which lists nodes, drains them so that they get no new runs, and puts them back in
service."""

from __future__ import annotations

from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.cli.alerts.silences import add_silencing
from dkronpy.cli.base.context import Context
from dkronpy.cli.base.output import Column, Listing, state_style
from dkronpy.cli.base.parser import Subcommands, add_command, add_group
from dkronpy.cli.base.terminal import show_time
from dkronpy.cli.cluster.members import limits_of
from dkronpy.cli.cluster.node_impact import described, impact_notes

if TYPE_CHECKING:
    from dkronpy.client import Member


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "node", "take nodes out of service, and put them back")
    add_command(group, "list", list_nodes, "list nodes, and which are drained or reserved")
    drain = add_command(
        group,
        "drain",
        drain_node,
        "stop sending runs to a node",
        more="Runs in flight continue, with their retries on that node. Lasts until `dkron node undrain`, even if the "
        "node restarts. Names the jobs that have no other node.",
        examples=["dkron node drain n2 --dry-run", "dkron node drain n2"],
    )
    drain.add_argument("--dry-run", action="store_true", help="only say which jobs would have no node, or fewer")
    undrain = add_command(group, "undrain", undrain_node, "send runs to a node again")
    for command in (drain, undrain):
        command.add_argument("node", metavar="NODE")
    add_silencing(group, "node")


def list_nodes(context: Context, _arguments: Namespace) -> None:
    def get_drain_field(member: Member, key: str) -> str:
        return (member.get("drained") or {}).get(key, "")

    def format_drain_time(member: Member) -> str:
        time = get_drain_field(member, "since")
        return show_time(time) if time else ""

    listing = Listing(
        (
            Column("NAME", "Name", whole=True),
            Column("STATUS", "statusText", style=state_style),
            Column("DRAINED SINCE", format_drain_time),
            Column("BY", lambda member: get_drain_field(member, "by")),
            Column("LIMITS", limits_of, rank=1, least=30),
        ),
        ("Name", "statusText", "drained"),
    )
    context.output.rows(context.client.members(), listing, "No nodes.")


def drain_node(context: Context, arguments: Namespace) -> None:
    node = arguments.node
    if arguments.dry_run:
        impact = context.client.node_impact(node)
        if context.output.form.structured:
            context.output.data(impact)
        else:
            context.output.line("\n".join(described(context, node, impact)) or f"No job needs {node}.")
        return
    with impact_notes(context, context.client, node):
        context.output.done(context.client.drain(node), f"Drained node {node}: it gets no new runs.")


def undrain_node(context: Context, arguments: Namespace) -> None:
    context.output.done(context.client.undrain(arguments.node), f"Node {arguments.node} gets runs again.")
