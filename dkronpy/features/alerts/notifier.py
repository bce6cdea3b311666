"""Sends notifications while this server leads: one at a time for each receiver and team, so that neither a slow
receiver nor another team's many messages delay one.

A notification is only sent once it is committed, and its result is committed, too. So if the leader dies, the next one
sends it, and at most the one that was on its way arrives twice."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Final, TypeAlias

from msgspec.structs import replace

from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.state.outbox import Delivery, in_order
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
"""Seconds between two looks at the clock."""

Send: TypeAlias = Callable[[str, Notification], Coroutine[Any, Any, Delivery]]


class Notifier:
    """`send` delivers a notification. `report` gets the result of each attempt, and `may_send` says whether a
    notification may be sent now."""

    def __init__(
        self,
        notifications: Mapping[str, Notification],
        send: Send,
        report: Callable[[Delivery], None],
        *,
        may_send: Callable[[Notification], bool],
        now: Callable[[], int],
    ) -> None:
        self._send = send
        self._report = report
        self._may_send = may_send
        self._now = now
        self._waiting: dict[str, Notification] = {}
        self._busy: set[tuple[str, str, str]] = set()
        self._wake = asyncio.Event()
        self.committed(notifications)

    def committed(self, notifications: Mapping[str, Notification | None]) -> None:
        """Take notifications as they are in the store now."""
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
                allowed = {id: waiting for id, waiting in self._waiting.items() if self._may_send(waiting)}
                for id, notification in in_order(allowed, self._now()):
                    if _queue_of(notification) not in self._busy:
                        self._busy.add(_queue_of(notification))
                        del self._waiting[id]  # until its result is committed
                        needed(group, self._deliver(id, notification), f"notification {id}", asked=lambda: True)
                try:
                    async with asyncio.timeout(INTERVAL):
                        await self._wake.wait()
                except TimeoutError:
                    pass

    async def _deliver(self, id: str, notification: Notification) -> None:
        delivery = await self._send(id, notification)
        if delivery.error:
            log.warning("can't notify %s: %s", notification.channel, delivery.error, extra={"notification": id})
        self._busy.discard(_queue_of(notification))
        self._wake.set()
        self._report(replace(delivery, at=self._now()))


def _queue_of(notification: Notification) -> tuple[str, str, str]:
    return notification.channel, notification.address, notification.team
