from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import pytest

from dkronpy.cluster.replication.history import follower, history, log, transfer, writer
from tests.support.machine import MEMORY
from tests.support.storage.replicas import Replicas

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator


@pytest.fixture
async def servers(monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Replicas]:
    """Servers that hardly pause, are patient with a slow machine, and copy files in many pieces."""
    monkeypatch.setattr(follower, "MARKING", 0.01)
    monkeypatch.setattr(follower, "PAUSE_MAX", 0.1)
    monkeypatch.setattr(follower, "REPAIR_PAUSE_FIRST", 0.05)
    monkeypatch.setattr(follower, "REPAIR_PAUSE_MAX", 0.1)
    monkeypatch.setattr(follower, "RETRY", 0.002)
    monkeypatch.setattr(log, "RETRY", 0.002)
    monkeypatch.setattr(writer, "GATHER", 0)
    monkeypatch.setattr(writer, "PATIENCE", 60)
    monkeypatch.setattr(history, "PATIENCE", 60)
    monkeypatch.setattr(transfer, "PIECE", 16_384)
    with TemporaryDirectory(dir=MEMORY) as folder:
        replicas = Replicas(Path(folder))
        try:
            yield replicas
        finally:
            await replicas.stop()
