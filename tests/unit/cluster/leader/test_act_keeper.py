"""The leader moves the audit log from the store to the history."""

from __future__ import annotations

import pytest

from dkronpy.cluster.leader import maintenance
from dkronpy.cluster.leader.maintenance import AuditKeeper
from dkronpy.storage.catalog.writers.controls import Controls
from dkronpy.storage.history.contract import AuditQuery, HistoryError
from tests.support.storage.memory_history import MemoryActs
from tests.support.storage.memory_store import MemoryData
from tests.unit.storage.catalog.server import NOW, server

DAY = 86_400 * 1_000_000_000


@pytest.fixture(autouse=True)
def few(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maintenance, "KEPT", 10)
    monkeypatch.setattr(maintenance, "KEPT_ALONE", 50)


async def test_acts_leave_the_store_once_they_are_in_the_history() -> None:
    async with server(MemoryData()) as (store, mirror, _):
        times = iter(range(NOW, 10 * NOW))
        controls, acts = Controls(store, mirror, lambda: next(times)), MemoryActs()
        for number in range(60):
            await controls.drain(f"n{number}", by="me")
        every = {id: held.value for id, held in mirror.activity.items()}
        keeper = AuditKeeper(store, mirror, acts, DAY)

        acts.broken = HistoryError("gone")
        with pytest.raises(HistoryError):
            await keeper.step(NOW)
        assert len(mirror.activity) == 60

        acts.broken = None
        await keeper.step(NOW)
        await mirror.reached(max(entry.revision for entry in store.data.entries.values()))
        assert acts.held == every
        assert sorted(mirror.activity) == sorted(every)[-10:]


async def test_old_acts_leave_the_history() -> None:
    async with server(MemoryData()) as (store, mirror, _):
        now = NOW
        controls, acts = Controls(store, mirror, lambda: now), MemoryActs()
        await controls.drain("a", by="me")
        now += DAY
        await controls.drain("b", by="me")
        keeper = AuditKeeper(store, mirror, acts, DAY)
        await keeper.step(0)  # the clock is not trusted yet
        assert len(acts.held) == 2
        await keeper.step(NOW + DAY + 1)
        assert [act.name for _, act in await acts.newest(AuditQuery(), 10)] == ["b"]


async def test_without_another_place_the_store_keeps_the_newest() -> None:
    async with server(MemoryData()) as (store, mirror, _):
        times = iter(range(NOW, 10 * NOW))
        controls = Controls(store, mirror, lambda: next(times))
        for number in range(60):
            await controls.drain(f"n{number}", by="me")
        newest = sorted(mirror.activity)[-50:]
        keeper = AuditKeeper(store, mirror, None, DAY)
        await keeper.step(0)
        await controls.drain("last", by="me")  # returns once the mirror shows everything before
        assert sorted(mirror.activity)[:-1] == newest
        await keeper.step(10 * NOW + DAY)
        await controls.undrain("last", by="me")
        assert len(mirror.activity) == 1
