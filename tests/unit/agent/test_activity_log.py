"""The archive of acts in a file or in syslog."""

from __future__ import annotations

import asyncio
import json
import re
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from dkronpy.agent import activity_log
from dkronpy.agent.activity_log import ActivityLog
from dkronpy.agent.startup import StartError
from dkronpy.catalog.audit import ArchivedStore
from dkronpy.catalog.controls import Controls
from dkronpy.model.activity import AuditEntry
from dkronpy.store.contract import Unavailable
from tests.support.memory_store import Fault, MemoryData
from tests.unit.catalog.server import KEYS, NOW, server

AT = 1_795_000_000_123_456_789
ACT = AuditEntry(AT, "anna", "deleted", "job", "grüße", origin="192.0.2.1")
REFUSED = AuditEntry(AT, "ben", "refused", "job", "a", origin="192.0.2.2", count=2)


@pytest.fixture(autouse=True)
def hurried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(activity_log, "AGAIN", 0.01)


@asynccontextmanager
async def running(log: ActivityLog) -> AsyncIterator[None]:
    task = asyncio.create_task(log.run())
    yield
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])


def lines(path: Path) -> list[Any]:
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


async def grows(path: Path, number: int) -> list[Any]:
    async with asyncio.timeout(60):
        while len(lines(path)) < number:  # noqa: ASYNC110 -- files have no events
            await asyncio.sleep(0.01)
    return lines(path)


async def test_each_act_is_a_line_and_the_file_may_be_rotated(tmp_path: Path) -> None:
    path = tmp_path / "acts.log"
    log = ActivityLog(str(path), "n1")
    log.check()
    assert path.stat().st_mode & 0o777 == 0o600
    async with running(log):
        log.add("1", ACT)
        assert await grows(path, 1) == [
            {
                "id": "1",
                "at": "2026-11-18T11:06:40.123456789Z",
                "by": "anna",
                "action": "deleted",
                "kind": "job",
                "name": "grüße",
                "run_id": "",
                "execution": "",
                "detail": "",
                "from": "192.0.2.1",
                "allowed": True,
                "count": 1,
                "changes": {},
                "cut": False,
                "node": "n1",
            }
        ]
        path.rename(tmp_path / "acts.log.1")
        log.add("2", REFUSED)
        assert [(line["id"], line["allowed"]) for line in await grows(path, 1)] == [("2", False)]


async def test_acts_wait_while_the_file_cannot_be_written(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    folder = tmp_path / "gone"
    log = ActivityLog(str(folder / "acts.log"), "n1")
    with pytest.raises(StartError, match=r"can't write .*/acts.log: No such file"):
        log.check()
    async with running(log):
        for number in range(3):
            log.add(str(number), ACT)
        async with asyncio.timeout(60):
            while log.fault is None:  # noqa: ASYNC110 -- a property of the log
                await asyncio.sleep(0.01)
        assert "No such file" in log.fault
        folder.mkdir()
        assert [line["id"] for line in await grows(folder / "acts.log", 3)] == ["0", "1", "2"]
    async with asyncio.timeout(60):
        while log.fault is not None:  # noqa: ASYNC110 -- a property of the log
            await asyncio.sleep(0.01)
    assert len([record for record in caplog.records if "kept in memory" in record.message]) == 1


def test_a_full_disk_leaves_no_half_line() -> None:
    with pytest.raises(OSError, match="No space left"):
        activity_log._append("/dev/full", b"line\n")


async def test_what_waits_is_written_at_the_end(tmp_path: Path) -> None:
    path = tmp_path / "acts.log"
    log = ActivityLog(str(path), "n1")
    task = asyncio.create_task(log.run())
    await asyncio.sleep(0)
    log.add("1", ACT)
    task.cancel()
    await asyncio.wait([task])
    assert len(lines(path)) == 1


async def test_syslog_gets_messages_of_rfc_5424() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as daemon:
        daemon.bind(("127.0.0.1", 0))
        daemon.setblocking(False)
        log = ActivityLog(f"udp://127.0.0.1:{daemon.getsockname()[1]}", "n1")
        async with running(log), asyncio.timeout(60):
            log.add("1", ACT)
            log.add("2", REFUSED)
            for priority, name in ((85, "grüße"), (84, "a")):
                text = (await asyncio.get_running_loop().sock_recv(daemon, 9999)).decode()
                header = rf"<{priority}>1 2026-11-18T11:06:40\.123Z \S+ dkron \d+ activity - (.*)\n"
                match = re.fullmatch(header, text)
                assert match, text
                assert json.loads(match[1])["name"] == name


async def test_only_committed_acts_are_archived() -> None:
    archived: list[str] = []
    async with server(MemoryData()) as (store, mirror, _):
        passing = ArchivedStore(store, KEYS, lambda id, act: archived.append(f"{act.action} {id in mirror.activity}"))
        controls = Controls(passing, mirror, lambda: NOW)
        store.fault = lambda *_: Fault.UNAVAILABLE
        with pytest.raises(Unavailable):
            await controls.pause(reason="x", by="anna")
        assert archived == []
        store.fault = lambda *_: None
        await controls.pause(reason="x", by="anna")
        assert len(archived) == 1
