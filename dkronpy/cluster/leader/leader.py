"""Runs the leader's main loop: plan a batch of decisions, commit it to the store, and only then act on it.

The mirror is the server's in-memory copy of the store."""

import asyncio
import logging
import time
from collections.abc import Mapping, Sequence

import msgspec

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.election.clocks import ClockJumpDetector, wall_clock_offset
from dkronpy.cluster.leader.batch_size import BASE_CHANGES, next_batch_size
from dkronpy.cluster.leader.commit import Committer
from dkronpy.cluster.leader.connections import ExecutorSync
from dkronpy.cluster.leader.file_requests import FileRequests
from dkronpy.cluster.leader.history_writer import HistoryWriter, StoredBatch
from dkronpy.cluster.leader.maintenance import DeletionQueue
from dkronpy.cluster.leader.renames import Renamer, plan_last_batch
from dkronpy.cluster.leader.resources import LeaderResources, TermContext
from dkronpy.cluster.leader.sessions import NodeSession, NodeSessions
from dkronpy.cluster.leader.state_sync import WATCH_GAP_MESSAGE, apply_change
from dkronpy.cluster.leader.statistics import StatisticsWriter
from dkronpy.cluster.metrics.busy_time import thread_busy_time
from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.nodes.member import with_limits
from dkronpy.core.model.nodes.messages import ExecutionStarted
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES
from dkronpy.core.model.runs.execution import ExecutionKey, OutputChunk
from dkronpy.core.planner.batch import Batch, PendingDispatch
from dkronpy.core.planner.missing_nodes import awaits_its_node, contact_limit
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.results.executions import OUT_OF_CONTACT_ERROR
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.rename import RenameStage
from dkronpy.core.planner.state.state_table import DigestPosition
from dkronpy.core.schedule.zones import default_zone
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.runner.spool import LARGE_SPOOL_BYTES, SEGMENT_BYTES
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import start_critical_task, wait_for_event

log = logging.getLogger(__name__)

MAX_SLEEP_SECONDS = 0.5
"""The leader wakes this often even if the next fire is far off, because the clock may have been set."""
EDIT_BATCH_DELAY_SECONDS = 0.05
"""Seconds between two batches that start nothing, while edits keep arriving."""
BATCH_INTERVAL_PER_RUN_SECONDS = 0.002
MAX_BATCH_INTERVAL_SECONDS = 0.04
"""The longest pause after a batch that leaves no work undone. It pays, because a commit costs as much as five runs.
A result that other jobs wait for ends the pause."""
SEND_SECONDS = 0.001
"""The shortest pause after a batch that starts runs. Planning the next one blocks the tasks that send them."""
MAX_SESSION_WAIT_SECONDS = 0.2
"""How long a new leader waits for sessions with all nodes before it decides anything."""
CHECK_INTERVAL_SECONDS = 1.0
MAX_MIRROR_LAG_SECONDS = 10.0
"""A mirror that lags behind the leader's own commits also hides users' edits and triggers."""
MAX_OVERDUE_SECONDS = 1.0
"""It is a fault if fires are due and none has been decided for this long. /health only reports it if it persists."""
STALL_THRESHOLD_NS = 5 * SECOND
"""If the leader has stood still for this long, another scheduler may have taken over."""


class Leader:
    """Schedules jobs until `stop`, or until the scheduler state has to be reloaded: when the clock jumps, the default
    time zone changes, a job is renamed, or fires are suspended or resumed."""

    def __init__(
        self, resources: LeaderResources, epoch: Versioned[Epoch], scheduler: SchedulerState, jumps: ClockJumpDetector
    ) -> None:
        """Nothing may be awaited between loading the scheduler state and this call, or changes are missed.
        The detector `jumps` must be older than the load, so that it notices a clock jump during the load."""
        history = resources.history
        self._resources = resources
        self._scheduler = scheduler
        self._wake = asyncio.Event()
        self._parent_ended = asyncio.Event()
        observe_commit = resources.metrics.commit_seconds.observe
        self._committer = Committer(resources.store, resources.keys, epoch, resources.mirror.cursor, observe_commit)
        renamer = Renamer(resources, epoch)
        self._history = HistoryWriter(
            history,
            resources.catalog.feed,
            self._acknowledge,
            self._before_output,
            lambda kills: self.sessions.send_kills(kills),
            renamer.prepare_history,
            lambda job: any(rename.new == job for rename in resources.mirror.open_renames.values()),
            self._may_be_deleted,
        )
        self._files = FileRequests(resources, scheduler)
        self.sessions = NodeSessions(
            epoch.value,
            scheduler.inbox,
            self._history,
            now=resources.now,
            holds_lease=resources.holds_lease,
            wake=self._wake.set,
            list_outdated=lambda: with_limits(
                [node for node in resources.members() if node.is_outdated], resources.mirror.node_limits
            ),
            started=self._on_started,
            ended=self._on_ended,
            secret=resources.catalog.secrets.read_value,
            renames=resources.mirror.past_renames,
            file_requested=self._files.add,
        )
        scheduler.nodes.spools = self.sessions.spools
        scheduler.purges.ephemeral_retention = resources.settings().retention_ephemeral
        quantiles = resources.metrics.job_renderer.quantiles
        self._statistics = StatisticsWriter(history, quantiles, scheduler.jobs, scheduler.states, self._on_folded)
        self._deletions = DeletionQueue(resources, scheduler.inbox, self._statistics, self._history, self._wake.set)
        self._deletions.add(lambda: renamer.move_histories(self._statistics.write_lock))
        term = TermContext(
            resources,
            epoch.value,
            scheduler,
            self.sessions.node_requests,
            self._wake.set,
            self.sessions.is_output_delayed,
        )
        self._tasks = [make(term) for make in resources.tasks]
        self._executors = ExecutorSync(resources, self.sessions.executors_by_node)
        self._mirror_reloads = resources.mirror.reload_count
        self._unsubscribe = resources.mirror.subscribe(self._apply_changes)
        resources.mirror.compiler.listeners.append(self._on_compiled)
        self._on_compiled()  # A calendar may have changed during the load.
        self._jump_detector = jumps
        self._last_decision_at = asyncio.get_running_loop().time()
        self._batch_size = BASE_CHANGES
        self._stopping = False
        self.clock_set = False
        """Whether `run` has returned because the clock jumped."""

    @property
    def faults(self) -> list[str]:
        """What keeps this leader from working, as messages for users."""
        faults: list[str] = []
        if self._committer.error is not None:
            faults.append(f"can't write to the store: {self._committer.error}")
        if self._history.fault is not None:
            faults.append(f"can't write to the history: {self._history.fault}")
        if (head := self._scheduler.timeline.peek()) is not None:
            overdue = (self._resources.now() - head[0]) / 1e9
            late = min(overdue, asyncio.get_running_loop().time() - self._last_decision_at)
            if late > MAX_OVERDUE_SECONDS:
                faults.append(f"fires are due, but none has been decided for {late:.0f} s")
        return faults

    def stop(self) -> None:
        """Make `run` return as soon as the current batch is committed and acted on."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Lead until `stop` or until the state has to be reloaded. Raises LeadershipLostError in an exception group."""
        resources = self._resources
        # Resume the work that the previous leader has left unfinished.
        for name in resources.mirror.clears:
            self._deletions.clear_history(name)
        for execution in self._scheduler.unarchived:
            self._history.add_result(execution, None)
        self._delete_ephemeral_jobs(self._scheduler.finished_ephemeral_jobs())
        role = f", {reason}" if (reason := resources.suspension.reason) else ""
        log.info("leading: %d jobs%s", len(resources.mirror.jobs), role, extra={"epoch": self._scheduler.epoch})
        try:
            async with asyncio.TaskGroup() as group:
                workers = (self._history, self._files, self._statistics, self._deletions, *self._tasks, self._executors)
                tasks = [start_critical_task(group, worker.run(), worker.run.__qualname__) for worker in workers]
                for check in (self._check_nodes, self._check_mirror):
                    checking = run_periodically(check, CHECK_INTERVAL_SECONDS)
                    tasks.append(start_critical_task(group, checking, check.__qualname__))
                resources.metrics.leader_view = LeaderView(
                    self._scheduler,
                    self._statistics,
                    resources.now,
                    lambda: self._history.unavailable_seconds,
                    self._deletions.count_waiting_jobs,
                )
                await self._await_sessions()
                await self._lead()
                for task in tasks:
                    task.cancel()
        finally:
            resources.metrics.leader_view = None
            self._unsubscribe()
            resources.mirror.compiler.listeners.remove(self._on_compiled)
            self.sessions.close()

    # ---- batches

    async def _lead(self) -> None:
        scheduler = self._scheduler
        resources = self._resources
        clock = asyncio.get_running_loop().time
        previous_time = resources.now()
        while not self._stopping:
            self._wake.clear()
            self._parent_ended.clear()
            now = resources.now()
            if now - previous_time > STALL_THRESHOLD_NS:
                await resources.suspension.check()
                now = resources.now()
            previous_time = now
            self._check_for_missed_edits()
            clock_set = self._clock_was_set(now)
            if clock_set or resources.suspension.is_transition_due(scheduler) or scheduler.zone is not default_zone():
                # The next leader starts from the mirror, in the same epoch.
                await wait_for_mirror(resources, self._committer.revision)
                self.clock_set = clock_set
                return
            if resources.mirror.renames_in(RenameStage.REQUESTED) and (last_batch := plan_last_batch(scheduler)):
                await self._committer.commit(last_batch)
                await wait_for_mirror(resources, self._committer.revision)
                return
            if (wait := self._until_next_fire(self.sessions.seconds_left_for_starts())) > 0:
                await wait_for_event(self._wake, wait)
                continue
            scheduler.nodes.members = resources.members()
            scheduler.nodes.suspected = resources.suspected()
            scheduler.nodes.drained = resources.mirror.drains.keys()
            # Sessions may change during the commit. A dispatch must only go to the session that it was planned for.
            sessions = self.sessions.current()
            for node, inventory in scheduler.inbox.inventories:
                self._history.add_inventory(node, inventory, now)
            scheduler.load.waiting_outputs = self.sessions.check_output_backlogs()
            scheduler.load.observe(self._history.backlog, thread_busy_time())
            batch = self._plan(now)
            if scheduler.load.limited_by:  # Holding fires back is a decision too, which the alarm `behind` reports.
                self._last_decision_at = clock()
            if batch is None:
                wake_at = scheduler.wake_at(now)
                wait = MAX_SLEEP_SECONDS if wake_at is None else max(wake_at - resources.now(), 0) / 1e9
                await wait_for_event(self._wake, min(wait, MAX_SLEEP_SECONDS))
                continue
            next_batch_at = clock() + self._batch_interval(now)
            await self._committer.commit(batch)
            self._apply_batch(batch, sessions)
            if batch.dispatches:
                await asyncio.sleep(SEND_SECONDS)
            wait = next_batch_at - clock()
            if scheduler.inbox.edits and not (batch.dispatches or scheduler.backlogs):
                wait = self._until_next_fire(EDIT_BATCH_DELAY_SECONDS)
            elif not batch.decided:  # Otherwise fires wait too, because one-time jobs may be due every millisecond.
                wait = self._until_next_fire(wait)
            if wait > 0:
                await wait_for_event(self._parent_ended, wait)

    def _plan(self, now: TimeNs) -> Batch | None:
        begun = time.perf_counter()  # The event loop's clock may stand still until its next iteration.
        batch = plan(self._scheduler, now, min(self._batch_size, self._committer.max_changes))
        self._batch_size = next_batch_size(0 if batch is None else batch.changes, time.perf_counter() - begun)
        return batch

    def _with_larger_spool(self, dispatch: PendingDispatch) -> PendingDispatch:
        """Make the node buffer more output, or slow the job down, if the history keeps more than usual for this job.
        Otherwise a job that writes faster than the history would lose a part of its output."""
        limit = self._resources.history.output_limit(dispatch.dispatch.job)
        if limit <= SEGMENT_BYTES:
            return dispatch
        larger = msgspec.structs.replace(dispatch.dispatch, processed=True, keeps_output=limit > LARGE_SPOOL_BYTES)
        return PendingDispatch(larger, dispatch.spool)

    def _apply_batch(self, batch: Batch, sessions: Mapping[str, NodeSession]) -> None:
        """Carry out a committed batch that was planned with these sessions."""
        if batch.decided:
            self._last_decision_at = asyncio.get_running_loop().time()
        dispatches = [self._with_larger_spool(each) for each in batch.dispatches]
        self.sessions.send_dispatches(dispatches, sessions)
        self.sessions.send_kills(batch.kills)
        for execution, report in (*batch.results, *batch.repeated_results):
            self._history.add_result(execution, report)
        for report in batch.late_reports:
            self._history.add_late_report(report)
        self._delete_ephemeral_jobs(batch.finished_ephemeral_jobs)
        for job in batch.retired:
            self._deletions.delete_retired(job)
        for name, until in batch.purge:
            self._deletions.purge_job(name, until)
        for task in self._tasks:
            task.on_commit(batch)
        self._statistics.on_commit(batch.states)
        self._resources.metrics.record_batch(batch)
        self._resources.failure_log.add(execution for execution, _ in batch.results)

    def _delete_ephemeral_jobs(self, names: Sequence[str]) -> None:
        """Delete the jobs as the scheduler knows them. In the mirror, a name may already belong to a new job."""
        for name in names:
            if (job := self._scheduler.jobs.get(name)) is not None:
                self._deletions.delete_job(job)

    def _on_started(self, message: ExecutionStarted) -> None:
        for task in self._tasks:
            task.on_execution_start(message)

    def _on_ended(self, key: ExecutionKey) -> None:
        run = self._scheduler.runs.of_execution(key)
        if key.job in self._scheduler.dependents or (run is not None and run.is_in_open_chain):
            self._parent_ended.set()

    async def _before_output(self, chunks: Sequence[OutputChunk]) -> None:
        for task in self._tasks:
            await task.before_output(chunks)

    def _may_be_deleted(self, key: ExecutionKey) -> bool:
        """Return whether an execution has left the store, and its job is gone or its output has had to wait."""
        if self._resources.catalog.enrolments.find(key.node):  # An agent that dials out may have made it up.
            return self._scheduler.runs.execution(key) is None
        if key.run_key in self._scheduler.runs:
            return False
        name, run_id, _, node = key
        job = self._scheduler.known_job(name)
        return job is None or run_id < job.created or self.sessions.is_output_delayed(node)

    def _on_folded(self, name: str, folded: DigestPosition) -> None:
        """Record which durations the history's statistics include, so that they can be dropped from the job's state."""
        self._scheduler.set_digest_position(name, folded)
        if name in self._scheduler.imported_runs:
            self._wake.set()

    def _needed_output(self, name: str, offset: int) -> int:
        """Return how many last bytes of a job's output are needed after `offset`, or 0 for all. Processors get all."""
        job = None if offset < MAX_HEAD_BYTES else self._scheduler.known_job(name)
        return 0 if job is None or job.processors else self._resources.history.output_limit(name)

    def _acknowledge(self, stored: StoredBatch) -> None:
        """Let nodes delete the results and output that the history now holds, and let the runs leave the store."""
        self.sessions.acknowledge(stored, self._needed_output)
        done = stored.executions
        for task in self._tasks:
            done = task.on_results_stored(done)
        if done:
            self._scheduler.inbox.archived.extend(done)
            self._wake.set()

    def _apply_changes(self, changes: Sequence[RecordChange]) -> None:
        """Pass on what users have written to the store."""
        is_suspended = bool(self._resources.suspension.reason)
        for change in changes:
            if change.kind == "runs":  # Most changes are such echoes of the leader's own commits.
                continue
            if change.kind == "clears" and change.new is not None:
                self._deletions.clear_history(change.name)
            elif apply_change(self._scheduler, change, fires_suspended=is_suspended):
                self._wake.set()
        if self._resources.suspension.on_store_change(self._scheduler, changes):
            self._wake.set()
        for task in self._tasks:
            task.on_store_change(changes)

    def _on_compiled(self) -> None:
        self._scheduler.exclusions = self._resources.mirror.compiler.exclusions
        self._wake.set()

    # ---- waiting

    async def _await_sessions(self) -> None:
        """Wait for the first sessions, so that fires that are due at once don't go to nodes that are gone."""
        clock = asyncio.get_running_loop().time
        end = clock() + MAX_SESSION_WAIT_SECONDS
        while (remaining := end - clock()) > 0 and not self._stopping:
            if all(member.name in self.sessions.spools for member in self._resources.members() if member.is_alive):
                return
            self._wake.clear()
            await wait_for_event(self._wake, remaining)

    def _clock_was_set(self, now: TimeNs) -> bool:
        """Return whether this clock was set, or another server has written edits with a clock that is ahead."""
        jump = self._jump_detector.check(wall_clock_offset(now))
        if jump:
            log.warning("the clock was set %s by %.1f s", "forward" if jump > 0 else "back", abs(jump) / 1e9)
        return bool(jump) or self._scheduler.has_future_edits(now)

    def _batch_interval(self, now: TimeNs) -> float:
        """Return the seconds from the batch that was just planned to the next, in which events can gather to share a
        commit. The more runs are in flight, the sooner further results will come."""
        interval = min(
            self._scheduler.runs.in_flight_count * BATCH_INTERVAL_PER_RUN_SECONDS, MAX_BATCH_INTERVAL_SECONDS
        )
        has_leftovers = (wake_at := self._scheduler.wake_at(now)) is not None and wake_at <= now
        return 0.0 if has_leftovers else interval

    def _until_next_fire(self, seconds: float) -> float:
        """Return a waiting time, shortened so that no fire has to wait."""
        fire = self._scheduler.next_fire_at
        return seconds if fire is None else min(seconds, (fire - self._resources.now()) / 1e9)

    # ---- checks

    def _check_nodes(self) -> None:
        """Declare the executions of nodes lost that have been out of contact for too long. By then, the nodes'
        permission to start runs has expired."""
        if not self.sessions.may_lack_nodes:
            return
        connected = self.sessions.current()
        unreachable = [execution for execution in self._scheduler.runs.dispatched() if execution.node not in connected]
        self.sessions.may_lack_nodes = bool(unreachable)
        for execution in unreachable:
            limit = contact_limit(self._scheduler, execution, self._resources.lost_after)
            overdue = self.sessions.seconds_disconnected(execution.node) > limit / 1e9
            if overdue and not awaits_its_node(self._scheduler, execution):
                self._scheduler.inbox.lost.append((execution.key, OUT_OF_CONTACT_ERROR))
                self._wake.set()

    async def _check_mirror(self) -> None:
        """Raise LeadershipLostError if the mirror lags or has missed edits."""
        await wait_for_mirror(self._resources, self._committer.revision)
        self._check_for_missed_edits()

    def _check_for_missed_edits(self) -> None:
        """Raise LeadershipLostError if the mirror has missed edits. The next leader loads them, unless a batch has
        adopted a later edit of the same job."""
        if self._resources.mirror.reload_count != self._mirror_reloads:
            raise LeadershipLostError(WATCH_GAP_MESSAGE)


async def wait_for_mirror(resources: LeaderResources, revision: int) -> None:
    """Wait until the mirror shows this revision of the store. Raises LeadershipLostError if that takes too long."""
    try:
        async with asyncio.timeout(MAX_MIRROR_LAG_SECONDS):
            await resources.mirror.wait_for_revision(revision)
    except TimeoutError:
        reason = f"the watch of the store has been behind for {MAX_MIRROR_LAG_SECONDS:.0f} s"
        raise LeadershipLostError(reason) from None
