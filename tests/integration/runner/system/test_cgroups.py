"""Runs in real cgroups. These tests need no controllers: `tests/unit/runner/test_cgroups.py` imitates their files."""

import os
import subprocess
import sys
import uuid
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from dkronpy.cluster.node import runner_client
from dkronpy.core.model.nodes.messages import OutputGrew
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.runner.child import PACKAGE_ROOT, module_command
from dkronpy.runner.system.cgroups import NODE_CGROUP, Cgroup
from tests.integration.runner.conftest import Agent, alive, fifo, release
from tests.support.systemd import own_control_group
from tests.support.waiting import eventually, until

pytestmark = [
    pytest.mark.own_interpreter,
    pytest.mark.skipif(not os.access(own_control_group(), os.W_OK), reason="this user may create no cgroups"),
]
OWN_CGROUP = "sed -n 's|^0::.*/||p' /proc/self/cgroup"
ESCAPE = "(env -i setsid sleep 600 >/dev/null 2>&1 & echo $!)"
"""Starts a process that has nothing in common with its run but the cgroup, and prints its pid."""


@pytest.fixture
def unit() -> Iterator[Path]:
    path = own_control_group() / f"dkronpy-test-{uuid.uuid4().hex}"
    path.mkdir()
    yield path
    Cgroup(path).write("cgroup.kill", 1)
    until(lambda: not Cgroup(path).read_counters("cgroup.events")["populated"], 30, "the cgroup is empty")
    for directory, _, _ in os.walk(path, topdown=False):
        os.rmdir(directory)


def inside(cgroup: Path, *command: str) -> tuple[str, ...]:
    return ("sh", "-c", f'echo $$ >{cgroup}/cgroup.procs && exec "$@"', "sh", *command)


@pytest.fixture
async def agent(spool: Path, unit: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Agent]:
    os.setxattr(unit, "user.delegate", b"1")
    (unit / NODE_CGROUP).mkdir()
    monkeypatch.setattr(
        runner_client, "module_command", lambda *words: inside(unit / NODE_CGROUP, *module_command(*words))
    )
    agent = Agent(spool)
    await agent.connect()
    yield agent
    await agent.clean_up()


def runs(unit: Path) -> list[str]:
    return [path.name for path in unit.glob("run-*")]


@pytest.mark.parametrize(
    ("mark", "starter", "is_claimed"),
    [
        (b"1", "exec", True),
        (b"1", "sleep 60 >/dev/null & SYSTEMD_EXEC_PID=$$ exec", True),
        (b"1", "sleep 60 >/dev/null & SYSTEMD_EXEC_PID=$! exec", False),
        (b"0", "SYSTEMD_EXEC_PID=$$ exec", False),
        (None, "SYSTEMD_EXEC_PID=$$ exec", False),
    ],
)
def test_only_a_cgroup_that_is_delegated_to_the_agent_is_used(
    unit: Path, mark: bytes | None, starter: str, is_claimed: bool
):
    if mark is not None:
        os.setxattr(unit, "user.delegate", mark)
    code = "from dkronpy.runner.system.delegation import *\nwith claim_cgroup(): print(find_claimed_cgroup())"
    command = inside(unit, "sh", "-c", f"{starter} {sys.executable} -c '{code}'")
    assert subprocess.check_output(command, cwd=PACKAGE_ROOT, text=True).strip() == str(unit if is_claimed else None)
    assert (unit / NODE_CGROUP).exists() == is_claimed
    assert not (is_claimed and Cgroup(unit).list_pids())


async def test_each_run_has_a_cgroup_until_it_ends(agent: Agent, unit: Path):
    configs = [{}, {"mem_limit": "1GB"}, {"nice": "1"}, *([] if os.geteuid() else [{"su": "nobody"}])]
    names = {(await agent.run(OWN_CGROUP, **config)).tail for config in configs}
    assert len(names) == len(configs)
    assert all(name.startswith(b"run-") for name in names)
    assert (await agent.run("no-such-program", shell="false")).exit_code == 127
    assert Cgroup(unit / NODE_CGROUP).list_pids() == [agent.runner.pid]
    await eventually(lambda: not runs(unit))


async def test_a_kill_reaches_a_process_that_has_left_its_run_also_after_a_takeover(agent: Agent, unit: Path):
    key = await agent.start(f"{ESCAPE}; sleep 600")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    escaped = int(agent.output(key))
    (name,) = runs(unit)
    (unit / f"{name}-of-an-ended-run").mkdir()
    await agent.kill_runner()
    await agent.connect()
    assert runs(unit) == [name]
    assert await agent.runner.kill(key)
    assert (await agent.end(key)).state is ExecutionState.KILLED
    assert not alive(escaped)
    await eventually(lambda: not runs(unit))


async def test_a_daemon_outlives_its_run_but_the_cgroup_does_not(agent: Agent, unit: Path):
    ended = await agent.run(f"! mkdir {unit}/$({OWN_CGROUP})/inner 2>/dev/null && {ESCAPE}")
    assert ended.state is ExecutionState.SUCCESS
    await eventually(lambda: not runs(unit))
    assert Cgroup(unit / "left-behind").list_pids() == [int(ended.tail)]


async def test_the_usage_includes_orphans_and_outlives_the_runner(agent: Agent):
    go = fifo(agent)
    busy = f"{sys.executable} -S -c 'import time\nwhile time.process_time() < 0.3: pass'"
    key = await agent.start(f"({busy} &) | cat; read go < {go}")
    await agent.kill_runner()
    await agent.connect()
    release(agent)
    usage = (await agent.end(key)).usage
    assert usage is not None
    assert usage.cpu >= 0.3e9
