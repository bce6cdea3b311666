"""Processors with real receivers: files, sockets, and servers for Fluentd's protocol, HTTP and mail."""

import asyncio
import logging
import os
import re
import socket
from collections.abc import AsyncGenerator, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from dkronpy.cluster.config import Settings
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.features.reports import sender
from dkronpy.features.reports.output import OutputWaiter
from dkronpy.features.reports.processors import fluent
from dkronpy.features.reports.processors.result import LongOutputBuffer
from dkronpy.features.reports.processors.running import ProcessorRunner
from dkronpy.features.reports.sender import ReportSender
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import HistoryError, StoredOutput
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.util.net import syslog
from tests.integration.features.reports.test_reporter import JOB, Bench, ended, running
from tests.support.outside.fluentd import fluentd
from tests.support.outside.mail_server import mail_server
from tests.support.outside.receiver import receiver
from tests.support.waiting import eventually

SECOND = 10**9
NOON = 1_797_768_000 * SECOND
"""2026-12-20T12:00:00Z."""


class Server:
    """The part of a leader that runs processors."""

    def __init__(self, history: SqliteHistory, settings: dict[str, Any], reads_ahead: bool = True) -> None:
        self._reads_ahead = reads_ahead
        self.history = history
        self.counted: list[tuple[str, str]] = []
        given = Settings(node_name="s1", **settings)
        self._processors = ProcessorRunner(history, lambda: given, self._sender, lambda key: key[0] == "backup")

    def _sender(self, name: str) -> ReportSender:
        return ReportSender(name, lambda outcome: self.counted.append((name, outcome)), lambda: None)

    async def _read_ahead(self, execution: Execution) -> bytes | None:
        ready = []
        waiter = OutputWaiter(self.history, OutputFeed(), lambda node: False)
        waiter.add(execution, ready.append)
        await waiter._check_batch()
        return ready[0].cached if ready else None

    async def run(
        self, processors: dict[str, dict[str, str]], output: bytes = b"one\ntwo\n", *, first: int = 0, **fields: Any
    ) -> tuple[Execution, StoredOutput]:
        """Run processors on a new execution whose output arrives from `first` on. Return it, and its output
        afterwards."""
        times = {"started": NOON, "finished": NOON + 2 * SECOND}
        execution = Execution(
            **{
                "job": "backup",
                "run_id": NOON,
                "attempt": 1,
                "node": "db1",
                "state": ExecutionState.SUCCESS,
                **times,
                **fields,
            },
            output_size=len(output),
        )
        pieces = [
            OutputChunk(*execution.key, start, output[start : start + 100_000])
            for start in range(first, len(output), 100_000)
        ]
        for piece in pieces:
            await self._processors.long_outputs.keep([piece])
            await self.history.write([], [piece])
        await self.history.write([execution], [])
        cached = await self._read_ahead(execution) if self._reads_ahead else None
        job = Job(name=execution.job, timezone="UTC", processors=processors)
        await self._processors.run(job, execution, cached)
        return execution, await self.history.read_output(*execution.key)


@pytest.fixture
async def history(tmp_path: Path) -> AsyncGenerator[SqliteHistory]:
    history = SqliteHistory(tmp_path / "history.db", output_limit=lambda _: 256_000)
    await history.open()
    yield history
    await history.close()


@pytest.fixture(params=["cached", "uncached"])
def start(request, history: SqliteHistory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Server]:
    """Start a server with these settings. Failed deliveries are repeated at once."""
    monkeypatch.setattr(sender, "RETRY_DELAYS_SECONDS", (0.0,))
    monkeypatch.setenv("HOME", str(tmp_path))
    return lambda **settings: Server(history, {"data_dir": tmp_path, **settings}, request.param == "cached")


def entries(home: Path, processor: str, text: str) -> None:
    """Write the server's file for a processor."""
    folder = home / ".dkron"
    folder.mkdir(exist_ok=True)
    (folder / f"dkron-processor-{processor}.yml").write_text(text)


# ---- log


async def test_log(start: Callable[..., Server], caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    _, kept = await start().run({"log": {}}, b"one\n\n\xfftwo\r\nthree")
    lines = [(record.getMessage(), record.__dict__["job"]) for record in caplog.records]
    assert lines == [("one", "backup"), ("", "backup"), ("\ufffdtwo", "backup"), ("three", "backup")]
    assert kept.data == b"Output in dkron log"


async def test_output_stays_if_the_log_does_not_show_it(
    start: Callable[..., Server], caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.WARNING)
    _, kept = await start().run({"log": {}})
    assert kept.data == b"one\ntwo\n"
    assert "set log-level to info" in caplog.text


# ---- files


async def test_files(start: Callable[..., Server], tmp_path: Path) -> None:
    execution, kept = await start().run({"files": {"log_dir": f"{tmp_path}/logs"}})
    path = tmp_path / "logs" / f"backup-{execution.id}.log"
    assert path.read_bytes() == b"one\ntwo\n"
    assert kept.data == str(path).encode()
    assert list(path.parent.iterdir()) == [path]
    assert [each.stat().st_mode & 0o007 for each in (path, path.parent)] == [0, 0]


async def test_files_stay_in_their_directory(start: Callable[..., Server], tmp_path: Path) -> None:
    folder = tmp_path / "logs"
    await start().run({"files": {"log_dir": str(folder)}}, node="../../n/../1\n")
    (path,) = folder.iterdir()
    assert path.name == f"backup-{NOON}-1-..%2F..%2Fn%2F..%2F1%0A.log"


async def test_forwarded_output_stays(start: Callable[..., Server], tmp_path: Path) -> None:
    _, kept = await start().run({"files": {"log_dir": str(tmp_path), "forward": "true"}})
    assert kept == StoredOutput(0, b"one\ntwo\n", 8)


async def test_output_stays_if_one_processor_fails(
    start: Callable[..., Server], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "file").touch()
    server = start()
    good, bad = {"log_dir": str(tmp_path)}, {"address": f"{tmp_path}/nobody"}
    _, kept = await server.run({"files": good, "syslog": bad})
    assert kept.data == b"one\ntwo\n"
    assert sorted(server.counted) == [("files", "delivered"), ("syslog", "given_up")]
    assert f"can't reach {tmp_path}/nobody" in caplog.text
    _, kept = await server.run({"files": {"log_dir": f"{tmp_path}/file/x"}}, run_id=NOON + 1)
    assert kept.data == b"one\ntwo\n"
    _, kept = await server.run({"files": good, "kafka": {}}, run_id=NOON + 2)
    assert kept.data == b"one\ntwo\n"
    assert "processors.kafka: is unknown" in caplog.text


async def test_processors_get_what_the_history_drops(start: Callable[..., Server], tmp_path: Path) -> None:
    output = b"0123456789abcde\n" * 40_000
    execution, kept = await start().run({"files": {"log_dir": f"{tmp_path}/logs"}}, output)
    path = tmp_path / "logs" / f"backup-{execution.id}.log"
    assert path.read_bytes() == output
    assert kept == StoredOutput(len(output), str(path).encode(), len(output) + len(str(path)))


async def test_output_that_no_processor_reads_leaves_no_file_open(history: SqliteHistory, tmp_path: Path) -> None:
    outputs = LongOutputBuffer(history, tmp_path, lambda key: key[0] == "backup")
    before = os.listdir("/proc/self/fd")
    for job in ("backup", "other"):
        await outputs.keep([OutputChunk(job, NOON, 1, "db1", 0, bytes(300_000))])
    assert len(os.listdir("/proc/self/fd")) == len(before) + 1
    assert await outputs.read(ExecutionKey("backup", NOON, 1, "db1"), 299_999, 10) == StoredOutput(
        299_999, b"\0", 300_000
    )
    outputs.close()
    assert len(os.listdir("/proc/self/fd")) == len(before)


async def test_processors_get_the_end_of_a_long_output_if_there_is_no_room(
    start: Callable[..., Server], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    output = b"0123456789abcde\n" * 40_000
    server = start(data_dir=tmp_path / "missing")
    execution, _ = await server.run({"files": {"log_dir": str(tmp_path)}}, output)
    written = (tmp_path / f"backup-{execution.id}.log").read_bytes()
    assert written == output[:32_000] + b"dkron: 352000 bytes of output are missing here\n" + output[384_000:]
    assert caplog.text.count("long output") == 1


async def test_says_where_output_is_missing(start: Callable[..., Server], tmp_path: Path) -> None:
    """Another server led when the output began, and the history no longer has that part."""
    output = b"0123456789abcde\n" * 40_000
    execution = Execution("backup", NOON, 1, "db1", ExecutionState.SUCCESS, output_size=len(output))
    server = start()
    await server.history.write([], [OutputChunk(*execution.key, 0, output[:300_000])])
    await server.run({"files": {"log_dir": f"{tmp_path}/logs"}}, output, first=300_000)
    written = (tmp_path / "logs" / f"backup-{execution.id}.log").read_bytes()
    assert written == output[:32_000] + b"dkron: 12000 bytes of output are missing here\n" + output[44_000:]


# ---- syslog


async def received(server: socket.socket, lines: int) -> list[str]:
    loop = asyncio.get_running_loop()
    return [(await loop.sock_recv(server, 65536)).decode() for _ in range(lines)]


def listening(family: int, address: Any) -> socket.socket:
    server = socket.socket(family, socket.SOCK_DGRAM)
    server.setblocking(False)
    server.bind(address)
    return server


async def test_syslog(start: Callable[..., Server], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(syslog, "LOCAL_SOCKET_PATHS", (f"{tmp_path}/missing", f"{tmp_path}/log"))
    with listening(socket.AF_UNIX, f"{tmp_path}/log") as daemon:
        _, kept = await start().run({"syslog": {}})
        lines = await received(daemon, 2)
    header = r"<78>[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d \[dkron\]\[\d+\]: backup: "
    assert re.fullmatch(f"{header}one\n{header}two\n", "".join(lines))
    assert kept.data == b"Output in syslog"


async def test_syslog_waits_for_a_slow_daemon(start: Callable[..., Server], tmp_path: Path) -> None:
    output = b"".join(b"%d\n" % number for number in range(2000))
    with listening(socket.AF_UNIX, f"{tmp_path}/log") as daemon:
        sending = asyncio.create_task(start().run({"syslog": {"address": f"{tmp_path}/log"}}, output))
        lines = await received(daemon, 2000)
        await sending
    assert [line.split()[-1] for line in lines] == list(map(str, range(2000)))


async def test_syslog_over_the_network(start: Callable[..., Server]) -> None:
    with listening(socket.AF_INET, ("127.0.0.1", 0)) as daemon:
        _, kept = await start().run({"syslog": {"address": f"udp://127.0.0.1:{daemon.getsockname()[1]}"}})
        (line,) = await received(daemon, 1)
    assert re.fullmatch(rf"<78>\S+T\S+ {re.escape(socket.gethostname())} \[dkron\]\[\d+\]: backup: one\n", line)
    assert kept.data == b"one\ntwo\n"


@pytest.mark.parametrize("scheme", ["udp", "tcp"])
async def test_output_that_no_syslog_daemon_reads_is_kept(start: Callable[..., Server], scheme: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        _, kept = await start().run({"syslog": {"address": f"{scheme}://127.0.0.1:{deaf.getsockname()[1]}"}}, b"one")
    assert kept.data == b"one"


async def test_syslog_tries_each_address_of_a_name(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("::1", 0), family=socket.AF_INET6) as daemon, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        addresses = [(each.family, each.type, 0, "", each.getsockname()) for each in (closed, daemon)]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: addresses)
        with await syslog.connect_to_syslog("tcp://logs.test:514") as connection:
            assert connection.getpeername() == daemon.getsockname()


# ---- fluent


async def test_fluent(start: Callable[..., Server], monkeypatch: pytest.MonkeyPatch) -> None:
    with fluentd() as server:
        for name, value in (("HOST", "127.0.0.1"), ("PORT", str(server.port)), ("TAG", "jobs")):
            monkeypatch.setenv(f"FLUENTBIT_{name}", value)
        execution, kept = await start().run({"fluent": {}})
    (record,) = server.records
    assert (record.tag, record.time) == ("jobs", execution.finished)
    assert record.fields == {
        "host": "db1",
        "job_name": "backup",
        "execution": execution.id,
        "success": True,
        "message": "one\ntwo\n",
    }
    assert kept.data == b"Output sent to Fluent"


async def test_fluent_splits_long_output_after_a_line(
    start: Callable[..., Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fluent, "_MAX_RECORD_CHARS", 70_000)
    output = "".join(f"{number}é\n" for number in range(30_000))
    with fluentd() as server:
        monkeypatch.setenv("FLUENTBIT_HOST", "127.0.0.1")
        monkeypatch.setenv("FLUENTBIT_PORT", str(server.port))
        await start().run({"fluent": {}}, output.encode())
    messages = [record.fields["message"] for record in server.records]
    assert "".join(messages) == output
    assert len(messages) == 3
    assert all(message.endswith("\n") for message in messages)


async def test_fluent_must_acknowledge(
    start: Callable[..., Server], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    _, kept = await start().run({"fluent": {}})
    assert "set FLUENTBIT_HOST" in caplog.text
    monkeypatch.setattr(fluent, "TIMEOUT_SECONDS", 0.1)
    with fluentd() as server:
        server.acknowledging = False
        monkeypatch.setenv("FLUENTBIT_HOST", "127.0.0.1")
        monkeypatch.setenv("FLUENTBIT_PORT", str(server.port))
        caplog.clear()
        _, kept = await start().run({"fluent": {}}, run_id=NOON + 1)
    assert "does not answer" in caplog.text
    assert kept.data == b"one\ntwo\n"


# ---- elasticsearch


async def test_elasticsearch(start: Callable[..., Server]) -> None:
    output = 'say "hi"\n\tü\n'.encode() * 20_000
    with receiver() as server, socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))  # nobody listens
        options = {"url": f"http://127.0.0.1:{silent.getsockname()[1]}, {server.url}", "index": "jobs"}
        execution, kept = await start().run(
            {"elasticsearch": options}, output, state=ExecutionState.FAILED, exit_code=3
        )
        (request,) = server.requests
        assert (request.method, request.path) == ("PUT", f"/jobs/_doc/backup-{execution.id}")
        assert request.json == {
            "@timestamp": "2026-12-20T12:00:02Z",
            "job_name": "backup",
            "node_name": "db1",
            "execution": execution.id,
            "group": NOON,
            "attempt": 1,
            "state": "failed",
            "success": False,
            "exit_code": 3,
            "started_at": "2026-12-20T12:00:00Z",
            "finished_at": "2026-12-20T12:00:02Z",
            "output": output.decode(),
        }
    assert kept.data == b"Output in Elasticsearch"


async def test_elasticsearch_as_the_servers_file_says(
    start: Callable[..., Server], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    with receiver() as server:
        entries(
            tmp_path,
            "elasticsearch",
            f"es1: {{index: dkron, index_date_format: '2006-01-02', username: elastic, password: secret1, "
            f"url: '{server.url}'}}",
        )
        await start().run({"elasticsearch": {"config": "es1"}})
        (request,) = server.requests
        assert request.path.startswith("/dkron-2026-12-20/_doc/")
        assert request.headers["Authorization"] == "Basic ZWxhc3RpYzpzZWNyZXQx"
        server.status, server.answer = 403, "no access for elastic"
        _, kept = await start().run({"elasticsearch": {"config": "es1"}}, run_id=NOON + 1)
        assert kept.data == b"one\ntwo\n"
        assert re.search(r"Elasticsearch at 127.0.0.1:\d+ .*403.*no access for elastic", caplog.text)
        await start().run({"elasticsearch": {"config": "es2"}}, run_id=NOON + 2)
        assert "has no entry 'es2'" in caplog.text


# ---- slack and email


async def test_slack(start: Callable[..., Server], tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with receiver() as server:
        entries(tmp_path, "slack", f"ops: {{webhook_url: '{server.url}/services/SECRET', bot_name: Dkron Production}}")
        options = {"team": "ops", "channel": "#cron"}
        await start().run({"slack": options})
        assert not server.requests
        _, kept = await start(public_url="https://cron.example.org").run(
            {"slack": options}, b"<!channel> ``` @here\n", run_id=NOON + 1, state=ExecutionState.FAILED, exit_code=3
        )
        (request,) = server.requests
        assert request.path == "/services/SECRET"
        body = request.json
        assert (body["channel"], body["username"]) == ("#cron", "Dkron Production")
        assert body["text"] == "backup failed on db1: exit code 3"
        text = body["attachments"][0]["text"]
        assert "```&lt;!channel&gt; ''' @\u200bhere```" in text
        assert "<https://cron.example.org/ui/#/jobs/backup/executions/" in text
        assert kept.data == b"<!channel> ``` @here\n"
        server.status, server.answer = 404, "no_service"
        await start().run({"slack": {**options, "onSuccess": "true"}}, run_id=NOON + 2)
    assert re.search(r"Slack.*'ops' .*404.*no_service", caplog.text)
    assert "SECRET" not in caplog.text


async def test_email(start: Callable[..., Server], tmp_path: Path) -> None:
    with mail_server(login=("me", "secret1")) as provider, mail_server() as usual:
        entries(
            tmp_path,
            "email",
            f"p1: {{host: 127.0.0.1, port: {provider.port}, username: me, password: secret1, from: cron@x.org, "
            "subjectPrefix: '[Staging] '}",
        )
        server = start(mail_host="127.0.0.1", mail_port=usual.port, mail_from="dkron@x.org")
        options = {"emails": "a@x.org, b@x.org", "onSuccess": "true"}
        await server.run({"email": {**options, "provider": "p1"}})
        await server.run({"email": options}, run_id=NOON + 1, state=ExecutionState.FAILED, error="no space left")
    (mail,) = provider.mails
    assert (mail.sender, mail.receivers, mail.username) == ("cron@x.org", ["a@x.org", "b@x.org"], "me")
    assert mail.message["Subject"] == "[Staging] backup succeeded on db1"
    assert "  | two" in mail.part()
    (mail,) = usual.mails
    assert mail.message["Subject"] == "backup failed on db1: no space left"
    assert mail.sender == "dkron@x.org"


# ---- the history


async def test_goes_on_if_the_history_fails(
    start: Callable[..., Server], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def broken(*_: object, **__: object) -> None:
        raise HistoryError("it is away")

    monkeypatch.setattr(SqliteHistory, "replace_output", broken)
    _, kept = await start().run({"files": {"log_dir": str(tmp_path)}})
    assert kept.data == b"one\ntwo\n"
    assert re.search(r"history .*it is away", caplog.text)


async def test_the_next_leader_leaves_output_alone_that_is_kept_elsewhere(tmp_path: Path) -> None:
    """The last leader has replaced the output, but died before it could note that."""
    execution = ended(output_size=5)
    job = msgspec.structs.replace(JOB, owner_email="", processors={"files": {"log_dir": f"{tmp_path}/logs"}})
    async with running(Bench([execution], job, data_dir=tmp_path)) as bench:
        await bench.output(execution, b"hello")
        bench.add([execution])
        await eventually(lambda: bench.reported)
        (path,) = (tmp_path / "logs").iterdir()
        assert path.read_bytes() == b"hello"
        path.unlink()
        bench.reported.clear()
        bench.add([execution])
        await eventually(lambda: bench.reported)
        assert not path.exists()
        assert (await bench.history.read_output(*execution.key)).data == str(path).encode()
