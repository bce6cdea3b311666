"""Tells people that the cluster starts no jobs, when no leader can.

Normally the leader commits a notification and sends it. If nobody leads, or nothing can be committed, the first living
server by name sends the message itself. The servers agree by gossip, so that there is one message. Its end is recorded
as an alarm that has ended, which the leader turns into a notification."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.core.model.faults import Fault
from dkronpy.core.model.outage import Outage, Problem
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.model.notification import Alarm, Notification, Subject
from dkronpy.features.alerts.state.outbox import Delivery
from dkronpy.features.alerts.state.recipients import cluster_recipients
from dkronpy.features.alerts.store.alarms import Alarms
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

EVENT: Final = "dkron-standstill"
"""The name of the gossip events."""
ALARM: Final = "scheduling"
LASTING: Final = 60.0
"""Seconds after which a standstill is reported. A change of leader takes less."""
OBJECTION: Final = 10.0
"""Seconds that a leader has to object."""
TAKE_OVER: Final = 240.0
"""Seconds that the other servers wait longer than the first one, in case it can't send the message."""
AGAIN: Final = 60.0
"""Seconds between two calls, and between two attempts to send the message."""
OVER: Final = 60.0
"""Seconds for which the cluster must work again before the standstill is over."""
OLD: Final = 120 * SECOND
"""Calls and objections older than this (ns) mean nothing: a node that joins gets recent events again."""
WITHIN: Final = 10.0
"""Seconds that the store has to answer."""


class Said(StrEnum):
    """What a server says by gossip."""

    CALL = "call"
    """It sees no leader."""
    OBJECTION = "objection"
    """It leads. So only the server that called has a problem."""
    TOLD = "told"
    """It has sent a message. The others stay silent, even if they restart or the sender dies."""
    OVER = "over"
    """It has recorded that the standstill is over."""


class StandstillEvent(msgspec.Struct, frozen=True):
    """The payload of a gossip event. Times in ns; `since` is when the standstill began."""

    node: str
    said: Said
    at: int
    since: int = 0


class Standstill(msgspec.Struct, frozen=True):
    """Why no job starts. `leader` is the server that leads but decides nothing, if that is the reason."""

    fault: Fault
    leader: str = ""


class StandstillReporter:
    """Reports standstills for the server `name`. `path` is a file that remembers a sent message across restarts.

    `servers` returns the living servers, and `leading` says whether this one leads. `send` delivers a notification.
    `broadcast` sends a gossip event, and `now` returns ns since the epoch."""

    def __init__(
        self,
        name: str,
        path: Path,
        mirror: Mirror,
        alarms: Alarms,
        *,
        servers: Callable[[], Collection[str]],
        leading: Callable[[], bool],
        send: Callable[[str, Notification], Awaitable[Delivery]],
        broadcast: Callable[[str, bytes], None],
        now: Callable[[], int],
    ) -> None:
        self._name = name
        self._path = path
        self._mirror = mirror
        self._alarms = alarms
        self._servers = servers
        self._leading = leading
        self._send = send
        self._broadcast = broadcast
        self._now = now
        self.cut_off: dict[str, float] = {}
        """The servers that saw no leader while this one led, and when (monotonic) they last said so."""
        self._newest = 0
        """The time (ns) of the newest event about a sent message or an end."""
        self._reset()
        self._load()

    def _reset(self) -> None:
        self._since = 0
        """When (ns) the current standstill began; 0: there is none."""
        self._begun = 0.0
        """When (monotonic) it began, or a leader last objected."""
        self._reason = "No job started."
        self._reported = False
        """Whether it has lasted long enough to be reported, and its end, too."""
        self._told = False
        """Whether another server has sent the message, or this one before it restarted."""
        self._sent: set[str] = set()
        """The channels to which this server has sent it."""
        self._rejected: set[str] = set()
        """The channels that reject it for good."""
        self._works: float | None = None
        """Since when (monotonic) the cluster works again."""
        self._next_call = self._next_attempt = 0.0

    async def check(self, standstill: Standstill | None, clock: float) -> None:
        """Act on the current state. `clock` is monotonic. Call this every few seconds."""
        if standstill is None:
            await self._check_end(clock)
            return
        self._works = None
        if not self._since:
            self._since, self._begun = self._now(), clock
        if not (self._told or self._sent):  # the message about the end repeats what people were told
            self._reason = standstill.fault.title
        lasted = clock - self._begun
        if lasted < LASTING or self._told:
            return
        if not standstill.leader and clock >= self._next_call:
            self._next_call = clock + AGAIN
            self._say(Said.CALL)
        patience = LASTING + OBJECTION
        self._reported = self._reported or lasted >= patience
        if lasted >= patience + self._wait(standstill.leader) and clock >= self._next_attempt:
            self._next_attempt = clock + AGAIN
            await self._tell(standstill)

    def _wait(self, leader: str = "") -> float:
        """Return how many seconds this server leaves the work to the first living one."""
        first = min((server for server in self._servers() if server != leader), default=self._name)
        return 0.0 if first == self._name else TAKE_OVER

    async def _tell(self, standstill: Standstill) -> None:
        """Send the message to every channel that has not got it yet."""
        channels = {name: record.value.channel for name, record in self._mirror.table(CHANNELS).items()}
        wanted = set(cluster_recipients(channels, urgent=True)) - self._sent - self._rejected
        now, fault = self._now(), standstill.fault
        outage = Outage(Problem.FAULT, self._since, now, detail=fault.text, title=fault.title)
        subject = Subject(ALARM, outage, urgent=True)
        await asyncio.gather(*(self._tell_one(Notification(channel, now, (subject,))) for channel in sorted(wanted)))

    async def _tell_one(self, notification: Notification) -> None:
        channel = notification.channel
        delivery = await self._send(f"{ALARM}-{self._since}-{channel}", notification)
        if delivery.rejected:
            self._rejected.add(channel)
        if delivery.error:
            log.error("can't report that no job starts: %s", delivery.error, extra={"channel": channel})
            return
        if not self._sent:
            self._save()
            self._say(Said.TOLD)
        self._sent.add(channel)

    async def _check_end(self, clock: float) -> None:
        """Once the cluster has worked for a while, record the end of the standstill, if it was long enough."""
        if not self._reported:
            if self._since:
                self._reset()
            return
        if self._works is None:
            self._works = clock
        if clock - self._works < OVER + self._wait():
            return
        ended = self._now() - int((clock - self._works) * SECOND)
        try:
            async with asyncio.timeout(WITHIN):
                await self._alarms.begin(
                    ALARM, Alarm(self._reason, self._since, self._name, ended=ended, title=self._reason)
                )
        except (StoreError, TimeoutError) as error:
            log.warning("can't record the end of a standstill yet: %s", error or "the store does not answer")
            return
        self._say(Said.OVER)
        self._forget()

    # ---- the other servers

    def _say(self, said: Said) -> None:
        event = StandstillEvent(self._name, said, self._now(), self._since)
        self._broadcast(EVENT, msgspec.json.encode(event))

    def hear(self, payload: bytes, clock: float) -> None:
        """Handle a gossip event of any server, also of this one."""
        try:
            event = msgspec.json.decode(payload, type=StandstillEvent)
        except msgspec.DecodeError as error:
            log.warning("ignored a gossip event: %s", error)
            return
        if event.node == self._name and self._since:
            return
        fresh = self._now() - event.at < OLD
        match event.said:
            case Said.CALL if fresh and self._leading():
                self.cut_off[event.node] = clock
                self._say(Said.OBJECTION)
            case Said.OBJECTION if fresh and self._since and not self._reported:
                self._begun = clock
            case Said.TOLD if event.at > self._newest:
                self._newest = event.at
                self._since = event.since
                self._told = self._reported = True
                self._save()
            case Said.OVER if event.at > self._newest:
                self._newest = event.at
                self._forget()
            case _:
                pass

    # ---- the memory of a sent message

    def _load(self) -> None:
        try:
            self._since = int(self._path.read_text())
        except FileNotFoundError:
            return
        except (OSError, ValueError) as error:
            log.warning("can't read %s: %s", self._path, error)
            return
        self._told = self._reported = True

    def _save(self) -> None:
        try:
            self._path.write_text(str(self._since))
        except OSError as error:
            log.warning("can't write %s, so a restart may repeat a message: %s", self._path, error)

    def _forget(self) -> None:
        self._reset()
        self._path.unlink(missing_ok=True)
