"""`--chain`, and how `--follow` points to it. tests/cluster/jobs/test_chain_following.py follows real chains."""

import pytest

from tests.support.outside.fake_api import FakeServer, make_execution, make_job, problem
from tests.unit.cli.conftest import Dkron
from tests.unit.cli.test_following import run_server, writes


def test_chain_alone_starts_nothing(dkron: Dkron, server: FakeServer) -> None:
    result = dkron("job", "run", "a", "--chain")
    assert (result.code, server.requests) == (2, [])
    assert "--follow" in result.err


@pytest.mark.parametrize("dependents", [["b"], None])
def test_follow_mentions_it_for_a_parent(dkron: Dkron, server: FakeServer, dependents: list[str] | None) -> None:
    run_server(server, [make_execution("a", 5)])
    writes(server, "5-1-n1", "one\n")
    server.on("GET", "/v1/jobs/a", make_job("a", dependent_jobs=dependents))
    result = dkron("job", "run", "a", "--follow")
    assert (result.code, "--chain" in result.err) == (0, bool(dependents))


def test_a_wait_for_another_job_is_explained_once(dkron: Dkron, server: FakeServer) -> None:
    def answer(state: str, step_state: str, detail: str) -> object:
        step = {"job_name": "b", "parents": {"a": "success"}, "state": step_state, "detail": detail, "runs": ()}
        return {"state": state, "ended": state != "waiting", "steps": [step], "truncated": False}

    waiting = answer("waiting", "waiting_for_parent", "needs c")
    answers = iter([waiting, waiting, answer("incomplete", "skipped", "none came")])
    run_server(server, [])
    server.on("GET", "/v1/jobs/a/runs/5/chain", lambda _: next(answers))
    result = dkron("job", "run", "a", "--follow", "--chain")
    assert (result.code, result.out, result.err.count("needs c")) == (5, "", 1)
    assert "none came" in result.err


def test_hidden_output_does_not_change_the_result(dkron: Dkron, server: FakeServer) -> None:
    runs = [{"state": "success", "executions": [make_execution("b", 6)]}]
    step = {"job_name": "b", "parents": {"a": "success"}, "state": "success", "detail": "", "runs": runs}
    run_server(server, [])
    server.on(
        "GET", "/v1/jobs/a/runs/5/chain", {"state": "success", "ended": True, "steps": [step], "truncated": False}
    )
    server.on("GET", "/v1/jobs/b/executions/6-1-n1/output", problem(403, "no"))
    result = dkron("job", "run", "a", "--follow", "--chain")
    assert (result.code, "output of b" in result.err) == (0, True)


def test_a_requested_try_is_not_judged_by_the_one_before(dkron: Dkron, server: FakeServer) -> None:
    def answer(*executions: object) -> object:
        tries = [{"executions": executions}, {"executions": [make_execution("a", 4, state="failed", success=False)]}]
        chains = [{"job_name": "a", "runs": tries}]
        return {"state": "running", "ended": False, "steps": [], "truncated": False, "chains": chains}

    answers = iter([answer(), answer(make_execution("a", 5))])
    run_server(server, [])
    server.on("GET", "/v1/jobs/a", make_job("a", steps=["a-one"]))
    server.on("GET", "/v1/jobs/a/runs/5/chain", lambda _: next(answers))
    assert dkron("job", "run", "a", "--wait").code == 0


def test_the_list_only_has_the_steps_whose_trouble_their_chain_does_not_show(dkron: Dkron, server: FakeServer) -> None:
    outage = {"problem": "failed"}
    jobs = [
        make_job("a", steps=["a-fine", "a-off", "a-undo"]),
        make_job("a-fine", chain="a"),
        make_job("a-off", chain="a", disabled=True),
        make_job("a-undo", chain="a", outage=outage),
        make_job("b", steps=["b-load"], outage=outage),
        make_job("b-load", chain="b", outage=outage),
    ]
    server.on("GET", "/v1/jobs", jobs)
    assert [line.split("\t")[0] for line in dkron("job", "list").out.splitlines()[1:]] == ["a", "a-off", "a-undo", "b"]
