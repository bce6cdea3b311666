"""A cluster of one leader and some nodes on a virtual clock, without I/O: the real scheduler state and planner, with
dictionaries as the store and the history. One seed decides everything that goes wrong between a plan and its effects:
the leader dies before or after a commit, reports arrive late or twice, nodes lose their session, edits are seen
late."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import msgspec

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.leader.commit import batch_to_operations
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.chain_version import build_version, with_stamp
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.limits import NO_LIMITS, NodeLimits
from dkronpy.core.model.nodes.member import EXECUTORS_TAG, Member
from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStarted, ExecutionStatus, Inventory
from dkronpy.core.model.records import (
    Backfill,
    ConcurrencyGroup,
    Cursor,
    ImportedRuns,
    Pause,
    RunPart,
    RunRecord,
    TriggerRecord,
)
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.definitions.former_steps import FORMER_STEPS
from dkronpy.core.planner.placement.roster import KnownNode
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.planner.timing.clock_correction import (
    adopted_definitions,
    correct_edits,
    correct_job,
    correction_time,
    rewind_cursor,
    rewind_time,
    with_revision,
)
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.preparation import PreparedTimeline
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Alarm, Notification
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.routing.observer import AlertObserver
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.outbox import Outbox
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.history.rules import is_deleted_until, should_keep_stored
from dkronpy.storage.store.contract import MAX_COMMIT_PARTS, Guard, check_size

SECOND = 1_000_000_000
_KEYS = Keys("dkron", FEATURE_KINDS)
_GUARDS = [Guard(_KEYS.epoch(), 1), Guard(_KEYS.cursor(), 1)]
"""Those of a leader's commits."""


@dataclass
class Records:
    """The content of the store."""

    jobs: dict[str, Job] = field(default_factory=dict)
    edits: dict[str, list[Edit]] = field(default_factory=dict)
    states: dict[str, JobState] = field(default_factory=dict)
    tombstones: dict[str, int] = field(default_factory=dict)
    runs: dict[tuple[str, int], RunRecord] = field(default_factory=dict)
    run_parts: dict[ExecutionKey, RunPart] = field(default_factory=dict)
    """The `runs` already include them, as in a mirror."""
    triggers: dict[tuple[str, int], TriggerRecord] = field(default_factory=dict)
    reports: dict[tuple[str, str], HostReport] = field(default_factory=dict)
    imported: dict[str, ImportedRuns] = field(default_factory=dict)
    kills: dict[ExecutionKey, str] = field(default_factory=dict)
    cursor: Cursor | None = None
    pause: Pause | None = None
    limits: dict[str, int] = field(default_factory=dict)
    per_node: set[str] = field(default_factory=set)
    calendars: dict[str, CalendarRecord] = field(default_factory=dict)
    backfills: dict[str, Backfill] = field(default_factory=dict)
    channels: dict[str, Channel] = field(default_factory=dict)
    channels_changed: dict[str, int] = field(default_factory=dict)
    roles: dict[str, Role] = field(default_factory=dict)
    notifications: dict[str, Notification] = field(default_factory=dict)
    alarms: dict[str, Alarm] = field(default_factory=dict)
    silences: dict[str, Silence] = field(default_factory=dict)
    node_limits: dict[str, NodeLimits] = field(default_factory=dict)
    roster: dict[str, KnownNode] = field(default_factory=dict)
    former_steps: dict[tuple[str, int], Job] = field(default_factory=dict)


@dataclass
class SimulatedNode:
    """A node with a spool. It never starts an execution twice, and keeps results that are not stored yet."""

    name: str
    starts: dict[ExecutionKey, int] = field(default_factory=dict)
    running: dict[ExecutionKey, int] = field(default_factory=dict)
    """Executions in flight, with the time when they end."""
    killed: set[ExecutionKey] = field(default_factory=set)
    ended: dict[ExecutionKey, ExecutionEnded] = field(default_factory=dict)
    recorded: set[ExecutionKey] = field(default_factory=set)
    limits: NodeLimits = NO_LIMITS


class World:
    """A simulated cluster. `now` only moves by `advance`. When everything is quiet, `history` must agree with the
    oracle."""

    def __init__(self, seed: int, *, nodes: int = 1, faults: bool = True, start: int = 1_800_000_000) -> None:
        self.rng = random.Random(seed)
        self.now = start * SECOND
        self.store = Records()
        self.history: dict[ExecutionKey, Execution] = {}
        self.nodes = {f"n{i}": SimulatedNode(f"n{i}") for i in range(1, nodes + 1)}
        self.faults = faults
        self.drained: set[str] = set()
        self.executors: dict[str, str] = {}
        """What nodes announce that they can run."""
        self.scheduler: SchedulerState | None = None
        self.unseen: list[tuple[int, Callable[[SchedulerState], None]]] = []
        """Changes to the store that the leader's watch has not delivered yet, with the earliest time for that."""
        self._last_takeover: tuple[dict[str, Job], Cursor] | None = None
        self.lag = 0
        """By how much (ns) the watch may lag."""
        self.clock_off = 0
        """How far (ns) the leader's clock is ahead."""
        self._told = 0
        """How far the clock was ahead when the leader began."""
        self.writes_ahead = 0
        """How far (ns) the clock of the writing server is ahead."""
        self.skew = 0
        """By how much (ns) the clocks of writing servers may be off."""
        self.epoch = 0
        self.fail_rate = 0.3
        self.duration = 3 * SECOND
        self.leaders = 0
        self.max_parts = MAX_COMMIT_PARTS if seed % 2 else 4 * MAX_COMMIT_PARTS
        """Those of the store."""

    # ---- what users do

    def put(self, job: Job, *, restored: JobState | None = None, dependents: int = 0) -> Job:
        """Write a definition, as the API does."""
        old = self.store.jobs.get(job.name)
        edits = self.store.edits.get(job.name)
        since = max(self._skewed(), edits[-1].since + 1 if edits else 0)
        job = msgspec.structs.replace(job, since=since, created=since if old is None else old.created)
        self.store.jobs[job.name] = job = with_stamp(job, old)
        self._edit(job.name, Edit(since, job=job, restored=restored, dependents=dependents))
        return job

    def put_chain(self, head: Job, *steps: Job) -> Job:
        """Write these steps, and then a version of the chain with all that it has, as an apply does."""
        for step in steps:
            self.put(step)
        stored = [job for job in self.store.jobs.values() if job.chain == head.name and not job.retired_by]
        version = build_version(head, stored)
        return self.put(msgspec.structs.replace(head, steps=tuple(step.job for step in version), version=version))

    def delete(self, name: str) -> None:
        old = self.store.jobs.pop(name)
        since = max(self._skewed(), old.since + 1)
        if name not in self.store.states:
            self.store.states[name] = JobState()
        elif self.store.states[name].has_adopted_deletion or self.store.states[name].adopted < old.created:
            self.store.tombstones[name] = since
        self._edit(name, Edit(since))

    def _skewed(self) -> int:
        return self.now + self.writes_ahead + (self.rng.randint(-self.skew, self.skew) if self.skew else 0)

    def _edit(self, name: str, edit: Edit) -> None:
        self.store.edits.setdefault(name, []).append(edit)
        self._watched(lambda scheduler: scheduler.inbox.edits.append((name, edit)))

    def _watched(self, tell: Callable[[SchedulerState], None]) -> None:
        """Let the leader's watch deliver a change, in order."""
        seen = self.now + (self.rng.randrange(self.lag) if self.lag else 0)
        self.unseen.append((max(seen, self.unseen[-1][0] if self.unseen else 0), tell))

    def trigger(self, name: str, at: int | None = None, **fields: Any) -> int:
        """Trigger a run now or at a later time, and return its group."""
        group = self.now if at is None else at + self.rng.randrange(1, 1_000_000)
        while (name, group) in self.store.triggers or (name, group) in self.store.runs:
            group += 1
        record = TriggerRecord(self.now if at is None else at, asked=self.now, **fields)
        self.store.triggers[name, group] = record
        self._watch_trigger(name, group, record)
        return group

    def _watch_trigger(self, name: str, group: int, record: TriggerRecord) -> None:
        self._watched(lambda scheduler: scheduler.inbox.triggers.append((name, group, record)))

    def cancel(self, name: str, group: int) -> None:
        """Cancel a trigger that has not been carried out yet."""
        self.kill(ExecutionKey(name, group, 0, ""), by="me")

    def kill(self, key: ExecutionKey, *, by: str) -> None:
        """End an execution."""
        self.store.kills[key] = by
        self._watched(lambda scheduler: scheduler.inbox.kills.append((key, by)))

    def limit(self, group: str, places: int, *, per_node: bool = False) -> None:
        """Define a concurrency group."""
        self.store.limits[group] = places
        (self.store.per_node.add if per_node else self.store.per_node.discard)(group)
        if self.scheduler is not None:
            self.scheduler.set_group(group, ConcurrencyGroup(places, per_node=per_node))

    def pause(self, on: bool) -> None:
        old = self.store.pause
        is_paused = old is not None and old.is_active
        if on and not is_paused:
            self.store.pause = Pause(self.now).following(old)
        elif is_paused and not on:
            self.store.pause = msgspec.structs.replace(old, until=self.now)
        if self.scheduler is not None:
            self.scheduler.pause = self.store.pause

    def backfill(self, name: str, wanted: Backfill) -> None:
        """Start a backfill, or change the existing one."""
        self.store.backfills[name] = wanted
        if self.scheduler is not None:
            self.scheduler.inbox.backfills.append((name, wanted))

    def calendar(self, name: str, calendar: Calendar | None) -> None:
        held = self.store.calendars.get(name)
        revisions = () if held is None else held.revisions
        since = self.now if not revisions else max(self.now, revisions[-1].since + 1)
        revision = CalendarRevision(since, calendar=calendar)
        self.store.calendars[name] = CalendarRecord((*revisions, revision))
        if self.scheduler is not None:
            self.scheduler.exclusions = Exclusions(dict(self.store.calendars))

    # ---- leaders

    def take_lead(self) -> None:
        """Load a scheduler state and lead, unless the leader waits for its clock or dies during the correction."""
        store = self.store
        self._told = self.clock_off
        while store.cursor is not None and (back := self._back()) is not None:
            if not self._set_right(store.cursor, back):
                return
        if store.cursor is not None and store.cursor.time > self.leader_now:
            return
        self.epoch += 1
        self.leaders += 1
        edits: dict[str, list[Edit]] = {}
        with_state = (name for name, state in store.states.items() if not state.has_adopted_deletion)
        for name in {*store.jobs, *with_state, *store.tombstones}:
            adopted = store.states.get(name, JobState()).adopted
            job = store.jobs.get(name)
            if job is None or job.since != adopted:
                owed = [edit for edit in store.edits.get(name, []) if edit.since >= adopted]
                if owed and owed[-1].since > adopted:
                    edits[name] = owed
        self.unseen.clear()
        executions = [execution for record in store.runs.values() for execution in record.unpack()]
        scheduler = SchedulerState(
            SchedulerSnapshot(
                jobs=dict(store.jobs),
                states=dict(store.states),
                executions=executions,
                triggers=dict(store.triggers),
                kills=store.kills,
                imported=dict(store.imported),
                reports=dict(store.reports),
                edits=edits,
                cursor=store.cursor or Cursor(self.leader_now),
                pause=store.pause,
                group_limits=dict(store.limits),
                per_node_groups=store.per_node,
                calendars=dict(store.calendars),
                backfills=dict(store.backfills),
                dependents={key: record.children for key, record in store.runs.items() if record.children},
                node_limits=store.node_limits,
                roster=store.roster,
                former_steps=dict(store.former_steps),
                run_parts=[*store.run_parts],
            ),
            epoch=self.epoch,
            rng=self.rng,
            now=self.leader_now,
            prepared=self._prepare_timeline(),
        )
        self._last_takeover = dict(store.jobs), store.cursor or scheduler.cursor
        self.add_features(scheduler)
        scheduler.nodes.members = self.members()
        scheduler.nodes.drained = self.drained
        self.scheduler = scheduler
        for execution in scheduler.unarchived:
            self._archive(execution)
        for node in self.nodes.values():
            self._attach(node)

    def _prepare_timeline(self) -> PreparedTimeline | None:
        """Every second leader was a follower, which has last updated its timeline at the previous takeover."""
        if self._last_takeover is None or self.leaders % 2:
            return None
        jobs, cursor = self._last_takeover
        prepared = PreparedTimeline()
        list(prepared.update(jobs, cursor))
        current = self.store.jobs
        prepared.invalidate(name for name in jobs | current if jobs.get(name) is not current.get(name))
        return prepared

    def add_features(self, scheduler: SchedulerState) -> None:
        store = self.store
        outbox = Outbox(store.channels, store.notifications, store.channels_changed)
        self.alerts = AlertState(
            scheduler, outbox, roles=store.roles, alarms=store.alarms, silences=store.silences, after=60 * SECOND
        )
        scheduler.observer = AlertObserver(self.alerts)

    @property
    def leader_now(self) -> int:
        return self.now + self.clock_off

    def _back(self) -> int | None:
        assert self.store.cursor is not None
        written = [edits[-1].since for edits in self.store.edits.values() if edits]
        return correction_time(self.store.cursor, self.store.states.values(), written, self.leader_now)

    def _set_right(self, cursor: Cursor, now: int) -> bool:
        """Do what `dkronpy.cluster.leader.clock_correction` does. Return false if the leader died meanwhile."""
        store = self.store
        for name in sorted({*store.jobs, *store.states, *store.tombstones}):
            state, edits = store.states.get(name, JobState()), store.edits.get(name, [])
            groups = [Run(record.unpack(), record.children) for key, record in store.runs.items() if key[0] == name]
            records = [
                e for key, e in self.history.items() if key[0] == name and max(e.run_id, e.last) >= rewind_time(now)
            ]
            held = adopted_definitions(state, store.jobs.get(name), edits)
            found = correct_job(name, state, held, groups, records, cursor, now)
            if name in store.states:
                store.states[name] = found.state
            for old, edit in correct_edits(edits, max(now, self.leader_now)).items():
                if self._chance(0.02):
                    return False
                store.edits[name] = sorted(
                    [edit, *(e for e in store.edits[name] if e.since != old)], key=lambda e: e.since
                )
                if name in store.states:
                    store.states[name] = with_revision(store.states[name], old, edit.since)
                if store.tombstones.get(name) == old:
                    store.tombstones[name] = edit.since
                if name in store.jobs and store.jobs[name].since == old:
                    assert edit.job is not None
                    store.jobs[name] = edit.job
            for group, changed in found.runs.items():
                if self._chance(0.02):
                    return False
                _apply(store.runs, {(name, group): None if changed is None else changed.record})
            if self._chance(0.02):
                return False
            _apply(self.history, found.records)
        store.cursor = rewind_cursor(cursor, now)
        return True

    def crash(self) -> None:
        """Kill the leader. The store and the nodes stay."""
        self.scheduler = None

    def members(self) -> list[Member]:
        announced = {name: {EXECUTORS_TAG: executors} for name, executors in self.executors.items()}
        return [Member(name, "127.0.0.1", 8946, {"node": name} | announced.get(name, {})) for name in self.nodes]

    def _attach(self, node: SimulatedNode) -> None:
        assert self.scheduler is not None
        runs = [ExecutionStatus(key, node.starts[key], 0, None) for key in node.running]
        runs += [
            ExecutionStatus(key, ended.started, 0, ended)
            for key, ended in node.ended.items()
            if key not in node.recorded
        ]
        spool = self.scheduler.nodes.spools[node.name] = f"spool-{node.name}"
        self.scheduler.inbox.inventories.append((node.name, Inventory(spool, tuple(runs), limits=node.limits)))

    # ---- time

    def settle(self, limit: int = 100_000) -> None:
        """Let the leader do everything that can be done now."""
        for _ in range(limit):
            if not self.step():
                return
        raise AssertionError("the leader never finishes its work")

    def step(self) -> bool:
        """Plan, commit and carry out one step. Return false if there was nothing to do. A fault may kill the leader at
        any point."""
        if self.scheduler is None:
            return False
        scheduler = self.scheduler
        while self.unseen and self.unseen[0][0] <= self.now and self.rng.random() < (0.7 if self.faults else 1.0):
            self.unseen.pop(0)[1](scheduler)
        if abs(self.clock_off - self._told) > SECOND:  # the clock was set
            self.crash()
            self.take_lead()
            return self.scheduler is not None
        step = plan(scheduler, self.leader_now, self.max_parts - 3)
        if step is None:
            return False
        check_size(_GUARDS, batch_to_operations(step, _KEYS), self.max_parts)
        if self._chance(0.02):
            self.crash()  # before the commit
            return False
        self._commit(step)
        if self._chance(0.02):
            self.crash()  # after the commit, before its effects
            return False
        self._carry_out(step)
        return True

    def advance(self, ns: int, tick: int = 250_000_000) -> None:
        """Let time pass in ticks, while executions end and the leader works."""
        end = self.now + ns
        while self.now < end:
            self.now = min(self.now + tick, end)
            self._nodes_work()
            while self.step():
                pass

    def _chance(self, probability: float) -> bool:
        return self.faults and self.rng.random() < probability

    def _commit(self, step: Batch) -> None:
        store = self.store
        _apply(store.runs, step.runs)
        _apply(store.run_parts, parts := step.records_of_kind("runparts"))
        for key, part in parts.items():
            if part is not None:
                run = store.runs[key.run_key]
                store.runs[key.run_key] = msgspec.structs.replace(run.with_parts([part]), stamp=run.stamp)
        _apply(store.states, step.states)
        _apply(store.triggers, step.triggers)
        _apply(store.notifications, step.records_of_kind("notifications"))
        _apply(store.node_limits, step.records_of_kind("limits"))
        _apply(store.roster, step.records_of_kind("roster"))
        _apply(store.former_steps, step.records_of_kind(FORMER_STEPS))
        for kind, id in step.handled_requests:
            if kind in ("kills", "silences"):
                getattr(store, kind).pop(id, None)
            else:
                {"hostreports": store.reports, "alarms": store.alarms, "imported": store.imported}[kind].pop(id)
        assert step.cursor is not None
        if store.cursor is not None:
            assert step.cursor.commit == store.cursor.commit + 1
            assert (step.cursor.time, step.cursor.job) >= (store.cursor.time, store.cursor.job), "the cursor went back"
        store.cursor = step.cursor
        for (name, group), record in step.triggers.items():
            if record is not None:
                self._watch_trigger(name, group, record)
        self.committed()

    def committed(self) -> None:
        """Called after every commit."""

    def _carry_out(self, step: Batch) -> None:
        assert self.scheduler is not None
        for dispatch in step.dispatches:
            node = self.nodes[dispatch.dispatch.node]
            key = dispatch.dispatch.key
            assert dispatch.spool == f"spool-{node.name}"
            if key in node.starts:
                assert key in node.running or key in node.ended, (
                    "an order for a key whose run was recorded and forgotten"
                )
                continue
            node.starts[key] = self.now
            node.running[key] = self.now + self.rng.randrange(0, 2 * self.duration + 1)
            self.scheduler.inbox.started[key] = ExecutionStarted(key, self.now)
        for kill in step.kills:
            node = self.nodes[kill.key[3]]
            if kill.key in node.running:
                node.killed.add(kill.key)
                node.running[kill.key] = self.now if kill.force else min(node.running[kill.key], self.now + SECOND)
        for execution, report in (*step.results, *step.repeated_results):
            self._archive(execution)
            if report is not None:
                self._record(execution.key)
        for report in step.late_reports:
            self._record(report.key)
        for job in step.retired:
            if self.store.jobs.get(job.name) == job:
                self.delete(job.name)
        for name, until in step.purge:
            self._purge(name, until)

    def _archive(self, execution: Execution) -> None:
        assert self.scheduler is not None
        old = self.history.get(execution.key)
        if old is None or not should_keep_stored(old, execution):
            assert old is None or old.state is ExecutionState.LOST or execution.without_details == old, (
                f"{old} became {execution}"
            )
            self.history[execution.key] = execution
        self.scheduler.inbox.archived.append(execution)

    def _record(self, key: ExecutionKey) -> None:
        if key[3] in self.nodes and not self._chance(0.05):
            self.nodes[key[3]].recorded.add(key)

    def _purge(self, name: str, until: int) -> None:
        assert self.scheduler is not None
        for key, execution in list(self.history.items()):
            if key[0] == name and is_deleted_until(execution, until):
                self.purged(self.history.pop(key))
        self.store.edits[name] = [edit for edit in self.store.edits[name] if edit.since > until]
        if self.store.tombstones.get(name, 0) <= until:
            self.store.tombstones.pop(name, None)
        self.scheduler.inbox.purged.append((name, until))

    def purged(self, execution: Execution) -> None:
        """Called with every execution that is deleted with its job."""

    def _nodes_work(self) -> None:
        for node in self.nodes.values():
            for key, end in list(node.running.items()):
                if end > self.now:
                    continue
                del node.running[key]
                failed = ExecutionState.KILLED if key in node.killed else ExecutionState.FAILED
                state = failed if key in node.killed or self.rng.random() < self.fail_rate else ExecutionState.SUCCESS
                node.ended[key] = ExecutionEnded(
                    key, state, node.starts[key], end, 0 if state is ExecutionState.SUCCESS else 1
                )
                self._report(node.ended[key])
                if self._chance(0.1):
                    self._report(node.ended[key])
            if self.scheduler is not None and self._chance(0.02):
                self._attach(node)

    def _report(self, ended: ExecutionEnded) -> None:
        if self.scheduler is not None and not self._chance(0.02):
            self.scheduler.inbox.ended.append(ended)


def _apply[K, V](table: dict[K, V], changes: dict[K, V | None]) -> None:
    for key, record in changes.items():
        if record is None:
            table.pop(key, None)
        else:
            table[key] = record
