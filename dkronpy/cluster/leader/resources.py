"""Declares the leader's dependencies, and the hooks with which features extend the leader.

A term is one server's time as the leader."""

import random
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field

from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.migration_requests import PendingNodeRequests
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import ExecutionStarted
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing.preparation import PreparedTimeline
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.storage.history.contract import History
from dkronpy.storage.history.total_limit import TotalLimit
from dkronpy.storage.store.contract import Store


@dataclass(frozen=True)
class TermContext:
    """The leader's state for a `TermTask`. At its creation, the scheduler state matches the store's mirror."""

    resources: LeaderResources
    epoch: Epoch
    scheduler: SchedulerState
    node_requests: PendingNodeRequests
    wake: Callable[[], None]
    """Makes the leader plan, because there is a new input."""
    is_output_delayed: Callable[[str], bool]
    """Returns whether a node's output is waiting for a slow or unavailable history."""


class TermTask:
    """A feature's background task on the leader. It is recreated whenever the scheduler state is reloaded."""

    async def run(self) -> None:
        """Work until cancelled. An error ends the term."""
        raise NotImplementedError

    def on_store_change(self, changes: Sequence[RecordChange]) -> None:
        """Handle records that have changed in the store."""

    def on_commit(self, batch: Batch) -> None:
        """Handle a batch of scheduling decisions after its commit."""

    def on_execution_start(self, message: ExecutionStarted) -> None:
        """Handle a node's report that it has started an execution."""

    async def before_output(self, chunks: Sequence[OutputChunk]) -> None:
        """Handle output before it is written to the history, which may then truncate its beginning."""

    def on_results_stored(self, executions: Sequence[Execution]) -> Sequence[Execution]:
        """Handle results that the history now holds, and return the executions that may leave the store. The task must
        later add the remaining ones to `Inbox.archived`; subsequent tasks don't see them."""
        return executions


class FireSuspension:
    """Decides whether the leader suspends its fires because another scheduler is in charge, as on a standby cluster.
    This base class never suspends them."""

    @property
    def reason(self) -> str:
        """Why fires are suspended, as text for the log, or an empty string if they are not."""
        return ""

    async def check(self) -> None:
        """Find out which scheduler is in charge, before a new or stalled leader decides. Raises LeadershipLostError."""

    async def apply_transition(self, resources: LeaderResources, epoch: Versioned[Epoch]) -> None:
        """Suspend or resume fires if that is due, before the scheduler state is loaded. Raises LeadershipLostError."""

    def attach(self, scheduler: SchedulerState, *, fires_suspended: bool) -> None:
        """Record the suspension in a newly loaded scheduler state, which has no schedules if `fires_suspended`."""

    def on_store_change(self, scheduler: SchedulerState, changes: Sequence[RecordChange]) -> bool:
        """Handle records that have changed in the store, and return whether to wake the leader."""
        return False

    def is_transition_due(self, scheduler: SchedulerState) -> bool:
        """Return whether the leader must reload its state now, so that fires can be suspended or resumed."""
        return False


async def no_other_clocks(_fresh: bool) -> str | None:
    """Return None: a server on its own has no clocks to compare with."""
    return None


@dataclass(frozen=True)
class LeaderResources:
    """The parts of the server that the leader uses. They outlast a term."""

    store: Store
    keys: Keys
    mirror: Mirror
    catalog: Catalog
    history: History
    metrics: Metrics
    failure_log: FailureLog
    settings: Callable[[], Settings]
    members: Callable[[], Sequence[Member]]
    now: Callable[[], TimeNs]
    rng: random.Random
    lost_after: DurationNs
    """How long a node may be out of contact before its executions count as lost."""
    holds_lease: Callable[[], bool]
    """Returns whether this server renewed its lease so recently that nodes may start executions for it."""
    compare_clock: Callable[[bool], Awaitable[str | None]] = no_other_clocks
    """Compares this server's clock with those of the others, unless that happened recently; with `True`, in any case.
    Returns why this server may not lead, or None if its clock is right."""
    suspected: Callable[[], Collection[str]] = frozenset
    """Returns the members that gossip suspects to have failed."""
    history_limit: TotalLimit | None = None
    tasks: Sequence[Callable[[TermContext], TermTask]] = ()
    """The factories of the features' tasks. They run before the first plan, and one may set the planner's observer."""
    suspension: FireSuspension = field(default_factory=FireSuspension)
    take_timeline: Callable[[], PreparedTimeline | None] = lambda: None
    """Hands over the timeline that this server has prepared as a follower, if any."""
