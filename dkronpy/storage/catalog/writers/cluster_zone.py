"""Writes the cluster's time zone."""

from __future__ import annotations

from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.cluster_zone import ClusterZone, ZonePeriod
from dkronpy.core.schedule.zone_names import rule_of
from dkronpy.core.schedule.zones import default_zone
from dkronpy.storage.catalog.writing import Writer
from dkronpy.storage.store.contract import Put


class ClusterZones(Writer):
    async def begin(self, name: str, *, server: str) -> None:
        """Record the zone of a server's host as the cluster's, unless it has one."""
        await self._update(self._keys.zone, None, lambda old: old or _first(name, server))

    async def pin(self) -> None:
        """Keep the zone from following a host."""
        await self._update(self._keys.zone, None, lambda old: old and old.pinned)

    async def follow(self, name: str, *, server: str) -> bool:
        """Change to the new zone of a server's host, if the cluster follows that one. Return whether it has changed."""
        by = f"the host of {server}"

        def make(old: ClusterZone | None) -> ClusterZone | None:
            if old is None or old.follows != server or old.name == name:
                return old
            return old.changed(name, rule_of(name), self._now(), by=by)

        old, new = await self._update(self._keys.zone, None, make, lambda old, _: self._changed(old, name, by))
        return old != new

    async def choose(self, name: str, *, by: str) -> None:
        """Change to a zone, and keep it whatever the hosts have."""

        def make(old: ClusterZone | None) -> ClusterZone:
            current = (old or _first(default_zone().name, "")).pinned
            return current if current.name == name else current.changed(name, rule_of(name), self._now(), by=by)

        await self._update(self._keys.zone, None, make, lambda old, _: self._changed(old, name, by))

    def _changed(self, old: ClusterZone | None, name: str, by: str) -> Put:
        before, after = {"timezone": None if old is None else old.name}, {"timezone": name}
        return self._audit(by, Action.CHANGED, ObjectKind.SETTINGS, detail=f"timezone: {name}", old=before, new=after)


def _first(name: str, server: str) -> ClusterZone:
    return ClusterZone((ZonePeriod(name, rule_of(name)),), server)
