"""`dkron job graph`: show which jobs depend on which."""

from argparse import Namespace
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from dkronpy.client import NotFound
from dkronpy.console.context import CommandContext
from dkronpy.console.job_words import describe_idle_state
from dkronpy.console.output import Listing, OutputFormat, sanitize, state_style
from dkronpy.console.parser import CommandParser

if TYPE_CHECKING:
    from dkronpy.client import Client, GraphJob

_EDGE_LISTING = Listing(keys="parent job on require window met")


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command("graph", show_graph, "show which jobs depend on which, and what they still wait for")
    command.details = "With JOB, shows only that job, its direct and indirect parents, and its dependents."
    command.examples = ["dkron job graph", "dkron job graph report"]
    command.add_argument("name", metavar="JOB", nargs="?")


def show_graph(context: CommandContext, arguments: Namespace) -> None:
    jobs = {job["name"]: job for job in context.client.graph(arguments.name)}
    first_steps = _add_chains(context.client, jobs, is_whole=arguments.name is None)
    output = context.output
    if output.format.is_structured:
        output.print_data(list(jobs.values()))
    elif output.format is OutputFormat.TABULAR:
        output.print_rows(_list_edges(jobs), _EDGE_LISTING, "")
    elif not jobs:
        output.print_line("No job depends on another.")
    else:
        shown = set[str]()
        below_chains = {*first_steps.values()}
        for job in jobs.values():
            if job["name"] not in below_chains and not any(parent["job"] in jobs for parent in job["parents"]):
                for text, style in _render_tree(job, jobs, first_steps, shown, "", ""):
                    output.print_line(text, style)


def _add_chains(client: Client, jobs: dict[str, GraphJob], *, is_whole: bool) -> dict[str, str]:
    """Add what belongs to the chains in the graph, and return the first step of each. That has no edge to its chain."""
    first_steps: dict[str, str] = {}
    for chain in client.jobs({"scripts": "false"}):
        if (steps := chain.get("steps")) and (is_whole or chain["name"] in jobs or steps[0] in jobs):
            first_steps[chain["name"]] = steps[0]
            for name in (chain["name"], steps[0]):
                with suppress(NotFound):  # The caller's roles may hide the step.
                    jobs |= {} if name in jobs else {job["name"]: job for job in client.graph(name)}
    return first_steps


def _list_edges(jobs: Mapping[str, GraphJob]) -> Iterator[dict[str, object]]:
    for job in jobs.values():
        for parent in job["parents"]:
            # `met` lists the parent's runs that already satisfy the dependency. A run's `group` is its id.
            runs = [run["group"] for run in parent["met"]]
            details = {"on": parent["on"], "require": job["require"], "window": job["window"]}
            yield {"parent": parent["job"], "job": job["name"], **details, "met": runs}


def _render_tree(
    job: GraphJob,
    jobs: Mapping[str, GraphJob],
    first_steps: Mapping[str, str],
    shown: set[str],
    prefix: str,
    indent: str,
) -> Iterator[tuple[str, str]]:
    """Yield (line, style) pairs for a job and its dependents. A job that is in `shown` is not expanded again."""
    state = "running" if job["running"] else describe_idle_state(job)
    is_repeat = job["name"] in shown
    first = first_steps.get(job["name"], "")
    kind = f"a chain that begins with {first}" if first else ""
    details = "see above" if is_repeat else "; ".join(filter(None, (state, kind, _describe_conditions(job))))
    yield sanitize(f"{prefix}{job['name']}  ({details})"), "" if is_repeat else state_style(state)
    if is_repeat:
        return
    shown.add(job["name"])
    children = [jobs[name] for name in (first, *job["children"]) if name in jobs]
    for number, child in enumerate(children, 1):
        last = number == len(children)
        branch, bar = ("└─ ", "   ") if last else ("├─ ", "│  ")
        yield from _render_tree(child, jobs, first_steps, shown, indent + branch, indent + bar)


def _describe_conditions(job: GraphJob) -> str:
    """Return the conditions for the job to run; empty if it just needs the success of its only parent."""
    parents = job["parents"]
    parts: list[str] = []
    for parent in parents:
        on = "" if parent["on"] == "success" else f" {parent['on']}"
        missing = "" if parent["exists"] else " (no such job)"
        mark = " ✓" if parent["met"] else ""
        parts.append(f"{parent['job']}{on}{missing}{mark}")
    if len(parents) == 1 and parts == [parents[0]["job"]]:
        return ""
    if job["require"] == "any" or len(parents) < 2:
        return f"after {' or '.join(parts)}" if parts else ""
    return f"after {' and '.join(parts)} within {job['window']}"
