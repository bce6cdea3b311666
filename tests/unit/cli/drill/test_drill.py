"""`dkron drill`."""

import io
import json
from typing import Any

import pytest

from dkronpy.client import Client
from dkronpy.features.drill import commands as drill
from tests.support.outside.fake_api import Answer, FakeServer, problem
from tests.unit.cli.conftest import Dkron, mentions

AT = "2026-11-21T12:00:02.9Z"
DRILL = {
    "fault": "kill", "node": "s1", "pid": 7, "at": AT, "duration": "0s", "supervisor": "systemd",
    "others": ["s2", "s3"], "probe": "dkron-drill", "no_probe": "",
}  # fmt: skip
RESULT: dict[str, Any] = {
    "fault": "kill", "node": "s1", "at": AT, "passed": True, "leader": "s2", "leader_changes": 1,
    "takeover_seconds": 0.25, "back_seconds": 3.0, "pid": 8, "silence_seconds": 1.2, "jobs": 2, "fires": 9,
    "witnessed": 8, "late": [], "skipped": [], "missed": [], "twice": [], "lost": [],
}  # fmt: skip


class Keyboard(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture(autouse=True)
def _answers(server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drill, "_POLL_INTERVAL_SECONDS", 0)
    server.on("POST", "/v1/drill", DRILL)
    server.on("GET", "/v1/drill", RESULT)
    server.on("DELETE", "/v1/jobs/dkron-drill", {})


@pytest.mark.parametrize(("stdin", "code"), [(io.StringIO("y\n"), 2), (Keyboard("\n"), 1), (Keyboard(""), 1)])
def test_nothing_happens_without_consent(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, stdin: io.StringIO, code: int
) -> None:
    monkeypatch.setattr("sys.stdin", stdin)
    done = dkron("drill")
    assert (done.code, done.out) == (code, "")
    assert "nothing was done" in done.err
    assert [request.body["dry_run"] for request in server.requests] == [True]


def test_only_the_server_that_was_named_is_hit(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", Keyboard("y\n"))
    done = dkron("drill", "--format", "json")
    assert (done.code, json.loads(done.out)) == (0, RESULT)
    assert "Kill s1? [y/N]" in done.err
    assert server.seen("POST")[1].body == {"fault": "kill", "duration": None, "node": "s1", "dry_run": False}
    assert len(server.seen("DELETE")) == 1


def test_it_waits_for_a_server_that_is_away_and_shows_what_failed(dkron: Dkron, server: FakeServer) -> None:
    missed = [{"job": "backup", "count": 3, "first": AT, "detail": "there is no record of it"}]
    answers = [
        Answer(status=204),
        Answer({}, cut=5),
        problem(503, "away"),
        RESULT | {"passed": False, "missed": missed},
    ]
    server.on("GET", "/v1/drill", lambda _: answers.pop(0))
    done = dkron("drill", "--yes", "--format", "pretty")
    assert done.code == 1
    facts = [
        "Fault…s1…killed…2026-11-21 13:00:02",
        "Leader…s2…0.25 s",
        "Back…s1…3.0 s…process 8",
        "No start…1.20 s…probe",
        "Fires…9 of 2 jobs…8 runs",
        "Late…none",
        "Missed…backup…13:00:02…no record…2 more",
        "Run twice…none",
        "Verdict…failed",
    ]
    for line, expected in zip(done.out.splitlines(), facts, strict=True):
        assert mentions(line, expected)


def test_ctrl_c_removes_the_probe(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(_: Client) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(Client, "drill_result", interrupt)
    assert dkron("drill", "--yes").code == 130
    assert len(server.seen("DELETE")) == 1


def test_the_probe_of_another_drill_stays(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/drill", lambda request: DRILL if request.body["dry_run"] else problem(409, "another drill"))
    done = dkron("drill", "--yes")
    assert (done.code, server.seen("DELETE")) == (1, [])
    assert "another drill" in done.err
