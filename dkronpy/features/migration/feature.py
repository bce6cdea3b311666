"""Connects the migration from other schedulers to a server."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial

from dkronpy.agent.moving import PATH, Mover, MovingTask
from dkronpy.agent.takeover import Successor
from dkronpy.api.app import Resource
from dkronpy.api.comparisons import ComparisonRoutes
from dkronpy.api.context import Context
from dkronpy.api.crontabs import CrontabRoutes
from dkronpy.api.migration_hooks import MigrationHooks
from dkronpy.api.moves import MoveRoutes
from dkronpy.api.refresh import RefreshRoutes
from dkronpy.catalog.comparisons import Comparisons
from dkronpy.catalog.migration_kinds import KINDS, TAKEOVER
from dkronpy.catalog.mirror import Change
from dkronpy.catalog.moves import Moves, MoveWriteHooks
from dkronpy.features.feature import Feature, Host
from dkronpy.features.migration.health import migration_checks
from dkronpy.importing.crontab_pasted import read_pasted


class MigrationFeature(Feature):
    kinds = KINDS
    write_hooks = (MoveWriteHooks(),)

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        catalog, mirror = host.catalog, host.mirror
        self.moves = Moves(catalog.store, mirror, host.now)
        self.comparisons = Comparisons(catalog.store, mirror, host.now, host.history, catalog.jobs)
        self.mover = Mover(host, self.comparisons)
        self._successor = Successor(host.settings(), catalog, host.history, host.members, host.waiting)
        self._successor.check_addresses()
        mirror.subscribe(self._yield_to_takeover, TAKEOVER)

        self.api_hooks = [MigrationHooks(mirror)]
        self.term_tasks = [partial(MovingTask, self.mover)]
        self.checks = migration_checks(host, self.comparisons, self._successor)
        self.lanes[PATH] = self.mover.handler()

    def routes(self, context: Context) -> Iterable[Resource]:
        yield MoveRoutes(context, self.moves)
        yield ComparisonRoutes(context, self.comparisons)
        yield RefreshRoutes(self.mover.refresh)
        yield CrontabRoutes(context, read_pasted)

    async def ready(self) -> None:
        await self._successor.run()

    def hindrance(self) -> str | None:
        return self._successor.hindrance()

    def warnings(self) -> Sequence[str]:
        return self._successor.warnings()

    def _yield_to_takeover(self, _: Sequence[Change]) -> None:
        """Give up the lead of an empty cluster when another server brings Dkron's jobs."""
        if self.hindrance():
            self._host.resign()
