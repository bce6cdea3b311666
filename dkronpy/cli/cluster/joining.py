"""`dkron cluster join-command` and `dkron cluster untagged`."""

from __future__ import annotations

import shlex
import shutil
import sys
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Listing, plain
from dkronpy.cli.base.parser import add_command

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import CommandLine, JoinCommand, Untagged, UntaggedChoice

_CHOICES: Final = ("one", "all")
_MEANINGS: Final = (
    "one: each runs once, on any one server (they get the tag dkron_server=true:1)",
    "all: each runs on every node, so once more for each new node",
)
_NAMED: Final = 20
"""How many jobs a message names."""


def add_commands_to(cluster: Subcommands) -> None:
    join = add_command(
        cluster,
        "join-command",
        print_join_command,
        "print the line that starts another server",
        more="Run it on the new machine. It holds the cluster's key, so keep it secret. What else the new node needs "
        "is printed to standard error.\nJobs without tags run on every node. If the cluster has one node and such "
        "jobs, you are asked where they should run; without a terminal, --untagged is required.",
        examples=["dkron cluster join-command", "dkron cluster join-command --agent --untagged one"],
    )
    join.add_argument("--agent", action="store_true", help="for a node that only runs jobs")
    join.add_argument("--untagged", choices=_CHOICES, help="where jobs without tags run, as in dkron cluster untagged")
    untagged = add_command(
        cluster,
        "untagged",
        choose_for_untagged,
        "choose where jobs without tags run when a cluster of one node grows",
        more="\n".join(("Without a choice, lists these jobs. Either choice ends the alarm about them.", *_MEANINGS)),
        examples=["dkron cluster untagged one", "dkron cluster untagged one backup && dkron cluster untagged all"],
    )
    untagged.add_argument("choice", metavar="one|all", nargs="?", choices=_CHOICES)
    untagged.add_argument("jobs", metavar="JOB", nargs="*", default=[], help="with one: change only these jobs")


# ---- The line for a new node.


def print_join_command(context: Context, arguments: Namespace) -> Exit:
    join = context.client.join_command(agent=arguments.agent)  # first, so that nothing changes if it fails
    if choice := arguments.untagged or _ask(context, context.client.untagged()):
        _note(context, *_outcome(choice, _choose(context, choice)), "")
    # The program may not be in PATH here, but we know nothing about other machines.
    program = ["dkron"] if shutil.which("dkron") or not join["same_machine"] else [sys.executable, "-m", "dkronpy"]
    line = _line(join["command"], program)
    if context.output.form.structured:
        context.output.data({"line": line, **join})
        return Exit.OK
    node = "agent" if arguments.agent else "server"
    if join["same_machine"]:
        _note(context, f"The cluster only listens on loopback. This starts another {node} on the same machine:", "")
    else:
        _note(context, f"Run this on the machine of the new {node}:", "")
    context.output.line(line)
    context.output.flush()
    _note(context, *(["", *join["notes"]] if join["notes"] else []), *_opening(join, program))
    return Exit.OK


def _line(command: CommandLine, program: Sequence[str]) -> str:
    variables = [f"{name}={shlex.quote(value)}" for name, value in command["environment"].items()]
    return " ".join([*variables, shlex.join([*program, *command["arguments"]])])


def _opening(join: JoinCommand, program: Sequence[str]) -> list[str]:
    """Return how to let other machines join a cluster that only listens on loopback."""
    if "restart" not in join:
        return []
    return [
        "",
        "To let other machines join instead, stop this server. From now on, start it in the same directory like this:",
        f"  {_line(join['restart'], program)}",
        "Keep that key, and any passwords that the server has now. Then run dkron cluster join-command again.",
        "Nodes that have already joined need the key, too, and 0.0.0.0 in their --bind-addr.",
    ]


def _ask(context: Context, untagged: Untagged) -> str | None:
    """Return where jobs without tags should run; None if there is nothing to decide. Raises CommandError if nobody
    answers."""
    if len(untagged["nodes"]) > 1 or not untagged["jobs"]:
        return None
    problem = f"jobs without tags would also run on the new node: {_names([job['name'] for job in untagged['jobs']])}"
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        raise CommandError(problem, Exit.USAGE, ("Add --untagged one or --untagged all.", *_MEANINGS))
    _note(context, f"{problem[0].upper()}{problem[1:]}", *(f"  {meaning}" for meaning in _MEANINGS))
    while True:
        sys.stderr.write("Where should they run? [one/all] ")
        sys.stderr.flush()
        typed = sys.stdin.readline()
        if not typed:
            context.note("")
            raise CommandError("no answer, so nothing was changed", Exit.USAGE)
        if (choice := typed.strip().lower()) in _CHOICES:
            return choice


def _note(context: Context, *lines: str) -> None:
    for line in lines:
        context.note(plain(line))


# ---- Jobs without tags.


def choose_for_untagged(context: Context, arguments: Namespace) -> Exit:
    if arguments.choice is None:
        listing = Listing(
            (Column("NAME", lambda job: job["name"], whole=True), Column("NOTE", lambda job: job["obstacle"], rank=1)),
            ("name", "obstacle"),
        )
        context.output.rows(context.client.untagged()["jobs"], listing, "No jobs without tags need a choice.")
        return Exit.OK
    if arguments.choice == "all" and arguments.jobs:
        raise CommandError("all takes no jobs: choose one for the others first, then all for the rest", Exit.USAGE)
    chosen = _choose(context, arguments.choice, arguments.jobs)
    context.output.done(chosen, "\n".join(_outcome(arguments.choice, chosen)))
    return Exit.FAILED if chosen["unchanged"] else Exit.OK


def _choose(context: Context, choice: str, jobs: Sequence[str] = ()) -> UntaggedChoice:
    """Carry out the choice, in as many requests as it takes."""
    done: list[str] = []
    while True:
        chosen = context.client.choose_for_untagged(choice, jobs)
        done += chosen["jobs"]
        if not chosen["more"]:
            chosen["jobs"] = done
            return chosen


def _outcome(choice: str, chosen: UntaggedChoice) -> list[str]:
    """Return what a choice has done, and what is left to do."""
    lines: list[str] = []
    if chosen["jobs"] and choice == "all":
        lines.append(f"These jobs run on every node: {_names(chosen['jobs'])}")
    elif chosen["jobs"]:
        lines += [
            f"These jobs now run once, on any one server (tag dkron_server=true:1): {_names(chosen['jobs'])}",
            "If one needs the files of a certain machine, give it the tag node=NAME instead, with dkron job edit JOB.",
            'If they come from files, add tags: {dkron_server: "true:1"} there, or dkron apply changes them back.',
        ]
    lines += [f"{job['name']} still runs on every node, because {job['obstacle']}" for job in chosen["unchanged"]]
    return lines or ["No jobs without tags need a choice."]


def _names(names: Sequence[str]) -> str:
    return ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if len(names) > _NAMED else "")
