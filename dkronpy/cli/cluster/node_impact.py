"""Says which jobs lack nodes when a node is drained, leaves or is removed."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.output import plain
from dkronpy.cli.base.terminal import show_relative
from dkronpy.client import ClientError, NotFound
from dkronpy.core.values.units import show_span

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator

    from dkronpy.cli.base.context import Context
    from dkronpy.client import Client, NodeImpact

NAMED: Final = 10
"""How many jobs of each kind a command names after it has acted."""


@contextmanager
def impact_notes(context: Context, client: Client, node: str, *, for_good: bool = False) -> Generator[None]:
    """Name the jobs that need a node, once the block has taken it out of service."""
    try:
        lines = [*described(context, node, client.node_impact(node, limit=NAMED), for_good=for_good)]
    except NotFound:  # the server is too old to tell, or the block reports that there is no such node
        lines = list[str]()
    except ClientError as error:
        lines = [plain(f"dkron: can't tell which jobs need {node}: {error}")]
    yield
    context.output.flush()
    for line in lines:
        context.note(line)


def described(context: Context, node: str, impact: NodeImpact, *, for_good: bool = False) -> Iterator[str]:
    """Yield lines about the jobs that need a node. Runs don't wait for one that is gone `for_good`."""
    for stopped, jobs, total in (
        (True, impact["no_node"], impact["no_node_total"]),
        (False, impact["fewer_nodes"], impact["fewer_nodes_total"]),
    ):
        if total:
            count = "1 job has" if total == 1 else f"{total:,} jobs have"
            yield plain(f"Without {node}, {count} {'no node' if stopped else 'fewer nodes'}:")
        for job in jobs:
            due = f"due {show_relative(job['next'], context.now)}" if job["next"] else "not scheduled"
            fate = f"; {_fate(job['wait'])}" if stopped and not for_good else ""
            yield plain(f"  {job['name']}: {due}{fate}")
        if total > len(jobs):
            yield f"  and {total - len(jobs):,} more"


def _fate(wait: float) -> str:
    return f"a run waits up to {show_span(wait)}, then it is missed" if wait else "its runs are missed"
