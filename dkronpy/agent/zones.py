"""Time zones: that of a node's host, and a server's part in the cluster's."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from dkronpy.core.model.cluster_zone import TAG
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.schedule.zone_names import is_same_clock, known_zone
from dkronpy.core.schedule.zones import HOST_FILES, present_zone
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.cluster_zone import ClusterZones
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0
"""Seconds between two checks."""

# ---- Notices when the zone of the host changes. An agent reads it only when it starts.


class HostZone:
    def __init__(self) -> None:
        self.faults: list[str] = []
        self._files: object = None
        self._first: str | None = None

    async def run(self) -> None:
        """Check regularly until cancelled."""
        while True:
            await asyncio.to_thread(self.check)
            await asyncio.sleep(INTERVAL)

    def check(self) -> None:
        """Compare the zone with that of the first check. Naming a copied file takes long, so only changed ones are."""
        files = [(path.resolve(), _content(path)) for path in HOST_FILES]
        if files == self._files:
            return
        try:
            name = present_zone()
        except ScheduleError:
            name = "a zone without a name"
        self._files, self._first = files, self._first or name
        if is_same_clock(name, self._first):
            self.faults = []
            return
        change = f"the host's time zone has changed from {self._first} to {name} since the agent started"
        self.faults = [f"{change}: restart the agent, or change the zone back"]
        log.warning("%s", self.faults[0])


def _content(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except OSError:  # most often there is none
        return None


# ---- Records the cluster's zone, and names the servers that have another.


class ZoneKeeper:
    """Runs on the server `name`. `nodes` returns the nodes that are known."""

    def __init__(self, name: str, mirror: Mirror, zones: ClusterZones, nodes: Callable[[], Sequence[Member]]) -> None:
        self._name = name
        self._mirror = mirror
        self._zones = zones
        self._nodes = nodes

    async def run(self) -> None:
        """Keep the record until cancelled."""
        mirror, logged = self._mirror, ""
        await mirror.loaded.wait()
        while True:
            revision = mirror.revision
            try:
                await self.record()
            except StoreError as error:
                log.warning("can't record the cluster's time zone, trying again: %s", error)
                await asyncio.sleep(INTERVAL)
                continue
            if mirror.zone is None:
                await mirror.reached(revision + 1)
                continue
            if mirror.zone.name != logged:
                logged = mirror.zone.name
                log.info("jobs without a time zone run in the cluster's, %s", logged)
                for fault in self.faults():
                    log.warning("%s", fault)
            await asyncio.sleep(INTERVAL)

    async def record(self) -> None:
        """Give a cluster without a zone that of its leader. Let a single server's zone follow its host, until there is
        another server. Raises StoreError."""
        record, epoch, own = self._mirror.zone, self._mirror.epoch, local_zone()
        if record is None and epoch is not None and epoch.value.node == self._name:
            await self._zones.begin(own, server=self._name)
            record = self._mirror.zone
        if record is None or not record.follows:
            return
        if record.follows != self._name or self._others():
            await self._zones.pin()
        elif record.name != own and await self._zones.follow(own, server=self._name):
            log.warning(
                "this server's time zone has changed from %s to %s, and so have the times of jobs without one; "
                "to undo that: dkron settings set --timezone %s",
                *(record.name, own, record.name),
            )

    def faults(self) -> list[str]:
        """Return what is wrong with the zone of this server."""
        faults = self._differences(self._name, local_zone())
        if (record := self._mirror.zone) is not None and known_zone(record.name) is None:
            faults.insert(0, f"the server {self._name} only knows the current rule of {record.name}: update its tzdata")
        return faults

    def warnings(self) -> list[str]:
        """Return what is wrong with the zones of this server and the others."""
        others = [(node.name, node.tags[TAG]) for node in self._others() if node.alive and TAG in node.tags]
        return [*self.faults(), *(text for other in sorted(others) for text in self._differences(*other))]

    def _differences(self, server: str, name: str) -> list[str]:
        record = self._mirror.zone
        if record is None or is_same_clock(name, record.name):
            return []
        ours = record.name
        fix = f"restart it with TZ={ours}, or move these jobs with dkron settings set --timezone {name}"
        return [f"the server {server} has the zone {name}, but jobs without one run in the cluster's, {ours}: {fix}"]

    def _others(self) -> list[Member]:
        return [node for node in self._nodes() if node.name != self._name and node.is_server]
