"""The runner is killed. Nothing runs twice, every run ends, and jobs continue."""

import os
import signal
import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import FULL
from tests.support.processes import Agent, Witness, fire_second
from tests.support.waiting import until

LINES = 40
"""A tenth of a second each."""
KILLS = 40 if FULL else 6


def why(execution: Any) -> bytes:
    """Return the explanation at the end of the output of a run that did not end by itself."""
    return f"dkron: {execution['error']}\n".encode() if execution["error"] else b""


@pytest.mark.parametrize("with_agent", [False, True])
def test_a_run_is_adopted_or_lost_once(agent: Agent, witness: Witness, tmp_path: Path, with_agent: bool) -> None:
    go = tmp_path / "go"
    count = f'for i in $(seq 1 {LINES}); do echo "line $i"; sleep 0.1; done'
    agent.job(
        "count", f"{witness.note()}; {count}; until [ -e {go} ]; do sleep 0.1; done; exit 7", concurrency="forbid"
    )
    group = agent.run("count")
    until(lambda: len(agent.get("/v1/busy")) == 1 and witness.lines(), 60, "the run is running")
    os.kill(agent.runner(), signal.SIGKILL)
    if with_agent:
        agent.kill()
        agent.start()
    expected = b"".join(b"line %d\n" % number for number in range(1, LINES + 1))
    until(lambda: agent.output(agent.executions("count")[0]) == expected, 60, "the successor has its output")
    go.touch()
    execution = agent.ended("count", group)
    # Nothing is lost if the kernel reports exit codes of processes that aren't the runner's children.
    assert (execution["state"], execution["exit_code"]) in {("failed", 7), ("lost", None)}
    assert agent.output(execution) == expected + why(execution)
    assert [found["id"] for found in agent.executions("count")] == [execution["id"]]
    assert witness.lines() == [execution["id"]]
    assert agent.get("/v1/busy") == []
    agent.change("count", executor_config={"command": "true"})
    assert agent.ended("count", agent.run("count"))["state"] == "success"
    until(lambda: not list((agent.spool / "out").iterdir()), 60, "the runs are acknowledged, their spooled output gone")


def test_output_is_kept_if_the_shell_is_killed_with_the_runner(agent: Agent, witness: Witness) -> None:
    """There is no process left to adopt. The run ends with the output it had written."""
    agent.job("doomed", f"echo begun; {witness.note('$$')}; sleep 600")
    group = agent.run("doomed")
    until(witness.lines, 60, "the run is running")
    os.kill(agent.runner(), signal.SIGKILL)
    for pid in agent.runs():
        os.kill(pid, signal.SIGKILL)
    execution = agent.ended("doomed", group)
    assert execution["state"] in {"failed", "lost"}
    assert agent.output(execution) in {b"begun\n" + why(execution), why(execution)}
    assert len(witness.lines()) == 1
    (warning,) = (text for text in agent.get("/health")["warnings"] if text.startswith("the runner has died: "))
    cause = warning.removeprefix("the runner has died: ")
    # Old kernels forget the signal as soon as the process is reaped.
    assert "9, SIGKILL" in cause or "probably killed" in cause
    assert f"the runner died: {cause}" in agent.logged()
    assert execution["state"] == "failed" or f"the runner died ({cause})" in execution["error"]


def test_jobs_continue_while_runners_are_killed(agent: Agent, witness: Witness) -> None:
    pid = agent.process.pid
    names = [f"job-{number}" for number in range(4)]
    for name in names:
        agent.job(name, f"{witness.note('$DKRON_JOB_NAME/$DKRON_EXECUTION_ID')}; sleep 0.5", schedule="@every 1s")
    for _ in range(KILLS):
        before = len(witness.lines())
        until(lambda before=before: len(witness.lines()) > before, 60, "runs start")
        os.kill(runner := agent.runner(), signal.SIGKILL)
        until(lambda runner=runner: agent.runner() != runner, 60, "there is another runner")
    before = len(witness.lines())
    until(lambda: len(witness.lines()) >= before + 2 * len(names), 60, "runs start")
    for name in names:
        agent.change(name, disabled=True)
    until(lambda: agent.get("/v1/busy") == [], 60, "no run stays open")
    assert agent.alive
    assert agent.process.pid == pid
    started = Counter(witness.lines())
    assert set(started.values()) == {1}, "a fire ran twice"
    for name in names:
        executions = agent.executions_until_disabled(name)
        seconds = [fire_second(execution) for execution in executions]
        assert seconds == list(range(seconds[0], seconds[-1] + 1)), "a second has no outcome or several"
        states = Counter(execution["state"] for execution in executions)
        assert set(states) <= {"success", "lost"}, [e for e in executions if e["state"] not in {"success", "lost"}]
        ran = {f"{name}/{e['id']}" for e in executions if e["state"] == "success"}
        assert ran <= set(started)
        assert set(started) & {f"{name}/{e['id']}" for e in executions} == {
            s for s in started if s.startswith(f"{name}/")
        }
        assert executions[-1]["state"] == "success", "a run that started after the last kill failed"


def each_second_succeeded_once(agent: Agent, witness: Witness, names: list[str]) -> None:
    """Disable the jobs. Check that all their fires so far ran once and that every run has ended."""
    for name in names:
        agent.change(name, disabled=True)
    until(lambda: agent.get("/v1/busy") == [], 60, "no run stays open")
    ran: list[str] = []
    for name in names:
        executions = agent.executions_until_disabled(name)
        seconds = [fire_second(execution) for execution in executions]
        assert seconds == list(range(seconds[0], seconds[-1] + 1))
        for execution in executions:
            assert execution["state"] == "success", execution
        ran += [f"{name}/{execution['id']}" for execution in executions]
    assert sorted(witness.lines()) == sorted(ran)


def every_second(agent: Agent, witness: Witness, count: int) -> list[str]:
    """Create jobs that run every second and return their names."""
    names = [f"job-{number}" for number in range(count)]
    for name in names:
        agent.job(name, witness.note("$DKRON_JOB_NAME/$DKRON_EXECUTION_ID"), schedule="@every 1s")
    until(lambda: len(witness.lines()) > count, 60, "runs start")
    return names


def stopped_between_runs(agent: Agent, runner: int) -> bool:
    """Try to stop the runner while nothing runs, because the result of a run whose runner dies isn't always known.
    Return false if a run started at that very moment; it shows up afterwards, since the stopped runner can't end it."""
    if agent.get("/v1/busy") or not 0.3 < time.time() % 1 < 0.6:
        return False
    os.kill(runner, signal.SIGSTOP)
    if agent.get("/v1/busy"):
        os.kill(runner, signal.SIGCONT)
        return False
    return True


def test_orders_sent_to_a_dying_runner_run_once(agent: Agent, witness: Witness) -> None:
    """The agent can't know which orders the runner accepted. The next runner knows, and the agent repeats the
    others."""
    names = every_second(agent, witness, 5)
    pid = agent.process.pid
    for _ in range(10 if FULL else 2):
        runner = agent.runner()
        until(lambda runner=runner: stopped_between_runs(agent, runner), 60, "the runner is stopped, nothing runs")
        decided = len(agent.executions(names[0]))
        until(lambda decided=decided: len(agent.executions(names[0])) >= decided + 1, 60, "runs are ordered")
        time.sleep(0.9 - time.time() % 1 % 0.9)  # the next runs come due while there is no runner
        os.kill(runner, signal.SIGKILL)
        before = len(witness.lines())
        until(lambda before=before: len(witness.lines()) >= before + 3 * len(names), 60, "runs continue")
    assert agent.alive
    assert agent.process.pid == pid
    each_second_succeeded_once(agent, witness, names)


def test_unread_orders_of_a_dead_agent_run_once(agent: Agent, witness: Witness) -> None:
    names = every_second(agent, witness, 5)
    for _ in range(5 if FULL else 1):
        os.kill(runner := agent.runner(), signal.SIGSTOP)
        decided = len(agent.executions(names[0]))
        until(lambda decided=decided: len(agent.executions(names[0])) >= decided + 2, 60, "runs are ordered")
        agent.kill()
        agent.launch()
        until(lambda: agent.has_open("history.db"), 60, "the next agent is about to connect")
        time.sleep(0.5)
        os.kill(runner, signal.SIGCONT)
        agent.wait_ready()
        before = len(witness.lines())
        until(lambda before=before: len(witness.lines()) >= before + 3 * len(names), 60, "runs continue")
    each_second_succeeded_once(agent, witness, names)


def test_a_stopped_runner_delays_runs_but_loses_none(agent: Agent, witness: Witness) -> None:
    names = every_second(agent, witness, 1)
    runner = agent.runner()
    os.kill(runner, signal.SIGSTOP)
    try:
        time.sleep(3)
    finally:
        os.kill(runner, signal.SIGCONT)
    before = len(witness.lines())
    until(lambda: len(witness.lines()) >= before + 5, 60, "runs continue")
    each_second_succeeded_once(agent, witness, names)
