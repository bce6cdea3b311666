"""Which parents of a job have a common ancestor, and which of their runs come from the same run of it."""

from __future__ import annotations

from dkronpy.core.model.dependency import Dependency
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.planner.chains import JobLookup, find_reachable


class Kinship:
    """How the parents of one job are related."""

    def __init__(self, dependency: Dependency, job_of: JobLookup) -> None:
        def parents_of(name: str) -> tuple[str, ...]:
            return () if (job := job_of(name)) is None else job.parents

        self.lines = {name: find_reachable(name, parents_of) for name in dependency.names}
        """Each parent together with its ancestors."""
        self.families: list[set[str]] = []
        """The parents, grouped by common ancestors. An unrelated parent is a family of its own."""
        for name, line in self.lines.items():
            related = [family for family in self.families if any(line & self.lines[other] for other in family)]
            self.families = [family for family in self.families if family not in related] + [{name}.union(*related)]

    def common_ancestors(self, parent: str) -> set[str]:
        """Return the jobs that this parent's line shares with that of any other parent."""
        return {job for other, line in self.lines.items() if other != parent for job in line & self.lines[parent]}


def is_same_cycle(one: ParentRun, other: ParentRun) -> bool | None:
    """Return whether two runs come from the same run of a common ancestor, or None if they have no such ancestor.

    The ancestor that ran last decides. That is the nearest one, or the one that was run again."""
    ours, theirs = one.ancestry, other.ancestry
    shared = ours.keys() & theirs.keys()
    if not shared:
        return None
    return max((ours[job], job) for job in shared) == max((theirs[job], job) for job in shared)
