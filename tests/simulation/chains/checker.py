"""Checks a chain against what the nodes have run. It uses none of the planner's code, nor the recorded ancestors.

A night is what follows from one run of the first step, including reruns."""

from collections import defaultdict
from collections.abc import Sequence

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from tests.simulation.world import World

Key = tuple[str, int]


class ChainChecker:
    """`jobs` has parents before their dependents. `reruns` maps each rerun to the run that it repeats, oldest first."""

    def __init__(self, world: World, jobs: Sequence[Job], reruns: dict[Key, Key]) -> None:
        self.world = world
        self.jobs = jobs
        self.reruns = reruns
        self.runs: dict[Key, list[Execution]] = defaultdict(list)
        for execution in sorted(world.history.values(), key=lambda each: each.key):
            self.runs[execution.job, execution.run_id].append(execution)
        self.unexplained: dict[tuple[str, frozenset[Key]], list[Key]] = defaultdict(list)
        for key, (first, *_) in self.runs.items():
            if first.trigger == "parent":
                self.unexplained[first.job, frozenset((run.job, run.run_id) for run in first.origin.parents)].append(
                    key
                )

    def results(self, key: Key) -> dict[str, bool]:
        earlier = self.results(self.reruns[key]) if key in self.reruns else {}
        return earlier | {
            each.node: self.world.nodes[each.node].ended[each.key].exit_code == 0 for each in self.runs[key]
        }

    def first_steps(self) -> list[Key]:
        started = sorted({key[:2] for node in self.world.nodes.values() for key in node.starts})
        return [key for key in started if key[0] == self.jobs[0].name and key not in self.reruns]

    def check(self) -> None:
        for key in self.first_steps():
            self.check_night(key)
        assert not self.unexplained, "steps ran that were not due"

    def check_night(self, root: Key) -> dict[str, Key]:
        """Return the newest run of each step."""
        first = self.runs[root][0]
        night: dict[str, Key] = {}
        self._follow(night, root, first.fire, first.fire if first.trigger == "backfill" else 0)
        for rerun, old in self.reruns.items():
            if night.get(old[0]) == old:
                time = self.runs[old][0].scheduled_time
                assert self.runs[rerun][0].scheduled_time == time
                self._follow(night, rerun, first.fire, time)
        return night

    def _follow(self, night: dict[str, Key], start: Key, chain_time: int, past_time: int) -> None:
        night[start[0]] = start
        affected = {start[0]}
        for job in self.jobs:
            if affected.isdisjoint(job.parents):
                continue
            affected.add(job.name)
            night.pop(job.name, None)
            ran = [(night[each.job], each.on) for each in job.dependency.parents if each.job in night]
            met = [key for key, on in ran if on == "completion" or all(self.results(key).values()) == (on == "success")]
            if job.dependency.require == "any":
                for key in met:
                    if key[0] in affected:
                        self._check_step(job, [key], chain_time, past_time)
            elif len(met) == len(job.parents) and (key := self._check_step(job, met, chain_time, past_time)):
                night[job.name] = key

    def _check_step(self, job: Job, parents: list[Key], chain_time: int, past_time: int) -> Key | None:
        """Check a step that is due. Return its run, unless the job's concurrency has skipped it."""
        found = self.unexplained.pop((job.name, frozenset(parents)), [])
        assert len(found) == 1, f"{job.name} ran {len(found)} times after its own parents {parents}"
        executions = self.runs[found[0]]
        first = executions[0]
        assert (first.chain_time, first.scheduled_time) == (chain_time, past_time or first.fire)
        if not first.attempt:
            assert not past_time, f"a step of a backfill or a rerun was dropped: {first}"
            assert job.concurrency != "allow"
            return None
        nodes = self.world.nodes
        ended = max(nodes[each.node].ended[each.key].finished for key in parents for each in self.runs[key])
        assert all(nodes[each.node].starts[each.key] >= ended for each in executions), f"{found} started too early"
        return found[0]
