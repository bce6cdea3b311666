"""What a leader works with: the parts of the server that outlast a term, and what features add to each term."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field

from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.questions import OpenQuestions
from dkronpy.cluster.metrics import Metrics
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.order import Started
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.step import Step
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Change, Mirror, Versioned
from dkronpy.storage.history.contract import History
from dkronpy.storage.store.contract import (
    Store,
)


@dataclass(frozen=True)
class Term:
    """What a task gets from its leader. When it is made, the board has all changes that the mirror shows."""

    resources: Resources
    epoch: Epoch
    board: Board
    questions: OpenQuestions
    wake: Callable[[], None]
    """Makes the leader plan, because there is a new input."""


class TermTask:
    """A feature's work beside the leader. It ends with the leader's board."""

    async def run(self) -> None:
        """Work until cancelled. An error ends the term."""
        raise NotImplementedError

    def changed(self, changes: Sequence[Change]) -> None:
        """Records have changed in the store."""

    def committed(self, step: Step) -> None:
        """A step was committed."""

    def started(self, message: Started) -> None:
        """A node has started an execution."""

    async def output_coming(self, chunks: Sequence[OutputChunk]) -> None:
        """Output is about to be written to the history, which may then drop its beginning."""

    def stored(self, executions: Sequence[Execution]) -> Sequence[Execution]:
        """The history holds these results. Return those that may leave the store now. The task puts the others into
        `Inbox.stored` when it is done with them, and later tasks don't get them."""
        return executions


class Holder:
    """Decides whether the leader holds its fires, because another scheduler is in charge. This one never does."""

    @property
    def reason(self) -> str:
        """Why fires are held now, in words for the log; "" if they are not."""
        return ""

    async def check(self) -> None:
        """Find out who is in charge, before a leader that is new or has stood still decides. Raises Deposed."""

    async def switch(self, resources: Resources, epoch: Versioned[Epoch]) -> None:
        """Begin or end a hold if that is due, before a board is loaded. Raises Deposed."""

    def attach(self, board: Board, *, held: bool) -> None:
        """Set the `hold` of a new board. With `held`, it was loaded without fires."""

    def changed(self, board: Board, changes: Sequence[Change]) -> bool:
        """Records have changed in the store. Return whether to wake the leader."""
        return False

    def must_switch(self, board: Board) -> bool:
        """Whether the leader must give up this board now, so that a hold can begin or end."""
        return False


async def no_other_clocks(fresh: bool) -> str | None:
    """Return None: a server on its own has no clocks to compare with."""
    del fresh
    return None


@dataclass(frozen=True)
class Resources:
    store: Store
    keys: Keys
    mirror: Mirror
    catalog: Catalog
    history: History
    metrics: Metrics
    failure_log: FailureLog
    settings: Callable[[], Settings]
    members: Callable[[], Sequence[Member]]
    now: Callable[[], int]
    """Returns the time in ns since 1970."""
    rng: random.Random
    lost_after: int
    """How long (ns) a node may be out of contact before its executions count as lost."""
    holds_lease: Callable[[], bool]
    """Returns whether this server renewed its lease so recently that nodes may start executions for it."""
    compare_clock: Callable[[bool], Awaitable[str | None]] = no_other_clocks
    """Compares this server's clock with those of the others, unless that happened recently; with `True`, in any case.
    Returns why this server may not lead, or None if its clock is right."""
    suspected: Callable[[], Collection[str]] = frozenset
    """Returns the members that gossip suspects to have failed."""
    tasks: Sequence[Callable[[Term], TermTask]] = ()
    """Each makes a task for a new board, before its first plan. One of them may set the board's observer."""
    holder: Holder = field(default_factory=Holder)
