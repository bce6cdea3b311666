"""Lets commands take the name of a chain where they take that of a job. A job of that name wins."""

from argparse import Namespace
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from graphlib import TopologicalSorter
from typing import TYPE_CHECKING

from dkronpy.client import Client, NotFound, Refused
from dkronpy.console.context import CommandContext

if TYPE_CHECKING:
    from dkronpy.client import Job

type _Command[Result] = Callable[[CommandContext, Namespace], Result]


def fetch_steps(client: Client, name: str) -> list[Job]:
    """Return the steps of a chain, each after its parents, or nothing if a job has this name or no chain does."""
    steps: list[Job] = []
    with suppress(Refused):  # The error about the job says more.
        steps = [job for job in client.jobs({"chain": name}) if job.get("chain") == name] if name else []
    if steps:
        with suppress(NotFound):
            client.job(name)
            return []
    return order_steps(steps)


def order_steps(steps: Iterable[Job]) -> list[Job]:
    by_name = {job["name"]: job for job in sorted(steps, key=lambda job: (job["on"] != "success", job["name"]))}
    first = [name for name, job in by_name.items() if job["first_step"]]
    graph = {name: () if name in first else [*first, *list_parents(job)] for name, job in by_name.items()}
    return [by_name[name] for name in TopologicalSorter(graph).static_order() if name in by_name]


def list_parents(job: Job) -> list[str]:
    if depends_on := job.get("depends_on"):
        return [parent["job"] for parent in depends_on["parents"]]
    return [job["parent_job"]] if job["parent_job"] else []


def fetch_job_or_steps(client: Client, name: str) -> list[Job]:
    """Raises NotFound."""
    try:
        return [client.job(name)]
    except NotFound:
        if steps := fetch_steps(client, name):
            return steps
        raise


def or_chain[Result](
    for_job: _Command[Result], for_chain: Callable[[CommandContext, Namespace, Sequence[Job]], Result] | None = None
) -> _Command[Result]:
    """Return a command whose argument `name` may be that of a chain. By default, it then stands for the first step.
    The job is tried first, so that it costs no further request."""

    def run(context: CommandContext, arguments: Namespace) -> Result:
        try:
            return for_job(context, arguments)
        except NotFound:
            if not (steps := fetch_steps(context.client, arguments.name)):
                raise
        arguments.name = steps[0]["name"]
        return for_job(context, arguments) if for_chain is None else for_chain(context, arguments, steps)

    return run
