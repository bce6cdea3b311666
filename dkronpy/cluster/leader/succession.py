"""Keeps every job's next fire ready on a follower, so that it can take over quickly."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from dkronpy.core.planner.timing.preparation import PreparedTimeline
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.util.periodic import run_periodically
from dkronpy.util.time_slices import cooperatively

UPDATE_INTERVAL_SECONDS: Final = 5.0


class TimelineKeeper:
    """Updates a `PreparedTimeline` from the mirror while `is_follower` returns true."""

    def __init__(self, mirror: Mirror, is_follower: Callable[[], bool]) -> None:
        self._mirror = mirror
        self._is_follower = is_follower
        self._prepared: PreparedTimeline | None = None

    async def run(self) -> None:
        """Work until cancelled."""
        keys = self._mirror.keys
        try:
            with self._mirror.subscribed(self._on_change, keys.job, keys.zone):
                await run_periodically(self._update, UPDATE_INTERVAL_SECONDS, only_if=self._is_follower)
        finally:
            self._prepared = None

    def take(self) -> PreparedTimeline | None:
        """Hand over the timeline. It knows of the jobs' changes up to this moment, and of no later ones."""
        prepared = self._prepared
        self._prepared = None
        return prepared

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        if self._prepared is None:
            return
        if any(change.kind == self._mirror.keys.zone.name for change in changes):
            self._prepared = None
        else:
            self._prepared.invalidate(change.name for change in changes)

    async def _update(self) -> None:
        async for _ in cooperatively(self._update_incrementally()):
            pass

    def _update_incrementally(self) -> Iterator[None]:
        mirror = self._mirror
        compiling = mirror.compiler.pending_jobs  # These schedules would block the event loop.
        if not mirror.healthy or mirror.cursor is None or compiling:
            return
        prepared = self._prepared = self._prepared or PreparedTimeline()
        for _ in prepared.update(mirror.definitions, mirror.cursor.value):
            yield
            if self._prepared is not prepared or compiling:
                return
