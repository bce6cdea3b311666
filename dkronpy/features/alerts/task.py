"""Runs the alerts while this server is the leader: attaches them to the planner, keeps them up to date with the store,
and sends the notifications that the leader commits."""

from collections.abc import Sequence
from typing import Final
from urllib.parse import unquote

from dkronpy.cluster.leader.resources import TermContext, TermTask
from dkronpy.core.planner.batch import Batch
from dkronpy.features.alerts.kinds import ALARMS, CHANNELS, NOTIFICATIONS, SILENCES
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.routing.observer import AlertObserver
from dkronpy.features.alerts.send_queue import SendFunction, SendQueue
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.outbox import DeliveryResult, Outbox
from dkronpy.storage.catalog.tables import RecordChange

_WATCHED_KINDS: Final = frozenset({"roles", CHANNELS.name, ALARMS.name, SILENCES.name})


class AlertTask(TermTask):
    """The alerts' task for one term, which is the time during which a server leads without interruption."""

    def __init__(self, send: SendFunction, term: TermContext) -> None:
        resources = term.resources
        mirror = term.resources.mirror
        self._term = term
        outbox = Outbox(
            {name: record.value.channel for name, record in mirror.table(CHANNELS).items()},
            {id: notification.value for id, notification in mirror.table(NOTIFICATIONS).items()},
            {name: record.value.since for name, record in mirror.table(CHANNELS).items()},
        )
        self._alerts = AlertState(
            term.scheduler,
            outbox,
            roles={name: role.value for name, role in mirror.roles.items()},
            alarms={name: alarm.value for name, alarm in mirror.table(ALARMS).items()},
            silences={id: silence.value for id, silence in mirror.table(SILENCES).items()},
            after=resources.settings().notify_after,
        )
        term.scheduler.observer = AlertObserver(self._alerts)
        self._send_queue = SendQueue(outbox.notifications, send, self._record_delivery, self._may_send, resources.now)

    async def run(self) -> None:
        await self._send_queue.run()

    def on_store_change(self, changes: Sequence[RecordChange]) -> None:
        now = self._term.scheduler.now
        for change in changes:
            if change.kind not in _WATCHED_KINDS:
                continue
            if change.kind == "roles":
                self._alerts.set_role(change.name, change.new)
                continue
            if change.kind == CHANNELS.name:
                self._alerts.set_channel(change.name, None if change.new is None else change.new.channel)
            elif change.kind == ALARMS.name:
                self._alerts.pending.set_alarm(unquote(change.name), change.new, now)
            else:
                self._alerts.pending.set_silence(change.name, change.new, now)
            self._term.wake()

    def on_commit(self, batch: Batch) -> None:
        notifications: dict[str, Notification | None] = batch.records_of_kind(NOTIFICATIONS.name)
        self._send_queue.update(notifications)
        for notification in notifications.values():
            if notification is not None and notification.ended:
                self._term.resources.metrics.count_notification("sent" if notification.sent else "given_up")

    def _may_send(self, notification: Notification) -> bool:
        resources = self._term.resources
        silenced = self._alerts.pending.is_silenced(notification, resources.now())
        return resources.holds_lease() and not self._term.scheduler.is_trial_restore and not silenced

    def _record_delivery(self, delivery: DeliveryResult) -> None:
        """Queue the result of an attempt, and wake the leader so that it commits the result."""
        self._alerts.outbox.deliveries.append(delivery)
        self._term.wake()
