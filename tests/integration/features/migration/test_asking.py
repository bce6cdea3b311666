"""A leader's questions to a node, over a real session and with real processes."""

import asyncio
import os
import pwd
import signal
import subprocess
import sys
import time
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, cast

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from dkronpy.cluster.leader.connections import keep_session
from dkronpy.cluster.leader.migration_requests import PendingNodeRequests
from dkronpy.cluster.leader.sessions import NodeClocks, NodeSessions
from dkronpy.cluster.node import leader_session, migration_requests
from dkronpy.cluster.node.limits import why_migration_forbidden
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.rpc.dialer import Dialer, open_session
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import MigrationResponsePart
from dkronpy.core.model.records import Epoch
from dkronpy.core.planner.batch import Inbox
from dkronpy.features.migration.cutover import driver_client
from dkronpy.features.migration.cutover.driver_client import DriverClient
from dkronpy.features.migration.model.migration import (
    Counterpart,
    CutoverResult,
    DriverOperation,
    DriverRequest,
    DriverResponse,
    MigratingJob,
    OldScheduler,
)
from tests.support.forked import ROOT
from tests.support.mentions import Mentions
from tests.support.waiting import eventually

SCRIPTED = "tests.support.migration.scripted_scheduler"


class Pair:
    """The node `n1`, and its leader's sessions."""

    def __init__(self, spool: Path) -> None:
        self.limits = NodeLimits()
        self.clock = 0
        self.node = Node("n1", spool, now=time.time_ns, monotonic=lambda: self.clock, limits=lambda: self.limits)
        self.sessions = NodeSessions(
            Epoch(1, "n1", 0),
            Inbox(),
            cast("Any", None),
            now=time.time_ns,
            holds_lease=lambda: True,
            wake=lambda: None,
            started=lambda _: None,
            ended=lambda _: None,
            secret=str,
        )
        self._asker = DriverClient(self.sessions.node_requests, "n1")

    async def ask(self, errand: DriverOperation, *subjects: MigratingJob, node: str = "n1") -> DriverResponse:
        return await self._asker.send(DriverRequest(errand, subjects, node))


@pytest.fixture
async def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Pair]:
    monkeypatch.setattr(migration_requests, "WORKER_MODULE", SCRIPTED)
    monkeypatch.setattr("dkronpy.cluster.leader.connections.HEARTBEAT_SECONDS", None)
    monkeypatch.setattr(leader_session, "HEARTBEAT_SECONDS", None)
    (tmp_path / "spool").mkdir()
    made = Pair(tmp_path / "spool")
    async with AsyncExitStack() as stack:
        await made.node.open()
        stack.callback(os.kill, made.node._client.pid, signal.SIGKILL)
        stack.push_async_callback(made.node.close)
        app = web.Application()
        app.router.add_get(leader_session.PATH, leader_session.handler(made.node, list))
        server = await stack.enter_async_context(TestServer(app))
        dialer = Dialer(await stack.enter_async_context(open_session()))
        member = Member("n1", server.host, 0, {"rpc_addr": f"{server.host}:{server.port}"})
        keeping = asyncio.create_task(keep_session(made.sessions, NodeClocks(), dialer, member, "s1", list))
        stack.push_async_callback(asyncio.wait, [keeping])
        stack.callback(keeping.cancel)
        await eventually(lambda: made.node._lease_end)
        yield made


def subject(
    job: str, does: object = 1, scheduler: OldScheduler = OldScheduler.CRON, place: object = ""
) -> MigratingJob:
    return MigratingJob(Job(job), Counterpart(scheduler, str(does), str(place)), 100)


def has_ended(pid_file: Path) -> bool:
    try:
        return ") Z " in Path(f"/proc/{int(pid_file.read_text())}/stat").read_text()
    except FileNotFoundError, ProcessLookupError:
        return True


async def test_a_crash_of_a_driver_only_affects_its_jobs(pair: Pair, caplog: pytest.LogCaptureFixture) -> None:
    subjects = subject("a"), subject("b", "crash", OldScheduler.SYSTEMD), subject("c", 2, OldScheduler.KUBERNETES)
    a, b, c, d = (await pair.ask(DriverOperation.OBSERVE, *subjects, subject("d", 0))).observations
    assert (a.node, [(run.started, run.node) for run in a.runs]) == ("n1", [(101, "n1")])
    assert b.problem == Mentions("systemd … RuntimeError('a bug') … n1")
    assert (c.node, len(c.runs)) == ("", 2)
    assert (d.job, d.problem) == ("d", "")
    assert "Traceback" in caplog.text


@pytest.mark.parametrize(
    ("errand", "result"),
    [
        (DriverOperation.CHECK_STOP, CutoverResult("a")),
        (DriverOperation.CHECK_RESUME, CutoverResult("a", absent=True)),
        (DriverOperation.STOP, CutoverResult("a", cut=1)),
        (DriverOperation.RESUME, CutoverResult("a", cut=2)),
    ],
)
async def test_each_errand_reaches_the_driver(pair: Pair, errand: DriverOperation, result: CutoverResult) -> None:
    assert await pair.ask(errand, subject("a"), node="") == DriverResponse(switched=(result,))


async def test_large_questions_and_answers(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(driver_client, "MAX_REQUEST_BYTES", 5 << 20)
    counterpart = Counterpart(OldScheduler.CRON, "3")
    jobs = [MigratingJob(Job(f"job-{number}", metadata={"a": "x" * 9000}), counterpart, 0) for number in range(1000)]
    *small, large = (await pair.ask(DriverOperation.OBSERVE, *jobs, subject("large", 10_000))).observations
    assert [(len(each.runs), each.until) for each in small] == [(3, 10**18)] * 1000
    assert 5000 < len(large.runs) < 10_000
    assert large.until == large.runs[-1].started, "the next question gets the rest"


async def test_changes_wait_for_each_other_but_not_for_observations(pair: Pair, tmp_path: Path) -> None:
    observing, stopping, resuming = tmp_path / "observing", tmp_path / "stopping", tmp_path / "resuming"
    async with asyncio.TaskGroup() as group:
        observation = group.create_task(pair.ask(DriverOperation.OBSERVE, subject("a", "hang", place=observing)))
        stop = group.create_task(pair.ask(DriverOperation.STOP, subject("b", "hang", place=stopping)))
        resumption = group.create_task(pair.ask(DriverOperation.RESUME, subject("c", "hang", place=resuming)))
        await eventually(lambda: observing.exists() and stopping.exists())
        assert await pair.ask(DriverOperation.CHECK_STOP, subject("d")) == DriverResponse(
            switched=(CutoverResult("d"),)
        )
        assert not resuming.exists()
        pair.node.detach(pair.node.session)
    why = observation.result().observations[0].problem
    assert why == Mentions("connection … n1 … ended")
    assert stop.result().switched[0].waiting == resumption.result().switched[0].waiting == why
    await eventually(lambda: has_ended(observing) and has_ended(stopping))
    assert not resuming.exists()


async def test_nothing_changes_without_a_start_lease(pair: Pair) -> None:
    pair.clock = 10**12
    (result,) = (await pair.ask(DriverOperation.STOP, subject("a"))).switched
    assert result.waiting == Mentions("n1 … leader … not confirmed")


async def test_the_time_limit(pair: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(migration_requests, "MIGRATION_REQUEST_TIMEOUT_SECONDS", 0.1)
    (result,) = (await pair.ask(DriverOperation.STOP, subject("a", "hang", place=tmp_path / "pid"))).switched
    assert result.waiting == Mentions("n1 … 0.1 s")


async def test_a_process_ends_with_its_agent(tmp_path: Path) -> None:
    question = DriverRequest(DriverOperation.STOP, (subject("a", "hang", place=tmp_path / "pid"),))
    command, pipe = [sys.executable, "-m", SCRIPTED], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, cwd=ROOT, start_new_session=True) as process:  # noqa: ASYNC220
        assert process.stdin is not None
        process.stdin.write(msgspec.json.encode(question))
        process.stdin.close()
        await eventually((tmp_path / "pid").exists)
    assert process.returncode == -signal.SIGKILL
    await eventually(lambda: has_ended(tmp_path / "pid"))


async def test_a_node_with_limits_refuses(pair: Pair) -> None:
    pair.limits = NodeLimits(executors=("http",))
    why = (await pair.ask(DriverOperation.OBSERVE, subject("a"), node="")).observations[0].problem
    assert why == Mentions("n1 … allow-executors … shell … dkron compare --log … dkron cut-over --by-hand")
    for errand in (DriverOperation.CHECK_STOP, DriverOperation.CHECK_RESUME):
        assert await pair.ask(errand, subject("a")) == DriverResponse(switched=(CutoverResult("a", refused=why),))
    for errand in (DriverOperation.STOP, DriverOperation.RESUME):
        assert await pair.ask(errand, subject("a")) == DriverResponse(switched=(CutoverResult("a", waiting=why),))


def test_which_limits_forbid_questions() -> None:
    own = pwd.getpwuid(os.geteuid()).pw_name
    for limits in (NodeLimits(), NodeLimits(users=()), NodeLimits(users=(own,), executors=("shell",))):
        assert why_migration_forbidden(limits) == ""
    assert why_migration_forbidden(NodeLimits(users=("backup",))) == Mentions(f"allow-su … {own}")
    for commands in ([], ["true"], ["* *"]):
        assert why_migration_forbidden(NodeLimits(commands=tuple(commands))).startswith("allow-commands")


async def test_a_node_that_is_away_is_named() -> None:
    ask = DriverClient(PendingNodeRequests(), "s1").send
    (away,) = (await ask(DriverRequest(DriverOperation.OBSERVE, (subject("a"),), "n2"))).observations
    assert away.node == "n2"
    assert away.problem == Mentions("n2 … not connected")


@pytest.mark.parametrize(("answer", "why"), [(b"{", "can't be read"), (b'{"switched":[{"job":"b"}]}', "other jobs")])
async def test_a_wrong_answer(answer: bytes, why: str) -> None:
    questions = PendingNodeRequests()
    questions.on_session_start(
        "n1", lambda part: questions.receive("n1", MigrationResponsePart(part.number, answer, last=True))
    )
    (result,) = (
        await DriverClient(questions, "n1").send(DriverRequest(DriverOperation.STOP, (subject("a"),)))
    ).switched
    assert why in result.waiting


def test_an_agent_loads_no_driver() -> None:
    script = "import sys, dkronpy.agent.server.agent; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert "dkronpy.features.migration.cutover.driver_client" in modules
    assert "dkronpy.features.migration.sources.contract" not in modules  # which every driver imports
