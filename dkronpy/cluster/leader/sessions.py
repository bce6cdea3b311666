"""The leader's sessions with the nodes, and what it knows of their clocks."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, TypeVar

import msgspec

from dkronpy.cluster.election.clocks import measure
from dkronpy.cluster.leader.history_writer import HistoryWriter, Stored
from dkronpy.cluster.leader.questions import OpenQuestions
from dkronpy.cluster.rpc.channel import Keys, Offset
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.order import (
    AnswerPart,
    Attach,
    Ended,
    ExecutionStatus,
    Inventory,
    Key,
    Kill,
    LeaseGrant,
    LeaseRequest,
    NoAnswer,
    Order,
    Orders,
    OutputPart,
    OutputStored,
    Rejected,
    ResultsStored,
    Started,
    ToLeader,
    ToNode,
)
from dkronpy.core.model.records import Epoch
from dkronpy.core.options import hidden_options
from dkronpy.core.options.later_options import in_words, later_option
from dkronpy.core.options.options import Description
from dkronpy.core.planner.step import Dispatch, Inbox
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.writers.secrets import Unusable
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

# ---- Compares the nodes' clocks with the leader's, logs those that are wrong, and corrects the times that their nodes
# report.

WRONG = 2 * SECOND
"""By how much (ns) a node's clock may be off."""
INTERVAL = 30.0
"""Seconds between two comparisons with a node."""
INTERVAL_IF_WRONG = 2.0
"""Seconds between two comparisons while the node's clock seems wrong. Once somebody has set that clock, the warning is
false, and correcting the node's times makes them wrong."""
PAUSE = 0.03
"""The fewest seconds between the comparisons of a round."""


class NodeClocks:
    """`offsets` has the seconds by which each node's clock is ahead of this server's."""

    def __init__(self) -> None:
        self.offsets: dict[str, float] = {}
        self._wrong: dict[str, int] = {}

    async def run(self, dialer: Dialer, name: str, keys: Keys, members: Callable[[], Sequence[Member]]) -> None:
        """Compare the clocks of all nodes except `name`, which is this one, until cancelled."""

        def others() -> list[Member]:
            alive = [member for member in members() if member.alive and member.name != name]
            for gone in self.offsets.keys() - {member.name for member in alive}:
                del self.offsets[gone]
                self._wrong.pop(gone, None)
            return alive

        def wrong() -> list[Member]:
            return [member for member in others() if abs(self.offsets.get(member.name, 0)) * SECOND > WRONG]

        async def compare(chosen: Callable[[], Sequence[Member]], interval: float) -> None:
            while True:
                nodes = chosen()
                for member in nodes:
                    if (offset := await measure(dialer, name, keys, member)) is not None:
                        self.measured(member.name, offset)
                    await asyncio.sleep(max(interval / len(nodes), PAUSE))
                if not nodes:
                    await asyncio.sleep(interval)

        async with asyncio.TaskGroup() as group:
            needed(group, compare(wrong, INTERVAL_IF_WRONG), "the comparison of wrong clocks")
            await compare(others, INTERVAL)

    def measured(self, node: str, offset: Offset) -> None:
        """Record the result of a comparison. Log once when a clock is wrong, and once when it is right again."""
        self.offsets[node] = offset.ahead / SECOND
        if abs(offset.ahead) - offset.error <= WRONG:
            if self._wrong.pop(node, None) is not None:
                log.info("a node's clock is right again", extra={"peer": node})
            return
        if node not in self._wrong:
            where = "ahead of" if offset.ahead > 0 else "behind"
            log.warning(
                "a node's clock is %.0f s %s this server's: set it and synchronize it with NTP; until then the times "
                "of its executions are corrected",
                abs(offset.ahead) / SECOND,
                where,
                extra={"peer": node},
            )
        self._wrong[node] = offset.ahead

    def corrected(self, node: str, message: ToLeader) -> ToLeader:
        """Return a node's message with its times by this server's clock."""
        ahead = self._wrong.get(node)
        if ahead is None:
            return message
        match message:
            case Ended():
                return _ended(message, ahead)
            case Started():
                return msgspec.structs.replace(message, at=message.at - ahead)
            case Inventory():
                return msgspec.structs.replace(
                    message, executions=tuple(_status(status, ahead) for status in message.executions)
                )
            case _:
                return message


def _ended(report: Ended, ahead: int) -> Ended:
    started = None if report.started is None else report.started - ahead
    return msgspec.structs.replace(report, started=started, finished=report.finished - ahead)


def _status(run: ExecutionStatus, ahead: int) -> ExecutionStatus:
    started = None if run.started is None else run.started - ahead
    return msgspec.structs.replace(run, started=started, ended=run.ended and _ended(run.ended, ahead))


# ---- Sends the nodes their orders, and puts what they report into the board's inbox.


class Session(Protocol):
    """A session with one node. Messages arrive in order, or the session ends."""

    node: str
    encrypted: bool
    """Whether nobody on the network can read the messages."""

    def send(self, message: ToNode) -> None:
        """Queue a message for the node. Never blocks. The message is lost if the session has ended."""
        ...

    def close(self) -> None:
        """End the session."""
        ...


S = TypeVar("S", bound=Session)


class Sessions:
    """At most one session for each node. `wake` is called when the inbox has something new, and `started` when a node
    has started an execution. `holds_lease` returns whether nodes may start executions. `secret` returns the value of a
    job's secret, or raises Unusable."""

    def __init__(
        self,
        epoch: Epoch,
        inbox: Inbox,
        history: HistoryWriter,
        *,
        now: Callable[[], int],
        holds_lease: Callable[[], bool],
        wake: Callable[[], None],
        started: Callable[[Started], None],
        secret: Callable[[str], str],
    ) -> None:
        self.epoch = epoch.epoch
        self.spools: dict[str, str] = {}
        """The spool of each node that has sent its inventory. Only these nodes can get orders."""
        self.offers: dict[str, Sequence[Description]] = {}
        """The executors that packages on each of these nodes have."""
        self.unconfirmed: dict[Key, float] = {}
        """Orders that the node has not confirmed, oldest first, with the time (on the loop's clock) they were sent."""
        self.questions = OpenQuestions()
        self._leader = epoch.node
        self._inbox = inbox
        self._history = history
        self._now = now
        self._holds_lease = holds_lease
        self._wake = wake
        self._started = started
        self._secret = secret
        self._take_secrets: set[str] = set()
        """The nodes that can give secrets to executions."""
        self._know_later_options: set[str] = set()
        self._warned = False
        self._ungranted: dict[str, int] = {}
        """The newest request for a start lease of each node that has yet to get it."""
        self._open: dict[str, Session] = {}
        self._missing: dict[str, float] = {}
        """Nodes that `missing_for` found without a session, with the time (on the loop's clock) of the first such
        call."""

    def attach(self, node: str, connect: Callable[[Attach], S]) -> S:
        """Begin a session with a node. `connect` opens it, and its exceptions pass through."""
        session = connect(Attach(f"{self.epoch}-{node}-{self._now()}", self.epoch, self._leader))
        self._forget(node)
        self._open[node] = session
        self._missing.pop(node, None)
        self._wake()
        return session

    def detach(self, session: Session) -> None:
        """End a session. Orders that the node has not confirmed wait for its next inventory."""
        if self._open.get(session.node) is session:
            del self._open[session.node]
            self._forget(session.node)
            self._wake()

    def _forget(self, node: str) -> None:
        self.spools.pop(node, None)
        self.offers.pop(node, None)
        self._ungranted.pop(node, None)
        self.questions.end(node)
        for key in [key for key in self.unconfirmed if key[3] == node]:
            del self.unconfirmed[key]

    def close(self) -> None:
        """End all sessions."""
        for session in self._open.values():
            session.close()

    def current(self) -> Mapping[str, Session]:
        """Return the open sessions as they are now, by node."""
        return dict(self._open)

    def missing_for(self, node: str) -> float:
        """Return how long (seconds) the node has had no session, counted from the first call that found none."""
        if node in self._open:
            return 0.0
        now = asyncio.get_running_loop().time()
        return now - self._missing.setdefault(node, now)

    # ---- from nodes

    def receive(self, session: Session, message: ToLeader) -> None:
        """Handle a node's message. Messages of an earlier session are ignored."""
        if self._open.get(session.node) is not session:
            return
        match message:
            case Ended(key):
                self.unconfirmed.pop(key, None)
                self._inbox.ended.append(message)
            case Started(key):
                self.unconfirmed.pop(key, None)
                self._inbox.started[key] = message
                self._started(message)
            case OutputPart(key, offset, data):
                self._history.add_output(key, offset, data)
                return
            case Inventory(spool):
                self.spools[session.node] = spool
                self.offers[session.node] = message.executors
                (self._take_secrets.add if message.takes_secrets else self._take_secrets.discard)(session.node)
                later = self._know_later_options
                (later.add if message.knows_later_options else later.discard)(session.node)
                self._inbox.inventories.append((session.node, message))
                self.questions.begin(session.node, message, session.send)
            case AnswerPart() | NoAnswer():
                self.questions.receive(session.node, message)
                return
            case LeaseRequest(at):
                self._ungranted[session.node] = at
                self._grant(session)
                return
            case Rejected(key):
                self.unconfirmed.pop(key, None)
                self._inbox.reject(message, self._now())
        if not self.unconfirmed:  # else the leader still waits for executions to start
            self._wake()

    # ---- to nodes

    def _grant(self, session: Session) -> None:
        """Give the node the start lease that it has asked for, if this leader may."""
        if session.node in self._ungranted and self._holds_lease():
            session.send(LeaseGrant(self._ungranted.pop(session.node)))

    def send_orders(self, dispatches: Sequence[Dispatch], planned_for: Mapping[str, Session]) -> None:
        """Send each order to its node, if the node is still in the session that the order was planned for.

        Otherwise, or if the node's spool was not known yet, the next inventory shows that the node lacks the order, and
        it is sent then. So a node never gets an order twice."""
        now = asyncio.get_running_loop().time()
        for dispatch in dispatches:
            order = dispatch.order
            session = self._open.get(order.node)
            if not dispatch.spool or session is None or session is not planned_for.get(order.node):
                continue
            if order.node not in self._know_later_options and (option := later_option(order.executor, order.config)):
                self._refuse(order, f"node {order.node} doesn't know {in_words(option)}: upgrade it")
            elif (ready := self._with_secrets(order, session)) is not None:
                self._grant(session)  # a slow store may have confirmed the renewal only together with this step
                session.send(Orders(dispatch.spool, (ready,)))  # together, they might exceed a frame
                self.unconfirmed[order.key] = now

    def _refuse(self, order: Order, reason: str) -> None:
        """Let the attempt fail without sending its order."""
        self._inbox.reject(Rejected(order.key, reason), self._now())
        self._wake()

    def _with_secrets(self, order: Order, session: Session) -> Order | None:
        """Add the secrets that the execution needs, and the hidden options, so that the node masks them too. If that is
        impossible, the attempt fails: return None."""
        names = order.named_secrets
        hidden = {f"({name})": order.config[name] for name in hidden_options.of_executor(order.executor, order.config)}
        if not names:
            return msgspec.structs.replace(order, secrets=hidden) if hidden else order
        try:
            if session.node not in self._take_secrets:
                raise Unusable(f"node {session.node} can't take secrets: upgrade it")
            secrets = hidden | {name: self._secret(name) for name in names}
        except Unusable as error:
            self._refuse(order, str(error))
            return None
        if not (session.encrypted or self._warned):
            self._warned = True
            log.warning("jobs' secrets are sent to %s unencrypted: give every node the same --encrypt", session.node)
        return msgspec.structs.replace(order, secrets=secrets)

    def send_kills(self, kills: Sequence[Kill]) -> None:
        for kill in kills:
            if (session := self._open.get(kill.key[3])) is not None:
                session.send(kill)

    def acknowledge(self, stored: Stored) -> None:
        """Tell the nodes which of their output and results the history holds."""
        for key, offset in stored.output:
            if (session := self._open.get(key[3])) is not None:
                session.send(OutputStored(key, offset))
        by_node: dict[str, list[Key]] = {}
        for key in stored.reported:
            by_node.setdefault(key[3], []).append(key)
        for node, keys in by_node.items():
            if (session := self._open.get(node)) is not None:
                session.send(ResultsStored(tuple(keys)))
