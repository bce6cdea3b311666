"""`dkron cluster …`: the servers' own store, and what to do when machines are lost."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final

from dkronpy.cli import joining
from dkronpy.cli.agent_options import load_config
from dkronpy.cli.context import CommandError, Exit
from dkronpy.cli.members import remove_node
from dkronpy.cli.output import Column, Format, Listing, state_style
from dkronpy.cli.parser import add_command, add_group
from dkronpy.cli.terminal import show_relative

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.context import Context
    from dkronpy.cli.parser import Subcommands
    from dkronpy.client import StoreMember

_RECOVER: Final = """\
Run this on one surviving server's machine, as the server's user, while the server runs. It continues alone, and \
servers that come back or are new join it.
What the other servers have stored without this one is lost. Make sure that they are down: a majority that is only \
cut off goes on as well, and jobs run twice until they meet."""


def add_commands(commands: Subcommands) -> None:
    cluster = add_group(commands, "cluster", "add and remove servers, and recover from their loss")
    add_command(cluster, "status", show_store, "show the servers that keep the store, and how many of them may fail")
    joining.add_commands_to(cluster)
    remove = add_command(
        cluster,
        "remove",
        lambda context, arguments: remove_node(context, context.client, arguments.node),
        "remove a node that is gone for good",
        more="A new machine with the name of a dead server takes its place without this.",
        examples=["dkron cluster remove n3"],
    )
    remove.add_argument("node", metavar="NODE")
    recover = add_command(
        cluster,
        "recover",
        recover_cluster,
        "continue without the majority of the servers",
        more=_RECOVER,
        examples=["dkron cluster recover --data-dir /var/lib/dkron"],
    )
    recover.add_argument("--data-dir", metavar="DIR", help="the server's data directory (default: as for dkron agent)")
    recover.add_argument("--config", metavar="FILE", help="the server's configuration file, if it names that directory")
    recover.add_argument("--snapshot", metavar="FILE", type=Path, help="go back to this file of DATA-DIR/snapshots")
    recover.add_argument("--yes", action="store_true", help="do not ask")


def show_store(context: Context, _arguments: Namespace) -> Exit:
    def size(member: StoreMember) -> str:
        return "" if member["size"] is None else f"{member['size'] / (1 << 20):.1f} MB"

    listing = Listing(
        (
            Column("NODE", lambda member: member["node"], whole=True),
            Column("STORE", lambda member: member["state"], style=state_style),
            Column("ADDRESS", lambda member: member["url"].removeprefix("https://"), rank=4),
            Column("ETCD", lambda member: member["version"] or "", rank=2),
            Column("SIZE", size, rank=3),
            Column("SNAPSHOT", lambda member: show_relative(member["snapshot_at"], context.now), rank=5),
            Column("PROBLEM", lambda member: member["problem"], rank=1),
        ),
        ("node", "state", "url", "version", "size", "snapshot_at", "problem"),
    )
    store = context.client.store()
    tolerates = store["tolerates"]
    if context.output.form.structured:
        context.output.data(store)
    elif tolerates is None:
        outside = f"The store is outside, in {store['backend']}."
        single = "One server keeps the store, in SQLite. To add another: dkron cluster join-command"
        context.output.line(single if store["backend"] == "embedded" else outside)
    else:
        context.output.rows(store["members"], listing, "")
        if context.output.form is Format.PRETTY:
            context.output.line(
                "The store has no majority." if tolerates < 0 else f"Servers that may fail: {tolerates}"
            )
    return Exit.UNREACHABLE if tolerates is not None and tolerates < 0 else Exit.OK


def recover_cluster(context: Context, arguments: Namespace) -> Exit:
    from dkronpy.replication.control import ask_to_recover
    from dkronpy.replication.files import DataDirectory, ReplicationError

    if arguments.data_dir:
        data_dir = Path(arguments.data_dir)
    else:
        data_dir = load_config([f"--config={arguments.config}"] if arguments.config else []).settings.data_dir
    if arguments.snapshot is not None and not arguments.snapshot.is_file():
        raise CommandError(f"--snapshot: no such file: {arguments.snapshot}", Exit.USAGE)
    lost = "the other servers have stored without it" if arguments.snapshot is None else "is newer than the snapshot"
    if not arguments.yes:
        context.note(f"The server in {data_dir} will continue alone. What {lost} is lost.")
        context.confirm("Are the missing servers down, and not just cut off?")
    try:
        ask_to_recover(DataDirectory(data_dir), arguments.snapshot)
    except ReplicationError as error:
        raise CommandError(str(error)) from error
    context.output.done({"recovered": str(data_dir)}, "Recovered: this server leads alone now, until others join it.")
    return Exit.OK
