"""Which parents of a job have a common ancestor, and which of their runs come from the same run of it."""

from collections.abc import Iterable

from dkronpy.core.model.dependency import Dependency
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.planner.chains.graph import JobLookup, find_reachable


class Kinship:
    """How the parents of one job are related."""

    def __init__(self, dependency: Dependency, job_of: JobLookup) -> None:
        def parents_of(name: str) -> tuple[str, ...]:
            job = job_of(name)
            return () if job is None else (job.chain,) if job.first_step else job.parents

        self.lines = {name: find_reachable(name, parents_of) for name in dependency.names}
        """Each parent together with its ancestors."""
        self.families: list[set[str]] = []
        """The parents, grouped by common ancestors. An unrelated parent is a family of its own."""
        for name, line in self.lines.items():
            relatives = {other for other, theirs in self.lines.items() if not line.isdisjoint(theirs)}
            related = [family for family in self.families if not family.isdisjoint(relatives)]
            self.families = [family for family in self.families if family not in related] + [{name}.union(*related)]
        self.related = {name for family in self.families if len(family) > 1 for name in family}

    def lines_of(self, parents: Iterable[str]) -> set[str]:
        return {job for name in parents for job in self.lines[name]}

    def common_ancestors(self, parent: str) -> set[str]:
        """Return the jobs that this parent's line shares with that of any other parent."""
        return self.lines[parent] & self.lines_of(self.lines.keys() - {parent})


def is_same_cycle(one: ParentRun, other: ParentRun) -> bool | None:
    """Return whether two runs come from the same run of a common ancestor, or None if no ancestor decides that.

    The ancestor that ran last decides. That is the nearest one, or the one that was run again. Runs of a sampled
    ancestor can show that the two belong together, but not that they don't."""
    ours = one.ancestry
    theirs = other.ancestry
    shared = ours.keys() & theirs.keys()
    if deciding := shared.difference(one.chain.sampled, other.chain.sampled):
        return max((ours[job], job) for job in deciding) == max((theirs[job], job) for job in deciding)
    return True if any(ours[job] == theirs[job] for job in shared) else None
