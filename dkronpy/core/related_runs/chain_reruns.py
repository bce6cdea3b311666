"""Plans the rerun of a chain: a new try with its newest version, which keeps the steps that need not run again."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from dkronpy.core.model.chain_version import find_earlier_steps, find_later_steps
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.chain_record import ChainStep
from dkronpy.core.model.runs.execution import ChainStart, Execution, NodeChoice, ParentRun, ParentStatus
from dkronpy.core.planner.chains.conditions import step_status
from dkronpy.core.planner.chains.parent_runs import as_parent_step, fit_into_record
from dkronpy.core.planner.placement.targeting import MatchingNodes
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.reruns import RerunError, choose_nodes
from dkronpy.util.plain_text import join_names

_DONE = (ParentStatus.SUCCESS, ParentStatus.NOTHING_TO_DO, ParentStatus.NOT_NEEDED)
_NOT_RUN = (ParentStatus.SKIPPED, ParentStatus.BLOCKED, ParentStatus.NOT_NEEDED)
_MAX_KEPT_BYTES = 100_000


@dataclass(frozen=True)
class ChainTry:
    """A run of a chain, and those runs of its steps that are still known, including the ones that it has kept."""

    head: Execution
    runs: Mapping[str, Run]

    @property
    def steps(self) -> Sequence[ChainStep]:
        return () if self.head.steps is None else self.head.steps.steps

    def list_statuses(self) -> dict[str, str]:
        """Return how each step has ended that has."""
        ended: dict[str, str] = {name: step_status(run) for name, run in self.runs.items() if run.is_complete}
        return ended | {step.job: step.status for step in self.steps if step.status}

    def list_handlers_run(self) -> list[str]:
        """The history of a handler that was removed since is gone, but the record still has its status."""
        statuses = self.list_statuses()
        handlers = (step.job for step in self.steps if step.undoes or not step.is_main)
        ended = (name for name in handlers if statuses.get(name, ParentStatus.SKIPPED) not in _NOT_RUN)
        return [name for name in ended if name not in self.runs or self.runs[name].may_have_run]

    def nodes_of(self, name: str, *, succeeded: bool = False) -> set[str]:
        results = self.runs[name].node_results() if name in self.runs else ()
        return {result.node for result in results if result.success or not succeeded}


@dataclass(frozen=True)
class ChainRerun:
    """`named` is the step from which the user wants it to run again, if any. `nodes` is as in `RerunSpec`."""

    head: Job
    jobs: Mapping[str, Job]
    last: ChainTry
    named: str
    nodes: str | tuple[str, ...] | None
    find_nodes: Callable[[Job], MatchingNodes]

    def plan(self) -> tuple[ChainStart, list[str]]:
        """Return how the new try begins, and warnings. Raises RerunError."""
        version, first = self.head.version, self.last.head.start.first
        if first and first not in self.head.steps:
            raise RerunError("run", f"it began at {first}, which the chain no longer has: start a new run")
        repeated = self.list_repeated()
        names = {version[position].job for position in repeated}
        # Only these get the same input again, so that the work of their other nodes still counts.
        starts = [version[at].job for at in sorted(repeated) if repeated.isdisjoint(version[at].after)]
        if isinstance(self.nodes, tuple) and (self.named not in starts if self.named else len(starts) != 1):
            raise RerunError("nodes", f"the rerun begins at {join_names(starts)}: name one of these steps, or no nodes")
        choices: dict[str, NodeChoice] = {}
        warnings: list[str] = []
        for name in starts:
            if (chosen := self._choose_nodes(self.jobs[name], warnings)).nodes:
                choices[name] = chosen
        kept = [*self._list_kept(names), *self._list_outside_parents(names)]
        if len(fitting := fit_into_record(kept, _MAX_KEPT_BYTES)) < len(kept):
            raise RerunError("run", f"its results are too large to be kept: rerun {self.head.steps[0]} instead")
        return ChainStart(first, self.named, fitting, choices), warnings

    def list_repeated(self) -> set[int]:
        """Return the positions of the steps that get a new run."""
        version, statuses = self.head.version, self.last.list_statuses()
        first = self.last.head.start.first
        own = find_later_steps(version, (at for at, step in enumerate(version) if step.job == first or not first))
        again = {self.named, *(name for handler in self._list_handlers() for name in handler.undoes)}
        open_steps = (at for at in own if version[at].job in again or statuses.get(version[at].job) not in _DONE)
        return find_later_steps(version, open_steps)

    def _list_handlers(self) -> list[Job]:
        """Return those that have run. Each undoes what it said then, and what it says now."""
        steps, kept = self.last.steps, {each.job for each in self.last.head.start.kept}
        undone = {step.job: [steps[at].job for at in step.undoes] for step in steps}
        jobs = (self.jobs.get(name) or Job(name) for name in self.last.list_handlers_run() if name not in kept)
        return [replace(job, undoes=(*job.undoes, *undone[job.name])) for job in jobs]

    def _choose_nodes(self, job: Job, warnings: list[str]) -> NodeChoice:
        run = self.last.runs.get(job.name)
        names = self.nodes if isinstance(self.nodes, tuple) and self.named in ("", job.name) else ()
        if self.nodes == "all" or not (names or (run is not None and run.is_complete and run.may_have_run)):
            return NodeChoice()
        results = run.node_results() if run else []
        if (undoing := [each for each in self._list_handlers() if job.name in each.undoes]) and not names:
            # A handler with nodes of its own may have undone the work of all, even if it ran on one of them.
            undone = {
                node for each in undoing for node in self.last.nodes_of(each.name if each.same_node else job.name)
            }
            results = [replace(each, success=each.success and each.node not in undone) for each in results]
        if not names and all(result.success for result in results):
            return NodeChoice()
        if self.nodes is None:
            self._check_not_rolled_back(job.name)
        nodes, kept, found = choose_nodes(job, results, names, self.find_nodes(job))
        warnings += (f"{job.name}: {warning}" for warning in found)
        return NodeChoice(nodes, kept)

    def _check_not_rolled_back(self, name: str) -> None:
        steps = self.last.steps
        silent = {handler.name for handler in self._list_handlers() if not handler.undoes}
        for position, step in enumerate(steps):
            if step.job in silent and step.on != "always":
                follows = any(steps[at].job == name for at in find_earlier_steps(steps, position))
                if follows and (nodes := self.last.nodes_of(step.job) & self.last.nodes_of(name, succeeded=True)):
                    problem = f"{name} had succeeded on {join_names(sorted(nodes))}, but then {step.job} ran there"
                    raise RerunError("nodes", f"{problem}: choose all nodes if that has undone it, or else the failed")

    def _list_kept(self, repeated: set[str]) -> Iterator[ParentRun]:
        statuses = self.last.list_statuses()
        run_ids = {step.job: step.run_id for step in self.last.steps}
        for name in (name for name in self.head.steps if name in statuses and name not in repeated):
            if (run := self.last.runs.get(name)) is None:
                yield ParentRun(name, run_ids[name], status=statuses[name], incomplete=True)
            else:
                yield replace(as_parent_step(run, self.jobs[name]), status=statuses[name])

    def _list_outside_parents(self, repeated: set[str]) -> list[ParentRun]:
        runs = (run for name, run in self.last.runs.items() if name in repeated and name != self.head.steps[0])
        parents = (*self.last.head.start.kept, *(each for run in runs if run.origin for each in run.origin.parents))
        steps = {*self.head.steps, *(step.job for step in self.last.steps)}
        return [*{parent.job: parent for parent in parents if parent.job not in steps}.values()]
