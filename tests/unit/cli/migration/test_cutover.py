"""`dkron cut-over` and `dkron give-back`."""

import json
from typing import Any

import pytest

from dkronpy.features.migration.commands import cutover
from tests.support.outside.fake_api import FakeServer, problem
from tests.unit.cli.conftest import Dkron

CUT = "2026-11-21T11:59:30Z"


def move(name: str, side: str, **fields: Any) -> dict[str, Any]:
    plain = {"by_hand": False, "fires_wait_since": None, "waiting": "", "failure": "", "cut": None}
    return {"job_name": name, "scheduler": "cron", "side": side, **plain, **fields}


@pytest.fixture(autouse=True)
def jobs(server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cutover, "_POLL_INTERVAL_SECONDS", 0)
    parents = {"a": "", "b": "a", "c": ""}
    server.on("GET", "/v1/jobs", [{"name": name, "parent_job": of, "depends_on": None} for name, of in parents.items()])
    server.on("POST", "/v1/jobs/a/take", move("a", "taking"))
    server.on("POST", "/v1/jobs/b/take", move("b", "there"))


def test_take_waits_through_a_change_of_the_leader(dkron: Dkron, server: FakeServer) -> None:
    answers = [
        [move("a", "taking", waiting="db1 is away"), move("b", "there")],
        problem(503, "no leader"),
        [move("a", "here", cut=CUT), move("b", "there")],
        [move("a", "here", cut=CUT), move("b", "here", cut=CUT), move("c", "there")],
    ]
    server.on("GET", "/v1/moves", lambda _: answers.pop(0))
    result = dkron("cut-over", "b", "a", "--format", "json")
    assert (result.code, [each["job_name"] for each in json.loads(result.out)], answers) == (0, ["b", "a"], [])
    assert [request.path for request in server.seen("POST")] == ["/v1/jobs/a/take", "/v1/jobs/b/take"]
    assert "waiting: db1 is away" in result.err


def test_a_job_that_stays_does_not_keep_the_others(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/c/take", problem(409, "job 'c' has no old scheduler"))
    server.on("GET", "/v1/moves", [move("a", "here", cut=CUT)])
    result = dkron("cut-over", "c", "a", "--format", "pretty")
    assert (result.code, result.err) == (1, "dkron: job 'c' has no old scheduler\n")
    assert "runs its fires after 2026-11-21 12:59:30" in result.out


def test_a_switch_that_is_called_off(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/moves", [move("a", "there", failure="no right"), move("b", "there")])
    result = dkron("cut-over", "a", "b", "--format", "pretty")
    assert result.code == 1
    assert "called off: no right" in result.out


@pytest.mark.parametrize(("ephemeral", "code"), [(True, 0), (False, 1)])
def test_no_wait_for_a_job_that_is_gone(dkron: Dkron, server: FakeServer, ephemeral: bool, code: int) -> None:
    server.on("GET", "/v1/jobs", [{"name": "a", "parent_job": "", "depends_on": None, "ephemeral": ephemeral}])
    server.on("GET", "/v1/moves", [])
    result = dkron("cut-over", "a", "--timeout", "5")
    polls = [request for request in server.seen("GET") if request.path == "/v1/moves"]
    assert (result.code, len(polls), "a has been deleted" in result.err) == (code, 1, True)


def test_a_shadow_whose_old_job_cannot_be_resumed(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/give-back", move("a", "giving_back"))
    server.on("GET", "/v1/moves", [move("a", "there", failure="no right")])
    assert dkron("give-back", "a").code == 1


def test_a_disabled_job_runs_on_no_side(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", [{"name": "a", "parent_job": "", "depends_on": None, "disabled": True}])
    server.on("POST", "/v1/jobs/a/give-back", move("a", "there"))
    result = dkron("give-back", "a")
    assert (result.code, "a is disabled" in result.err) == (0, True)


def test_give_back_warns_of_edits_since_the_cutover(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", [{"name": "a", "parent_job": "", "depends_on": None, "shadow": False}])
    server.on("POST", "/v1/jobs/a/give-back", move("a", "there"))
    server.on("GET", "/v1/jobs/a/changes", [{"changes": {field: {}}} for field in ("retries", "shadow", "timezone")])
    result = dkron("give-back", "a")
    assert (result.code, "a was edited here (retries)" in result.err) == (0, True)


def test_an_unknown_job_changes_nothing(dkron: Dkron, server: FakeServer) -> None:
    assert dkron("cut-over", "a", "nope").code != 0
    assert server.seen("POST") == []


def test_by_hand(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/give-back", move("a", "giving_back", by_hand=True))
    server.on("POST", "/v1/jobs/a/switch", move("a", "there", cut=CUT))
    server.on("DELETE", "/v1/jobs/a/switch", move("a", "here"))
    begun = dkron("give-back", "--by-hand", "a")
    assert (begun.code, begun.err.splitlines()[-1]) == (0, "  dkron give-back --done a")
    assert dkron("give-back", "--done", "a", "b", "--at", CUT).code == 0
    assert [request.body for request in server.seen("POST")] == [{"by_hand": True}, {"at": CUT}]
    assert dkron("give-back", "--cancel", "a").code == 0
    assert dkron("give-back", "a", "--at", CUT).code == 2
