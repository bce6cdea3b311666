"""How often a node retries to join the cluster, with a simulated clock."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest

from dkronpy.agent import startup
from dkronpy.agent.startup import StartError
from dkronpy.config import Settings


class Lonely:
    """Records the attempts to join. They succeed from time `there` on."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, there: float = float("inf")) -> None:
        self.now = 0.0
        self.there = there
        self.tries: list[float] = []
        loop = SimpleNamespace(time=lambda: self.now)
        monkeypatch.setattr(startup, "asyncio", SimpleNamespace(sleep=self._sleep, get_running_loop=lambda: loop))

    async def _sleep(self, seconds: float) -> None:
        self.now += seconds

    async def join(self, addresses: Sequence[tuple[str, int]]) -> int:
        assert list(addresses) == [("10.0.0.1", 8946)]
        self.tries.append(self.now)
        return self.now >= self.there


def settings(folder: Path, **given: object) -> Settings:
    return Settings.model_validate({"data_dir": folder, "retry_join": ["10.0.0.1"], **given})


async def test_retries_become_slower(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lonely = Lonely(monkeypatch, there=70)
    await startup.join(lonely, settings(tmp_path))
    assert lonely.tries == [0, 0.5, 1.5, 3.5, 7.5, 15.5, 31.5, 61.5, 91.5]


async def test_retries_are_never_slower_than_the_interval(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lonely = Lonely(monkeypatch, there=3)
    await startup.join(lonely, settings(tmp_path, retry_interval="1s"))
    assert lonely.tries == [0, 0.5, 1.5, 2.5, 3.5]


async def test_quick_first_retries_do_not_count_towards_retry_max(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lonely = Lonely(monkeypatch)
    with pytest.raises(StartError, match="could not join any node in 3 attempts"):
        await startup.join(lonely, settings(tmp_path, retry_max=3))
    assert lonely.now == 61.5
