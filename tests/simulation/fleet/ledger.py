"""A fleet whose nodes are drained, removed and restarted. It compares the records with what the nodes have done."""

from collections import Counter, defaultdict

from msgspec.structs import replace

from dkronpy.core.model.nodes.member import LEAVES_ON_STOP_TAG, MemberStatus
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.missing_nodes import is_node_away
from dkronpy.core.planner.placement.roster import MAX_RESTART_NS
from dkronpy.core.values.units import SECOND
from tests.simulation.fleet.checker import Fleet

_NOTICED_AFTER = 8 * SECOND


class Ledger(Fleet):
    """`findings` counts what was wrong, by kind. A job's tags say whether it is for all nodes."""

    def __init__(self, seed=1, *, nodes=12, faults=False):
        self.findings = Counter()
        self.removed = set()
        self.stopped = set()
        """The agents that have left because of `leave-on-stop`."""
        self.ever_stopped = set()
        self.disturbed = defaultdict(int)
        """When each node was last away or drained."""
        self.chosen = {}
        self.drained_before = {}
        self.were_gone = set()
        """The executions that have ended while their node was removed or stopped."""
        self.were_drained = set()
        self.were_restarting = set()
        """Those whose node had only just been stopped."""
        self.for_all_nodes = set()
        super().__init__(seed, nodes=nodes, faults=faults)

    def remove(self, name):
        self.removed.add(name)
        self.leave(name)

    def stop(self, name):
        self.stopped.add(name)
        self.ever_stopped.add(name)
        self.leave(name)

    def come(self, name):
        self.stopped.discard(name)
        super().come(name)

    def members(self):
        def seen(member):
            if member.name in self.stopped:
                return replace(member, tags={**member.tags, LEAVES_ON_STOP_TAG: "1"}, status=MemberStatus.LEFT)
            return member.with_status(MemberStatus.LEFT) if member.name in self.removed else member

        return [*map(seen, super().members())]

    def wait(self, seconds):
        for _ in range(seconds):
            self.disturbed |= dict.fromkeys((*self.away, *self.drained), self.now + SECOND)
            super().wait(1)
            self._check_what_is_shown()

    def _commit(self, step):
        for key, record in step.runs.items():
            if record is not None and record.executions[0].attempt and key not in self.chosen:
                self.chosen[key] = {each.node for each in record.executions}
                if ":" not in self.scheduler.known_job(key[0]).tags["dc"]:
                    self.for_all_nodes.add(key)
                    retired = self.removed | {n for n in self.stopped if self.now - self.away[n] >= MAX_RESTART_NS}
                    self.chosen[key] |= self.nodes.keys() - retired - self.drained
                    self.drained_before[key] = self.drained - retired
        for key in (each.key for each, _ in step.results):
            if key.node in self.drained:
                self.were_drained.add(key)
            if key.node in self.removed | self.stopped:
                self.were_gone.add(key)
            if key.node in self.stopped and self.now - self.away[key.node] < MAX_RESTART_NS:
                self.were_restarting.add(key)
        super()._commit(step)

    def _note(self, finding, is_wrong):
        if is_wrong:
            self.findings[finding] += 1

    def _check_what_is_shown(self):
        if self.scheduler is None:
            return
        live = {member.name for member in self.members() if member.is_alive}
        for execution in self.scheduler.runs.dispatched():
            is_shown = is_node_away(execution, live)
            if execution.node not in self.away:
                self._note("4: a node that works is shown as away", is_shown and execution.key in self.running())
            elif self.now - self.away[execution.node] > _NOTICED_AFTER:
                self._note("4: an absent node is shown as working", not is_shown)

    def check(self):
        """Check all runs, which must have ended."""
        for run in self.runs():
            if (run.job, run.run_id) in self.chosen:
                started = {
                    key: at
                    for node in self.nodes.values()
                    for key, at in node.starts.items()
                    if key.run_key == (run.job, run.run_id)
                }
                self._check_records(run, started)
                self._check_retries(run, started)
                self._check_order(run, started)
        return self.findings

    def _check_records(self, run, started):
        key = run.job, run.run_id
        records = run.executions.values()
        named = {each.node for each in records} | {one.node for each in records for one in each.declined}
        for node in self.chosen[key] - named:
            self.findings[f"{'2: a stopped' if node in self.ever_stopped else '1: a chosen'} node has no record"] += 1
        left_out = {node for each in records for node in each.drained_nodes}
        self._note("1: a drained node is not named", left_out != self.drained_before.get(key, left_out))
        has_failure = any(each.state.may_have_run and not each.success for each in records)
        may_wait = self.store.jobs[run.job].catchup.window and not has_failure
        for each in records:
            is_excused = each.reason == Reason.NODE_GONE
            self._note("1: a node that was there is excused", is_excused and each.key not in self.were_gone)
            self._note("2: a restart is not awaited", is_excused and may_wait and each.key in self.were_restarting)
            is_noisy = (
                each.attempt == 1 and each.key in self.were_gone - self.were_drained and each.reason == Reason.NO_TARGET
            )
            self._note("2: scaling down fails a run", is_noisy and any(one.node != each.node for one in started))
        if run.succeeded and key in self.for_all_nodes:
            done = {each.node for each in started if self.nodes[each.node].ended[each].state is ExecutionState.SUCCESS}
            gone = {each.node for each in records if each.key in self.were_gone}
            self._note("1: a run succeeds without a node's work", self.chosen[key] - done - gone)

    def _check_retries(self, run, started):
        for retry in (key for key in started if key.attempt > 1):
            failed_on = run.executions[retry].retry_of or retry.node
            if failed_on != retry.node:
                self._note("3: a retry leaves its node", (run.job, run.run_id) in self.for_all_nodes)
                had_it = any(key.node == retry.node and key.attempt < retry.attempt for key in started)
                self._note("3: a retry moves to a node that has had the run", had_it)

    def _check_order(self, run, started):
        if run.first.limits is None or run.first.limits.groups or run.first.limits.at_once != 1:
            return
        calm = [
            key
            for key in started
            if key.attempt == 1 and self.disturbed[key.node] < run.run_id and not run.executions[key].declined
        ]
        times = [started[key] for key in sorted(calm, key=lambda key: int(key.node[1:]))]
        self._note("4: nodes go out of order", times != sorted(times))
