"""Builds the parts that pair this cluster with a standby or active cluster, and registers them with the server."""

from collections.abc import Iterable

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.routing import Resource
from dkronpy.core.model.faults import StartError
from dkronpy.features.feature import Feature, FeatureHost
from dkronpy.features.standby.api import StandbyRoutes
from dkronpy.features.standby.copier import RecordCopier
from dkronpy.features.standby.health import standby_check
from dkronpy.features.standby.holder import StandbyHolder
from dkronpy.features.standby.hooks import StandbyHooks
from dkronpy.features.standby.kinds import STANDBY_RECORD_KINDS
from dkronpy.features.standby.replicator import StandbyReplicator
from dkronpy.features.standby.responder import SyncResponder
from dkronpy.features.standby.store import DeletionMarkerHooks, PairingWriter


class StandbyFeature(Feature):
    kinds = STANDBY_RECORD_KINDS
    write_hooks = (DeletionMarkerHooks(),)

    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host)
        catalog = host.catalog
        mirror = host.mirror
        self.pairings = PairingWriter(catalog.store, mirror, host.now)
        copier = RecordCopier(host.store, mirror, host.now, catalog.cipher)
        try:
            self._replicator = StandbyReplicator(
                host.settings(), catalog, self.pairings, copier, host.targets, host.is_leader
            )
        except ValueError as error:
            raise StartError(f"standby-of: {error}") from error

        self.api_hooks = [StandbyHooks(mirror, host.settings)]
        self.holder = StandbyHolder(mirror, self._replicator.determine_role, self._replicator.peer_updates)
        self.checks = [standby_check(mirror)]
        self.tasks = [self._replicator.run]

    def routes(self, context: ApiContext) -> Iterable[Resource]:
        yield StandbyRoutes(context, self.pairings, SyncResponder(self._host.mirror), self._replicator.agents)

    async def close(self) -> None:
        await self._replicator.close()
