"""The archive of acts in a file or in syslog."""

import asyncio
import json
import re
import socket
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from dkronpy.agent.server import audit_archive
from dkronpy.agent.server.audit_archive import AuditArchive
from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.storage.catalog.writers.audit import ArchivedStore
from dkronpy.storage.catalog.writers.controls import ControlWriter
from dkronpy.storage.store.contract import StoreUnavailableError
from dkronpy.util.net import syslog
from tests.support.storage.memory_store import Fault, MemoryData
from tests.support.waiting import eventually
from tests.unit.storage.catalog.server import KEYS, NOW, server

AT = 1_795_000_000_123_456_789
ACT = AuditEvent(AT, "anna", "deleted", "job", "grüße", origin="192.0.2.1")
REFUSED = AuditEvent(AT, "ben", "refused", "job", "a", origin="192.0.2.2", count=2)


@pytest.fixture(autouse=True)
def hurried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(audit_archive, "RETRY_DELAY_SECONDS", 0.01)
    monkeypatch.setattr(audit_archive, "_SHUTDOWN_TIMEOUT_SECONDS", 60)


@asynccontextmanager
async def running(log: AuditArchive) -> AsyncIterator[None]:
    task = asyncio.create_task(log.run())
    yield
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])


def lines(path: Path) -> list[Any]:
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


async def grows(path: Path, number: int) -> list[Any]:
    await eventually(lambda: len(lines(path)) >= number)
    return lines(path)


async def test_each_act_is_a_line_and_the_file_may_be_rotated(tmp_path: Path) -> None:
    path = tmp_path / "acts.log"
    log = AuditArchive(str(path), "n1", tmp_path)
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
        assert path.stat().st_mode & 0o777 == 0o600
        path.rename(tmp_path / "acts.log.1")
        log.add("2", REFUSED)
        assert [(line["id"], line["allowed"]) for line in await grows(path, 1)] == [("2", False)]


async def test_acts_wait_while_the_file_cannot_be_written(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    path = tmp_path / "drive" / "dkron" / "acts.log"
    log = AuditArchive(str(path), "n1", tmp_path)
    async with running(log):
        await eventually(lambda: log.fault)
        assert re.search(f"{path}.*directory.*No such file", log.fault)
        for number in range(3):
            log.add(str(number), ACT)
        (tmp_path / "drive").mkdir()
        await eventually(lambda: not log.fault)
    assert [line["id"] for line in lines(path)] == ["0", "1", "2"]
    assert len([record for record in caplog.records if "they wait" in record.message]) == 1


async def test_a_directory_that_vanishes_is_noticed_without_an_act(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(audit_archive, "PROBE_INTERVAL_SECONDS", 0.01)
    path = tmp_path / "drive" / "dkron" / "acts.log"
    (tmp_path / "drive").mkdir()
    log = AuditArchive(str(path), "n1", tmp_path)
    async with running(log):
        await eventually(path.exists)
        (tmp_path / "drive").rename(tmp_path / "elsewhere")
        await eventually(lambda: log.fault)


async def test_acts_that_wait_outlive_restarts(tmp_path: Path) -> None:
    path = tmp_path / "drive" / "dkron" / "acts.log"
    for number in range(4):
        if number == 2:
            (tmp_path / "drive").mkdir()
        log = AuditArchive(str(path), "n1", tmp_path)
        log.add(str(number), ACT)
        async with running(log):
            pass
    assert [(line["id"], line["name"]) for line in lines(path)] == [(str(number), "grüße") for number in range(4)]


async def test_a_damaged_file_of_waiting_acts_stops_nothing(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / audit_archive.PENDING_FILE_NAME).write_text("[[")
    log = AuditArchive(str(tmp_path / "acts.log"), "n1", tmp_path)
    async with running(log):
        log.add("1", ACT)
    assert len(lines(tmp_path / "acts.log")) == 1
    assert audit_archive.PENDING_FILE_NAME in caplog.text


async def test_a_stop_during_a_write_repeats_no_act(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path, append, stopped = tmp_path / "acts.log", audit_archive._append, threading.Event()

    def slowly(file: str, data: bytes) -> None:
        append(file, data)
        stopped.wait(60)

    monkeypatch.setattr(audit_archive, "_append", slowly)
    log = AuditArchive(str(path), "n1", tmp_path)
    log.add("1", ACT)
    task = asyncio.create_task(log.run())
    await grows(path, 1)
    task.cancel()
    await asyncio.sleep(0)
    stopped.set()
    await asyncio.wait([task])
    assert len(lines(path)) == 1


def test_a_full_disk_leaves_no_half_line() -> None:
    with pytest.raises(OSError, match="No space left"):
        audit_archive._append("/dev/full", b"line\n")


async def test_what_waits_is_written_at_the_end(tmp_path: Path) -> None:
    path = tmp_path / "acts.log"
    log = AuditArchive(str(path), "n1", tmp_path)
    task = asyncio.create_task(log.run())
    await asyncio.sleep(0)
    log.add("1", ACT)
    task.cancel()
    await asyncio.wait([task])
    assert len(lines(path)) == 1


async def test_syslog_gets_messages_of_rfc_5424(tmp_path: Path) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as daemon:
        daemon.bind(("127.0.0.1", 0))
        daemon.setblocking(False)
        log = AuditArchive(f"udp://127.0.0.1:{daemon.getsockname()[1]}", "n1", tmp_path)
        async with running(log), asyncio.timeout(60):
            log.add("1", ACT)
            log.add("2", REFUSED)
            for priority, name in ((85, "grüße"), (84, "a")):
                text = (await asyncio.get_running_loop().sock_recv(daemon, 9999)).decode()
                header = rf"<{priority}>1 2026-11-18T11:06:40\.123Z \S+ dkron \d+ activity - (.*)\n"
                match = re.fullmatch(header, text)
                assert match, text
                assert json.loads(match[1])["name"] == name


async def test_the_local_syslog_gets_the_tag_dkron(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as daemon:
        daemon.bind("")  # the kernel chooses a name
        daemon.setblocking(False)
        monkeypatch.setattr(syslog, "LOCAL_SOCKET_PATHS", [daemon.getsockname()])
        log = AuditArchive("syslog", "n1", tmp_path)
        async with running(log), asyncio.timeout(60):
            log.add("1", ACT)
            text = (await asyncio.get_running_loop().sock_recv(daemon, 9999)).decode()
    assert re.fullmatch(r"<85>\w{3} [ \d]\d [\d:]{8} dkron\[\d+\]: activity: \{.*\}\n", text)


async def test_only_committed_acts_are_archived() -> None:
    archived: list[str] = []
    async with server(MemoryData()) as (store, mirror, _):
        passing = ArchivedStore(
            store, KEYS, lambda id, act: archived.append(f"{act.action} {id in mirror.audit_events}")
        )
        controls = ControlWriter(passing, mirror, lambda: NOW)
        store.fault = lambda *_: Fault.UNAVAILABLE
        with pytest.raises(StoreUnavailableError):
            await controls.pause(reason="x", by="anna")
        assert archived == []
        store.fault = lambda *_: None
        await controls.pause(reason="x", by="anna")
        assert len(archived) == 1
