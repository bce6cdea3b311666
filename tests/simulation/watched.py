"""A simulated cluster that sends its notifications."""

from typing import Any

import msgspec

from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.outage import OutageKind
from dkronpy.features.alerts.model.channel import Channel, Mail
from dkronpy.features.alerts.model.notification import Alarm, Notification, NotificationSubject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.outbox import DeliveryResult
from dkronpy.features.alerts.state.send_order import due_in_send_order
from tests.simulation.world import SECOND, SimulatedNode, World

MAIL = Mail(("ops@example.com",))


class Watched(World):
    """A cluster that sends its notifications, each a little while after its commit."""

    def __init__(self, seed: int = 1, *, faults: bool = False, **fields: Any) -> None:
        super().__init__(seed, faults=faults, **fields)
        self.received: list[tuple[str, Notification]] = []
        self.broken: set[str] = set()
        """Channels that fail."""
        self.channel("ops", default=True)

    def channel(self, name: str, **fields: Any) -> None:
        self.store.channels[name] = Channel(**(fields if "apprise" in fields else {"mail": MAIL, **fields}))
        self.store.channels_changed[name] = self.now
        if self.scheduler is not None:
            self.alerts.set_channel(name, self.store.channels[name])

    def role(self, role: Role) -> None:
        self.store.roles[role.name] = role
        if self.scheduler is not None:
            self.alerts.set_role(role.name, role)

    def deliver(self) -> None:
        """Send what is due, as the notifier does. The leader may die between sending and its record."""
        if self.scheduler is None:
            return
        silenced = self.alerts.pending.is_silenced
        unsent = {id: one for id, one in self.store.notifications.items() if not (one.ended or silenced(one, self.now))}
        for id, notification in due_in_send_order(unsent, self.now):
            if self.scheduler is None:
                return
            error = "it is broken" if notification.channel in self.broken else ""
            if not error:
                self.received.append((id, notification))
            if self._chance(0.3):
                self.crash()
            else:
                self.alerts.outbox.deliveries.append(DeliveryResult(id, self.now, error))
                self.settle()

    def run(self, ns: int, tick: int = SECOND) -> None:
        end = self.now + ns
        while self.now < end:
            if self.scheduler is None:
                self.take_lead()
            self.advance(tick, tick)
            self.deliver()

    def said(self, channel: str = "ops") -> list[list[tuple[str, OutageKind, bool]]]:
        """Return what each message to a channel said: the jobs, their problems, and whether they work again."""
        return [
            [_said(s) for s in notification.subjects]
            for _, notification in self.received
            if notification.channel == channel
        ]

    def raise_alarm(self, name: str, text: str, node: str = "", *, lasted: int = 0) -> None:
        self._set_alarm(name, Alarm(text, self.now - lasted, "n1", node))

    def end_alarm(self, name: str) -> None:
        self._set_alarm(name, msgspec.structs.replace(self.store.alarms[name], ended=self.now))

    def _set_alarm(self, name: str, alarm: Alarm) -> None:
        assert self.scheduler is not None
        self.store.alarms[name] = alarm
        self.alerts.pending.set_alarm(name, alarm, self.now)

    def silence(self, **fields: Any) -> str:
        """Add a silence, and return its id."""
        id = f"{self.now}-{len(self.store.silences)}"
        self.store.silences[id] = Silence(since=self.now, **fields)
        if self.scheduler is not None:
            self.alerts.pending.set_silence(id, self.store.silences[id], self.now)
        return id

    def unsilence(self, id: str) -> None:
        del self.store.silences[id]
        if self.scheduler is not None:
            self.alerts.pending.set_silence(id, None, self.now)

    def cut_off(self, name: str) -> SimulatedNode:
        """Take a node away, and return it for `reconnect`."""
        assert self.scheduler is not None
        del self.scheduler.nodes.spools[name]
        node = self.nodes.pop(name)
        self.scheduler.nodes.members = self.members()
        return node

    def reconnect(self, node: SimulatedNode) -> None:
        assert self.scheduler is not None
        self.nodes[node.name] = node
        self.scheduler.nodes.members = self.members()
        self._attach(node)


def _said(subject: NotificationSubject) -> tuple[str, OutageKind, bool]:
    return subject.name, subject.outage.problem, subject.outage.ended > 0
