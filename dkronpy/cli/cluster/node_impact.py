"""Tells the user which jobs are left with no node, or fewer, when a node is drained, leaves or is removed."""

from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from dkronpy.client import ClientError, NotFound
from dkronpy.console.context import CommandContext
from dkronpy.console.output import sanitize
from dkronpy.console.terminal import format_relative
from dkronpy.core.values.units import format_approximate_duration
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Client, NodeImpact

MAX_LISTED_JOBS: Final = 10


@contextmanager
def report_node_impact(
    context: CommandContext, client: Client, node: str, *, permanent: bool = False
) -> Generator[None]:
    """Wrap a block that takes a node out of service. Look up the affected jobs first, and print them if it succeeds."""
    try:
        impact = client.node_impact(node, limit=MAX_LISTED_JOBS)
        moving = _take_moving_jobs(client, node, impact) if permanent and impact["no_node"] else []
        lines = [*describe_impact(context, node, impact, permanent=permanent)]
        if moving:
            lines.append(sanitize(f"Jobs without tags now move from {node} to the other nodes: {join_names(moving)}"))
    except NotFound:  # the node is unknown, which the block will report
        lines = list[str]()
    except ClientError as error:
        lines = [sanitize(f"dkron: can't tell which jobs need {node}: {error}")]
    yield
    context.output.flush()
    for line in lines:
        context.note(line)


def _take_moving_jobs(client: Client, node: str, impact: NodeImpact) -> list[str]:
    """Remove from `impact` the jobs that only stay on the node while it is in the cluster, and return them."""
    untagged = client.untagged()
    if not {*untagged["nodes"]} - {node}:
        return []
    moving = {job["name"] for job in untagged["jobs"] if job["stays_on"] == node}
    listed = [job["name"] for job in impact["no_node"] if job["name"] in moving]
    impact["no_node"] = [job for job in impact["no_node"] if job["name"] not in moving]
    impact["no_node_total"] -= len(listed)
    return sorted(moving)


def describe_impact(
    context: CommandContext, node: str, impact: NodeImpact, *, permanent: bool = False
) -> Iterator[str]:
    """Yield lines about the jobs that need a node. If its removal is `permanent`, runs won't wait for its return."""
    for has_no_node, jobs, total in (
        (True, impact["no_node"], impact["no_node_total"]),
        (False, impact["fewer_nodes"], impact["fewer_nodes_total"]),
    ):
        if total:
            count = "1 job has" if total == 1 else f"{total:,} jobs have"
            yield sanitize(f"Without {node}, {count} {'no node' if has_no_node else 'fewer nodes'}:")
        for job in jobs:
            due = f"due {format_relative(job['next'], context.now)}" if job["next"] else "not scheduled"
            consequence = f"; {_describe_wait(job['wait'])}" if has_no_node and not permanent else ""
            yield sanitize(f"  {job['name']}: {due}{consequence}")
        if total > len(jobs):
            yield f"  and {total - len(jobs):,} more"


def _describe_wait(wait_seconds: float) -> str:
    if not wait_seconds:
        return "its runs are missed"
    return f"a run waits up to {format_approximate_duration(wait_seconds)}, then it is missed"
