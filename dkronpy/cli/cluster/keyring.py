"""Implements `dkron keyring`, which rotates the key that encrypts traffic between nodes: install, use, then remove."""

import sys
from argparse import Namespace
from typing import TYPE_CHECKING, Final

from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser
from dkronpy.util.plain_text import pluralize

if TYPE_CHECKING:
    from dkronpy.client import KeyReport

_RESULT_PHRASES: Final = {"install": "installed on", "use": "in use on", "remove": "removed from"}
_LOCKOUT_HINT: Final = "locked out until you start it with the new key in --encrypt"
_UNREACHED_NODE_ADVICE: Final = {
    "list": f"After 'keyring remove', a node that does not use the new key is {_LOCKOUT_HINT}.",
    "install": "Repeat this command when all nodes run. After 'keyring use' and 'remove', a node that lacks the key is "
    f"{_LOCKOUT_HINT}.",
    "use": f"Repeat this command when all nodes run. After 'keyring remove', a node that has missed it is "
    f"{_LOCKOUT_HINT}.",
    "remove": f"A node that has also missed 'keyring use' is now {_LOCKOUT_HINT}.",
}


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("keyring", "rotate the cluster's encryption key without downtime")
    group.add_command("list", list_keys, "list the keys, and how many nodes have and use each")
    for operation, summary, details in (
        (
            "install",
            "install a key on all nodes",
            "Nodes can then decrypt with it, and keep encrypting with the one in use.",
        ),
        ("use", "make all nodes encrypt with a key", "The key must be installed on all nodes."),
        (
            "remove",
            "remove a key from all nodes",
            "The key must not be in use. A node that still uses it is locked out.",
        ),
    ):
        command = group.add_command(operation, change_keys, summary)
        command.details = (
            f"{details}\nExits with 1 if a running node failed; repeating the command is safe. "
            "It names the nodes that are down."
        )
        command.examples = [f"dkron keyring {operation} - < new.key"]
        command.set_defaults(operation=operation)
        command.add_argument("key", metavar="KEY", help="the key in base64; - reads it from standard input")


def list_keys(context: CommandContext, _arguments: Namespace) -> None:
    report = context.client.keys()
    keys = [
        {"key": key, "nodes": count, "primary": report["primary"].get(key, 0), "members": report["members"]}
        for key, count in report["keys"].items()
    ]
    listing = Listing(
        Column("KEY", "key", keep_whole=True),
        Column("NODES", lambda row: f"{row['nodes']}/{row['members']}"),
        Column("PRIMARY", lambda row: f"{row['primary']}/{row['members']}"),
        keys="key nodes primary members",
    )
    context.output.print_rows(keys, listing, "No keys.")
    if not report["complete"]:
        raise CommandError("some nodes did not report their keys", notes=_describe_failure(report, "list"))
    context.note_lines(_describe_unreached(report, "list"))


def change_keys(context: CommandContext, arguments: Namespace) -> None:
    operation = arguments.operation
    key = sys.stdin.readline().strip() if arguments.key == "-" else arguments.key
    is_unknown = operation == "remove" and key not in context.client.keys()["keys"]
    report = context.client.change_keys(operation, key)
    if not report["complete"]:
        message = f"the key is {_RESULT_PHRASES[operation]} only some nodes; run the command again"
        raise CommandError(message, notes=_describe_failure(report, operation))
    message = f"The key is {_RESULT_PHRASES[operation]} {pluralize(report['members'], 'node')}."
    context.output.print_result(report, "No running node had this key." if is_unknown else message)
    context.note_lines(_describe_unreached(report, operation))
    if nodes := report.get("still_accepting"):
        context.note(
            f"The etcd of {', '.join(nodes)} accepts the key until it has restarted. Repeat this command to check; if "
            "this lasts, see the warnings in 'dkron cluster status'."
        )


def _describe_failure(report: KeyReport, operation: str) -> tuple[str, ...]:
    errors = (f"{node}: {message}" for node, message in report["errors"].items())
    summary = f"{report['answered']} of {report['members']} nodes answered"
    return (summary, *errors, *_describe_unreached(report, operation))


def _describe_unreached(report: KeyReport, operation: str) -> tuple[str, ...]:
    """Return lines that name the nodes that didn't answer, and the consequences."""
    names = report.get("unreached")
    return (f"Not reached: {', '.join(names)}.", _UNREACHED_NODE_ADVICE[operation]) if names else ()
