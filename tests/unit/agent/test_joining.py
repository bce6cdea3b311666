"""How often a node retries to join the cluster, with a simulated clock."""

import asyncio
import re
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest

from dkronpy.agent import gossiping
from dkronpy.cluster.config import Settings
from dkronpy.cluster.discovery import search
from dkronpy.cluster.discovery.providers import DiscoveryError, GossipEndpoint
from dkronpy.core.model.faults import StartError

OWN = ("10.0.0.7", 8946)
"""An address of the node itself that it doesn't advertise."""


class Lonely:
    """Records the attempts to join. They succeed from time `there` on."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, there: float = float("inf")) -> None:
        self.now = 0.0
        self.there = there
        self.tries: list[float] = []
        self.addresses: list[list[tuple[str, int]]] = []
        loop = SimpleNamespace(time=lambda: self.now)
        simulated = {**vars(asyncio), "sleep": self._sleep, "get_running_loop": lambda: loop}
        monkeypatch.setattr(gossiping, "asyncio", SimpleNamespace(**simulated))

    async def _sleep(self, seconds: float) -> None:
        self.now += seconds

    async def join(self, addresses: Sequence[tuple[str, int]], *, early: bool = False) -> int:
        self.addresses.append(list(addresses))
        self.tries.append(self.now)
        return self.now >= self.there or OWN in addresses

    def members(self) -> list[SimpleNamespace]:
        return [SimpleNamespace(is_alive=True), SimpleNamespace(is_alive=self.now >= self.there)]


def settings(folder: Path, **given: object) -> Settings:
    return Settings(**{"data_dir": folder, "retry_join": ["10.0.0.1"], **given})


async def test_retries_become_slower(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lonely = Lonely(monkeypatch, there=70)
    await gossiping.join_cluster(lonely, settings(tmp_path))
    assert lonely.tries == [0, 0.5, 1.5, 3.5, 7.5, 15.5, 31.5, 61.5, 91.5]
    assert lonely.addresses == 9 * [[("10.0.0.1", 8946)]]


async def test_retries_are_never_slower_than_the_interval(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lonely = Lonely(monkeypatch, there=3)
    await gossiping.join_cluster(lonely, settings(tmp_path, retry_interval="1s"))
    assert lonely.tries == [0, 0.5, 1.5, 2.5, 3.5]


async def test_quick_first_retries_do_not_count_towards_retry_max(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lonely = Lonely(monkeypatch)
    with pytest.RaisesGroup(pytest.RaisesExc(StartError, match="3 attempts")):
        await gossiping.join_cluster(lonely, settings(tmp_path, retry_max=3))
    assert lonely.now == 61.5


async def test_a_node_that_only_reaches_itself_goes_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lonely = Lonely(monkeypatch, there=3)
    await gossiping.join_cluster(lonely, settings(tmp_path, retry_join=[OWN[0]]))
    assert lonely.tries == [0, 0.5, 1.5, 3.5]


async def test_a_provider_is_asked_at_each_attempt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    refused = DiscoveryError("s3cret is wrong: renew it")
    answers = [refused, refused, [], [], [GossipEndpoint("10.0.0.2"), GossipEndpoint("10.0.0.3", 7000)]]

    async def ask(_: object) -> list[GossipEndpoint]:
        answer = answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(search, "_query", ask)
    caplog.set_level("INFO")
    lonely, written = Lonely(monkeypatch, there=7), ("10.0.0.1", 8946)
    entries = ["provider=hetzner api_token=s3cret location=fsn1", "10.0.0.1"]
    await gossiping.join_cluster(lonely, settings(tmp_path, retry_join=entries, bind_addr="127.0.0.1:9000"))
    assert lonely.addresses == [*4 * [[written]], [written, ("10.0.0.2", 9000), ("10.0.0.3", 7000)]]
    failed, empty, listed = caplog.messages
    assert re.search(r"provider=hetzner location=fsn1 failed.*… is wrong", failed)
    assert "s3cret" not in caplog.text
    assert "no node" in empty
    assert re.search(r"10.0.0.2, 10.0.0.3.*7000", listed)
