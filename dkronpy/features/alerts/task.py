"""The alerts' task in a term: it observes the board, follows the alerts' records, and sends the notifications."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from urllib.parse import unquote

from dkronpy.cluster.leader.resources import Term, TermTask
from dkronpy.core.planner.step import Step
from dkronpy.features.alerts.kinds import ALARMS, CHANNELS, NOTIFICATIONS, SILENCES
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.notifier import Notifier, Send
from dkronpy.features.alerts.routing.observer import AlertObserver
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.outbox import Delivery, Outbox
from dkronpy.storage.catalog.mirror import Change

_FOLLOWED: Final = frozenset({"roles", CHANNELS.name, ALARMS.name, SILENCES.name})


class AlertTask(TermTask):
    """`send` sends a notification, or returns why it can't."""

    def __init__(self, send: Send, term: Term) -> None:
        resources, mirror = term.resources, term.resources.mirror
        self._term = term
        outbox = Outbox(
            {name: record.value.channel for name, record in mirror.table(CHANNELS).items()},
            {id: notification.value for id, notification in mirror.table(NOTIFICATIONS).items()},
            {name: record.value.since for name, record in mirror.table(CHANNELS).items()},
        )
        self._alerts = Alerts(
            term.board,
            outbox,
            roles={name: role.value for name, role in mirror.roles.items()},
            alarms={name: alarm.value for name, alarm in mirror.table(ALARMS).items()},
            silences={id: silence.value for id, silence in mirror.table(SILENCES).items()},
            after=resources.settings().notify_after,
        )
        term.board.observer = AlertObserver(self._alerts)
        self._notifier = Notifier(
            outbox.notifications, send, self._delivered, may_send=self._may_send, now=resources.now
        )

    async def run(self) -> None:
        await self._notifier.run()

    def changed(self, changes: Sequence[Change]) -> None:
        alerts, now = self._alerts, self._term.board.now
        for change in changes:
            if change.kind not in _FOLLOWED:
                continue
            name, new = change.name, change.new
            if change.kind == "roles":
                alerts.set_role(name, new)
                continue
            if change.kind == CHANNELS.name:
                alerts.set_channel(name, None if new is None else new.channel)
            elif change.kind == ALARMS.name:
                alerts.agenda.set_alarm(unquote(name), new, now)
            else:
                alerts.agenda.set_silence(name, new, now)
            self._term.wake()

    def committed(self, step: Step) -> None:
        notifications: dict[str, Notification | None] = step.written(NOTIFICATIONS.name)
        self._notifier.committed(notifications)
        for notification in notifications.values():
            if notification is not None and notification.ended:
                self._term.resources.metrics.notified("sent" if notification.sent else "given_up")

    def _may_send(self, notification: Notification) -> bool:
        resources = self._term.resources
        silenced = self._alerts.agenda.holds_back(notification, resources.now())
        return resources.holds_lease() and not self._term.board.on_trial and not silenced

    def _delivered(self, delivery: Delivery) -> None:
        """Record that a notification was sent, or why not."""
        self._alerts.outbox.deliveries.append(delivery)
        self._term.wake()
