"""Connects the migration from other schedulers to a server."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial

from dkronpy.api.app import Resource
from dkronpy.api.base.context import Context
from dkronpy.features.feature import Feature, Host
from dkronpy.features.migration.api.comparisons import ComparisonRoutes
from dkronpy.features.migration.api.crontabs import CrontabRoutes
from dkronpy.features.migration.api.hooks import MigrationHooks
from dkronpy.features.migration.api.moves import MoveRoutes
from dkronpy.features.migration.api.refresh import RefreshRoutes
from dkronpy.features.migration.health import migration_checks
from dkronpy.features.migration.kinds import KINDS, TAKEOVER
from dkronpy.features.migration.service import PATH, Mover, MovingTask
from dkronpy.features.migration.sources.cron.pasted import read_pasted
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.features.migration.store.moves import Moves, MoveWriteHooks
from dkronpy.features.migration.takeover import Successor
from dkronpy.storage.catalog.mirror import Change


class MigrationFeature(Feature):
    kinds = KINDS
    write_hooks = (MoveWriteHooks(),)

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        catalog, mirror = host.catalog, host.mirror
        self.moves = Moves(catalog.store, mirror, host.now)
        self.comparisons = Comparisons(catalog.store, mirror, host.now, host.history, catalog.jobs)
        self.mover = Mover(host, self.comparisons)
        self._takeover = Successor(host.settings(), catalog, host.history, host.members, host.waiting)
        self._takeover.check_addresses()
        mirror.subscribe(self._yield_to_takeover, TAKEOVER)

        self.api_hooks = [MigrationHooks(mirror)]
        self.term_tasks = [partial(MovingTask, self.mover)]
        self.checks = migration_checks(host, self.comparisons, self._takeover)
        self.lanes[PATH] = self.mover.handler()

    def routes(self, context: Context) -> Iterable[Resource]:
        yield MoveRoutes(context, self.moves)
        yield ComparisonRoutes(context, self.comparisons)
        yield RefreshRoutes(self.mover.refresh)
        yield CrontabRoutes(context, read_pasted)

    async def ready(self) -> None:
        await self._takeover.run()

    def hindrance(self) -> str | None:
        return self._takeover.hindrance()

    def warnings(self) -> Sequence[str]:
        return self._takeover.warnings()

    def _yield_to_takeover(self, _: Sequence[Change]) -> None:
        """Resign as the leader of an empty cluster when another server is about to import Dkron's jobs."""
        if self.hindrance():
            self._host.resign()
