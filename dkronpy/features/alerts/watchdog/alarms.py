"""Stores an alarm for each fault of the cluster that lasts, and ends the alarm when the fault is over.

An alarm is named `KIND` or `KIND/TARGET`, such as `disk/n1`. The kind is the name of the health check."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Coroutine, Mapping
from dataclasses import dataclass
from typing import Any, Final

from dkronpy.core.model.faults import Fault, HealthCheck, HealthChecks, RaisedBy
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.messages.faults import Unrepaired, end_text
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.store.alarms import Alarms, open_alarms
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)


OVER: Final = 60.0
"""A fault must be gone for this long before its alarm ends, so that an intermittent fault causes only one alarm."""
GONE: Final = 3600.0
"""After this time, the leader ends the alarms of a vanished node, which can no longer confirm them."""
WITHIN: Final = 10.0


@dataclass(eq=False, repr=False)
class AlarmKeeper:
    """Raises and ends the alarms for which this server is responsible."""

    name: str
    alarms: Alarms
    mirror: Mirror
    checks: HealthChecks
    in_charge: Callable[[str], bool | None]
    """Returns whether this server handles a kind of alarm, or None if each alarm belongs to whoever raised it."""
    leading: Callable[[], bool]
    alive: Callable[[], Collection[str]]
    now: Callable[[], TimeNs]

    def __post_init__(self) -> None:
        self._first_seen: dict[str, float] = {}
        """The monotonic time at which this server first noticed each current fault."""
        self._clear_since: dict[str, float] = {}
        """The monotonic time since which each open alarm's fault, or the server that raised the alarm, is gone."""
        self.unwritten: str | None = None
        """The reason why the last pass could not write an alarm, or None."""
        self._failure: str | None = None

    async def check(self, faults: Mapping[str, Fault], clock: float, unsure: Collection[str] = ()) -> None:
        """Raise and end alarms to match `faults`, which is keyed by alarm name. `clock` is monotonic. The alarms in
        `unsure` stay open, because this server doesn't know the state of their faults."""
        self._first_seen = {name: self._first_seen.get(name, clock) for name in faults}
        self._failure = None
        leading = self.leading()
        for name, fault in faults.items():
            lasted = clock - self._first_seen[name]
            if lasted >= fault.patience and self.in_charge(name.partition("/")[0]) is not False:
                await self._raise(name, fault, lasted)
        clear_since: dict[str, float] = {}
        for name, alarm in open_alarms(self.mirror).items():
            if name in faults or name in unsure or not (wait := self._resolve_delay(name, alarm, leading)):
                continue
            clear_since[name] = self._clear_since.get(name, clock)
            if clock - clear_since[name] >= wait:
                log.info("alarm %s is over", name)
                why = self._unrepaired_text(name, alarm)
                await self._write(self.alarms.end(name, "" if why is None else end_text(why, name)))
        self._clear_since = clear_since
        self.unwritten = self._failure

    def _resolve_delay(self, name: str, alarm: Alarm, leading: bool) -> float:
        """Return after how many seconds without its fault an alarm ends, or 0 if another server must end it."""
        kind, _, target = name.partition("/")
        if (in_charge := self.in_charge(kind)) is not None:
            if not in_charge:
                return 0.0
            may_return = target and not self._is_raised_by_leader(kind) and target not in self.alive()
            return GONE if may_return else OVER
        if alarm.by == self.name:
            return OVER
        return GONE if leading and alarm.by not in self.alive() else 0.0

    def _unrepaired_text(self, name: str, alarm: Alarm) -> str | None:
        """Return the closing text of an alarm that ends although its fault may remain, or None after a repair."""
        kind, _, target = name.partition("/")
        check = self.checks.get(kind) or HealthCheck(name=kind)
        for text, applies in check.other_ends.items():
            if applies(target, alarm.since):
                return text
        if not check.of_nodes or not target or target in self.alive():
            return None
        if kind == "node":
            return Unrepaired.DRAINED if target in self.mirror.drains else Unrepaired.REMOVED
        return Unrepaired.GONE if self._is_raised_by_leader(kind) else Unrepaired.LONG_GONE

    def _is_raised_by_leader(self, kind: str) -> bool:
        return kind in self.checks and self.checks[kind].raised_by is RaisedBy.LEADER

    async def _raise(self, name: str, fault: Fault, lasted: float) -> None:
        raised = open_alarms(self.mirror).get(name)
        if raised is None:
            log.error("alarm %s: %s", name, fault.text)
            alarm = Alarm(fault.text, self.now() - int(lasted * SECOND), self.name, fault.node, title=fault.title)
            await self._write(self.alarms.begin(name, alarm))
        elif raised.by != self.name and raised.by not in self.alive():
            await self._write(self.alarms.take_over(name, self.name))
        elif fault.live and raised.text != fault.text:
            await self._write(self.alarms.reword(name, fault.text))

    async def _write(self, writing: Coroutine[Any, Any, None]) -> None:
        try:
            async with asyncio.timeout(WITHIN):
                await writing
        except (StoreError, TimeoutError) as error:
            self._failure = str(error) or "the store does not answer"
