"""Jobs move from one dkronpy server to another, and back."""

import time
from collections import Counter
from collections.abc import Callable, Generator
from itertools import groupby
from pathlib import Path
from threading import Event
from typing import Any
from urllib.parse import urlencode

import pytest

from dkronpy.core.values.times import parse_rfc3339
from tests.support import forked
from tests.support.outside.fake_api import Answer, Request, serving
from tests.support.processes import HOST, SECOND, Agent, Witness
from tests.support.waiting import assert_soon, until

TICKS = ("tick", "tock")


def dkron(agent: Agent, *words: str, code: int = 0) -> str:
    return forked.dkron(*words, f"--api=http://{HOST}:{agent.port}", code=code)


class Relay:
    """Passes requests on to the old server. When that has changed a job, it kills the `victim`, which so never learns
    of the change."""

    def __init__(self, old: Agent, url: str) -> None:
        self.old, self.url = old, url
        self.victim: Agent | None = None
        self.killed = Event()

    def answer(self, request: Request) -> Answer:
        answer = self.old.call(request.method, f"{request.path}?{urlencode(request.query)}", request.body)
        if request.method != "GET" and (victim := self.victim) is not None:
            self.victim = None
            victim.kill()
            self.killed.set()
        return Answer(answer.body, answer.status)


@pytest.fixture
def relay(make_agent: Callable[..., Agent], monkeypatch: pytest.MonkeyPatch) -> Generator[Relay]:
    with serving() as server:
        relay = Relay(make_agent("old", environment={"SIDE": "old"}).start(), server.url)
        monkeypatch.setattr(server, "answer", relay.answer)
        yield relay


def test_each_fire_runs_once_although_the_leader_dies_in_both_switches(
    make_agent: Callable[..., Agent], relay: Relay, witness: Witness
) -> None:
    def ledger(job: str) -> list[tuple[int, str]]:
        """Return the fires that have run, with their sides."""
        lines = (line.split() for line in witness.lines())
        return sorted((parse_rfc3339(fire) // SECOND, side) for side, name, fire in lines if name == job)

    def compared() -> list[Any]:
        new.call("POST", "/v1/comparisons/refresh")
        counts = [new.get(f"/v1/jobs/{name}/comparison")["counts"] for name in TICKS]
        return counts if all(each["both"] for each in counts) else []

    def switch(way: str, side: str, runner: str) -> None:
        relay.killed.clear()
        relay.victim = new
        for name in TICKS:
            new.post(f"/v1/jobs/{name}/{way}", status=202)
        assert relay.killed.wait(120)
        new.start()
        dkron(new, "cut-over" if way == "take" else way, *TICKS)
        assert {move["side"] for move in new.get("/v1/moves") if move["job_name"] in TICKS} == {side}
        now = time.time()
        until(lambda: all(ledger(name)[-1] > (now, "") for name in TICKS), 120, "the jobs run again")
        assert {ledger(name)[-1][1] for name in TICKS} == {runner}

    old, new = relay.old, make_agent("new", environment={"SIDE": "new"}).start()
    note, patient = witness.note("$SIDE $DKRON_JOB_NAME $DKRON_FIRE_TIME"), {"window": "1h"}
    for name in TICKS:
        old.job(name, note, schedule="* * * * * *", catchup=patient, disabled=True)
    old.job("after", note, schedule="", parent_job="tick")
    for name in TICKS:  # a run of `tick` before `after` exists would have no dependent run
        old.change(name, disabled=False)

    dkron(new, "import", "dkron", relay.url, "--shadow")
    counts = until(compared, 180, "fires of both jobs are compared")
    assert {(each["only_there"], each["only_here"]) for each in counts} == {(0, 0)}

    switch("take", "here", "new")
    assert [old.get(f"/v1/jobs/{name}")["disabled"] for name in (*TICKS, "after")] == [True, True, False]
    switch("give-back", "there", "old")

    for name in TICKS:
        old.change(name, disabled=True)

    def sides(job: str) -> Counter[str]:
        return Counter(side for _, side in ledger(job))

    def complete(job: str) -> bool:
        fires = {fire for fire, _ in ledger(job)}
        return len(fires) == max(fires) - min(fires) + 1

    assert_soon(lambda: all(map(complete, TICKS)) and sides("after") == sides("tick"), 120, "no fire is missed")
    for name in TICKS:
        assert [fire for fire, count in Counter(fire for fire, _ in ledger(name)).items() if count > 1] == []
        assert [side for side, _ in groupby(side for _, side in ledger(name))] == ["old", "new", "old"]


@pytest.mark.full
@pytest.mark.parametrize("to_its_end", [False, pytest.param(True, marks=pytest.mark.full)])
def test_a_job_that_runs_on_both_sides_raises_an_alarm(make_agent: Callable[..., Agent], to_its_end: bool) -> None:
    def alarms() -> list[str]:
        new.call("POST", "/v1/comparisons/refresh")
        return [alarm["text"] for alarm in new.get("/v1/overview")["alarms"] if alarm["name"] == "twice"]

    old, new = make_agent("old").start(), make_agent("new").start()
    old.job("tick", "true", schedule="*/2 * * * * *")
    dkron(new, "import", "dkron", f"http://{HOST}:{old.port}", "--shadow")
    dkron(new, "cut-over", "tick")
    old.change("tick", disabled=False)
    (text,) = until(alarms, 180, "the alarm is raised")
    assert "cut over: tick." in text
    if to_its_end:
        old.change("tick", disabled=True)
        until(lambda: not alarms(), 240, "the alarm ends")


def test_a_job_only_moves_and_is_green_if_it_is_current_and_works(
    make_agent: Callable[..., Agent], tmp_path: Path
) -> None:
    def cause() -> str | None:
        new.call("POST", "/v1/comparisons/refresh")
        return (new.get("/v1/jobs/tick/comparison")["difference"] or {}).get("cause")

    old, new = make_agent("old").start(), make_agent("new").start()
    program, load = tmp_path / "upload", ("import", "dkron", f"http://{HOST}:{old.port}", "--shadow", "--replace")
    old.job("tick", "true", schedule="*/2 * * * * *")
    dkron(new, *load)
    old.job("after", str(program), schedule="", parent_job="tick")
    assert "after runs after it there" in dkron(new, "cut-over", "tick", code=1)
    assert cause() == "changed_there"

    until(lambda: old.get("/v1/jobs/after")["status"] == "failed", 60, "the dependent has failed there")
    dkron(new, *load)
    assert f"find the program {program}" in dkron(new, "cut-over", "tick", code=1)
    assert cause() == "cannot_start"
    assert not old.get("/v1/jobs/tick")["disabled"]

    program.write_text("#!/bin/sh\nexit 3\n")
    program.chmod(0o755)
    dkron(new, "cut-over", "tick")
    moved = time.time_ns()  # The import has copied the earlier failures, so only a newer one counts.
    until(lambda: parse_rfc3339(new.get("/v1/jobs/after")["last_error"]) > moved, 60, "the dependent has run here")
    assert cause() == "fails_here"


def test_a_cluster_is_not_its_own_old_scheduler(agent: Agent) -> None:
    agent.job("report", "true", schedule="@yearly", shadow=True)
    counterpart = {"scheduler": "dkron", "name": "report", "place": f"http://{HOST}:{agent.port}"}
    assert agent.call("PUT", "/v1/jobs/report/counterpart", counterpart).status == 204
    assert "is this cluster itself" in dkron(agent, "cut-over", "report", code=1)
    assert not agent.get("/v1/jobs/report")["disabled"]
