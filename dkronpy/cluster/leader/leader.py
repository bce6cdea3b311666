"""The leader: plans a step, commits it, and only then acts on it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence

import msgspec

from dkronpy.cluster.election.claims import Deposed
from dkronpy.cluster.election.clocks import Jumps, apart
from dkronpy.cluster.leader.board_sync import GAP, apply_change
from dkronpy.cluster.leader.commit import Committer
from dkronpy.cluster.leader.connections import ExecutorKeeper
from dkronpy.cluster.leader.figures import FigureKeeper
from dkronpy.cluster.leader.history_writer import HistoryWriter, Stored
from dkronpy.cluster.leader.maintenance import Deletion
from dkronpy.cluster.leader.resources import Resources, Term
from dkronpy.cluster.leader.sessions import Session, Sessions
from dkronpy.cluster.metrics import LeaderView
from dkronpy.core.model.nodes.order import Started
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.execution import OutputChunk
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import Folded
from dkronpy.core.planner.missing_nodes import awaits_its_node
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.results import OUT_OF_CONTACT
from dkronpy.core.planner.step import Dispatch, Step
from dkronpy.core.schedule.zones import default_zone
from dkronpy.core.values.units import SECOND
from dkronpy.runner.spool import CAP
from dkronpy.storage.catalog.mirror import Change, Versioned
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

LONGEST_SLEEP = 0.5
"""The longest sleep in seconds. The clock may be set meanwhile, so the leader checks it even if the next fire is far
off."""
GATHERING = 0.05
"""Seconds between two steps that start nothing, while edits keep arriving."""
STARTS_FIRST = 0.25
"""The longest time (seconds) that results wait for ordered executions to start. Starts need the processor, and users
notice late starts first."""
FIRST_SESSIONS = 0.2
"""The longest time (seconds) that a new leader waits for sessions with all members before it decides anything."""
CHECK = 1.0
"""Seconds between checks of the nodes and the mirror."""
BEHIND = 10.0
"""How long (seconds) the mirror may lag behind this leader's commits, and so hide edits and triggers from it."""
OVERDUE = 1.0
"""It is a fault if fires are due and none has been decided for this long (seconds). /health reports it only if it
lasts."""
STALLED = 5 * SECOND
"""If the leader has stood still for this long (ns), another scheduler may have taken over."""


class Leader:
    """Leads from a board until `stop`, or until the clock is set, the zone changes, or a hold begins or ends."""

    def __init__(self, resources: Resources, epoch: Versioned[Epoch], board: Board, jumps: Jumps) -> None:
        """Take over a board. Nothing may be awaited between loading it and this call, or changes are missed. `jumps`
        must be from before the load, so that a clock that is set meanwhile is noticed."""
        mirror, history = resources.mirror, resources.history
        self._resources = resources
        self._board = board
        self._wake = asyncio.Event()
        self._committer = Committer(
            resources.store, resources.keys, epoch, mirror.cursor, resources.metrics.commit_seconds.observe
        )
        self._history = HistoryWriter(history, resources.catalog.feed, self._acknowledge, self._output_coming)
        self.sessions = Sessions(
            epoch.value,
            board.inbox,
            self._history,
            now=resources.now,
            holds_lease=resources.holds_lease,
            wake=self._wake.set,
            started=self._started,
            secret=resources.catalog.secrets.opened,
        )
        board.spools = self.sessions.spools
        self._figures = FigureKeeper(history, resources.metrics.text.quantiles, board.jobs, board.states, self._folded)
        self._deletion = Deletion(resources, board.inbox, self._figures, self._wake.set)
        term = Term(resources, epoch.value, board, self.sessions.questions, self._wake.set)
        self._tasks = [make(term) for make in resources.tasks]
        self._executors = ExecutorKeeper(resources, self.sessions.offers)
        self._gaps = mirror.gaps
        self._unsubscribe = mirror.subscribe(self._apply_changes)
        self._jumps = jumps
        self._progress = asyncio.get_running_loop().time()
        """When (on the loop's clock) the last fire was decided."""
        self._stopping = False
        self.clock_set = False
        """Whether `run` returned because the clock was set. Another leader has to continue from a new board."""

    @property
    def epoch(self) -> int:
        return self._board.epoch

    @property
    def faults(self) -> list[str]:
        """What keeps this leader from working, as messages for people."""
        faults: list[str] = []
        if self._committer.failing is not None:
            faults.append(f"can't write to the store: {self._committer.failing}")
        if self._history.fault is not None:
            faults.append(f"can't write to the history: {self._history.fault}")
        if (head := self._board.timeline.head()) is not None:
            overdue = (self._resources.now() - head[0]) / 1e9
            late = min(overdue, asyncio.get_running_loop().time() - self._progress)
            if late > OVERDUE:
                faults.append(f"fires are due, but none has been decided for {late:.0f} s")
        return faults

    def stop(self) -> None:
        """Make `run` return as soon as the current step is committed and acted on."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Lead until `stop`, or until another board is needed. Raises Deposed, in a group."""
        board, resources = self._board, self._resources
        for name in resources.mirror.clears:
            self._deletion.clear_history(name)
        for execution in board.unarchived:
            self._history.add_result(execution, None)
        for name in board.spent():
            self._deletion.delete_job(name)
        role = f", {reason}" if (reason := resources.holder.reason) else ""
        log.info("leading: %d jobs%s", len(resources.mirror.jobs), role, extra={"epoch": self.epoch})
        try:
            async with asyncio.TaskGroup() as group:
                works = (
                    self._history.run,
                    self._figures.run,
                    self._deletion.run,
                    *(task.run for task in self._tasks),
                    self._executors.run,
                    self._check_nodes,
                    self._check_mirror,
                )
                helpers = [needed(group, work(), work.__qualname__) for work in works]
                resources.metrics.lead = LeaderView(board, self._figures, resources.now, lambda: self._history.away)
                await self._await_sessions()
                await self._lead()
                for task in helpers:
                    task.cancel()
        finally:
            resources.metrics.lead = None
            self._unsubscribe()
            self.sessions.close()

    # ---- steps

    async def _lead(self) -> None:
        board, resources = self._board, self._resources
        before = resources.now()
        while not self._stopping:
            self._wake.clear()
            now = resources.now()
            if now - before > STALLED:
                await resources.holder.check()
                now = resources.now()
            before = now
            clock_set = self._clock_was_set(now)
            if clock_set or resources.holder.must_switch(board) or board.zone is not default_zone():
                # The next leader starts from the mirror, in the same epoch.
                await mirror_reaches(resources, self._committer.revision)
                self.clock_set = clock_set
                return
            if (wait := self._let_starts_go_first(now)) > 0:
                await self._sleep(wait)
                continue
            board.members = resources.members()
            board.suspected = resources.suspected()
            board.drained = resources.mirror.drains.keys()
            sessions = self.sessions.current()
            for node, inventory in board.inbox.inventories:
                self._history.add_inventory(node, inventory, now)
            step = plan(board, now, self._committer.max_changes)
            if step is None:
                wake_at = board.wake_at(now)
                wait = LONGEST_SLEEP if wake_at is None else max(wake_at - resources.now(), 0) / 1e9
                await self._sleep(min(wait, LONGEST_SLEEP))
                continue
            await self._committer.commit(step)
            self._act(step, sessions)
            if board.inbox.edits and not (step.orders or board.backlogs):
                await self._let_edits_gather()

    def _spooled(self, dispatch: Dispatch) -> Dispatch:
        """Let the node hold back more output than usual if the history wants more. Otherwise a job that writes faster
        than the history would lose the beginning."""
        if dispatch.order.processed or self._resources.history.output_limit(dispatch.order.job) <= CAP:
            return dispatch
        return Dispatch(msgspec.structs.replace(dispatch.order, processed=True), dispatch.spool)

    def _act(self, step: Step, sessions: Mapping[str, Session]) -> None:
        """Carry out a committed step that was planned with these sessions."""
        if step.decided:
            self._progress = asyncio.get_running_loop().time()
        self.sessions.send_orders([self._spooled(dispatch) for dispatch in step.orders], sessions)
        self.sessions.send_kills(step.kills)
        for execution, report in step.results:
            self._history.add_result(execution, report)
        for report in step.late_reports:
            self._history.add_late_report(report)
        for name in step.spent:
            self._deletion.delete_job(name)
        for name, until in step.purge:
            self._deletion.purge_job(name, until)
        for task in self._tasks:
            task.committed(step)
        self._figures.committed(step.states)
        self._resources.metrics.stepped(step)
        self._resources.failure_log.add(execution for execution, _ in step.results)

    def _started(self, message: Started) -> None:
        for task in self._tasks:
            task.started(message)

    async def _output_coming(self, chunks: Sequence[OutputChunk]) -> None:
        for task in self._tasks:
            await task.output_coming(chunks)

    def _folded(self, name: str, folded: Folded) -> None:
        """Note that the history's digests include these observations, so that the job's state has room for others."""
        self._board.folded[name] = folded
        if name in self._board.imported:
            self._wake.set()

    def _acknowledge(self, stored: Stored) -> None:
        """Let nodes delete the results and output that the history now holds, and let the runs leave the store."""
        self.sessions.acknowledge(stored)
        done = stored.executions
        for task in self._tasks:
            done = task.stored(done)
        if done:
            self._board.inbox.stored.extend(done)
            self._wake.set()

    def _apply_changes(self, changes: Sequence[Change]) -> None:
        """Pass on what users have written to the store."""
        holder = self._resources.holder
        held = bool(holder.reason)
        for change in changes:
            if change.kind == "clears" and change.new is not None:
                self._deletion.clear_history(change.name)
            elif apply_change(self._board, change, held=held):
                self._wake.set()
        if holder.changed(self._board, changes):
            self._wake.set()
        for task in self._tasks:
            task.changed(changes)

    # ---- waiting

    async def _await_sessions(self) -> None:
        """Wait for the first sessions, so that fires that are due at once don't go to nodes that are gone."""
        clock = asyncio.get_running_loop().time
        end = clock() + FIRST_SESSIONS
        while (left := end - clock()) > 0 and not self._stopping:
            if all(member.name in self.sessions.spools for member in self._resources.members() if member.alive):
                return
            self._wake.clear()
            await self._sleep(left)

    def _clock_was_set(self, now: int) -> bool:
        """Return whether this server's clock was set, or another server has written edits with a clock that is
        ahead."""
        jump = self._jumps.check(apart(now))
        if jump:
            log.warning("the clock was set %s by %.1f s", "forward" if jump > 0 else "back", abs(jump) / 1e9)
        return bool(jump) or self._board.has_future_edits(now)

    def _let_starts_go_first(self, now: int) -> float:
        """Return how long (seconds) to leave the processor to executions that are starting. Due fires never wait."""
        unconfirmed = self.sessions.unconfirmed
        expired = asyncio.get_running_loop().time() - STARTS_FIRST
        while unconfirmed and (oldest := next(iter(unconfirmed.items())))[1] <= expired:
            del unconfirmed[oldest[0]]
        head = self._board.timeline.head()
        if not unconfirmed or (head is not None and head[0] <= now):
            return 0.0
        wait = next(iter(unconfirmed.values())) - expired
        return wait if head is None else min(wait, (head[0] - now) / 1e9)

    async def _let_edits_gather(self) -> None:
        """Wait a moment while many jobs are being written, so that their edits share a step. Not if a fire is near."""
        head = self._board.timeline.head()
        if head is None or head[0] - self._resources.now() > GATHERING * 1e9:
            await asyncio.sleep(GATHERING)

    async def _sleep(self, seconds: float) -> None:
        """Wait for an input, at most this long."""
        try:
            async with asyncio.timeout(seconds):
                await self._wake.wait()
        except TimeoutError:
            pass

    # ---- checks

    async def _check_nodes(self) -> None:
        """Give up the executions of nodes that have been out of contact for too long. By then, no order of theirs can
        start any more."""
        lost_after = self._resources.lost_after / 1e9
        while True:
            for execution in self._board.ordered():
                overdue = self.sessions.missing_for(execution.node) > lost_after
                if overdue and not awaits_its_node(self._board, execution):
                    self._board.inbox.lost.append((execution.key, OUT_OF_CONTACT))
                    self._wake.set()
            await asyncio.sleep(CHECK)

    async def _check_mirror(self) -> None:
        """Raise Deposed if the mirror lags behind, so that another server leads, or if it has missed edits, which the
        next leader finds when it loads its board."""
        while True:
            await mirror_reaches(self._resources, self._committer.revision)
            if self._resources.mirror.gaps != self._gaps:
                raise Deposed(GAP)
            await asyncio.sleep(CHECK)


async def mirror_reaches(resources: Resources, revision: int) -> None:
    """Wait until the mirror shows this revision of the store. Raises Deposed if that takes too long."""
    try:
        async with asyncio.timeout(BEHIND):
            await resources.mirror.reached(revision)
    except TimeoutError:
        raise Deposed(f"the watch of the store has been behind for {BEHIND:.0f} s") from None
