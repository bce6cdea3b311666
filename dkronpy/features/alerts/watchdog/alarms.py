"""Turns lasting faults into alarms, and ends these when the faults are over."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Coroutine, Mapping
from typing import Any, Final

from dkronpy.core.model.faults import Fault, HealthCheck, HealthChecks, RaisedBy
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.messages.faults import Unrepaired, end_text
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.store.alarms import Alarms, open_alarms
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)


OVER: Final = 60.0
"""Seconds for which a fault must be gone before its alarm ends, so that a fault that comes and goes is one alarm."""
GONE: Final = 3600.0
"""Seconds after which the leader ends the alarms of a node that is gone. It can't say any more whether they hold."""
WITHIN: Final = 10.0
"""Seconds that a write of an alarm may take."""


class AlarmKeeper:
    """Keeps the alarms of one server, `name`. For most kinds of alarms one server is `in_charge`, usually the leader.
    That function says whether this one is, or returns None if each alarm belongs to the server that raised it. The kind
    is the part of an alarm's name before the slash.

    `leading` says whether this server leads, `alive` returns the nodes that are alive, and `now` ns since the epoch."""

    def __init__(
        self,
        name: str,
        alarms: Alarms,
        mirror: Mirror,
        checks: HealthChecks,
        *,
        in_charge: Callable[[str], bool | None],
        leading: Callable[[], bool],
        alive: Callable[[], Collection[str]],
        now: Callable[[], int],
    ) -> None:
        self._name = name
        self._alarms = alarms
        self._mirror = mirror
        self._checks = checks
        self._in_charge = in_charge
        self._leading = leading
        self._alive = alive
        self._now = now
        self._since: dict[str, float] = {}
        """When (monotonic) this server first noticed each current fault."""
        self._over: dict[str, float] = {}
        """When (monotonic) the fault of an open alarm was first gone, or the server that raised it."""
        self.unwritten: str | None = None
        """Why the last check could not write an alarm; None if it could, or had nothing to write."""
        self._failure: str | None = None

    async def check(self, faults: Mapping[str, Fault], clock: float, unsure: Collection[str] = ()) -> None:
        """Raise and end alarms. `faults` has the current faults by the alarm's name, `clock` is monotonic. Alarms whose
        fault this server is `unsure` of stay open."""
        self._since = {name: self._since.get(name, clock) for name in faults}
        self._failure = None
        leading = self._leading()
        for name, fault in faults.items():
            lasted = clock - self._since[name]
            if lasted >= fault.patience and self._in_charge(_kind(name)) is not False:
                await self._raise(name, fault, lasted)
        over: dict[str, float] = {}
        for name, alarm in open_alarms(self._mirror).items():
            if name in faults or name in unsure or not (wait := self._until_end(name, alarm, leading)):
                continue
            over[name] = self._over.get(name, clock)
            if clock - over[name] >= wait:
                log.info("alarm %s is over", name)
                why = self._unrepaired(name, alarm)
                await self._write(self._alarms.end(name, "" if why is None else end_text(why, name)))
        self._over = over
        self.unwritten = self._failure

    def _until_end(self, name: str, alarm: Alarm, leading: bool) -> float:
        """Return after how many seconds without the fault this server ends an alarm; 0 if it is not up to this one."""
        kind, _, of = name.partition("/")
        if (in_charge := self._in_charge(kind)) is not None:
            may_return = of and not self._is_leaders(kind) and of not in self._alive()
            return 0.0 if not in_charge else GONE if may_return else OVER
        if alarm.by == self._name:
            return OVER
        return GONE if leading and alarm.by not in self._alive() else 0.0

    def _unrepaired(self, name: str, alarm: Alarm) -> str | None:
        """Return why an alarm ends although its fault may not be repaired; None if it is."""
        kind, _, of = name.partition("/")
        check = self._checks.get(kind) or HealthCheck(name=kind)
        for text, applies in check.other_ends.items():
            if applies(of, alarm.since):
                return text
        if not check.of_nodes or not of or of in self._alive():
            return None
        if kind == "node":
            return Unrepaired.DRAINED if of in self._mirror.drains else Unrepaired.REMOVED
        return Unrepaired.GONE if self._is_leaders(kind) else Unrepaired.LONG_GONE

    def _is_leaders(self, kind: str) -> bool:
        return kind in self._checks and self._checks[kind].raised_by is RaisedBy.LEADER

    async def _raise(self, name: str, fault: Fault, lasted: float) -> None:
        raised = open_alarms(self._mirror).get(name)
        if raised is None:
            log.error("alarm %s: %s", name, fault.text)
            alarm = Alarm(fault.text, self._now() - int(lasted * SECOND), self._name, fault.node, title=fault.title)
            await self._write(self._alarms.begin(name, alarm))
        elif raised.by != self._name and raised.by not in self._alive():
            await self._write(self._alarms.take_over(name, self._name))
        elif fault.live and raised.text != fault.text:
            await self._write(self._alarms.reword(name, fault.text))

    async def _write(self, writing: Coroutine[Any, Any, None]) -> None:
        try:
            async with asyncio.timeout(WITHIN):
                await writing
        except (StoreError, TimeoutError) as error:
            self._failure = str(error) or "the store does not answer"


def _kind(alarm: str) -> str:
    return alarm.partition("/")[0]
