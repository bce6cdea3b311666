"""Implements `dkron cluster join-command` and `dkron cluster untagged`, which help to add nodes to a cluster.

Before a second node joins, the user must decide about jobs without tags, which were made for one node."""

import json
import re
import shlex
import shutil
import sys
from argparse import BooleanOptionalAction, Namespace
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote

from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_flag, add_pairs
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Client, CommandLine, JoinCommand, Untagged, UntaggedChoice

_UNTAGGED_CHOICES: Final = ("one", "stay", "all")
_CHOICE_EXPLANATIONS: Final = (
    "`one` runs each job on a single server, by adding the tag dkron_server=true:1.",
    "`stay` keeps each job on the first node, by adding the tag node=NAME.",
    "`all` lets each job use the new nodes too: any one of them, or every one if it has every_node.",
)
_MAX_LISTED_JOBS: Final = 20


def add_commands_to(cluster: CommandParser) -> None:
    join = cluster.add_command("join-command", print_join_command, "print the command that adds a node")
    join.details = (
        "Run the printed command on the new machine. It contains a join token or the cluster's key, so keep it "
        "secret. Anything else that the new node needs is listed on standard error.\n"
        "An agent only dials out, and gets a key of its own. Its token fixes its tags, and with --node its name.\n"
        "Without --node, a join token works for any number of machines, until it expires or you revoke it with "
        "`dkron token revoke`. On shared machines, pass it in DKRON_JOIN_TOKEN.\n"
        "If the cluster only listens on loopback, the command starts a node on the same machine.\n"
        "If the cluster has one node, and jobs without tags that could move to the new one, you are asked where they "
        "should run; without a terminal, --untagged is required."
    )
    join.examples = [
        "dkron cluster join-command",
        "dkron cluster join-command --agent --untagged one",
        "dkron cluster join-command --agent --node shop-7 --tag role=shop --url https://cron.example.com",
    ]
    add_flag(join, "--agent", "add a node that only runs jobs, instead of a server")
    join.add_argument("--node", default="", metavar="NAME", help="the agent's name (default: its unused host name)")
    add_pairs(join, "--tag", "a tag of the agent", "NAME=VALUE")
    join.add_argument("--url", default="", help="where the agent reaches a server (default: public-url, or RPC ports)")
    add_flag(join, "--gossip", "give the agent the cluster's key and let it gossip, instead of dialling out")
    add_flag(join, "--own", "let a standby have agents of its own, instead of those of the other cluster")
    join.add_argument(
        "--service",
        action=BooleanOptionalAction,
        help="print `dkron service install` instead of `dkron agent` (default: the way the server was set up)",
    )
    join.add_argument(
        "--ttl", default="", metavar="DURATION", help="the token's lifetime, up to 7d (default: 1h); implies --service"
    )
    join.add_argument(
        "--untagged", choices=_UNTAGGED_CHOICES, help="where jobs without tags run, as in dkron cluster untagged"
    )
    untagged = cluster.add_command(
        "untagged", choose_for_untagged, "choose where jobs without tags run when a cluster of one node grows"
    )
    untagged.details = "\n".join(
        ("Without a choice, lists these jobs. Each choice clears the alarm `untagged`.", *_CHOICE_EXPLANATIONS)
    )
    untagged.examples = [
        "dkron cluster untagged one",
        "dkron cluster untagged stay backup && dkron cluster untagged one",
    ]
    untagged.add_argument("choice", metavar="one|stay|all", nargs="?", choices=_UNTAGGED_CHOICES)
    untagged.add_argument("jobs", metavar="JOB", nargs="*", default=[], help="with one or stay: change only these jobs")


# ---- The command line that starts a new node.


def print_join_command(context: CommandContext, arguments: Namespace) -> None:
    if arguments.ttl and arguments.service is False and (arguments.gossip or not arguments.agent):
        raise UsageError("the line of --no-service has the cluster's key, which does not expire: leave out --ttl")
    service = True if arguments.ttl and arguments.service is None else arguments.service
    dials_out = arguments.agent and not arguments.gossip
    choice = arguments.untagged or _ask_for_choice(context, context.client.untagged(), dials_out=dials_out)
    join = context.client.create_join_command(
        agent=arguments.agent,
        service=service,
        ttl=arguments.ttl,
        gossip=arguments.gossip,
        node=arguments.node,
        tags=dict(arguments.tag),
        url=arguments.url,
        own=arguments.own,
    )
    if choice:  # only now, so that no job changes if there is no line
        context.note_lines([*_describe_outcome(choice, _apply_choice(context, choice)), ""])
    # Fall back to `python -m` if `dkron` is not in PATH. That can only be checked for this machine.
    program = ["dkron"] if shutil.which("dkron") or not join["same_machine"] else [sys.executable, "-m", "dkronpy"]
    line = _format_command_line(join["command"], program)
    if context.output.format.is_structured:
        context.output.print_data({"line": line, **join})
        return
    node = "agent" if arguments.agent else "server"
    words = join["command"]["arguments"]
    if join["same_machine"]:
        context.note(f"The cluster only listens on loopback. This starts another {node} on the same machine:\n")
    elif words[0] == "service":
        context.note(f"Run this on the machine of each new {node}{'' if '--user' in words else ', as root'}:\n")
    else:
        context.note(f"Run this on the machine of the new {node}, which keeps its data in ./dkron.data:\n")
    context.output.print_line(line)
    context.output.flush()
    if join["notes"]:
        context.note_lines(["", *join["notes"]])
    context.note_lines(_explain_remote_join(join, program))


def service_line(client: Client, *, agent: bool) -> str:
    """Return the line that installs another server or agent, with a new join token."""
    return _format_command_line(client.create_join_command(agent=agent, service=True)["command"], ["dkron"])


def _format_command_line(command: CommandLine, program: Sequence[str]) -> str:
    if command["arguments"][0] == "service" and (wheel := _find_own_wheel()):
        # The new machine has no dkron yet, and its default Python may be another version.
        program = ["pipx", "run", f"--python=python3.{sys.version_info.minor}", "--spec", wheel, "dkron"]
    variables = [f"{name}={shlex.quote(value)}" for name, value in command["environment"].items()]
    return " ".join([*variables, shlex.join([*program, *command["arguments"]])])


def _find_own_wheel() -> str:
    """Return the wheel that this program came from, with the installed extras, as pip takes it; "" if there is none."""
    from importlib.metadata import distributions  # slow to load

    package = next(iter(distributions(name="dkronpy")), None)
    if package is None:
        return ""
    url: str = json.loads(package.read_text("direct_url.json") or "{}").get("url", "")
    if not url.endswith(".whl"):
        return ""
    needs = re.findall(r"(?m)^([\w.-]+).*extra == .([\w-]+)", "\n".join(package.requires or ()))
    missing = {extra for library, extra in needs if not any(distributions(name=library))}
    installed = sorted({extra for _, extra in needs} - missing - {"grpc"})  # etcd's client always brings grpc
    extras = f"[{','.join(installed)}]" if installed else ""
    return f"./{unquote(url.rpartition('/')[2])}{extras}" if url.startswith("file:") else f"dkronpy{extras} @ {url}"


def _explain_remote_join(join: JoinCommand, program: Sequence[str]) -> list[str]:
    """Return how to let other machines join a cluster that only listens on loopback."""
    if "restart" not in join:
        return []
    return [
        "",
        "To let other machines join instead, stop this server. From now on, start it in the same directory like this:",
        f"  {_format_command_line(join['restart'], program)}",
        "Keep that key, and any passwords that the server has now. Then run dkron cluster join-command again.",
        "Nodes that have already joined need the key, too, and 0.0.0.0 in their --bind-addr.",
    ]


def _ask_for_choice(context: CommandContext, untagged: Untagged, *, dials_out: bool) -> str | None:
    """Ask where jobs without tags should run; None if there is nothing to decide. Raises CommandError if unanswered."""
    is_single = len(untagged["nodes"]) <= 1
    jobs = [job["name"] for job in untagged["jobs"] if (not dials_out if job.get("stays_on") else is_single)]
    if not jobs:
        return None
    problem = f"these jobs have no tags, and were made for one node: {join_names(jobs, _MAX_LISTED_JOBS)}"
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        raise UsageError(problem, ("Add --untagged one, --untagged stay or --untagged all.", *_CHOICE_EXPLANATIONS))
    context.note_lines([f"{problem[0].upper()}{problem[1:]}", *(f"  {meaning}" for meaning in _CHOICE_EXPLANATIONS)])
    while True:
        sys.stderr.write("Where should they run? [one/stay/all] ")
        sys.stderr.flush()
        typed = sys.stdin.readline()
        if not typed:
            context.note("")
            raise UsageError("no answer, so nothing was changed")
        if (choice := typed.strip().lower()) in _UNTAGGED_CHOICES:
            return choice


# ---- Jobs without tags.


def choose_for_untagged(context: CommandContext, arguments: Namespace) -> ExitCode:
    if arguments.choice is None:
        listing = Listing(
            Column("NAME", "name", keep_whole=True), Column("NOTE", "obstacle", drop_rank=1), keys="name obstacle"
        )
        context.output.print_rows(context.client.untagged()["jobs"], listing, "No jobs without tags need a choice.")
        return ExitCode.OK
    if arguments.choice == "all" and arguments.jobs:
        raise UsageError("`all` takes no job names: first choose `one` or `stay` for the exceptions, then `all`")
    result = _apply_choice(context, arguments.choice, arguments.jobs)
    context.output.print_result(result, "\n".join(_describe_outcome(arguments.choice, result)))
    return ExitCode.FAILED if result["unchanged"] else ExitCode.OK


def _apply_choice(context: CommandContext, choice: str, jobs: Sequence[str] = ()) -> UntaggedChoice:
    """Carry out the choice, in as many requests as it takes."""
    changed_jobs: list[str] = []
    while True:
        result = context.client.choose_for_untagged(choice, jobs)
        changed_jobs += result["jobs"]
        if not result["more"]:
            result["jobs"] = changed_jobs
            return result


def _describe_outcome(choice: str, result: UntaggedChoice) -> list[str]:
    """Return what a choice has done, and what is left to do."""
    lines: list[str] = []
    names = join_names(result["jobs"], _MAX_LISTED_JOBS)
    if result["jobs"] and choice == "all":
        lines.append(f"These jobs may use every node: {names}")
    elif result["jobs"] and choice == "stay":
        lines += [
            f"These jobs stay on their node (tag node=NAME): {names}",
            "If they come from files, add that tag there, or dkron apply changes them back.",
        ]
    elif result["jobs"]:
        lines += [
            f"These jobs now run once, on any one server (tag dkron_server=true:1): {names}",
            "If one needs the files of a certain machine, give it the tag node=NAME instead, with dkron job edit JOB.",
            'If they come from files, add tags: {dkron_server: "true:1"} there, or dkron apply changes them back.',
        ]
    lines += [f"{job['name']} still has no tags, because {job['obstacle']}" for job in result["unchanged"]]
    return lines or ["No jobs without tags need a choice."]
