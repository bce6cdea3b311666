"""`dkron cluster join-command` and `dkron cluster untagged`."""

import io
import json
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from tests.support.outside.fake_api import FakeServer
from tests.unit.cli.conftest import Dkron, mentions

COMMAND = {"environment": {"DKRON_ENCRYPT": "a2V5"}, "arguments": ["agent", "--retry-join", "[fd00::1]:8946"]}
LINE = "DKRON_ENCRYPT=a2V5 dkron agent --retry-join '[fd00::1]:8946'\n"
JOIN = {"command": COMMAND, "same_machine": False, "notes": ["Copy /etc/tokens."]}
JOBS = [{"name": "backup", "obstacle": ""}]
CHOSEN = {"jobs": ["backup"], "unchanged": [], "more": False}
PIPX = "pipx run --python=python3.14"


@pytest.fixture(autouse=True)
def _one_node(server: FakeServer) -> None:
    server.on("POST", "/v1/join-command", JOIN)
    server.on("GET", "/v1/untagged", {"nodes": ["n1"], "jobs": JOBS})
    server.on("POST", "/v1/untagged", CHOSEN)


def choices(server: FakeServer) -> list[str]:
    return [request.body["run_on"] for request in server.seen("POST") if request.path == "/v1/untagged"]


@pytest.mark.parametrize("untagged", [{"nodes": ["n1"], "jobs": []}, {"nodes": ["n1", "n2"], "jobs": JOBS}])
def test_only_the_line_is_output(dkron: Dkron, server: FakeServer, untagged: object) -> None:
    server.on("GET", "/v1/untagged", untagged)
    result = dkron("cluster", "join-command")
    assert (result.code, result.out, choices(server)) == (0, LINE, [])
    assert "Copy /etc/tokens." in result.err
    assert json.loads(dkron("cluster", "join-command", "--format=json").out) == {"line": LINE.strip(), **JOIN}


def test_a_script_must_choose(dkron: Dkron, server: FakeServer) -> None:
    result = dkron("cluster", "join-command")
    assert (result.code, result.out, choices(server)) == (2, "", [])
    assert mentions(result.err, "backup\n…--untagged one…--untagged all")
    result = dkron("cluster", "join-command", "--untagged", "one")
    assert (result.code, result.out, choices(server)) == (0, LINE, ["one"])
    assert "node=NAME" in result.err
    assert "dkron apply" in result.err


def test_a_job_that_stays_only_needs_a_choice_for_a_node_that_could_get_it(dkron: Dkron, server: FakeServer) -> None:
    jobs = [{"name": "backup", "obstacle": "", "stays_on": "n1"}]
    server.on("GET", "/v1/untagged", {"nodes": ["n1", "shop"], "jobs": jobs})
    assert dkron("cluster", "join-command", "--agent").code == 0
    assert dkron("cluster", "join-command", "--agent", "--gossip").code == 2
    assert dkron("cluster", "join-command").code == 2


@pytest.mark.parametrize(("typed", "code", "chosen"), [("\nyes\n All\n", 0, ["all"]), ("\n", 2, [])])
def test_a_person_is_asked(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, typed: str, code: int, chosen: list[str]
) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO(typed))
    for stream in (sys.stdin, sys.stderr):
        monkeypatch.setattr(stream, "isatty", lambda: True)
    result = dkron("cluster", "join-command")
    assert (result.code, result.out, choices(server)) == (code, "" if code else LINE, chosen)


def test_on_the_same_machine_the_line_needs_no_path(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shutil, "which", lambda _: None)
    restart = {"environment": {}, "arguments": ["agent", "--server"]}
    server.on("POST", "/v1/join-command", {**JOIN, "same_machine": True, "restart": restart})
    result = dkron("cluster", "join-command", "--untagged=all")
    program = f"{shlex.quote(sys.executable)} -m dkronpy"
    assert result.out == LINE.replace("dkron", program)
    assert f"\n  {program} agent --server\n" in result.err


def test_jobs_that_stay_on_every_node_are_a_failure(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/untagged", {**CHOSEN, "unchanged": [{"name": "tidy", "obstacle": "it comes from a file"}]})
    result = dkron("cluster", "untagged", "one")
    assert result.code == 1
    assert mentions(result.out.splitlines()[-1], "tidy…no tags…it comes from a file")
    assert dkron("cluster", "untagged", "all", "tidy").code == 2
    assert choices(server) == ["one"]


def test_a_lifetime_asks_for_a_token_and_never_for_the_key(dkron: Dkron, server: FakeServer) -> None:
    assert dkron("cluster", "join-command", "--untagged=all", "--ttl=5m", "--no-service").code == 2
    assert dkron("cluster", "join-command", "--untagged=all", "--ttl=5m", "--agent").code == 0
    assert server.requests[0].body == {"agent": True, "service": True, "ttl": "5m"}
    assert server.seen("GET") == []


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The metadata of a dkronpy that has the libraries of the extra `a`, and only some of `b`."""
    (folder := tmp_path / "dkronpy-1.dist-info").mkdir()
    needs = ("msgspec>=0.1; extra == 'a'", "msgspec; extra == 'b'", "not-installed; extra == 'b'")
    (folder / "METADATA").write_text("".join(f"Requires-Dist: {need}\n" for need in needs))
    monkeypatch.syspath_prepend(tmp_path)
    return folder


@pytest.mark.parametrize(
    ("origin", "prefix"),
    [
        ("file:///root/dkronpy-1%2Bx.whl", f"{PIPX} --spec './dkronpy-1+x.whl[a]' "),
        ("https://example.com/dkronpy-1.whl", f"{PIPX} --spec 'dkronpy[a] @ https://example.com/dkronpy-1.whl' "),
        ("file:///checkout", ""),
    ],
)
def test_a_new_machine_runs_the_same_wheel(
    dkron: Dkron, server: FakeServer, package: Path, origin: str, prefix: str
) -> None:
    (package / "direct_url.json").write_text(f'{{"url": "{origin}"}}')
    assert dkron("cluster", "join-command", "--untagged=all").out == LINE
    server.on("POST", "/v1/join-command", JOIN | {"command": {"environment": {}, "arguments": ["service", "install"]}})
    assert dkron("cluster", "join-command", "--untagged=all").out == f"{prefix}dkron service install\n"
