"""Sends the stored notifications while this server is the leader. Each pair of receiver and team has its own queue, so
neither a slow receiver nor another team's many messages delay a notification.

A notification is only sent after it is committed to the store, and the result is committed too. If the leader dies, the
next leader continues, and only a notification that was being sent can arrive twice."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import InitVar, dataclass
from typing import Any, Final, TypeAlias

from msgspec.structs import replace

from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.state.outbox import DeliveryResult, due_in_send_order
from dkronpy.util.tasks import start_critical_task, wait_for_event

log = logging.getLogger(__name__)

POLL_INTERVAL_SECONDS: Final = 1.0

SendFunction: TypeAlias = Callable[[str, Notification], Coroutine[Any, Any, DeliveryResult]]


@dataclass(eq=False, repr=False)
class SendQueue:
    """Calls `send` for each due notification that `may_send` allows, and passes the result to `report`."""

    notifications: InitVar[Mapping[str, Notification]]
    send: SendFunction
    report: Callable[[DeliveryResult], None]
    may_send: Callable[[Notification], bool]
    now: Callable[[], TimeNs]

    def __post_init__(self, notifications: Mapping[str, Notification]) -> None:
        self._waiting: dict[str, Notification] = {}
        self._busy_queues: set[tuple[str, str, str]] = set()
        self._wake = asyncio.Event()
        self.update(notifications)

    def update(self, notifications: Mapping[str, Notification | None]) -> None:
        """Apply notifications that were committed to the store. None stands for a deleted notification."""
        for id, notification in notifications.items():
            if notification is None or notification.ended:
                self._waiting.pop(id, None)
            else:
                self._waiting[id] = notification
                self._wake.set()

    async def run(self) -> None:
        """Send what is due, until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                self._wake.clear()
                allowed = {id: waiting for id, waiting in self._waiting.items() if self.may_send(waiting)}
                for id, notification in due_in_send_order(allowed, self.now()):
                    if _queue_key(notification) not in self._busy_queues:
                        self._busy_queues.add(_queue_key(notification))
                        del self._waiting[id]  # a failed attempt returns through `update`
                        delivery = self._deliver(id, notification)
                        start_critical_task(group, delivery, f"notification {id}", may_end=lambda: True)
                await wait_for_event(self._wake, POLL_INTERVAL_SECONDS)

    async def _deliver(self, id: str, notification: Notification) -> None:
        delivery = await self.send(id, notification)
        if delivery.error:
            log.warning("can't notify %s: %s", notification.channel, delivery.error, extra={"notification": id})
        self._busy_queues.discard(_queue_key(notification))
        self._wake.set()
        self.report(replace(delivery, at=self.now()))


def _queue_key(notification: Notification) -> tuple[str, str, str]:
    return notification.channel, notification.address, notification.team
