"""The scheduler state: the leader's in-memory view of all jobs, nodes and runs, from which `plan.py` plans.

A server loads the state from the store when it becomes the leader. Planning changes it at once, so it is ahead of the
store by exactly one batch (one commit). That commit is repeated until it succeeds or the server no longer leads. Runs
are keyed by (job, run_id)."""

import functools
import heapq
import random
import sys
from collections import deque
from collections.abc import Iterator
from operator import itemgetter

from dkronpy.core.model.chain_version import as_first_step, as_pinned
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Backfill, ConcurrencyGroup, ImportedRuns, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.statistics import MAX_RECENT_OBSERVATIONS
from dkronpy.core.planner.admission.control import AdmissionControl, AdmissionResult
from dkronpy.core.planner.admission.fair_queue import FairQueue, Flow, Rank, Ticket, Work
from dkronpy.core.planner.admission.load import Bottleneck, Load
from dkronpy.core.planner.admission.shares import destination_of
from dkronpy.core.planner.batch import Inbox
from dkronpy.core.planner.hooks import OtherCluster, PlanObserver, RunTracing
from dkronpy.core.planner.placement.node_limits import NodeLimitsRegistry
from dkronpy.core.planner.placement.nodes import PlannerNodes
from dkronpy.core.planner.placement.roster import NodeRoster
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.state.chain_table import ChainTable
from dkronpy.core.planner.state.definitions import JobDefinitions
from dkronpy.core.planner.state.gate_timers import GateTimers
from dkronpy.core.planner.state.host_reports import HostReportTable
from dkronpy.core.planner.state.kills import KillTable
from dkronpy.core.planner.state.purges import PurgeTable
from dkronpy.core.planner.state.run_parts import RunParts
from dkronpy.core.planner.state.run_queue import RunQueue
from dkronpy.core.planner.state.run_table import RunTable
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.planner.state.state_table import DigestPosition
from dkronpy.core.planner.state.trigger_table import TriggerTable
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS
from dkronpy.core.planner.timing.preparation import PreparedTimeline
from dkronpy.core.values.units import SECOND, TimeNs

SWEEP_THRESHOLD_NS = 30 * SECOND
"""If a fire is more overdue than this, a new leader moves all late ones to a `Sweep`, so that they don't delay new
ones."""
MAX_CATCH_UP_IN_ORDER_NS = 10 * SECOND
"""For this long, a new leader catches up in the order of the fires' times. Then the jobs take turns, so that one with
thousands of late fires can't keep the others waiting."""
DOWNTIME = "downtime"
"""The source of the tickets for the backlogs in a `Sweep`."""


@functools.lru_cache(1024)
def _first_copy(position: DigestPosition) -> DigestPosition:
    """Lets the many jobs with equal positions share them."""
    return position


class SchedulerState(JobDefinitions):
    """The jobs, their states and the runs in flight. The leader updates the `nodes` before each plan, and `pause`,
    `env`, `exclusions` and the queue's limits when they change. Everything else goes through the `inbox`. It sets
    `compiling` before the loading, and features set `observer`, `other_cluster` and `tracing` after it."""

    def __init__(
        self,
        snapshot: SchedulerSnapshot,
        *,
        epoch: int,
        rng: random.Random,
        now: TimeNs,
        load_incrementally: bool = False,
        prepared: PreparedTimeline | None = None,
    ) -> None:
        """With `load_incrementally`, the state can't be used until the caller has exhausted the iterator `loading`.
        A `prepared` timeline must know of all changes of jobs up to the snapshot."""
        super().__init__(snapshot.cursor, snapshot.states, now)
        self.inbox = Inbox()
        self.observer = PlanObserver()
        self.other_cluster = OtherCluster()
        self.tracing = RunTracing()
        self.suspended_jobs: set[str] = set()
        """Enabled jobs that look disabled because another cluster schedules them. Their queued runs still start."""
        self.epoch = epoch
        self.rng = rng
        self.planning_since = now
        """When this leader began to plan, or resumed after its last stall."""
        self.pause = snapshot.pause
        self.env = snapshot.env
        self.exclusions = Exclusions(snapshot.calendars)
        self.nodes = PlannerNodes(NodeLimitsRegistry(snapshot.node_limits, now), NodeRoster(snapshot.roster))
        self.queue = RunQueue(snapshot.group_limits, snapshot.per_node_groups)
        self.runs = RunTable(self.queue)
        self.chain_runs = ChainTable(snapshot.former_steps)
        self.gate_timers = GateTimers()
        self.run_parts = RunParts()
        self.fair_queue = FairQueue()
        self.load = Load(self.inbox, self.runs.execution)
        self.admission = AdmissionControl(self.load, self.runs.destinations, self.runs.waiting_dependents)
        self.triggers = TriggerTable(snapshot.cursor.burst_periods, self.runs.waiting_dependents)
        self.imported_runs: dict[str, ImportedRuns] = dict(snapshot.imported)
        """Runs of another system that are to be counted, by job."""
        self.reports = HostReportTable(snapshot.reports)
        self.kills = KillTable(snapshot.kills)
        self.backfills: dict[str, Backfill] = {}
        """Backfills that have not ended, by job."""
        self.ended_runs = {True: deque[tuple[str, int]](), False: deque[tuple[str, int]]()}
        """Finished runs whose dependent jobs have yet to be triggered, by whether any of those is important."""
        self.unarchived: list[Execution] = []
        """Results that the previous leader may not have written to the history."""
        self.digest_positions: dict[str, DigestPosition] = {}
        """How many run durations of each job the history's digests include, as far as this leader knows."""
        self.purges = PurgeTable()
        self.last_batch_at = now
        self.last_batch_was_full = False
        self.loading = self._load(snapshot, prepared or PreparedTimeline(), now)
        """Each iteration loads a run or a few jobs, so that the caller can let other tasks run in between."""
        if not load_incrementally:
            deque(self.loading, maxlen=0)

    def _load(self, snapshot: SchedulerSnapshot, prepared: PreparedTimeline, now: TimeNs) -> Iterator[None]:
        self.jobs.update(snapshot.jobs)
        for name, edits in snapshot.edits.items():
            self.jobs.pop(name, None)
            if old := next((edit.job for edit in edits if edit.since == self.state(name).adopted), None):
                self.jobs[name] = old
            yield
        prepared.invalidate(snapshot.edits)
        yield from self.load_adopted(prepared)
        by_run: dict[tuple[str, int], list[Execution]] = {}
        for execution in snapshot.executions:
            by_run.setdefault((execution.job, execution.run_id), []).append(execution)
            yield
        self.chain_runs.to_tidy |= dict.fromkeys(self.chains)
        for key, executions in sorted(by_run.items(), key=lambda pair: pair[1][0].steps is None):  # Chains go first.
            run = Run(executions, snapshot.dependents.get(key, ()))
            run.reports_sent = snapshot.reports_sent.intersection(run.executions)
            self.add_run(run)
            self.unarchived.extend(execution for execution in executions if execution.state.is_final)
            yield
        self.run_parts.load(snapshot.run_parts, self.runs)
        was_down = self.timeline.is_due(now - SWEEP_THRESHOLD_NS - 1)
        yield from self.create_sweep(now - (ON_TIME_TOLERANCE_NS if was_down else SWEEP_THRESHOLD_NS))
        for name, backlog in self.backlogs.items():
            self.enqueue(Ticket(name, Work.BACKLOG, DOWNTIME, backlog.first_fire))
            yield
        for name, edits in snapshot.edits.items():
            for edit in edits:
                self.add_edit(name, edit)
        self.begin_edits(now)
        for run in self.runs.values():
            if run.dependents:
                self.add_ended_run(run)
                yield
        for name, run_id in sorted(snapshot.triggers, key=itemgetter(1)):
            self.add_trigger(name, run_id, snapshot.triggers[name, run_id])
            yield
        for name, backfill in snapshot.backfills.items():
            self.set_backfill(name, backfill)
        yield
        deleted = [(name, state) for name, state in self.states.notable().items() if state.purge]
        yield
        for name, state in sorted(deleted, key=lambda pair: pair[1].purge):
            self.plan_purge(name, state)
            yield

    # ---- The fair queue.

    def enqueue(self, ticket: Ticket | None) -> None:
        """Add the ticket to the fair queue, unless it is there."""
        if ticket is not None and ticket not in self.fair_queue:
            self.fair_queue.push(self.first_flow_of(ticket), ticket, self.now)

    def is_in_order(self, ticket: Ticket) -> bool:
        """Return whether the ticket is for late fires that start in the order of their times, across all jobs."""
        is_for_downtime = ticket.work is Work.BACKLOG and ticket.source == DOWNTIME
        return is_for_downtime and self.now - self.planning_since < MAX_CATCH_UP_IN_ORDER_NS

    def first_flow_of(self, ticket: Ticket) -> Flow:
        """Tickets that go in order share a flow, until their nodes are too busy and they move to their own."""
        flow = self.flow_of(ticket)
        return flow._replace(nodes=None) if self.is_in_order(ticket) and not self.fair_queue.has_flow(flow) else flow

    def flow_of(self, ticket: Ticket) -> Flow:
        """Jobs for other nodes have their own flows, so that they don't wait for a slow node."""
        job = self.known_job(ticket.job)
        if job is None:
            return Flow(Rank(True, 0), ticket.work, None)
        rank = Rank(True, sys.maxsize) if ticket.work is Work.BACKFILL else self.rank(job)
        nodes = ticket.execution.node if ticket.work is Work.RETRY else (*job.tags.items(), job.every_node)
        return Flow(rank, ticket.work, nodes)

    def admit(self, job: Job, borrowed: Rank | None = None) -> AdmissionResult | Bottleneck:
        return self.admission.admit(job, self.nodes.candidates, self.rank(job), borrowed)

    def await_backlog(self, name: str) -> None:
        """Let the job's backlog overtake others, because further work waits for it."""
        if name in self.backlogs:
            self.enqueue(Ticket(name, Work.BACKLOG, "awaited"))

    # ---- Requests from users.

    def add_trigger(self, name: str, run_id: int, record: TriggerRecord) -> None:
        if self.triggers.get(name, run_id) is not None:
            return
        self.triggers.add(name, run_id, record)
        if record.is_planned:
            # If the job was deleted, its trigger must not stay in the store until it is due.
            self.triggers.postpone(name, run_id, record.at if name in self.jobs else min(record.at, self.now))
        else:
            self.enqueue(self.triggers.line_up(name, run_id))

    def set_backfill(self, name: str, backfill: Backfill | None) -> None:
        """Begin, change or drop a job's backfill. A backfill that has ended does not begin again."""
        progress = self.state(name).backfill
        if backfill is None:
            self.backfills.pop(name, None)
        elif progress is None or progress.since != backfill.since or not progress.ended:
            self.backfills[name] = backfill

    def set_group(self, name: str, group: ConcurrencyGroup | None) -> None:
        self.queue.set_limit(name, None if group is None else group.max, per_node=group is not None and group.per_node)
        self.runs.slots.check_group(name)

    def wake_at(self, now: TimeNs) -> TimeNs | None:
        """Return when there may be something to plan, or None if only a new input can change that."""
        inbox = self.inbox
        has_events = inbox.ended or inbox.lost or inbox.archived or inbox.resend or inbox.cleared or inbox.purged
        # Requests and dependent jobs may be waiting for an edit or a backlog, whose time is included below.
        has_requests = (self.kills.unhandled or self.reports.unhandled) and not self.upcoming_edits
        may_start = (has_requests or any(self.ended_runs.values())) and not self.backlogs
        may_adopt = self.newly_edited or (self.cursor.sweeps and not self.backlogs)
        has_chain_work = self.chain_runs.to_advance or self.chain_runs.to_tidy
        has_leftovers = may_adopt or self.nodes.has_unwritten or inbox.answers or self.queue.to_review or has_chain_work
        may_dequeue = self.queue.by_job and self.queue.changed and not self.is_paused
        if has_events or may_start or has_leftovers or may_dequeue or any(self.jobs_ready_for_import()):
            return now
        if self.runs.slots.runs_to_check or self.runs.slots.lines_to_check or self.run_parts.void:
            return now
        times = [self.fair_queue.wake_at(now), self.observer.wake_at(now), self.triggers.next_check, self.next_fire_at]
        times += (self.gate_timers.next_time, *map(self.next_edit_time, self.upcoming_edits))
        timers = (self.runs.retries, self.reports.checks, self.queue.deadlines, self.chain_runs.deadlines)
        times += [entries[0][0] for entries in timers if entries]  # Each has its earliest time first.
        if inbox.started:
            times.append(next(iter(inbox.started.values())).at + inbox.start_report_delay)
        return min((time for time in times if time is not None), default=None)

    @property
    def next_fire_at(self) -> TimeNs | None:
        """When the next fire can be decided."""
        head = self.timeline.peek()
        return None if head is None else max(head[0], self.load.next_look)

    def update_candidates(self) -> None:
        """Update the nodes that tags pick from, and check the runs again that wait for one."""
        if (changed := self.nodes.update(self.now)) is None:
            return
        self.queue.nodes_changed()
        for execution in self.runs.dispatched():
            # A retry waits for its node as long as a running execution does.
            if execution.attempt == 1 and execution.node in changed and execution.is_unsent:
                self.inbox.resend[execution.key] = None

    def check_gate_timers(self) -> None:
        """Have the gate asked again about what it holds back, if its answer may have changed."""
        for key in self.gate_timers.take_due(self.now, (self.pause, self.exclusions)):
            if key.attempt:
                self.enqueue(Ticket.for_retry(key))
            else:
                self.queue.check_again(key.job)

    # ---- Runs.

    def add_run(self, run: Run) -> None:
        job = self.known_job(run.job)
        self.runs.add_run(run, run.job if job is None else destination_of(job), len(self.dependents.get(run.job, ())))
        self.chain_runs.add_run(run)
        if run.external:
            self.reports.check_later(run.job, run.run_id, run.first.reported, self.now)

    def add_ended_run(self, run: Run) -> None:
        """Note that the run's dependent jobs have to be triggered."""
        self.runs.waiting_dependents.put((run.job, run.run_id), run.job, len(run.dependents))
        self.ended_runs[any(map(self.names_important_job, run.dependents))].append((run.job, run.run_id))

    def names_important_job(self, name: str) -> bool:
        return (job := self.jobs.get(name)) is not None and (job.priority > 0 or self.is_urgent(job))

    def unused_run_id(self, job: str, run_id: int) -> int:
        """Return `run_id`, or the next number that no run or trigger of the job has."""
        while (job, run_id) in self.runs or self.triggers.get(job, run_id) is not None:
            run_id += 1
        return run_id

    # ---- Jobs.

    @property
    def is_paused(self) -> bool:
        return self.pause is not None and self.pause.is_active

    @property
    def is_trial_restore(self) -> bool:
        """Whether the pause of `dkron restore --paused` still lasts."""
        return self.pause is not None and self.pause.is_trial_restore

    def is_from_trial_restore(self, fire: TimeNs) -> bool:
        """Return whether a run for this time comes from a backup that was restored with `--paused`."""
        return self.pause is not None and self.pause.is_trial_restore and fire <= self.pause.since

    def job_of(self, execution: Execution) -> Job | None:
        """Return the job an execution belongs to; None if it was deleted, even if a new job has its name. A new job
        can have runs before it is adopted, because its past fires are decided first. A step is as its chain's run has
        pinned it."""
        if execution.run_id <= (self.purges.until(execution.job) or -1):
            return None
        job = self.known_job(execution.job)
        if job is not None and execution.job not in self.jobs and execution.run_id < job.created:
            return None
        if job is not None and self.has_unadopted_edit(execution.job):  # The adopted job may be a deleted namesake.
            for edit in reversed(self.backlogs[execution.job].edits):
                if edit.job is not None and edit.job.created > job.created and edit.since <= execution.run_id:
                    return edit.job
        if job is not None and execution.origin is not None and (shared := execution.shared) and shared.run_id:
            return self.find_step(shared.chain, job.name, shared.stamp) or job
        return job

    def find_step(self, chain: str, name: str, stamp: TimeNs) -> Job | None:
        """Return a step as a run of the chain sees it that has pinned this stamp, unless that definition is gone."""
        job = self.known_job(name)
        if job is not None and (job.stamp != stamp or not job.chain):
            former = self.chain_runs.former_steps.get(chain, {}).get((name, stamp))
            job = former and as_pinned(job, former)
        head = self.known_job(chain) if job is not None and job.first_step else None
        return job if job is None or head is None else as_first_step(job, head)

    def head_of(self, step: Job) -> Job | None:
        """Return the chain of which a job is a step, if any."""
        head = self.known_job(step.chain) if step.chain else None
        return head if head is not None and head.steps else None

    def known_job(self, name: str) -> Job | None:
        """Return the job's adopted definition, or else the definition that is about to be adopted."""
        return self.jobs.get(name) or self.current(name)

    def digest_position(self, name: str) -> DigestPosition:
        return self.digest_positions.get(name, (0, 0))

    def set_digest_position(self, name: str, position: DigestPosition) -> None:
        self.digest_positions[name] = _first_copy(position)

    def jobs_ready_for_import(self) -> Iterator[str]:
        """Yield the jobs whose imported runs can be counted now: no edit waits for adoption, and the job's statistics
        can hold the runs' durations until the history's digests include them."""
        for name, runs in self.imported_runs.items():
            if name in self.backlogs or name in self.upcoming_edits:
                continue
            statistics = self.state(name).figures
            origin, digested = self.digest_position(name)
            undigested = statistics.observed - (digested if origin == statistics.origin else 0)
            if undigested + len(runs.executions) <= MAX_RECENT_OBSERVATIONS:
                yield name

    def forget(self, name: str) -> None:
        """Remove a deleted job and its triggers for later times."""
        super().forget(name)
        self.nodes.start_failures.forget_job(name)
        self.queue.forget_job(name)
        self.triggers.check_job(name, self.now)

    def plan_purge(self, name: str, state: JobState) -> None:
        """Note that the history of a deleted job with this name has to go. An ephemeral job's result stays for a while,
        unless the name is in use again."""
        self.purges.add(name, state.purge, is_kept=state.kept and not state.trial and name not in self.jobs)
        # Until its retry is given up, a run holds its slot in a concurrency group and blocks a new job of this name.
        for execution in self.runs.executions_in_flight(name):
            if execution.state is ExecutionState.QUEUED and self.job_of(execution) is None:
                heapq.heappush(self.runs.retries, (self.now, execution.key))

    def finished_ephemeral_jobs(self) -> list[str]:
        return [*filter(self.may_delete_itself, self.states.spent_among(self.jobs))]

    def may_delete_itself(self, name: str) -> bool:
        """Return whether the job is ephemeral, its successful run has left the store, and no run from before a
        follow-up remains, whose retries the deletion would end."""
        return (
            self.is_finished_ephemeral(name)
            and not self.jobs[name].steps
            and not any(
                run.succeeded or self.state(name).has_earlier_work(run.first.fire) for run in self.runs.of_job(name)
            )
        )
