"""Implements `dkron cluster`, which manages the servers that replicate the store (jobs and scheduler state) with an
embedded etcd, and recovers the store when it has lost its quorum."""

from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Final

from dkronpy.cli.cluster import joining
from dkronpy.cli.cluster.members import remove_node
from dkronpy.client import Refused
from dkronpy.console.agent_options import load_config
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import Column, Listing, OutputFormat, sanitize, state_style
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import format_relative, format_time

if TYPE_CHECKING:
    from dkronpy.client import ClusterStore, StoreMember
    from dkronpy.cluster.replication.control_socket import RecoveryPlan

_RECOVER_DETAILS: Final = """\
Run this on one surviving server's machine, as the server's user, while the server runs. That server continues alone, \
and returning or new servers join it.
The command first says what may be lost and which runs may be repeated. It refuses while other servers respond, or if \
one of them has newer data. Make sure that the others are down. If they are only partitioned and still have quorum, \
jobs run twice until the partition heals (split brain)."""


def add_commands(commands: CommandParser) -> None:
    cluster = commands.add_group("cluster", "add and remove servers, and recover from their loss")
    cluster.add_command("status", show_store, "show the embedded store's members and how many may fail")
    joining.add_commands_to(cluster)

    def remove_named_node(context: CommandContext, arguments: Namespace) -> None:
        remove_node(context, context.client, arguments.node)

    remove = cluster.add_command("remove", remove_named_node, "remove a dead node")
    remove.details = (
        "You don't need this if a new server replaces the dead one under the same name. An agent that dials out "
        "loses its key, but its fleet's join token goes on working. Any other node keeps the cluster's key, "
        "and can join again until you change that key."
    )
    remove.examples = ["dkron cluster remove n3"]
    remove.add_argument("node", metavar="NODE")
    recover = cluster.add_command("recover", recover_cluster, "recover from a loss of quorum")
    recover.details = _RECOVER_DETAILS
    recover.examples = ["dkron cluster recover --data-dir /var/lib/dkron"]
    recover.add_argument("--data-dir", metavar="DIR", help="the server's data directory (default: as for dkron agent)")
    recover.add_argument("--config", metavar="FILE", help="the server's configuration file, if it names that directory")
    recover.add_argument("--snapshot", metavar="FILE", type=Path, help="restore this file from DATA-DIR/snapshots")
    add_flag(recover, "--paused", "start no run until dkron unpause, and skip overdue runs")
    add_flag(recover, "--force", "recover even if other servers respond or have newer data")
    add_flag(recover, "--yes", "skip the confirmation")


def show_store(context: CommandContext, _arguments: Namespace) -> ExitCode:
    """List the store's members. Without a quorum, show how recent their data is, to help choose one for recovery."""

    def format_size(member: StoreMember) -> str:
        return "" if member["size"] is None else f"{member['size'] / (1 << 20):.1f} MB"

    store = context.client.store()
    # This many more servers may fail. It is negative without a quorum, and None without an embedded etcd.
    spare_servers = store["tolerates"]
    details = (
        Column("ETCD", lambda member: member["version"] or "", drop_rank=2),
        Column("SIZE", format_size, drop_rank=3),
    )
    freshness = (
        Column("REVISION", lambda member: str(member.get("revision") or ""), keep_whole=True),
        Column("LAST DECISION", lambda member: format_relative(member.get("decided_until"), context.now), drop_rank=1),
    )
    listing = Listing(
        Column("NODE", "node", keep_whole=True),
        Column("STORE", "state", style=state_style),
        Column("ADDRESS", lambda member: member["url"].removeprefix("https://"), drop_rank=4),
        *(freshness if (spare_servers or 0) < 0 else details),
        Column("SNAPSHOT", lambda member: format_relative(member["snapshot_at"], context.now), drop_rank=5),
        Column("PROBLEM", "problem", drop_rank=1),
        keys="node state url version size snapshot_at problem",
    )
    if context.output.format.is_structured:
        context.output.print_data(store)
    elif spare_servers is None:
        outside = f"The store is external, in {store['backend']}."
        single = "One server keeps the store, in SQLite. To add another: dkron cluster join-command"
        context.output.print_line(single if store["backend"] == "embedded" else outside)
    else:
        context.output.print_rows(store["members"], listing, "")
        if _lacks_quorum(store):
            context.remark("The store has no quorum.")
        elif spare_servers < 0:
            context.remark("The store still works, but too few of its servers answer: start the others again.")
        elif context.output.format is OutputFormat.PRETTY:
            context.output.print_line(f"Servers that may fail: {spare_servers}")
        for member in store["members"]:  # the table may have shortened the problems
            if member["problem"] and member["problem"] != "does not answer":
                context.remark(f"{member['node']}: {member['problem']}")
    return ExitCode.UNREACHABLE if spare_servers is not None and spare_servers < 0 else ExitCode.OK


def warn_if_quorum_lost(context: CommandContext) -> None:
    """If the store has no quorum, print which servers answer, and how recent their data is."""
    try:
        store = context.client.store()
    except Refused:  # the server is starting, or the user lacks permission; this hint must not fail the command
        return
    if not _lacks_quorum(store):
        return
    context.output.flush()
    context.note("The store has no quorum. Its members:")
    for member in store["members"]:
        revision = member.get("revision")
        state = member["problem"] if revision is None else _describe_revision(revision, member.get("decided_until"))
        context.note(sanitize(f"  {member['node']}: {state}"))


def _lacks_quorum(store: ClusterStore) -> bool:
    """The etcd of a crashed server goes on voting, so the store can work although most of its servers are down."""
    works = any(member["state"] in ("leader", "follower") for member in store["members"])
    return (store["tolerates"] or 0) < 0 and not works


def _describe_revision(revision: int, decided: str | None) -> str:
    return f"revision {revision}" + (f", decisions up to {format_time(decided)}" if decided else "")


def recover_cluster(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.cluster.replication.control_socket import RecoveryRequest, request_recovery
    from dkronpy.cluster.replication.data_directory import DataDirectory, ReplicationError

    if arguments.data_dir:
        data_dir = Path(arguments.data_dir)
    else:
        data_dir = load_config([f"--config={arguments.config}"] if arguments.config else []).settings.data_dir
    if arguments.snapshot is not None and not arguments.snapshot.is_file():
        raise UsageError(f"--snapshot: no such file: {arguments.snapshot}")
    file = None if arguments.snapshot is None else str(arguments.snapshot.absolute())

    def send_request(*, dry_run: bool) -> RecoveryPlan:
        request = RecoveryRequest(dry_run, file, arguments.paused, arguments.force)
        try:
            return request_recovery(DataDirectory(data_dir), request)
        except ReplicationError as error:
            raise CommandError(str(error)) from error

    plan = send_request(dry_run=not arguments.yes)
    context.note_lines(_describe_recovery(plan, file, paused=arguments.paused))
    if not arguments.yes:
        context.confirm("Are the missing servers down, and not just cut off?")
        send_request(dry_run=False)
    message = "Recovered: this server leads alone now, until others join it."
    if arguments.paused:
        message += "\nScheduling and notifications are paused. To resume them: dkron unpause"
    context.output.print_result({"recovered": str(data_dir), "paused": arguments.paused}, message)


def _describe_recovery(plan: RecoveryPlan, snapshot: str | None, *, paused: bool) -> Iterator[str]:
    """Yield lines that say which server has the newest data, what may be lost, and which runs may be repeated."""
    from dkronpy.core.values.times import format_rfc3339

    for server in plan.servers:
        if (progress := server.progress) is None:
            yield f"{server.name}: no data can be reached"
        else:
            decided = format_rfc3339(progress.decided) if progress.decided else None
            yield f"{server.name}: {_describe_revision(progress.revision, decided)}"
    revisions = {server.name: server.progress.revision for server in plan.servers if server.progress is not None}
    if snapshot is None and revisions and revisions.get(plan.name) == max(revisions.values()):
        yield f"Of the servers that answer, {plan.name} has the newest data."
    source = "its own data" if snapshot is None else f"the snapshot {snapshot}"
    decided = f", which has the decisions up to {format_time(format_rfc3339(plan.decided))}" if plan.decided else ""
    yield f"{plan.name} continues alone with {source}{decided}."
    lost = "What the other servers have stored without it" if snapshot is None else "What is newer than the snapshot"
    yield f"{lost} is lost: changes of jobs and settings, and results."
    if not plan.fires:
        yield "No fire since then is within its catch-up window, so none runs again."
        return
    more = f" and {plan.jobs - len(plan.named)} more" if plan.jobs > len(plan.named) else ""
    outcome = "--paused skips them" if paused else "They start now, even if they have run; --paused would skip them"
    yield f"Fires since then within their catch-up window: {plan.fires}, of {', '.join(plan.named)}{more}. {outcome}."
