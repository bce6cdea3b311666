"""Builds the parts that pair this cluster with a standby or active cluster, and registers them with the server."""

from __future__ import annotations

from collections.abc import Iterable

from dkronpy.api.app import Resource
from dkronpy.api.base.context import Context
from dkronpy.core.model.faults import StartError
from dkronpy.features.feature import Feature, Host
from dkronpy.features.standby.api import StandbyRoutes
from dkronpy.features.standby.copier import Copier
from dkronpy.features.standby.health import standby_check
from dkronpy.features.standby.holder import StandbyHolder
from dkronpy.features.standby.hooks import StandbyHooks
from dkronpy.features.standby.kinds import KINDS
from dkronpy.features.standby.liaison import Liaison
from dkronpy.features.standby.store import DeletionMarks, Pairings


class StandbyFeature(Feature):
    kinds = KINDS
    write_hooks = (DeletionMarks(),)

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        catalog, mirror = host.catalog, host.mirror
        self.pairings = Pairings(catalog.store, mirror, host.now)
        copier = Copier(host.store, mirror, host.now, catalog.sealing)
        try:
            self._replicator = Liaison(host.settings(), catalog, self.pairings, copier, host.targets, host.leading)
        except ValueError as error:
            raise StartError(f"standby-of: {error}") from error

        self.api_hooks = [StandbyHooks(mirror, host.settings)]
        self.holder = StandbyHolder(mirror, self._replicator.find_role, self._replicator.from_other)
        self.checks = [standby_check(mirror)]
        self.tasks = [self._replicator.run]

    def routes(self, context: Context) -> Iterable[Resource]:
        yield StandbyRoutes(context, self.pairings)

    async def close(self) -> None:
        await self._replicator.close()
