"""Implements `dkron node`, which lists nodes, drains them so that they get no new runs, and revokes them."""

from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.cli.cluster.members import describe_limits, describe_tags
from dkronpy.cli.cluster.node_impact import describe_impact, report_node_impact
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing, state_style
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import format_time
from dkronpy.features.alerts.commands.silences import add_silence_commands

if TYPE_CHECKING:
    from dkronpy.client import Member


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("node", "list, drain, silence and revoke nodes")
    group.add_command("list", list_nodes, "list nodes, and which are drained or reserved")
    drain = group.add_command("drain", drain_node, "stop sending runs to a node")
    drain.details = (
        "Runs in flight continue, with their retries on that node. The node stays drained until `dkron node undrain`, "
        "even if it restarts. The command lists the jobs that have no other node."
    )
    drain.examples = ["dkron node drain n2 --dry-run", "dkron node drain n2"]
    add_flag(drain, "--dry-run", "only say which jobs would have no node, or fewer")
    undrain = group.add_command("undrain", undrain_node, "send runs to a node again")
    revoke = group.add_command("revoke", revoke_node, "end the access of an agent that dials out")
    revoke.details = (
        "Its key and its join token stop working at once. The command lists the secrets that the machine has received, "
        "so that you can change them. The machine can only return with a new join token for its name."
    )
    revoke.examples = ["dkron node revoke shop-7"]
    for command in (drain, undrain, revoke):
        command.add_argument("node", metavar="NODE")
    add_silence_commands(group, "node")


def list_nodes(context: CommandContext, _arguments: Namespace) -> None:
    def get_drain_field(member: Member, key: str) -> str:
        return (member.get("drained") or {}).get(key, "")

    def format_drain_time(member: Member) -> str:
        time = get_drain_field(member, "since")
        return format_time(time) if time else ""

    listing = Listing(
        Column("NAME", "Name", keep_whole=True),
        Column("STATUS", "statusText", style=state_style),
        Column("DRAINED SINCE", format_drain_time),
        Column("BY", lambda member: get_drain_field(member, "by")),
        Column("LIMITS", describe_limits, drop_rank=1, min_width=30),
        Column("TAGS", describe_tags, drop_rank=2, min_width=20),
        keys="Name statusText drained",
    )
    context.output.print_rows(context.client.members(), listing, "No nodes.")


def drain_node(context: CommandContext, arguments: Namespace) -> None:
    node = arguments.node
    if arguments.dry_run:
        impact = context.client.node_impact(node)
        message = "\n".join(describe_impact(context, node, impact)) or f"No job needs {node}."
        context.output.print_result(impact, message)
        return
    state = f"Node {node} is already drained" if _is_drained(context, node) else f"Drained node {node}"
    with report_node_impact(context, context.client, node):
        context.output.print_result(context.client.drain(node), f"{state}: it gets no new runs.")


def undrain_node(context: CommandContext, arguments: Namespace) -> None:
    state = "is no longer drained" if _is_drained(context, arguments.node) else "was not drained"
    context.output.print_result(context.client.undrain(arguments.node), f"Node {arguments.node} {state}.")


def revoke_node(context: CommandContext, arguments: Namespace) -> None:
    revoked = context.client.revoke_node(arguments.node)
    token = f" and the join token {revoked['token']} are" if revoked["token"] else " is"
    lines = [f"The key of {revoked['node']}{token} revoked."]
    if revoked["secrets"]:
        lines += ["It has received these secrets, so change them:", *(f"  {name}" for name in revoked["secrets"])]
    else:
        lines.append("It has received no secrets.")
    if revoked["hidden_options"]:
        lines.append(f"It also knows these options of its jobs: {', '.join(revoked['hidden_options'])}")
    context.output.print_result(revoked, "\n".join(lines))


def _is_drained(context: CommandContext, node: str) -> bool:
    return any(member["Name"] == node and member.get("drained") for member in context.client.members())
