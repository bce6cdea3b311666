"""`dkron job graph`: show which jobs depend on which."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.output import Format, Listing, plain, state_style
from dkronpy.cli.base.parser import add_command
from dkronpy.cli.jobs.details import idle_state

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Iterator, Mapping

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import GraphJob

_EDGES = Listing((), ("parent", "job", "on", "require", "window", "met"))


def add_commands_to(group: Subcommands) -> None:
    command = add_command(
        group,
        "graph",
        show_graph,
        "show which jobs depend on which, and what they still wait for",
        more="With JOB, shows only that job, its direct and indirect parents, and its dependents.",
        examples=["dkron job graph", "dkron job graph report"],
    )
    command.add_argument("name", metavar="JOB", nargs="?")


def show_graph(context: Context, arguments: Namespace) -> Exit:
    jobs = {job["name"]: job for job in context.client.graph(arguments.name)}
    output = context.output
    if output.form.structured:
        output.data(list(jobs.values()))
    elif output.form is Format.TABULAR:
        output.rows(_edges(jobs), _EDGES, "")
    elif not jobs:
        output.line("No job depends on another.")
    else:
        shown = set[str]()
        for job in jobs.values():
            if not any(parent["job"] in jobs for parent in job["parents"]):
                for text, style in _tree(job, jobs, shown, "", ""):
                    output.line(text, style)
    return Exit.OK


def _edges(jobs: Mapping[str, GraphJob]) -> Iterator[dict[str, object]]:
    for job in jobs.values():
        for parent in job["parents"]:
            met = [run["group"] for run in parent["met"]]
            about = {"on": parent["on"], "require": job["require"], "window": job["window"]}
            yield {"parent": parent["job"], "job": job["name"], **about, "met": met}


def _tree(
    job: GraphJob, jobs: Mapping[str, GraphJob], shown: set[str], head: str, margin: str
) -> Iterator[tuple[str, str]]:
    """Yield lines with their styles: the job, and below it its dependents. A job that comes again is not repeated."""
    state = "running" if job["running"] else idle_state(job)
    again = job["name"] in shown
    about = "see above" if again else "; ".join(filter(None, (state, _conditions(job))))
    yield plain(f"{head}{job['name']}  ({about})"), "" if again else state_style(state)
    if again:
        return
    shown.add(job["name"])
    children = [jobs[name] for name in job["children"] if name in jobs]
    for number, child in enumerate(children, 1):
        last = number == len(children)
        branch, bar = ("└─ ", "   ") if last else ("├─ ", "│  ")
        yield from _tree(child, jobs, shown, margin + branch, margin + bar)


def _conditions(job: GraphJob) -> str:
    """Return the conditions for the job to run; empty if it just needs the success of its only parent."""
    parents = job["parents"]
    parts: list[str] = []
    for parent in parents:
        on = "" if parent["on"] == "success" else f" {parent['on']}"
        gone = "" if parent["exists"] else " (no such job)"
        met = " ✓" if parent["met"] else ""
        parts.append(f"{parent['job']}{on}{gone}{met}")
    if len(parents) == 1 and parts == [parents[0]["job"]]:
        return ""
    if job["require"] == "any" or len(parents) < 2:
        return f"after {' or '.join(parts)}" if parts else ""
    return f"after {' and '.join(parts)} within {job['window']}"
