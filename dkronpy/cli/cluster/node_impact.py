"""Tells the user which jobs are left with no node, or fewer, when a node is drained, leaves or is removed."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import Context
from dkronpy.cli.base.output import plain
from dkronpy.cli.base.terminal import show_relative
from dkronpy.client import ClientError, NotFound
from dkronpy.core.values.units import show_span

if TYPE_CHECKING:
    from dkronpy.client import Client, NodeImpact

NAMED: Final = 10


@contextmanager
def impact_notes(context: Context, client: Client, node: str, *, for_good: bool = False) -> Generator[None]:
    """Wrap a block that takes a node out of service. Look up the affected jobs first, and print them if it succeeds."""
    try:
        lines = [*described(context, node, client.node_impact(node, limit=NAMED), for_good=for_good)]
    except NotFound:  # an old server lacks the route, or the node is unknown, which the block will report
        lines = list[str]()
    except ClientError as error:
        lines = [plain(f"dkron: can't tell which jobs need {node}: {error}")]
    yield
    context.output.flush()
    for line in lines:
        context.note(line)


def described(context: Context, node: str, impact: NodeImpact, *, for_good: bool = False) -> Iterator[str]:
    """Yield lines about the jobs that need a node. If its removal is `permanent`, runs won't wait for its return."""
    for has_no_node, jobs, total in (
        (True, impact["no_node"], impact["no_node_total"]),
        (False, impact["fewer_nodes"], impact["fewer_nodes_total"]),
    ):
        if total:
            count = "1 job has" if total == 1 else f"{total:,} jobs have"
            yield plain(f"Without {node}, {count} {'no node' if has_no_node else 'fewer nodes'}:")
        for job in jobs:
            due = f"due {show_relative(job['next'], context.now)}" if job["next"] else "not scheduled"
            consequence = f"; {_describe_wait(job['wait'])}" if has_no_node and not for_good else ""
            yield plain(f"  {job['name']}: {due}{consequence}")
        if total > len(jobs):
            yield f"  and {total - len(jobs):,} more"


def _describe_wait(wait_seconds: float) -> str:
    return f"a run waits up to {show_span(wait_seconds)}, then it is missed" if wait_seconds else "its runs are missed"
