"""Executions survive their agent and their runner. None starts twice or runs for ever."""

import asyncio
import contextlib
import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from dkronpy.cluster.node.runner_client import RunnerClient
from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStarted, OutputGrew
from dkronpy.core.model.runs.execution import RECALLED_ERROR, ExecutionKey, ExecutionState
from dkronpy.runner.journal import Journal, Spawned
from dkronpy.runner.protocol import MAX_MESSAGE_BYTES, RunnerError
from dkronpy.runner.spool import spool_name
from tests.integration.runner.conftest import Agent, alive, fifo, pidfd, release
from tests.support.faults.small_disk import mounted
from tests.support.waiting import eventually

KERNEL_TELLS = tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 15)
"""Whether the kernel reports the exit code of a process to others than its parent."""


def counting(agent: Agent) -> str:
    """Return a command that keeps writing until it is stopped."""
    wanted = f"[ ! -e {agent.spool}/enough ]"
    return f"i=0; while {wanted}; do i=$((i + 1)); echo line $i; sleep 0.05; done; echo end; exit 7"


def enough(agent: Agent) -> None:
    (agent.spool / "enough").touch()


def counted(output: bytes) -> bytes:
    """Return the complete output that begins with this."""
    return b"".join(b"line %d\n" % i for i in range(1, output.count(b"\n"))) + b"end\n"


def expected_of_adopted(code: int) -> tuple[ExecutionState, int | None]:
    if not KERNEL_TELLS:
        return ExecutionState.LOST, None
    return (ExecutionState.FAILED if code else ExecutionState.SUCCESS), code


async def test_an_execution_continues_without_an_agent(agent: Agent):
    key = await agent.start(counting(agent))
    await agent.until(lambda: agent.heard(OutputGrew, key))
    first = agent.runner.pid
    await agent.runner.close()
    await agent.connect()
    assert agent.runner.pid != first
    known = agent.status(key)
    assert known.started == agent.heard(ExecutionStarted, key)[0].at
    assert known.ended is None
    assert known.size > 0
    with pidfd(first) as first_ended:
        enough(agent)
        ended = await agent.end(key)
        assert (ended.exit_code, ended.tail) == (7, counted(ended.tail))
        assert alive(first), "the runner must wait until the result is acknowledged"
        await agent.runner.ack([key])
        await first_ended()
    assert not agent.lost.is_set()
    assert (await agent.run("echo more")).tail == b"more\n"


async def test_results_are_kept_without_an_agent_until_acknowledged(agent: Agent):
    key = await agent.start(f"read wait < {fifo(agent)}; echo done; exit 4")
    await agent.runner.close()
    release(agent)
    await eventually(lambda: not alive(agent.heard(ExecutionStarted, key)[0].pid))
    await agent.connect()
    while (ended := agent.status(key).ended) is None:  # until the runner notices
        await agent.runner.close()
        await agent.connect()
    assert (ended.exit_code, ended.tail) == (4, b"done\n")
    await agent.runner.ack([key])
    await agent.runner.close()
    await agent.connect()
    assert agent.runner.initial_executions == ()
    assert agent.runner.read(key, 0, 10) == (0, b"")


async def test_agents_that_start_at_once_start_an_execution_once(spool: Path):
    agents = [Agent(spool) for _ in range(4)]
    await asyncio.gather(*(agent.connect() for agent in agents))
    spec = agents[0].order(f"echo x >> {spool}/counter")
    for agent in agents:
        with contextlib.suppress(ConnectionError):  # another agent's runner has taken over
            await agent.runner.start([spec])
    await eventually((spool / "counter").exists)
    for agent in agents[1:]:
        await agent.runner.close()
    await agents[0].clean_up()
    assert (spool / "counter").read_text() == "x\n"


async def test_the_next_runner_follows_an_execution_to_its_end(agent: Agent):
    key = await agent.start(counting(agent))
    await agent.until(lambda: agent.heard(OutputGrew, key))
    first = agent.runner.pid
    await agent.kill_runner()
    await agent.connect()
    assert agent.runner.pid != first
    assert agent.status(key).started == agent.heard(ExecutionStarted, key)[0].at
    enough(agent)
    ended = await agent.end(key)
    assert (ended.state, ended.exit_code) == expected_of_adopted(7)
    assert ended.tail == counted(ended.tail) == agent.output(key)
    assert ended.sha256
    assert len(agent.heard(ExecutionStarted, key)) == 1


async def test_no_output_is_lost_when_runners_are_killed_repeatedly(agent: Agent):
    numbers = "i=0; while [ $i -lt 60 ]; do seq $((i * 10000)) $((i * 10000 + 9999)); i=$((i + 1)); done"
    key = await agent.start(f"{numbers}; read wait < {fifo(agent)}")
    for _ in range(4):
        await asyncio.sleep(0.1)
        await agent.kill_runner()
        await agent.connect()
    release(agent)
    ended = await agent.end(key)
    everything = b"".join(b"%d\n" % number for number in range(600_000))
    assert ended.size == len(everything)
    assert everything.endswith(agent.output(key))


async def test_an_execution_that_ends_without_a_runner_is_lost_but_has_its_output(agent: Agent):
    key = await agent.start(f"echo before; read wait < {fifo(agent)}; exit 3")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    await agent.kill_runner()
    release(agent)
    process = Path(f"/proc/{agent.heard(ExecutionStarted, key)[0].pid}")
    await eventually(lambda: not process.exists())  # ended, and reaped by its new parent
    await agent.connect()
    ended = agent.status(key).ended
    assert ended is not None
    assert (ended.state, ended.exit_code) == (ExecutionState.LOST, None)
    assert "runner died" in ended.error
    assert ended.tail == f"before\ndkron: {ended.error}\n".encode()


async def test_an_execution_never_starts_twice(agent: Agent):
    counter = agent.spool / "counter"
    spec = agent.order(f"echo x >> {counter}")
    assert await agent.runner.start([spec, spec]) == {
        spec.key: "known already: it was started, and nothing starts twice"
    }
    await agent.end(spec.key)
    assert spec.key in await agent.runner.start([spec])
    await agent.kill_runner()
    await agent.connect()
    assert spec.key in await agent.runner.start([spec])
    await agent.runner.ack([spec.key])
    assert spec.key in await agent.runner.start([spec])
    await agent.kill_runner()
    await agent.connect()
    assert agent.runner.initial_executions == ()
    assert spec.key in await agent.runner.start([spec])
    assert counter.read_text() == "x\n"


async def test_an_order_for_an_execution_that_has_ended_gets_its_result_again(agent: Agent):
    async def answer() -> ExecutionEnded:
        before = len(agent.heard(ExecutionEnded, spec.key))
        await agent.runner.start([spec])
        await agent.until(lambda: agent.heard(ExecutionEnded, spec.key)[before:])
        return agent.heard(ExecutionEnded, spec.key)[-1]

    spec = agent.order("exit 3")
    first = await answer()
    assert await answer() == first
    await agent.runner.ack([spec.key])
    await agent.kill_runner()
    await agent.connect()
    recalled = await answer()
    assert (recalled.state, recalled.error) == (ExecutionState.FAILED, RECALLED_ERROR)


async def test_an_unrecorded_process_is_found_by_its_mark(agent: Agent):
    """The runner died right after it started a process, so its journal has only the order."""
    key = await agent.start(counting(agent), timeout="1h")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    await agent.kill_runner()
    journal = Journal(agent.spool / "journal")
    records = [record for record in journal.replay() if not isinstance(record, Spawned)]
    journal.compact(records, room=0)
    journal.close()
    await agent.connect()
    assert agent.status(key).started is not None
    enough(agent)
    ended = await agent.end(key)
    assert (ended.state, ended.exit_code) == expected_of_adopted(7)
    assert ended.tail == counted(ended.tail)


async def test_an_execution_that_may_have_started_is_lost(agent: Agent):
    spec = agent.order("true")
    await agent.runner.start([spec])
    await agent.end(spec.key)
    await agent.kill_runner()
    journal = Journal(agent.spool / "journal")
    records = list(journal.replay())[:2]
    journal.compact(records, room=0)
    journal.close()
    await agent.connect()
    ended = agent.status(spec.key).ended
    assert ended is not None
    assert (ended.state, ended.started) == (ExecutionState.LOST, None)
    assert spec.key in await agent.runner.start([spec])


async def test_timeout_and_grace_outlive_the_runner(agent: Agent):
    deaf = "trap 'echo deaf' TERM; echo ready; while :; do sleep 0.05; done"
    key = await agent.start(deaf, timeout="2s", kill_grace="3s")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    await agent.kill_runner()
    await agent.connect()
    await eventually(lambda: b"deaf" in agent.output(key))  # TERM was sent
    assert not agent.heard(ExecutionEnded, key)
    await agent.kill_runner()
    await agent.connect()
    ended = await agent.end(key)
    assert ended.state is ExecutionState.TIMED_OUT
    assert ended.exit_code == (137 if KERNEL_TELLS else None)
    assert 4.9 <= (ended.finished - (ended.started or 0)) / 1e9 < 20


async def test_an_adopted_execution_can_be_killed(agent: Agent):
    key = await agent.start("setsid sleep 1000 & echo $!; wait")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    child = int(agent.output(key))
    await agent.kill_runner()
    await agent.connect()
    assert await agent.runner.kill(key)
    ended = await agent.end(key)
    assert (ended.state, ended.error) == (ExecutionState.KILLED, "killed on request")
    await eventually(lambda: not alive(child))


async def test_an_adopted_execution_that_has_redirected_its_output(agent: Agent):
    """The main process no longer has the pipe open, but a child does."""
    for pipe in ("go", "end"):
        os.mkfifo(agent.spool / pipe)
    child = f"read wait < {agent.spool}/go; echo child; sleep 0.5"
    key = await agent.start(f"({child}) & exec cat {agent.spool}/end > /dev/null 2>&1")
    main = Path(f"/proc/{agent.heard(ExecutionStarted, key)[0].pid}")
    await eventually(lambda: (main / "comm").read_text() == "cat\n")
    await agent.kill_runner()
    await agent.connect()
    (agent.spool / "go").write_text("go\n")
    await eventually(lambda: agent.output(key))
    (agent.spool / "end").write_text("end\n")
    assert (await agent.end(key)).tail == b"child\n"


async def test_a_torn_journal_loses_no_accepted_order(agent: Agent):
    kept = await agent.start("echo kept; exit 5")
    await agent.end(kept)
    going = await agent.start(counting(agent))
    await agent.kill_runner()
    journal = Journal(agent.spool / "journal")
    list(journal.replay())
    end = journal._end
    journal.close()
    with (agent.spool / "journal").open("r+b") as file:
        file.seek(end)
        file.write(b"\0\0\0\x40torn" + os.urandom(30))
    await agent.connect()
    ended = agent.status(kept).ended
    assert ended is not None
    assert (ended.exit_code, ended.tail) == (5, b"kept\n")
    enough(agent)
    last = (await agent.end(going)).tail
    assert last == counted(last)
    assert (await agent.run("echo more")).tail == b"more\n"


async def test_output_of_acknowledged_executions_is_deleted_after_a_crash(agent: Agent):
    directory = agent.spool / "out" / spool_name(ExecutionKey("job", 1, 1, "gone"))
    directory.mkdir()
    (directory / "0").write_bytes(b"left")
    await agent.kill_runner()
    await agent.connect()
    assert not directory.exists()


async def test_an_idle_runner_without_an_agent_ends(agent: Agent):
    key = await agent.start(f"read wait < {fifo(agent)}")
    pid, spool = agent.runner.pid, agent.runner.spool
    with pidfd(pid) as ended:
        await agent.runner.close()
        release(agent)
        await eventually(lambda: not alive(agent.heard(ExecutionStarted, key)[0].pid))
        await agent.connect()
        assert alive(pid), "the runner must wait until the run is acknowledged"
        await agent.runner.ack([key])
        await ended()
    pid = agent.runner.pid
    with pidfd(pid) as ended:
        await agent.runner.close()
        await ended()
    await agent.connect()
    assert (agent.runner.spool, agent.runner.initial_executions) == (spool, ())


async def test_after_term_a_runner_finishes_its_executions_and_the_agent_starts_another(agent: Agent):
    key = await agent.start(f"read wait < {fifo(agent)}; exit 9")
    first = agent.runner.pid
    order = agent.order("true")
    with pidfd(first) as first_ended:
        for _ in range(3):
            os.kill(first, signal.SIGTERM)
        await until_refusing(agent)
        await agent.connect()
        assert await agent.runner.start([order]) == {}
        await agent.end(order.key)
        release(agent)
        assert (await agent.end(key)).exit_code == 9
        await agent.runner.ack([key])
        await first_ended()


async def until_refusing(agent: Agent) -> None:
    """Wait until the runner takes no more orders."""
    while not agent.lost.is_set():
        probe = agent.order("true")
        with contextlib.suppress(ConnectionError):
            await agent.runner.start([probe])
            await agent.end(probe.key)
            await agent.runner.ack([probe.key])


async def test_calls_fail_when_the_runner_is_gone(agent: Agent):
    await agent.kill_runner()
    for call in (
        agent.runner.start([agent.order("true")]),
        agent.runner.kill(ExecutionKey("a", 1, 1, "n")),
        agent.runner.ack([]),
    ):
        with pytest.raises(ConnectionError, match="the runner is gone"):
            await call


@pytest.mark.parametrize(
    ("garbage", "answer"),
    [
        (os.urandom(4096), b""),
        (b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", b""),
        ((MAX_MESSAGE_BYTES + 1).to_bytes(4, "big") + b"x", b""),
        (b"\0\0\0\x05\x92\xa3ack\x01", b""),
        (b"\0\0\0\x08\x93\xa4kill\x01\xc0", b""),
        (b"\0\0\0\x09\x92\xa5hello\x91\x63", b"versions (99,)"),
        (b"\0\0\0\x0a\x92\xa5hello\x91\xa1x", b""),
        (b"\0\0", b""),
    ],
)
async def test_garbage_on_the_socket_does_not_stop_the_runner(agent: Agent, garbage: bytes, answer: bytes):
    directory = os.open(agent.spool, os.O_PATH)
    reader, writer = await asyncio.open_unix_connection(f"/proc/self/fd/{directory}/runner.sock")
    os.close(directory)
    writer.write(garbage)
    writer.write_eof()
    said = b""
    try:
        said = await asyncio.wait_for(reader.read(), 30)
    except ConnectionResetError:
        pass
    finally:
        writer.close()
    assert answer in said
    assert bool(answer) == bool(said)
    assert (await agent.run("echo fine")).tail == b"fine\n"


async def test_a_newer_agent_uses_the_common_version(agent: Agent, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("dkronpy.runner.protocol.SUPPORTED_VERSIONS", (1, 2, 3))
    newer = Agent(agent.spool)
    await newer.connect()
    assert (await newer.run("echo old")).tail == b"old\n"
    await newer.runner.close()
    monkeypatch.setattr("dkronpy.runner.protocol.SUPPORTED_VERSIONS", (3,))
    with pytest.raises(RunnerError, match="protocol versions"):
        await RunnerClient.connect(agent.spool, lambda _: None, lambda: None)


async def test_the_error_says_why_a_runner_cannot_start(tmp_path: Path):
    (tmp_path / "file").write_text("")
    with pytest.raises(RunnerError, match="Not a directory"):
        await RunnerClient.connect(tmp_path / "file" / "spool", lambda _: None, lambda: None)
    spool = tmp_path / "spool"
    spool.mkdir()
    (spool / "id").write_text("1234\n")
    (spool / "journal").write_text("this is a letter")
    with pytest.raises(RunnerError, match="is not a journal"):
        await RunnerClient.connect(spool, lambda _: None, lambda: None)


@pytest.mark.own_interpreter
async def test_an_idle_runner_is_small_and_sleeps(agent: Agent):
    """It has also loaded what http executions need, because its files may be replaced later."""
    await agent.run("echo hello")
    runner = psutil.Process(agent.runner.pid)
    assert runner.memory_info().rss <= 50 << 20

    async def switches() -> int:
        before = runner.num_ctx_switches().voluntary
        await asyncio.sleep(1)
        return runner.num_ctx_switches().voluntary - before

    async with asyncio.timeout(60):
        while await switches() > 2:  # until it is done with the execution
            pass


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    with mounted(tmp_path, 4) as path:
        yield path


async def test_without_file_descriptors_executions_fail_and_the_runner_continues(agent: Agent):
    runner = psutil.Process(agent.runner.pid)
    limit = runner.rlimit(psutil.RLIMIT_NOFILE)
    for free in (0, 1, 2):
        runner.rlimit(psutil.RLIMIT_NOFILE, (runner.num_fds() + free, limit[1]))
        ended = await agent.run("echo hello")
        assert ended.state is ExecutionState.FAILED
        assert "Too many open files" in ended.error
    runner.rlimit(psutil.RLIMIT_NOFILE, limit)
    assert (await agent.run("ulimit -n")).tail.strip().decode() in {str(os.sysconf("SC_OPEN_MAX")), "unlimited"}


def fill(path: Path) -> None:
    """Write until the disk is full."""
    with path.open("wb", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(4096))


async def test_on_a_full_disk_orders_are_rejected_and_the_runner_continues(small_disk: Path):
    agent = Agent(small_disk / "spool")
    await agent.connect()
    try:
        going = await agent.start(f"read wait < {fifo(agent)}; echo late; read wait < {fifo(agent, 'end')}; exit 6")
        filler = small_disk / "filler"
        fill(filler)
        many = [agent.order("true") for _ in range(260)]
        refused = await agent.runner.start(many)
        assert set(refused) == {spec.key for spec in many}
        assert all("No space left on device" in reason for reason in refused.values())
        release(agent)
        await agent.until(lambda: agent.heard(OutputGrew, going))
        release(agent, "end")
        ended = await agent.end(going)
        assert (ended.exit_code, ended.tail) == (6, b"late\n")
        assert "after byte 0" in ended.error
        await agent.kill_runner()
        await agent.connect()
        again = agent.status(going).ended
        assert again is not None
        assert (again.exit_code, again.size) == (6, 5)
        filler.unlink()
        assert await agent.runner.start(many) == {}
        for spec in many:
            assert (await agent.end(spec.key)).state is ExecutionState.SUCCESS
    finally:
        await agent.clean_up()


async def test_a_command_that_a_full_disk_keeps_from_starting_has_lost_no_output(small_disk: Path):
    agent = Agent(small_disk / "spool")
    await agent.connect()
    try:
        await agent.run("true")  # The journal has then reserved room for further orders.
        fill(small_disk / "filler")
        ended = await agent.run("#!/bin/sh\necho hello\n")
        assert (ended.state, ended.started, ended.unable) == (ExecutionState.FAILED, None, True)
        assert "No space left on device" in ended.error
        assert "is missing" not in ended.error
    finally:
        await agent.clean_up()


async def test_an_output_file_never_costs_the_newest_output(small_disk: Path):
    agent = Agent(small_disk / "spool")
    await agent.connect()
    try:
        script = "head -c 9000000 /dev/zero; echo end"
        ended = await agent.run(script, run_dir="true", output_file="true")
        assert (ended.state, ended.error, ended.size) == (ExecutionState.SUCCESS, "", 9_000_004)
        _, last = agent.runner.read(ended.key, 9_000_000, 100)
        assert last == b"end\n"
        file = small_disk / "runs/job" / "-".join(map(str, ended.key[1:])) / "output.txt"
        assert re.match(rb"dkron: .*removed", file.read_bytes())
    finally:
        await agent.clean_up()


async def test_an_agent_with_an_execution_can_restart_on_a_full_disk(small_disk: Path):
    agent = Agent(small_disk / "spool")
    await agent.connect()
    try:
        going = await agent.start(f"read wait < {fifo(agent)}; exit 6")
        fill(small_disk / "filler")
        for _ in range(2):
            await agent.runner.close()
            await agent.connect()
            ended = await agent.run("exit 5")
            assert ended.exit_code == 5
            await agent.runner.ack([ended.key])
        release(agent)
        assert (await agent.end(going)).exit_code == 6
    finally:
        await agent.clean_up()


async def test_a_compacted_journal_still_has_all_executions(agent: Agent, monkeypatch: pytest.MonkeyPatch):
    """A running execution, an unacknowledged one, and the memory of others survive many records and a restart."""
    going = await agent.start("sleep 4; exit 8")
    waiting = await agent.start("exit 2")
    await agent.end(waiting)
    journal = agent.spool / "journal"
    done = []
    inode = journal.stat().st_ino
    while journal.stat().st_ino == inode:
        assert len(done) < 50_000, "the journal is never compacted"
        batch = [agent.order(executor="http", url="x" * 80) for _ in range(500)]
        assert await agent.runner.start(batch) == {}
        for spec in batch:
            await agent.end(spec.key)
        await agent.runner.ack([spec.key for spec in batch])
        agent.events = [event for event in agent.events if event.key in (going, waiting)]
        done += batch
    await agent.kill_runner()
    await agent.connect()
    assert {run.key for run in agent.runner.initial_executions} == {going, waiting}
    assert len(await agent.runner.start([done[0], done[-1]])) == 2
    assert (await agent.end(going)).state in {ExecutionState.FAILED, ExecutionState.LOST}
