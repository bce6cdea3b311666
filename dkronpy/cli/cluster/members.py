"""What the commands about nodes share: finding one by its name or its RPC address, reaching it, and removing it."""

from __future__ import annotations

import argparse
import socket
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.cluster.node_impact import impact_notes
from dkronpy.client import DEFAULT_URL, Unreachable
from dkronpy.util.net.hosts import join_host_port, split_host_port

if TYPE_CHECKING:
    from collections.abc import Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.client import Client, Member
    from dkronpy.cluster.config.addresses import Address

ADDRESS_TAG, SCHEME_TAG = "http_addr", "http_scheme"
"""The tags with the address of a server's API, and with `https` if it has TLS."""


def is_server(member: Member) -> bool:
    return member["Tags"].get("dkron_server") == "true"


def limits_of(member: Member) -> str:
    """Return what a node is reserved for, in the words of its settings; "" if it has no limits."""
    limits = member.get("limits")
    if not limits:
        return ""
    lists = {"allow-su": limits["users"], "allow-executors": limits["executors"]}
    words = [f"{setting}: {', '.join(names) or 'none'}" for setting, names in lists.items() if names is not None]
    if (commands := limits["commands"]) is not None:
        words.append(f"allow-commands: {commands or 'none'}")
    return "; ".join(words)


def named(members: Sequence[Member], name: str) -> Member:
    """Return the member with this name. Raises CommandError."""
    for member in members:
        if member["Name"] == name:
            return member
    known = ", ".join(member["Name"] for member in members)
    raise CommandError(f"no member {name}; the members are: {known}", Exit.NOT_FOUND)


def client_of(context: Context, known: Client, server: Member) -> Client:
    """Return a client of a server, at the address in its tags. `known` is the client that listed it: a token that was
    sent over TLS is not sent without it. Raises CommandError if another server answers there."""
    name, tags = server["Name"], server["Tags"]
    host, port = _tagged(server, ADDRESS_TAG)
    if not host:
        raise CommandError(f"{name} does not advertise the address of its API: pass it with --api")
    scheme = "https" if tags.get(SCHEME_TAG) == "https" else urlsplit(known.url).scheme
    host = server["Addr"] if host in ("0.0.0.0", "::") else host
    client = context.client_for(f"{scheme}://{join_host_port(host, port)}")
    if (answering := client.index()["agent"]["name"]) != name:
        raise CommandError(
            f"{client.url}, the address of {name}, belongs to {answering}; pass the right address with --api"
        )
    return client


def remove_node(context: Context, client: Client, name: str) -> Exit:
    with impact_notes(context, client, name, for_good=True):
        client.remove_node(name)
        context.output.done({"removed": name}, f"Removed {name} from the cluster.")
    return Exit.OK


def _tagged(member: Member, tag: str) -> tuple[str, int]:
    """Return the host and the port in a tag; an empty host if it has none."""
    try:
        return split_host_port(member["Tags"].get(tag, ""))
    except ValueError:
        return "", 0


# ---- --rpc-addr. Dkron's commands connect to that port. Here it only names a node, and the API does the work, so that
# tokens and roles apply.


def add_rpc_addr(command: argparse._ActionsContainer, about: str) -> None:
    """Add the option without a default, so that it can stand before or after a subcommand."""
    command.add_argument("--rpc-addr", metavar="HOST:PORT", type=_address, default=argparse.SUPPRESS, help=about)


def _address(text: str) -> Address:
    from dkronpy.cluster.config.addresses import parse_address  # slow to load
    from dkronpy.cluster.config.settings import RPC_PORT

    try:
        return parse_address(text, RPC_PORT)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def listening_at(context: Context, address: Address) -> tuple[Client, Member]:
    """Return a client of the cluster, and the member with this RPC address. Raises CommandError."""
    client, members = _cluster(context, address)
    for hosts in _meanings(address.host):
        matches = [member for member in members if _listens(member, hosts, address.port)]
        matches = [member for member in matches if member["statusText"] == "alive"] or matches  # addresses are reused
        if len(matches) == 1:
            return client, matches[0]
        if matches:
            raise CommandError(f"--rpc-addr {address} fits several members: {_addresses(matches)}")
    raise CommandError(
        f"no member has the RPC address {address}; {client.url} knows: {_addresses(members)}", Exit.NOT_FOUND
    )


def _cluster(context: Context, address: Address) -> tuple[Client, list[Member]]:
    """Return a client and its members. Dkron's scripts have no --api, so if this machine has no server, ask the host of
    the address. A token is never sent to such a guess."""
    try:
        return context.client, context.client.members()
    except Unreachable:
        if context.url != DEFAULT_URL or context.token or address.unspecified:
            raise
    client = context.client_for(f"http://{join_host_port(address.host, urlsplit(DEFAULT_URL).port)}")
    return client, client.members()


def _meanings(host: str) -> list[set[str]]:
    """Return the hosts that a node may advertise if it is reached at this one, the best match first."""
    from dkronpy.cluster.config.addresses import Address, interface_addresses, ipv6_addresses

    try:
        resolved = {str(entry[4][0]) for entry in socket.getaddrinfo(host, None)}
    except (OSError, UnicodeError):
        return [{host.lower()}]  # only the nodes may be able to resolve it
    addresses = [Address(ip, 0) for ip in resolved]
    here = any(address.loopback or address.unspecified for address in addresses)
    machine = [*interface_addresses().values(), *ipv6_addresses().values()] if here else []
    own = {ip for ip in machine if not Address(ip, 0).loopback}
    if any(address.unspecified for address in addresses):
        own |= {"127.0.0.1", "::1"}
    return [{host.lower(), *resolved}, own]


def _listens(member: Member, hosts: set[str], port: int) -> bool:
    host, its_port = _tagged(member, "rpc_addr")
    return its_port == port and not hosts.isdisjoint({host.lower(), member["Addr"]})


def _addresses(members: Sequence[Member]) -> str:
    return ", ".join(f"{member['Name']} ({member['Tags'].get('rpc_addr', 'none')})" for member in members)
