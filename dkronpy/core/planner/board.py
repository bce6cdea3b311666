"""The leader's board: the jobs, their states and the runs in flight, as one image in memory that plans are made from.

A server loads the board from the store when it becomes the leader and drops it when it steps down. `plan` changes the
board at once, so the board is ahead of the store by exactly the step that is being committed. The commit is repeated
until it succeeds or the server no longer leads."""

from __future__ import annotations

import heapq
import random
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

import msgspec

from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.nodes.limits import Limits
from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.core.model.nodes.order import Inventory, Key, Started
from dkronpy.core.model.records import Backfill, Cursor, ImportedRuns, Pause, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.model.runs.figures import MAX_RECENT
from dkronpy.core.planner.counters import Folded
from dkronpy.core.planner.placement.node_limits import NodeLimits
from dkronpy.core.planner.placement.start_failures import StartFailures
from dkronpy.core.planner.placement.targeting import Candidates
from dkronpy.core.planner.run import Run, RunQueue
from dkronpy.core.planner.seams import Hold, Observer
from dkronpy.core.planner.step import Inbox
from dkronpy.core.planner.timing.definitions import Definitions
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.values.units import SECOND

STARTED_DELAY = 100_000_000
"""How long (ns) to hold back the report of a start. If the execution ends by then, one write records both."""
KEPT = 120 * SECOND
"""How long (ns) a run elsewhere stays in the store after its end. A repeated or late report still finds it there."""
OLD_BACKLOG = 30 * SECOND
"""If fires are overdue by more than this (ns) when a server becomes the leader, they are decided job by job, alongside
the new fires."""


class Snapshot(msgspec.Struct, frozen=True):
    """The content of the store when a server becomes the leader."""

    jobs: Mapping[str, Job]
    states: Mapping[str, JobState]
    executions: Iterable[Execution]
    triggers: Mapping[tuple[str, int], TriggerRecord]
    kills: Mapping[Key, str]
    """Executions to end, and who asked for that."""
    edits: Mapping[str, Sequence[Edit]]
    """For each job whose newest revision is not adopted: all its edits from the adopted one on. The adopted one comes
    first, if there is one."""
    cursor: Cursor
    pause: Pause | None
    limits: Mapping[str, int] = {}
    """How many runs each concurrency group allows."""
    calendars: Mapping[str, CalendarRecord] = {}
    backfills: Mapping[str, Backfill] = {}
    dependents: Mapping[tuple[str, int], tuple[str, ...]] = {}
    """By run: the dependent jobs that still have to learn how it ended."""
    env: Mapping[str, str] = {}
    """The environment of every run in the cluster."""
    imported: Mapping[str, ImportedRuns] = {}
    """Runs of another system that are to be counted, by job."""
    reports: Mapping[tuple[str, str], HostReport] = {}
    """What hosts have reported about runs elsewhere, by job and id."""
    node_limits: Mapping[str, Limits] = {}
    reports_sent: frozenset[Key] = frozenset()
    """Executions whose reports were delivered or given up."""


class Board(Definitions):
    """The jobs, their states and the runs in flight. The leader sets `members`, `suspected`, `drained` and `spools`
    before each plan, and `pause`, `env`, `exclusions` and the queue's limits when they change. Everything else goes
    through the `inbox`. Features set `observer` and `hold` once, between the loading and the first plan."""

    def __init__(self, snapshot: Snapshot, *, epoch: int, rng: random.Random, now: int, in_steps: bool = False) -> None:
        """With `in_steps`, the board can't be used until the caller has gone through `loading`."""
        super().__init__(snapshot.cursor, snapshot.states)
        self.inbox = Inbox()
        self.observer = Observer()
        self.hold = Hold()
        self.epoch = epoch
        self.rng = rng
        self.now = now
        """The time (ns) of the last plan. It stands still when the clock goes back a little."""
        self.pause = snapshot.pause
        self.env = snapshot.env
        self.exclusions = Exclusions(snapshot.calendars)
        self.members: Sequence[Member] = ()
        self.suspected: Collection[str] = ()
        """Nodes that have missed a probe of gossip. If their machine is gone, their session lasts some seconds more."""
        self.drained: Collection[str] = ()
        """Nodes that tags no longer pick."""
        self.spools: Mapping[str, str] = {}
        """The spool of each node in session. Gossip takes a while to notice that a node is dead."""
        self.node_limits = NodeLimits(snapshot.node_limits, now)
        self.candidates = Candidates()
        """The nodes that tags pick from in the current plan."""
        self.start_failures = StartFailures()
        self.runs: dict[tuple[str, int], Run] = {}
        """The runs in the store, by (job, group)."""
        self.by_job: dict[str, set[int]] = {}
        """The group numbers of those runs, by job."""
        self.in_flight: dict[str, set[int]] = {}
        """The group numbers of runs that have started and not ended, by job."""
        self.queue = RunQueue(snapshot.limits)
        self.retries: list[tuple[int, Key]] = []
        """A heap of retries with the time (ns) at which they start."""
        self.triggers: dict[tuple[str, int], TriggerRecord] = dict(snapshot.triggers)
        self.new_triggers: deque[tuple[str, int]] = deque(sorted(snapshot.triggers, key=lambda key: key[1]))
        """Triggers that no plan has handled yet."""
        self.own_triggers: set[tuple[str, int]] = set()
        """Triggers that this leader has written and the watch has not shown yet. They may have run by then."""
        self.later_triggers: list[tuple[int, str, int]] = []
        """A heap of triggers for a later time, as (time, job, group). Cancelled ones may still be in it."""
        self.imported: dict[str, ImportedRuns] = dict(snapshot.imported)
        """Runs of another system that are to be counted, by job."""
        self.reports: dict[tuple[str, str], HostReport] = dict(snapshot.reports)
        self.new_reports: deque[tuple[str, str]] = deque(sorted(self.reports, key=lambda id: self.reports[id].at))
        """Reports that no plan has handled yet."""
        self.checks: deque[tuple[int, str, int, str]] = deque()
        """When (ns) to check each run elsewhere, as (time, job, group, id), the earliest first."""
        self.kills: dict[Key, str] = dict(snapshot.kills)
        """Executions to end, and who asked for that; "" if a newer run replaces them."""
        self.new_kills: deque[Key] = deque(self.kills)
        """Kills that no plan has handled yet."""
        self.forced: set[Key] = set()
        """Kills without a grace period."""
        self.backfills: dict[str, Backfill] = {}
        """Backfills that have not ended, by job."""
        self.ended_runs: deque[tuple[str, int]] = deque()
        """Runs whose dependent jobs still have to learn how they ended."""
        self.unarchived: list[Execution] = []
        """Results that the previous leader may not have written to the history."""
        self.folded: dict[str, Folded] = {}
        """How many observations of each job the history's digests hold, as far as this leader knows."""
        self.purging: dict[str, int] = {}
        """Deleted jobs whose history is to be deleted up to this group, once the board has no such run."""
        self.crowded = False
        """Whether the last step had no room left."""
        self.loading = self._load(snapshot, now)
        """Loads one job with each step."""
        if not in_steps:
            deque(self.loading, maxlen=0)

    def _load(self, snapshot: Snapshot, now: int) -> Iterator[None]:
        by_run: dict[tuple[str, int], list[Execution]] = {}
        for execution in snapshot.executions:
            by_run.setdefault((execution.job, execution.group), []).append(execution)
        for key, executions in by_run.items():
            dependents = snapshot.dependents.get(key, ())
            run = Run(executions, dependents)
            run.reports_sent = snapshot.reports_sent.intersection(run.executions)
            self.add_run(run)
            if dependents:
                self.ended_runs.append(key)
            self.unarchived.extend(execution for execution in executions if execution.state.final)
        for name, job in snapshot.jobs.items():
            if name not in snapshot.edits:
                self.load_adopted(job)
                yield
        for name, edits in snapshot.edits.items():
            old = next((edit.job for edit in edits if edit.since == self.state(name).adopted), None)
            if old is not None:
                self.load_adopted(old)
                yield
        yield from self.sweep(now - OLD_BACKLOG)
        for name, edits in snapshot.edits.items():
            for edit in edits:
                self.add_edit(name, edit)
        self.begin_edits(now)
        for name, wanted in snapshot.backfills.items():
            self._set_backfill(name, wanted)
        for name, state in snapshot.states.items():
            if state.purge:
                self.purging[name] = state.purge

    # ---- inputs

    def take_inputs(self) -> None:
        """Take everything from the inbox except results, which wait there until a step has room for them."""
        inbox = self.inbox
        while inbox.states:
            name, state = inbox.states.popleft()
            if not state.adopted:  # this leader's own writes come back with a revision
                self.states.setdefault(name, state)
        while inbox.edits:
            self.add_edit(*inbox.edits.popleft())
        while inbox.triggers:
            name, group, record = inbox.triggers.popleft()
            if (name, group) in self.own_triggers:
                self.own_triggers.discard((name, group))
            else:
                self.add_trigger(name, group, record)
        while inbox.reports:
            name, id, report = inbox.reports.popleft()
            self.reports[name, id] = report
            self.new_reports.append((name, id))
        while inbox.kills:
            self.kill(*inbox.kills.popleft())
        while inbox.backfills:
            self._set_backfill(*inbox.backfills.popleft())
        while inbox.inventories:
            self._compare(*inbox.inventories.popleft())

    def add_trigger(self, name: str, group: int, record: TriggerRecord) -> None:
        """Add a trigger, unless it is known."""
        if (name, group) not in self.triggers:
            self.triggers[name, group] = record
            self.new_triggers.append((name, group))

    def _set_backfill(self, name: str, wanted: Backfill | None) -> None:
        """Begin, change or drop a job's backfill. One that has ended does not begin again."""
        progress = self.state(name).backfill
        if wanted is None:
            self.backfills.pop(name, None)
        elif progress is None or progress.since != wanted.since or not progress.ended:
            self.backfills[name] = wanted

    def kill(self, key: Key, by: str) -> None:
        """End an execution, or cancel a trigger."""
        if key not in self.kills:
            self.kills[key] = by
            self.new_kills.append(key)

    def kill_all(self, job: str, *, force: bool) -> None:
        """End every execution of a job, because a newer run replaces them; with `force` at once."""
        for number in self.in_flight.get(job, ()):
            for key, execution in self.runs[job, number].executions.items():
                if not execution.state.final:
                    self.kill(key, "")
                    if force:
                        self.forced.add(key)

    def _compare(self, node: str, inventory: Inventory) -> None:
        """Compare what a node has in its spool at the beginning of a session with what it should have.

        An order from an earlier session can no longer start. If the spool has never seen it, it is sent again. If the
        spool is a different one (an empty disk), it is unknown whether it started, and the execution is lost. An
        execution that was decided before the node's spool was known has not been ordered yet."""
        self.start_failures.met(node, inventory.fault)
        self.node_limits.note(node, inventory.limits)
        known = set[Key]()
        for status in inventory.executions:
            known.add(status.key)
            if status.ended is not None:
                self.inbox.ended.append(status.ended)
            elif status.started is not None:
                self.inbox.started[status.key] = Started(status.key, status.started)
        for execution in self.ordered():
            key = execution.key
            if execution.node != node or key in known:
                continue
            if execution.spool and execution.spool != inventory.spool:
                self.inbox.lost.append(
                    (key, "the node came back with another spool: whether the execution ended is unknown")
                )
            elif execution.state is State.RUNNING:
                self.inbox.lost.append((key, "the node no longer knows the execution"))
            else:
                self.inbox.resend[key] = None
        self.new_kills.extend(key for key in self.kills if key[3] == node and key not in self.new_kills)

    def wake_at(self, now: int) -> int | None:
        """Return when (ns) there may be something to plan, or None if only a new input can change that."""
        inbox = self.inbox
        work = (
            inbox.ended,
            inbox.lost,
            inbox.stored,
            inbox.resend,
            inbox.cleared,
            inbox.purged,
            self.new_triggers and not self.upcoming_edits,  # some wait for an edit
            self.new_kills and not self.upcoming_edits,
            self.new_reports and not self.upcoming_edits,
            next(self.countable(), None),
            self.ended_runs,
            self.backlogs,
            self.cursor.sweeps,
            self.node_limits.unwritten,
        )
        if any(work) or (self.queue.by_job and self.queue.changed and not self.paused):
            return now
        times = [edits[0].since for edits in self.upcoming_edits.values()]
        if (wanted := self.observer.wake_at(now)) is not None:
            times.append(wanted)
        if self.later_triggers:
            times.append(self.later_triggers[0][0])
        if inbox.started:
            times.append(min(report.at for report in inbox.started.values()) + STARTED_DELAY)
        if self.retries:
            times.append(self.retries[0][0])
        if self.checks:
            times.append(self.checks[0][0])
        if self.queue.deadlines:
            times.append(self.queue.deadlines[0][0])
        head = self.timeline.head()
        if head is not None:
            times.append(head[0])
        return min(times, default=None)

    # ---- nodes

    @property
    def targets(self) -> Sequence[Member]:
        """The members that tags may pick, with their limits."""
        members = with_limits(self.members, self.node_limits.by_node)
        if not self.drained:
            return members
        return [member for member in members if member.name not in self.drained]

    def passed_over(self, job: str) -> set[str]:
        """Return the nodes that get the job's runs only if no others fit."""
        return self.start_failures.passed_over(job, self.now).union(self.suspected)

    def update_candidates(self) -> None:
        """Update the nodes that tags pick from, if any has joined, left or changed."""
        members = with_limits(self.members, self.node_limits.by_node)
        if self.candidates.same(members, self.drained, self.spools):
            return
        self.candidates = Candidates(members, self.drained, self.spools)
        self.node_limits.forget_others(self.candidates, self.now)
        self.queue.nodes_changed()
        # A server that has just restarted may not have met every node yet, so only nodes known to be dead count.
        gone = {member.name for member in self.members if not member.alive}
        for execution in self.ordered():
            # A retry waits for its node as long as a running execution does.
            if execution.attempt == 1 and execution.node in gone and execution.unsent:
                self.inbox.lost.append((execution.key, "its order was not sent"))

    # ---- runs

    def add_run(self, run: Run) -> None:
        """Add a run, with everything its executions wait for."""
        self.runs[run.job, run.group] = run
        numbers = self.by_job.get(run.job)
        if numbers is None:
            self.by_job[run.job] = {run.group}
        else:
            numbers.add(run.group)
        if (placeholder := run.placeholder) is not None:
            self.queue.add(run.job, run.group, placeholder.not_before)
        elif not run.complete:
            self.in_flight.setdefault(run.job, set()).add(run.group)
            self.queue.take(run.concurrency_group)
        if run.external:
            self.checks.append((self.now + KEPT, run.job, run.group, next(iter(run.executions.values())).reported))
        for key, execution in run.executions.items():
            if execution.state is State.QUEUED and not execution.waits:
                heapq.heappush(self.retries, (execution.not_before, key))

    def end_run(self, run: Run) -> None:
        """Take an ended run out of those in flight, and free its place in a concurrency group."""
        numbers = self.in_flight.get(run.job)
        if numbers is None or run.group not in numbers:
            return
        self.queue.release(run.concurrency_group)
        numbers.discard(run.group)
        if not numbers:
            del self.in_flight[run.job]

    def remove_run(self, job: str, group: int) -> None:
        """Forget a run that leaves the store."""
        del self.runs[job, group]
        left = self.by_job[job]
        left.discard(group)
        if not left:
            del self.by_job[job]

    def placeholder(self, job: str, group: int) -> Execution:
        """Return the placeholder of a queued run."""
        placeholder = self.runs[job, group].placeholder
        assert placeholder is not None, "only runs with a placeholder are in the queue"
        return placeholder

    def dequeue(self, placeholder: Execution) -> None:
        """Take a run from the queue because it starts. Its executions will replace the placeholder."""
        self.queue.remove(placeholder.job, placeholder.group)
        self.remove_run(placeholder.job, placeholder.group)

    def wanted(self, names: Collection[str]) -> bool:
        """Whether a queued run needs a place in one of these concurrency groups."""
        queued = (self.jobs.get(name) for name in self.queue.by_job)
        return any(job is not None and not set(names).isdisjoint(job.concurrency_groups) for job in queued)

    def run(self, key: Key) -> Run | None:
        """Return the run of an execution."""
        return self.runs.get((key[0], key[1]))

    def execution(self, key: Key) -> Execution | None:
        run = self.run(key)
        return None if run is None else run.executions.get(key)

    def ordered(self) -> Iterator[Execution]:
        """Iterate over the executions that a node has or should have: ordered and not ended. Runs elsewhere are not
        among them, even if their host is a node."""
        for job, numbers in self.in_flight.items():
            for number in numbers:
                for execution in self.runs[job, number].executions.values():
                    if execution.state in (State.DISPATCHED, State.RUNNING) and not execution.reported:
                        yield execution

    def free_group(self, job: str, wanted: int) -> int:
        """Return `wanted`, or the next number that no run or trigger of the job has."""
        while (job, wanted) in self.runs or (job, wanted) in self.triggers:
            wanted += 1
        return wanted

    # ---- jobs

    @property
    def paused(self) -> bool:
        """Whether all scheduling is paused now."""
        return self.pause is not None and self.pause.holds

    @property
    def on_trial(self) -> bool:
        """Whether the pause of `dkron restore --paused` still lasts."""
        return self.pause is not None and self.pause.trial

    def from_backup(self, fire: int) -> bool:
        """Whether a run for this time (ns) belongs to a backup that is being tried out."""
        return self.pause is not None and self.pause.trial and fire <= self.pause.since

    def job_of(self, execution: Execution) -> Job | None:
        """Return the job an execution belongs to; None if it was deleted, even if a new job has its name. A new job
        can have runs before it is adopted, because its past fires are decided first."""
        if execution.group <= self.purging.get(execution.job, -1):
            return None
        job = self.known_job(execution.job)
        return job if job is None or execution.job in self.jobs or execution.group >= job.created else None

    def known_job(self, name: str) -> Job | None:
        """Return the adopted definition of a job, or else the one that is about to be."""
        return self.jobs.get(name) or self.current(name)

    def folded_of(self, name: str) -> Folded:
        return self.folded.get(name, (0, 0))

    def countable(self) -> Iterator[str]:
        """Yield the jobs whose imported runs can be counted now: no edit waits for its adoption, and the state has room
        for the observations until the history's digests include them."""
        for name, runs in self.imported.items():
            if name in self.backlogs or name in self.upcoming_edits:
                continue
            figures, (origin, folded) = self.state(name).figures, self.folded_of(name)
            kept = figures.observed - (folded if origin == figures.origin else 0)
            if kept + len(runs.executions) <= MAX_RECENT:
                yield name

    def forget(self, name: str) -> None:
        """Remove a deleted job and its triggers for later times."""
        super().forget(name)
        self.start_failures.forget(name)
        self.new_triggers.extend((job, number) for _, job, number in self.later_triggers if job == name)

    def spent(self) -> list[str]:
        """Return the ephemeral jobs that have succeeded and whose run has left the store."""
        spent = [name for name, job in self.jobs.items() if job.ephemeral and self.state(name).spent]
        return [
            name for name in spent if not any(self.runs[name, group].succeeded for group in self.by_job.get(name, ()))
        ]
