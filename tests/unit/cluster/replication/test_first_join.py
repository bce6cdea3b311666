"""How long a new server waits for its first attempt to join, with a simulated clock."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from dkronpy.cluster.config import Settings
from dkronpy.cluster.replication import joining
from dkronpy.cluster.replication.data_directory import StoreStage
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.cluster.replication.rules import PeerStatus


@pytest.mark.parametrize(
    ("entry", "attempt", "waited"),
    [("10.0.0.1", 60, 3), ("provider=k8s", 10, 10), ("provider=k8s", 60, 23), ("provider=mdns service=a", 60, 28)],
)
async def test_a_new_server_waits_for_its_providers(monkeypatch, entry, attempt, waited):
    clock = SimpleNamespace(now=0)

    async def pause(_):
        clock.now += 1

    async def roll_call():
        return []

    here = SimpleNamespace(
        settings=Settings.model_validate({"retry_join": [entry]}),
        me=PeerStatus("a", StoreStage.NEW, joins=True),
        survey=SimpleNamespace(silent=[]),
        view=lambda: ClusterView(here.me),
        roll_call=roll_call,
        report=lambda _: None,
        pause=pause,
    )
    monkeypatch.setattr(joining, "time", SimpleNamespace(monotonic=lambda: clock.now))
    assert not await joining.join_existing_store(here, lambda: None if clock.now < attempt else "")
    assert clock.now == waited
