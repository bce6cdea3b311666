"""The cluster's time zone, which applies to everything that names none."""

from __future__ import annotations

from typing import Final

import msgspec

from dkronpy.core.values.units import SECOND

TAG: Final = "dkron_timezone"
"""The tag with the time zone of a server's host."""
KEPT: Final = 20
"""How many zones the record keeps."""


class ZonePeriod(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A zone that applies from `since` (ns, whole seconds) on. Servers that don't know its name follow its `rule`,
    which has the form of the variable TZ."""

    name: str
    rule: str = ""
    since: int = 0


class ClusterZone(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The zones that the cluster has had, oldest first. The first also applies before its time.

    While the cluster has only ever had one server, and nobody has chosen a zone, it `follows` the host of that one."""

    periods: tuple[ZonePeriod, ...]
    follows: str = ""
    by: str = ""

    @classmethod
    def named(cls, name: str) -> ClusterZone | None:
        """Return the record of a cluster that has always had this zone; None if the name is empty."""
        return cls((ZonePeriod(name),)) if name else None

    @property
    def name(self) -> str:
        """The name of the current zone."""
        return self.periods[-1].name

    @property
    def pinned(self) -> ClusterZone:
        """The same zones, which follow no host."""
        return msgspec.structs.replace(self, follows="")

    def changed(self, name: str, rule: str, now: int, *, by: str) -> ClusterZone:
        """Return the record with another zone from the next second after `now` (ns) on."""
        since = (now // SECOND + 1) * SECOND
        earlier = [period for period in self.periods if period.since < since]
        return ClusterZone((*earlier, ZonePeriod(name, rule, since))[-KEPT:], self.follows, by)
