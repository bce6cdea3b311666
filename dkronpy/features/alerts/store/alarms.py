"""Writes alarms: faults of the cluster that a server has noticed. The leader turns them into notifications."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import ALARMS, GROWTH
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.untagged import Growth
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import Writer


def open_alarms(mirror: Mirror) -> dict[str, Alarm]:
    """Return the faults that the cluster has now, the oldest first."""
    alarms = {name: alarm.value for name, alarm in mirror.table(ALARMS).items() if not alarm.value.ended}
    return dict(sorted(alarms.items(), key=lambda item: item[1].since))


class Alarms(Writer):
    async def begin(self, name: str, alarm: Alarm) -> None:
        """Store an alarm, unless an open alarm with this name already exists."""
        await self._update(ALARMS, name, lambda old: alarm if old is None or old.ended else old)

    async def take_over(self, name: str, by: str) -> None:
        """Make the server `by` responsible for ending the alarm, because the server that raised it is gone."""
        await self._change(name, lambda alarm: msgspec.structs.replace(alarm, by=by))

    async def reword(self, name: str, text: str) -> None:
        """Bring the text of an alarm up to date. Nobody is notified of that."""
        await self._change(name, lambda alarm: msgspec.structs.replace(alarm, text=text))

    async def end(self, name: str, text: str = "") -> None:
        """Record that the fault is over. A non-empty `text` of one sentence replaces the alarm's text and title."""
        fields = {"text": text, "title": text} if text else {}
        await self._change(name, lambda alarm: msgspec.structs.replace(alarm, **fields, ended=self._now()))

    async def _change(self, name: str, change: Callable[[Alarm], Alarm]) -> None:
        """Change an alarm that is open."""
        await self._update(ALARMS, name, lambda old: old if old is None or old.ended else change(old))

    async def note_alone(self, created: TimeNs) -> None:
        """Record that the jobs created up to this time have been in a cluster of one node."""

        def make(old: Growth | None) -> Growth:
            return Growth(created) if old is None else Growth(max(old.alone, created), old.accepted)

        await self._update(GROWTH, None, make)

    async def accept_untagged(self, created: TimeNs, *, by: str) -> None:
        """Record that the untagged jobs created up to this time are meant to run on every node, and need no alarm."""

        def make(old: Growth | None) -> Growth:
            return Growth(0, created) if old is None else Growth(old.alone, max(old.accepted, created))

        await self._update(
            GROWTH,
            None,
            make,
            lambda _, __: self._audit(by, Action.CHANGED, ObjectKind.SETTINGS, detail="untagged: all"),
        )
