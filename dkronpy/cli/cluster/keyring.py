"""`dkron keyring …`: change the cluster's key without downtime."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Listing
from dkronpy.cli.base.parser import add_command, add_group

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import KeyReport

_DONE: Final = {"install": "installed on", "use": "in use on", "remove": "removed from"}
_WAY_BACK: Final = "locked out until you start it with the new key in --encrypt"
_IF_UNREACHED: Final = {
    "list": f"After 'keyring remove', a node that does not use the new key is {_WAY_BACK}.",
    "install": "Repeat this command when all nodes run. After 'keyring use' and 'remove', a node that lacks the key is "
    f"{_WAY_BACK}.",
    "use": f"Repeat this command when all nodes run. After 'keyring remove', a node that has missed it is {_WAY_BACK}.",
    "remove": f"A node that has also missed 'keyring use' is now {_WAY_BACK}.",
}


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "keyring", "change the cluster's key without downtime")
    add_command(group, "list", list_keys, "list the keys, and how many nodes have and use each")
    for operation, about, more in (
        (
            "install",
            "install a key on all nodes",
            "Nodes can then decrypt with it, and keep encrypting with the one in use.",
        ),
        ("use", "make all nodes encrypt with a key", "It must be installed on all nodes."),
        ("remove", "remove a key from all nodes", "It must not be in use. A node that still uses it is locked out."),
    ):
        command = add_command(
            group,
            operation,
            change_keys,
            about,
            more=f"{more}\nExits with 1 if a running node failed; repeating the command is safe. "
            "It names the nodes that are down.",
            examples=[f"dkron keyring {operation} - < new.key"],
        )
        command.set_defaults(operation=operation)
        command.add_argument("key", metavar="KEY", help="the key in base64; - reads it from standard input")


def list_keys(context: Context, _arguments: Namespace) -> Exit:
    report = context.client.keys()
    keys = [
        {"key": key, "nodes": count, "primary": report["primary"].get(key, 0), "members": report["members"]}
        for key, count in report["keys"].items()
    ]
    listing = Listing(
        (
            Column("KEY", lambda held: held["key"], whole=True),
            Column("NODES", lambda held: f"{held['nodes']}/{held['members']}"),
            Column("PRIMARY", lambda held: f"{held['primary']}/{held['members']}"),
        ),
        ("key", "nodes", "primary", "members"),
    )
    context.output.rows(keys, listing, "No keys.")
    if not report["complete"]:
        raise CommandError("some nodes did not report their keys", notes=_notes(report, "list"))
    _warn_of_unreached(context, report, "list")
    return Exit.OK


def change_keys(context: Context, arguments: Namespace) -> Exit:
    operation = arguments.operation
    key = sys.stdin.readline().strip() if arguments.key == "-" else arguments.key
    report = context.client.change_keys(operation, key)
    if not report["complete"]:
        raise CommandError(
            f"the key is {_DONE[operation]} only some nodes; run the command again", notes=_notes(report, operation)
        )
    context.output.done(report, f"The key is {_DONE[operation]} {report['members']} nodes.")
    _warn_of_unreached(context, report, operation)
    if late := report.get("still_accepting"):
        context.note(
            f"The etcd of {', '.join(late)} accepts the key until it has restarted. Repeat this command to check; if "
            "this lasts, see the warnings in 'dkron cluster status'."
        )
    return Exit.OK


def _notes(report: KeyReport, operation: str) -> tuple[str, ...]:
    errors = (f"{node}: {message}" for node, message in report["errors"].items())
    return (f"{report['answered']} of {report['members']} nodes answered", *errors, *_unreached(report, operation))


def _warn_of_unreached(context: Context, report: KeyReport, operation: str) -> None:
    for line in _unreached(report, operation):
        context.note(line)


def _unreached(report: KeyReport, operation: str) -> tuple[str, ...]:
    """Name the nodes that have not answered, and say what follows for them. Servers of 0.3.0 don't name them."""
    names = report.get("unreached")
    return (f"Not reached: {', '.join(names)}.", _IF_UNREACHED[operation]) if names else ()
