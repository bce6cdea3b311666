"""A fleet whose nodes can be away or die, and that checks each start against the limits of rollouts and groups."""

from collections import Counter, defaultdict

from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.missing_nodes import awaits_its_node, contact_limit
from dkronpy.core.planner.results.executions import OUT_OF_CONTACT_ERROR
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import MINUTE, SECOND
from tests.simulation.core.test_missing_nodes import Absences

LOST_AFTER = 2 * MINUTE


class Fleet(Absences):
    """The checks use what the nodes really run, and the definitions that the test has written, not the planner's
    counts. An edit may give a job another rollout, so `rollouts` has the one with which each run began."""

    def __init__(self, seed=1, *, nodes=6, faults=False):
        super().__init__(seed, nodes=nodes, faults=faults)
        self.now += 777  # A trigger takes the time as its id, which must not be that of a fire.
        self.rollouts = {}
        self.groups = {}
        self.failing = set()
        """The nodes on which every execution fails."""
        self.peak = Counter()
        self.take_lead()

    def die(self, name):
        """Switch the machine off. What it ran is gone."""
        self.leave(name)
        node = self.nodes[name]
        for key in node.running:
            del node.starts[key]
        node.running.clear()

    def wait(self, seconds):
        for _ in range(seconds):
            if self.scheduler is None:
                self.take_lead()
            self.advance(SECOND, SECOND // 2)
            self._give_up_absent_nodes()

    def finish(self):
        self.faults = False
        self.crash()  # Reports that were dropped come with the next inventory.
        for _ in range(2000):
            self.wait(1)
            if not (self.store.runs or self.store.triggers):
                slots = self.scheduler.runs.slots
                assert (slots.runs, slots.waiting, slots._used, slots._rollouts) == ({}, {}, {}, {}), "no slot leaks"
                return
        raise AssertionError("a run never ends")

    def runs(self, name=None):
        by_run = defaultdict(list)
        for execution in self.history.values():
            if name in (None, execution.job):
                by_run[execution.job, execution.run_id].append(execution)
        return [Run(executions) for _, executions in sorted(by_run.items())]

    def outcomes(self, name="patch"):
        """Return how the job's newest run has ended, in the order of the nodes."""
        last = sorted(self.runs(name)[-1].last_attempts(), key=lambda each: each.node)
        return [each.reason or each.state.value for each in last]

    def running(self):
        return [key for node in self.nodes.values() for key in node.running]

    def _give_up_absent_nodes(self):
        scheduler = self.scheduler
        for execution in () if scheduler is None else scheduler.runs.dispatched():
            away = self.now - self.away.get(execution.node, self.now)
            if away > contact_limit(scheduler, execution, LOST_AFTER) and not awaits_its_node(scheduler, execution):
                scheduler.inbox.lost.append((execution.key, OUT_OF_CONTACT_ERROR))

    def _nodes_work(self):
        usual, nodes = self.fail_rate, self.nodes
        for name, node in nodes.items():
            self.fail_rate, self.nodes = 1 if name in self.failing else usual, {name: node}
            super()._nodes_work()
        self.fail_rate, self.nodes = usual, nodes

    def _commit(self, step):
        for key, record in step.runs.items():
            if record is not None and record.executions[0].attempt and key not in self.rollouts:
                job = self.scheduler.known_job(key[0])
                self.rollouts[key] = job.rollout and (job.rollout.slots(len(record.executions)), job.rollout.stop_after)
                self.groups[key] = self.store.per_node.intersection(job.concurrency_groups)
        for key in (each.dispatch.key for each in step.dispatches if each.spool):
            before = self.store.runs.get(key.run_key)
            if before is not None and key.attempt == 1 and self.rollouts[key.run_key]:
                self._check_goes_on(key, Run(before.unpack()), self.scheduler.runs[key.run_key])
        super()._commit(step)

    def _check_goes_on(self, key, before, after):
        if key in before.executions and before.executions[key].spool:
            return  # It is only sent again.
        at_once, stop_after = self.rollouts[key.run_key]
        last = after.last_attempts()
        assert sum(not each.state.is_final and bool(each.spool or each.attempt > 1) for each in last) <= at_once
        failed = [each for each in before.last_attempts() if each.state is ExecutionState.FAILED]
        assert stop_after is None or len(failed) < stop_after, "a node started after the rollout had failed"
        assert all(each.reason != Reason.ROLLOUT_STOPPED for each in before.executions.values())

    def _carry_out(self, step):
        before = self.running()
        super()._carry_out(step)
        running = self.running()
        for key in {*running}.difference(before):
            if key.attempt == 1 and (rollout := self.rollouts[key.run_key]):
                others = (each for each in before if each.job == key.job and self.rollouts[each.run_key])
                assert sum(1 for _ in others) < rollout[0], "the runs of a job share its slots"
        for name, count in Counter(key.job for key in running).items():
            self.peak[name] = max(self.peak[name], count)
        for run, count in Counter(key.run_key for key in running).items():
            assert not self.rollouts[run] or count <= self.rollouts[run][0], f"{count} nodes at once in {run}"
        for (group, node), count in Counter(
            (each, key.node) for key in running for each in self.groups[key.run_key]
        ).items():
            self.peak[group] = max(self.peak[group], count)
            assert count <= self.store.limits[group], f"{count} of {group} at once on {node}"
