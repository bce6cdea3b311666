"""Helps the cluster commands to find a member (a node) by name or RPC address, connect to it, and remove it."""

import argparse
import socket
from collections.abc import Sequence
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from dkronpy.cli.cluster.node_impact import report_node_impact
from dkronpy.client import DEFAULT_URL, Unreachable
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.parser import argument_type
from dkronpy.console.terminal import format_time
from dkronpy.util.net.hosts import join_host_port, split_host_port

if TYPE_CHECKING:
    from dkronpy.client import Client, Member
    from dkronpy.cluster.config.addresses import HostPort

ADDRESS_TAG = "http_addr"
SCHEME_TAG = "http_scheme"
_INTERNAL_TAGS = {
    *("node", "server", "version", "rpc_addr", "port", ADDRESS_TAG, SCHEME_TAG),
    *("dkron_server", "dkron_version", "dkron_rpc_addr", "dkron_store", "dkron_timezone", "dkron_executors"),
    *("dkron_protocol", "dkron_connection"),
}
_DEFAULT_TAGS = {"role": "dkron", "region": "global", "dc": "dc1"}
_REMOVAL_NOTE = """\
If it has the cluster's key, it can join again and read all secrets,
until you change the key with dkron keyring. If it dials out, its key has ended,
but not the join token of its fleet. For a stolen machine: dkron node revoke"""


def is_server(member: Member) -> bool:
    return member["Tags"].get("dkron_server") == "true"


def describe_member_role(member: Member, leader: str | None) -> str:
    if member["Name"] == leader:
        return "leader"
    return "server" if is_server(member) else "agent"


def describe_address(member: Member) -> str:
    if member.get("connection") == "outbound":
        return f"dials out from {member['Addr']}" if member["Addr"] else "dials out"
    return join_host_port(member["Addr"], member["Port"])


def describe_absence(member: Member) -> str:
    return format_time(since) if (since := member.get("away_since")) else ""


def describe_tags(member: Member) -> str:
    """Return the tags that a user has set."""
    changed = (pair for pair in member["Tags"].items() if pair not in _DEFAULT_TAGS.items())
    return ", ".join(f"{key}={value}" for key, value in changed if key not in _INTERNAL_TAGS)


def describe_limits(member: Member) -> str:
    """Describe the `allow-…` settings that restrict which jobs a node runs; empty if it has none."""
    limits = member.get("limits")
    if not limits:
        return ""
    lists = {"allow-su": limits["users"], "allow-executors": limits["executors"]}
    words = [f"{setting}: {', '.join(names) or 'none'}" for setting, names in lists.items() if names is not None]
    if (commands := limits["commands"]) is not None:
        words.append(f"allow-commands: {commands or 'none'}")
    return "; ".join(words)


def find_member(members: Sequence[Member], name: str) -> Member:
    """Return the member with this name. Raises CommandError."""
    for member in members:
        if member["Name"] == name:
            return member
    known = ", ".join(member["Name"] for member in members)
    raise CommandError(f"no member {name}; the members are: {known}", ExitCode.NOT_FOUND)


def can_connect_to(context: CommandContext, server: Member) -> bool:
    """Whether this command can use a server's own API. By default, that only listens on its machine's loopback."""
    if context.local_server.token and context.url == context.local_server.url:
        return False  # that token is sent nowhere else
    host, _ = _read_address_tag(server, ADDRESS_TAG)
    if not (host in ("localhost", "::1") or host.startswith("127.")):
        return True
    return server["Addr"].startswith("127.") or any(server["Addr"] in own for own in _resolve_host_candidates(host))


def connect_to_server(context: CommandContext, current_client: Client, server: Member) -> Client:
    """Return a client for the API address in a server's tags. Raises CommandError if another server answers there."""
    name = server["Name"]
    host, port = _read_address_tag(server, ADDRESS_TAG)
    if not host:
        raise CommandError(f"{name} does not advertise the address of its API: pass it with --api")
    # Never fall back from https to http, which would expose the token.
    scheme = "https" if server["Tags"].get(SCHEME_TAG) == "https" else urlsplit(current_client.url).scheme
    host = server["Addr"] if host in ("0.0.0.0", "::") else host
    client = context.create_client(f"{scheme}://{join_host_port(host, port)}")
    if (actual_name := client.index()["agent"]["name"]) != name:
        raise CommandError(
            f"{client.url}, the address of {name}, belongs to {actual_name}; pass the right address with --api"
        )
    return client


def remove_node(context: CommandContext, client: Client, name: str) -> None:
    with report_node_impact(context, client, name, permanent=True):
        client.remove_node(name)
        context.output.print_result({"removed": name}, f"{name} is out of the cluster.\n{_REMOVAL_NOTE}")


def _read_address_tag(member: Member, tag: str) -> tuple[str, int]:
    """Return the host and the port in a tag; an empty host if it has none."""
    try:
        return split_host_port(member["Tags"].get(tag, ""))
    except ValueError:
        return "", 0


# ---- The option --rpc-addr. In Dkron, the scheduler that dkronpy is compatible with, commands connect to that address.
# In dkronpy it only identifies a node. Requests still go through the HTTP API, so that tokens and roles apply.


def add_rpc_addr_option(command: argparse._ActionsContainer, about: str) -> None:
    """Add the option without a default, so that it can stand before or after a subcommand."""
    command.add_argument(
        "--rpc-addr", metavar="HOST:PORT", type=_parse_rpc_address, default=argparse.SUPPRESS, help=about
    )


@argument_type
def _parse_rpc_address(text: str) -> HostPort:
    from dkronpy.cluster.config.addresses import parse_address  # slow to load
    from dkronpy.cluster.config.settings import RPC_PORT

    return parse_address(text, RPC_PORT)


def find_member_by_rpc_address(context: CommandContext, address: HostPort) -> tuple[Client, Member]:
    """Return a client of the cluster, and the member with this RPC address. Raises CommandError."""
    client, members = _fetch_members(context, address)
    for hosts in _resolve_host_candidates(address.host):
        matches = [member for member in members if _is_listening_at(member, hosts, address.port)]
        # A new node can have the address of a dead one, so prefer live members.
        matches = [member for member in matches if member["statusText"] == "alive"] or matches
        if len(matches) == 1:
            return client, matches[0]
        if matches:
            raise CommandError(f"--rpc-addr {address} fits several members: {_format_addresses(matches)}")
    raise CommandError(
        f"no member has the RPC address {address}; {client.url} knows: {_format_addresses(members)}", ExitCode.NOT_FOUND
    )


def _fetch_members(context: CommandContext, address: HostPort) -> tuple[Client, list[Member]]:
    """Return a client and the cluster's members. Scripts written for Dkron don't pass --api, so if no local server
    answers, try the host of the RPC address. That host is only a guess, so a token is never sent there."""
    try:
        return context.client, context.client.members()
    except Unreachable:
        if context.url != DEFAULT_URL or context.token or address.is_unspecified:
            raise
    client = context.create_client(f"http://{join_host_port(address.host, urlsplit(DEFAULT_URL).port)}")
    return client, client.members()


def _resolve_host_candidates(host: str) -> list[set[str]]:
    """Return sets of names and IP addresses under which the node at `host` may be listed, the likeliest set first."""
    from dkronpy.cluster.config.addresses import HostPort, interface_addresses, ipv6_addresses

    try:
        resolved = {str(entry[4][0]) for entry in socket.getaddrinfo(host, None)}
    except OSError, UnicodeError:
        return [{host.lower()}]  # the name may only resolve inside the cluster
    addresses = [HostPort(ip, 0) for ip in resolved]
    is_local = any(address.is_loopback or address.is_unspecified for address in addresses)
    interface_ips = [*interface_addresses().values(), *ipv6_addresses().values()] if is_local else []
    local_ips = {ip for ip in interface_ips if not HostPort(ip, 0).is_loopback}
    if any(address.is_unspecified for address in addresses):
        local_ips |= {"127.0.0.1", "::1"}
    return [{host.lower(), *resolved}, local_ips]


def _is_listening_at(member: Member, hosts: set[str], port: int) -> bool:
    host, member_port = _read_address_tag(member, "rpc_addr")
    return member_port == port and not hosts.isdisjoint({host.lower(), member["Addr"]})


def _format_addresses(members: Sequence[Member]) -> str:
    return ", ".join(f"{member['Name']} ({member['Tags'].get('rpc_addr', 'none')})" for member in members)
