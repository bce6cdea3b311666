"""The order in which the leader sends notifications."""

from __future__ import annotations

import asyncio

from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.alerts.send_queue import SendQueue
from dkronpy.features.alerts.state.outbox import DeliveryResult


async def test_a_team_only_waits_for_its_own_messages() -> None:
    outage = Outage(OutageKind.FAILED, 1, 1)
    jobs = ("a-1", "a-2", "b-1", "b-2")
    waiting = {job: Notification("ops", 1, (NotificationSubject(job, outage, team=job[0]),)) for job in jobs}
    sending = asyncio.Queue[str]()

    async def send(id: str, _notification: Notification) -> DeliveryResult:
        sending.put_nowait(id)
        if id == "a-1":
            await asyncio.Event().wait()
        return DeliveryResult(id, 1)

    notifier = SendQueue(waiting, send, lambda _: None, may_send=lambda _: True, now=lambda: 1)
    async with asyncio.timeout(10), asyncio.TaskGroup() as group:
        running = group.create_task(notifier.run())
        begun = [await sending.get() for _ in range(3)]
        running.cancel()
    assert begun == ["a-1", "b-1", "b-2"]
