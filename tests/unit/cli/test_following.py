"""`dkron job run --follow` and `dkron job logs`: output of whole runs, and the exit codes that follow from them."""

import json
from itertools import chain, repeat
from typing import Any

import pytest

from dkronpy.cli.runs.logs import ACTIVE_STATES
from tests.support.outside.fake_api import Answer, FakeServer, Request, make_execution, make_job, make_run, problem
from tests.unit.cli.client.test_client import sse
from tests.unit.cli.conftest import Dkron, mentions

RUNS = "/v1/jobs/a/executions"


def run_server(server: FakeServer, *looks: Any, success: bool = True) -> None:
    """Start runs of the job a as group 5. Each request for one gets the next of `looks`, which are its executions, then
    the last. `success`: it succeeds in the end."""

    def answer(look: Any) -> Any:
        if not isinstance(look, list):
            return look
        ended = bool(look) and not any(execution["state"] in ACTIVE_STATES for execution in look)
        run = make_run("a", 5, *look, state="ended" if ended else "running")
        return {**run, "success": ended and success}

    answers = map(answer, chain(looks[:-1], repeat(looks[-1])))
    server.on("POST", "/v1/jobs/a/run", {**make_job("a"), "run": {"group": 5}})
    server.on("GET", "/v1/jobs/a/runs/5", lambda _: next(answers))


def writes(server: FakeServer, execution: str, text: str) -> None:
    """Let an execution have written this, whether it is followed or read."""
    event = json.dumps({"offset": 0, "data": text})
    end = str(len(text.encode()))

    def output(request: Request) -> Answer:
        if "follow" in request.query:
            return Answer(sse(("output", event, end), ("end", "null", end)))
        offset = int(request.query["offset"])
        return Answer(text.encode()[offset:], headers={"X-Output-Start": str(offset)})

    server.on("GET", f"{RUNS}/{execution}/output", output)


def test_a_followed_run_prints_all_attempts_and_exits_with_the_last_code(dkron: Dkron, server: FakeServer) -> None:
    first = make_execution("a", 5, state="failed", exit_code=3)
    run_server(
        server,
        [],
        [{**first, "state": "running"}],
        [make_execution("a", 5, attempt=2, state="queued"), first],
        [make_execution("a", 5, attempt=2, state="failed", exit_code=4), first],
        success=False,
    )
    writes(server, "5-1-n1", "one\n")
    writes(server, "5-2-n1", "two\n")
    result = dkron("job", "run", "a", "--follow")

    assert (result.code, result.out) == (4, "one\ntwo\n")
    assert result.err == "dkron: a 5-1-n1 on n1\ndkron: a 5-2-n1 on n1\ndkron: a failed on n1: exit code 4\n"


def test_a_run_on_several_nodes_names_them_in_each_line(dkron: Dkron, server: FakeServer) -> None:
    run_server(server, [make_execution("a", 5, node_name=node) for node in ("n2", "n1")])
    writes(server, "5-1-n1", "one\ntwo")
    writes(server, "5-1-n2", "three\n")
    expected = "a n1 | one\na n1 | two\na n2 | three\n"

    assert dkron("job", "trigger", "a", "-f").out == expected
    assert dkron("job", "logs", "a", "--run", "5").out == expected


def test_a_run_that_waits_or_is_skipped_says_why(dkron: Dkron, server: FakeServer) -> None:
    queued = make_execution("a", 5, attempt=0, node_name="", state="queued", reason="overlap")
    ended = {**queued, "state": "skipped", "reason": "no_target", "error": "no node can run docker"}
    run_server(server, [queued], [queued], [ended], success=False)
    result = dkron("job", "run", "a", "-f")

    assert (result.code, result.out) == (5, "")
    assert result.err == "dkron: a waits: overlap\ndkron: a skipped: no target: no node can run docker\n"


@pytest.mark.parametrize(
    ("seen", "advice"),
    [
        ([make_execution("a", 5, state="running")], "dkron execution kill a 5-1-n1"),
        ([], "dkron trigger cancel a 5"),
    ],
)
def test_ctrl_c_says_how_to_end_the_run(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, seen: list[Any], advice: str
) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("dkronpy.client.Client.follow", interrupt)
    monkeypatch.setattr("dkronpy.cli.runs.logs.time.sleep", interrupt)
    run_server(server, seen)
    result = dkron("job", "run", "a", "-f")

    assert result.code == 130
    assert result.err.endswith(f": {advice}\n")


def test_ctrl_c_during_a_wait_says_that_the_run_is_not_cancelled(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("dkronpy.client.Client.wait", interrupt)
    run_server(server, [])
    result = dkron("job", "run", "a", "--wait")

    assert result.code == 130
    assert result.err.endswith("was not cancelled\n  Follow it: dkron job logs a --run 5 --follow\n")


@pytest.mark.parametrize(
    ("run", "code"),
    [
        ([(1, "n1", "success", 0)], 0),
        ([(1, "n1", "failed", 3), (2, "n1", "success", 0)], 0),
        ([(1, "n1", "failed", 3), (1, "n2", "failed", 9), (1, "n3", "success", 0)], 9),
        ([(1, "n1", "failed", 3), (2, "n1", "killed", 143)], 5),
        ([(1, "n1", "failed", None)], 5),
        ([(1, "n1", "timed_out", 143)], 5),
        ([(1, "n1", "lost", None)], 5),
        ([(0, "", "skipped", None)], 5),
    ],
)
def test_exit_codes_of_runs(
    dkron: Dkron, server: FakeServer, run: list[tuple[int, str, str, int | None]], code: int
) -> None:
    executions = [
        make_execution("a", 5, attempt=attempt, node_name=node, state=state, exit_code=exited)
        for attempt, node, state, exited in run
    ]
    run_server(server, executions, success=code == 0)
    for execution in executions:
        writes(server, execution["id"], "")
    assert dkron("job", "run", "a", "--follow").code == code


def test_logs_are_those_of_the_newest_run(dkron: Dkron, server: FakeServer) -> None:
    skipped = make_execution("a", 9, attempt=0, node_name="", state="skipped")
    run = [make_execution("a", 5, attempt=2), make_execution("a", 5, state="failed")]
    run_server(server, run)
    server.on("GET", RUNS, [skipped, *run])
    writes(server, "5-1-n1", "one\n")
    writes(server, "5-2-n1", "two\n")

    for more in ((), ("--follow",), ("--run", "5")):
        assert dkron("job", "logs", "a", *more).out == "one\ntwo\n"
    assert dkron("job", "logs", "a", "--run", "5-2-n1").out == "two\n"


def test_logs_are_found_behind_a_long_queue(dkron: Dkron, server: FakeServer) -> None:
    run = [make_execution("a", 5)]
    run_server(server, run)
    queue = [make_execution("a", group, attempt=0, node_name="", state="queued") for group in range(200, 100, -1)]
    first_page = Answer(queue, headers={"X-Next-Cursor": "next"})
    server.on("GET", RUNS, lambda request: run if "cursor" in request.query else first_page)
    writes(server, "5-1-n1", "one\n")
    assert dkron("job", "logs", "a").out == "one\n"
    assert {"skipped", "missed"}.isdisjoint(server.requests[1].query["status"].split(","))


def test_logs_wait_for_the_first_run_only_if_they_follow(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", RUNS, [])
    result = dkron("job", "logs", "a")
    assert (result.code, result.out) == (3, "")
    assert mentions(result.err, "not run…dkron job run a --follow")

    run_server(server, [make_execution("a", 5)])
    looks = iter([[], problem(503, "the store can't be reached"), [], [make_execution("a", 5)]])
    server.on("GET", RUNS, lambda _: next(looks))
    writes(server, "5-1-n1", "one\n")
    assert dkron("job", "logs", "a", "-f").out == "one\n"


def test_logs_of_unknown_runs(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", RUNS, [])
    assert (dkron("job", "logs", "a", "--run", "7").code, dkron("job", "logs", "a", "--run", "7-1-n1").code) == (3, 3)
    assert dkron("job", "logs", "a", "--run", "newest").code == 2
    assert dkron("job", "logs", "b").code == 3


def test_exec_says_which_field_the_role_needs(dkron: Dkron, server: FakeServer) -> None:
    problem = {"error": "name: must be shop-*", "errors": [{"field": "name", "message": "must be shop-*"}]}
    server.on("POST", "/v1/trials", Answer(json.dumps(problem).encode(), status=403))
    result = dkron("exec", "--node", "web1", "--", "id")
    assert (result.code, "--set name=" in result.err) == (1, True)
