"""Implements `dkron status`, `members`, `raft`, `leave`, `pause` and `unpause`, which operate the whole cluster."""

import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.cluster.members import (
    add_rpc_addr_option,
    can_connect_to,
    connect_to_server,
    describe_absence,
    describe_address,
    describe_limits,
    describe_member_role,
    describe_tags,
    find_member,
    find_member_by_rpc_address,
    is_server,
    remove_node,
)
from dkronpy.cli.cluster.node_impact import report_node_impact
from dkronpy.cli.cluster.servers import warn_if_quorum_lost
from dkronpy.client import DEFAULT_URL, Refused, Unavailable, Unreachable, Untrusted
from dkronpy.console.context import CommandContext, CommandError, ExitCode, as_usage_error
from dkronpy.console.output import Column, Detail, Listing, state_style
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import format_time
from dkronpy.features.alerts.commands.silences import describe_silences
from dkronpy.util.plain_text import pluralize

if TYPE_CHECKING:
    from dkronpy.client import Pause, Silence
    from dkronpy.cluster.node.local_status import LocalStatus

_ELECTION_WAIT_SECONDS: Final = 10.0
"""`status` waits this long for a leader, because an election takes a moment after a start or a failover."""
_STARTUP_WAIT_SECONDS: Final = 60.0
_MAX_LISTED_SKIPPED_JOBS: Final = 20
"""`unpause` exceeds this limit only to list all jobs that are urgent or will never be due again."""


def add_commands(commands: CommandParser) -> None:
    status = commands.add_command(
        "status", show_status, "show the leader, the server's health, alarms, pauses, silences and flapping jobs"
    )
    status.details = (
        "Exits with 1 if the server is not healthy or, without --wait, while agents that dial out are locked out. "
        "Exits with 4 if there is no leader."
    )
    status.examples = ["dkron status --api http://10.0.0.1:8080", "dkron status --wait && dkron apply jobs.yml"]
    add_flag(status, "--wait", "wait up to a minute for a server that is still starting")
    add_flag(status, "--local", "show whether this machine's node has joined and can be reached; needs no server")
    commands.add_command("members", list_members, "list the nodes of the cluster")
    raft = commands.add_group("raft", "show and remove the servers that elect the leader")
    peers = raft.add_command(
        "list-peers", list_peers, "list the servers that elect the leader, as seen by the server of --api"
    )
    peers.details = "With --rpc-addr, shows that server's view, with the same columns as Dkron."
    remove = raft.add_command("remove-peer", remove_peer, "remove a dead server permanently, like dkron cluster remove")
    remove.examples = ["dkron raft remove-peer --peer-id n3"]
    remove.add_argument("--peer-id", metavar="NAME", required=True, help="the server's node name")
    for command in (raft, peers, remove):
        add_rpc_addr_option(command, "a server of the cluster, by its RPC address")
    leave = commands.add_command("leave", leave_cluster, "make a node leave the cluster and stop")
    leave.details = (
        "The node's runs continue until they end. Even with --rpc-addr (default port: 6868), the request goes to a "
        "server's API. Without a local server, an API address or a token, that is port 8080 of the same host."
    )
    leave.examples = ["dkron leave", "dkron leave --node n2", "dkron leave --rpc-addr 10.0.0.2:6868"]
    target = leave.add_mutually_exclusive_group()
    target.add_argument("--node", metavar="NAME", help="the node to stop (default: the server of --api)")
    add_rpc_addr_option(target, "the node to stop, by its RPC address")
    pause = commands.add_command("pause", pause_scheduling, "pause all scheduling in the cluster")
    pause.details = "Runs in flight continue. Runs that are due during the pause are recorded as skipped."
    pause.examples = ["dkron pause 'moving the database'"]
    pause.add_argument("reason", metavar="REASON", nargs="?", default="")
    commands.add_command("unpause", unpause_scheduling, "resume scheduling")


def show_status(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.core.model.faults import LOCKED_OUT_ALARM  # slow to load

    if arguments.local:
        return _show_local_nodes(context, wait=arguments.wait)
    try:
        healthy, health = _wait_for_health(context, starting=arguments.wait)
    except Unreachable as error:
        from dkronpy.cluster.node.local_status import read_local_nodes  # slow to load

        for node in read_local_nodes() if context.url == DEFAULT_URL else ():
            for line in _describe_local_node(node):
                error.add_note(line)
        raise
    pause = context.client.paused()
    leader = health.get("leader_name")
    issues: list[str] = health.get("issues", [])
    alarms, warnings = _fetch_alarms_and_warnings(context, health)
    silences, flapping = _fetch_silences_and_flapping(context)
    drained = _fetch_drained_nodes(context)
    code = ExitCode.OK if healthy else ExitCode.FAILED
    # `/health` can't say this, because a load balancer would take out every server.
    if LOCKED_OUT_ALARM in health.get("alarms", ()):
        healthy = False
        issues.append("agents that dial out can't get runs")
        code = code if arguments.wait else ExitCode.FAILED
    if not healthy:
        verdict = Detail("Health", f"unhealthy: {'; '.join(issues)}", "red")
    elif alarms or warnings:
        verdict = Detail("Health", "needs attention, although this server works", "yellow")
    else:
        verdict = Detail("Health", "healthy", "green")
    context.output.print_details(
        {
            "server": context.client.url,
            "healthy": healthy,
            "issues": issues,
            "leader": leader,
            "pause": pause,
            "warnings": warnings,
            "alarms": alarms,
            "silences": silences,
            "flapping": flapping,
            "drained": drained,
        },
        Detail("Server", context.client.url),
        verdict,
        Detail("Alarms", "\n".join(alarms), "red"),
        Detail("Warnings", "\n".join(warnings), "yellow"),
        Detail("Leader", leader or "none", "" if leader else "red"),
        Detail("Scheduling", _describe_pause(pause) if pause["paused"] else "on", "yellow" if pause["paused"] else ""),
        Detail("Drained", ", ".join(drained), "yellow"),
        Detail("Flapping", ", ".join(flapping), "yellow"),
        *describe_silences(silences, context.now),
    )
    return code if leader else ExitCode.UNREACHABLE


def _show_local_nodes(context: CommandContext, *, wait: bool) -> ExitCode:
    from msgspec.structs import asdict

    from dkronpy.cluster.node.local_status import read_local_nodes  # slow to load

    deadline = time.monotonic() + (_STARTUP_WAIT_SECONDS if wait else 0)
    while True:
        nodes = read_local_nodes()
        is_healthy = all(node.is_healthy for node in nodes)
        if (nodes and is_healthy) or time.monotonic() >= deadline:
            break
        time.sleep(0.2)
    if not nodes:
        raise CommandError("no node answers on this machine: start it, or read its log", ExitCode.UNREACHABLE)
    text = "\n".join(line for node in nodes for line in _describe_local_node(node))
    context.output.print_result({"healthy": is_healthy, "nodes": [*map(asdict, nodes)]}, text)
    return ExitCode.OK if is_healthy else ExitCode.FAILED


def _describe_local_node(node: LocalStatus) -> list[str]:
    state = "has joined, and can be reached." if node.is_healthy else "is unhealthy:"
    title = f"This machine's {'server' if node.server else 'agent'} {node.node} {state}"
    return [title, *(f"  {text}" for text in (*node.closed, *node.issues, *node.warnings, node.enforcement) if text)]


def _describe_pause(pause: Pause) -> str:
    return ": ".join(filter(None, (f"paused since {format_time(pause.get('since'))}", pause.get("reason"))))


def _wait_for_health(context: CommandContext, *, starting: bool) -> tuple[bool, dict[str, Any]]:
    """Return whether the server is healthy, and its health report. Wait for a leader to be elected. With `starting`,
    also wait for the server to answer and become healthy."""
    deadline = time.monotonic() + (_STARTUP_WAIT_SECONDS if starting else _ELECTION_WAIT_SECONDS)
    while True:
        timed_out = time.monotonic() > deadline
        try:
            healthy, health = context.client.health()
            if timed_out or (health.get("leader_name", "hidden") if healthy else not starting):
                return healthy, health
        except Unreachable as error:
            if timed_out or not starting or isinstance(error, Untrusted):
                raise
        time.sleep(0.1)


def _fetch_alarms_and_warnings(context: CommandContext, health: dict[str, Any]) -> tuple[list[str], list[str]]:
    """Return the full texts of the alarms and warnings. The health report leaves out job names, so ask for the
    overview. If that fails, as it does without the history database, use the health report's texts."""
    alarms = health.get("alarms", [])
    warnings = health.get("warnings", [])
    if alarms or warnings:
        with suppress(Refused):
            overview = context.client.overview()
            return [alarm["text"] for alarm in overview.get("alarms", [])], overview.get("warnings", warnings)
    return alarms, warnings


def _fetch_silences_and_flapping(context: CommandContext) -> tuple[list[Silence], list[str]]:
    """Return the silences, and the jobs that keep failing and recovering."""
    silences = context.client.silences()
    return silences, [job["name"] for job in context.client.jobs({"flapping": "true"}) if job.get("flapping")]


def _fetch_drained_nodes(context: CommandContext) -> list[str]:
    """Return the live nodes that are drained. A forgotten drain stops jobs although the cluster is healthy."""
    try:
        members = context.client.members()
    except Refused:  # The rest of the status then says what is wrong with the server.
        return []
    return [member["Name"] for member in members if member.get("drained") and member["statusText"] == "alive"]


def list_members(context: CommandContext, _arguments: Namespace) -> None:
    try:
        members = context.client.members()
    except Unavailable:
        warn_if_quorum_lost(context)
        raise
    leader = context.client.health()[1].get("leader_name")
    listing = Listing(
        Column("NAME", "Name", keep_whole=True),
        Column("ADDRESS", describe_address, drop_rank=2),
        Column("STATUS", "statusText", style=state_style),
        *([Column("AWAY SINCE", describe_absence, drop_rank=3)] if any(map(describe_absence, members)) else []),
        Column("ROLE", lambda member: describe_member_role(member, leader), drop_rank=1),
        Column("VERSION", lambda member: member["Tags"].get("dkron_version", ""), drop_rank=4),
        Column("TAGS", describe_tags, drop_rank=1, min_width=30),
        Column("LIMITS", describe_limits, drop_rank=5, min_width=30),
        keys="Name Addr Port statusText Tags",
    )
    context.output.print_rows(members, listing, "No members.")
    if leader is None:
        warn_if_quorum_lost(context)


def list_peers(context: CommandContext, arguments: Namespace) -> None:
    if "rpc_addr" in arguments:
        client, member = find_member_by_rpc_address(context, arguments.rpc_addr)
        if not is_server(member):
            raise CommandError(f"--rpc-addr {arguments.rpc_addr} is {member['Name']}, which is not a server")
        server = connect_to_server(context, client, member) if can_connect_to(context, member) else client
        peers = [{**peer, "id": peer["node"], "voter": "true"} for peer in server.peers()]
        fields = ("node", "id", "address", "state", "voter")  # scripts for Dkron read columns by position
    else:
        peers = context.client.peers()
        fields = ("node", "address", "state")
    columns = {
        "node": Column("NODE", "node", keep_whole=True),
        "id": Column("ID", "id", drop_rank=2),
        "address": Column("ADDRESS", "address", drop_rank=1),
        "state": Column("STATE", "state", style=state_style),
        "voter": Column("VOTER", "voter", drop_rank=3),
    }
    listing = Listing(*(columns[field] for field in fields), keys=" ".join(fields))
    context.output.print_rows(peers, listing, "No servers.")


def remove_peer(context: CommandContext, arguments: Namespace) -> None:
    client = find_member_by_rpc_address(context, arguments.rpc_addr)[0] if "rpc_addr" in arguments else context.client
    remove_node(context, client, arguments.peer_id)


def leave_cluster(context: CommandContext, arguments: Namespace) -> None:
    client = context.client
    member = None
    if "rpc_addr" in arguments:
        client, member = find_member_by_rpc_address(context, arguments.rpc_addr)
    elif arguments.node:
        member = find_member(client.members(), arguments.node)
    node = client.index()["agent"]["name"] if member is None else member["Name"]
    with report_node_impact(context, client, node, permanent=True):
        if member is None:
            with as_usage_error():
                client.leave()
        elif is_server(member) and can_connect_to(context, member):
            connect_to_server(context, client, member).leave()  # asking the server itself works with every release
        else:
            client.leave(node)
        name = client.url if member is None else node
        context.output.print_result({"left": name}, f"{name} is leaving the cluster.")


def pause_scheduling(context: CommandContext, arguments: Namespace) -> None:
    before = context.client.paused()
    pause = context.client.pause(arguments.reason)
    state = f"has already been {_describe_pause(pause)}" if before["paused"] else "is paused"
    lines = [f"Scheduling {state}. To resume: dkron unpause"]
    if len(arguments.reason.split()) == 1:  # The user may have meant it as a job's name.
        lines.append("The pause applies to all jobs. For a single one: dkron job disable JOB")
    if urgent := pause.get("urgent_jobs"):
        lines.append(f"{pluralize(urgent, 'urgent job')} will report skipped fires unless silenced.")
        lines.append("To silence all jobs: dkron job silence '*' --for 1h")
    context.output.print_result(pause, "\n".join(lines))


def unpause_scheduling(context: CommandContext, _arguments: Namespace) -> None:
    before = context.client.paused()
    pause = context.client.unpause()
    state = "Scheduling has resumed." if before["paused"] else "Scheduling was not paused."
    context.output.print_result(pause, "\n".join([state, *_describe_skipped_jobs(pause)]))


def _describe_skipped_jobs(pause: Pause) -> Iterator[str]:
    """Yield lines about the jobs that would have run during the pause."""
    if not (total := pause.get("skipped_jobs")):
        return
    jobs = pause.get("skipped", [])
    shown = jobs[: max(_MAX_LISTED_SKIPPED_JOBS, sum(job["urgent"] or job["last"] for job in jobs))]
    yield f"The pause has skipped runs of {pluralize(total, 'job')}. They are not caught up:"
    for job in shown:
        marks = (", urgent" if job["urgent"] else "") + (", never runs again" if job["last"] else "")
        yield f"  {job['job']}: due {format_time(job['due'])}{marks}"
    if total > len(shown):
        yield f"  and {total - len(shown)} more: dkron execution list --status skipped"
    yield "To make up for one run: dkron job rerun JOB. For several: dkron job backfill JOB --from TIME"
