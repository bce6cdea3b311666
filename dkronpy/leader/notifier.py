"""How the leader tells people of failures: by notifications, and in its log."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Any, Final, TypeAlias

from msgspec.structs import replace

from dkronpy.model.execution import Execution, Reason, State
from dkronpy.model.explanation import VERBS
from dkronpy.model.notification import Notification
from dkronpy.model.units import SECOND, format_duration
from dkronpy.planning.oncall.outbox import Delivery, in_order
from dkronpy.tasks import needed

log = logging.getLogger(__name__)

# ---- Sends notifications while this server leads: one at a time for each receiver and team, so that neither a slow
# receiver nor another team's many messages delay one.
#
# A notification is only sent once it is committed, and its result is committed, too. So if the leader dies, the next
# one sends it, and at most the one that was on its way arrives twice.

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


# ---- Logs each execution that failed, was lost or was missed. When there are many, it logs some and then the number of
# the others.

PERIOD: Final = 60.0
"""Seconds after which the number of unlogged failures is logged."""
LINES, LINES_OF_JOB = 30, 3
"""The most lines in a period: in total, and for one job."""
NAMED: Final = 5
"""Jobs that are named with the number of unlogged failures."""
LONGEST: Final = 200
"""Characters of an error."""

_UNWANTED: Final = frozenset({Reason.NO_TARGET, Reason.TOO_MANY_TARGETS})
"""Reasons for skipping a fire that point to a mistake."""


class FailureLog:
    """Logs the failures of the whole cluster while this server leads."""

    def __init__(self) -> None:
        self._lines: Counter[str] = Counter()
        self._more: Counter[str] = Counter()
        """Failures without a line, by job."""
        self._timer: asyncio.TimerHandle | None = None

    def add(self, executions: Iterable[Execution]) -> None:
        """Log the failures among these ended executions."""
        for execution in executions:
            if (message := _message(execution)) is None:
                continue
            if self._timer is None:
                self._timer = asyncio.get_running_loop().call_later(PERIOD, self.close)
            job = execution.job
            if self._lines.total() >= LINES or self._lines[job] >= LINES_OF_JOB:
                self._more[job] += execution.count
            else:
                self._lines[job] += 1
                log.warning("%s", message, extra={"job": job, "execution": execution.id})

    def close(self) -> None:
        """End the period, and log the number of the other failures."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._more:
            most = ", ".join(f"{job} ({count})" for job, count in self._more.most_common(NAMED))
            others = f" and {len(self._more) - NAMED} other jobs" if len(self._more) > NAMED else ""
            log.warning("%d more runs failed, were lost or missed: %s%s", self._more.total(), most, others)
        self._lines.clear()
        self._more.clear()


def _message(execution: Execution) -> str | None:
    """Return what went wrong, if anything did."""
    state, error = execution.state, execution.error[:LONGEST]
    if state is State.MISSED or (state is State.SKIPPED and execution.reason in _UNWANTED):
        fires = "a fire was" if execution.count == 1 else f"{execution.count} fires were"
        return f"{fires} {state.value}: {error or execution.reason.replace('_', ' ')}"
    if state not in VERBS:
        return None
    message = f"an execution {VERBS[state]} on {execution.node}"
    if execution.started is not None and execution.finished is not None and state is not State.LOST:
        took = max(execution.finished - execution.started, 0)
        message += f" after {format_duration(took - took % (SECOND // 1000))}"
    if execution.exit_code is not None:
        message += f", exit code {execution.exit_code}"
    return f"{message}: {error}" if error else message
