"""The requests and the exit codes of each command."""

import argparse
import base64
import io
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from dkronpy import __version__
from dkronpy.cli.commands import build_parser
from dkronpy.cli.runs import logs
from dkronpy.client import Client, Unreachable, transport
from dkronpy.console.hints import COMMANDS_BY_PAGE
from tests.support.features.removable import uses_deleted_feature
from tests.support.mentions import Mentions
from tests.support.outside.fake_api import (
    Answer,
    FakeServer,
    Request,
    make_execution,
    make_job,
    make_run,
    make_trigger,
    problem,
)
from tests.unit.cli.client.test_client import sse
from tests.unit.cli.conftest import Dkron, mentions

DOCS = Path(__file__).parents[3] / "docs"


def test_version_prints_two_lines_like_dkron(dkron: Dkron) -> None:
    result = dkron("version")
    assert result.out == f"Dkron {__version__}\nAgent Protocol: 5 (Understands back to: 2)\n"
    assert json.loads(dkron("version", "--format", "json").out)["version"] == __version__


def test_job_list_imports_only_what_it_needs(server: FakeServer) -> None:
    """Each module takes time, and completion runs this command whenever someone presses the tab key."""
    server.on("GET", "/v1/jobs", [make_job("backup")])
    argv = ["job", "list", "--api", server.url, "--format", "pretty"]
    code = f"import sys; from dkronpy.cli.main import main; main({argv}); print(*sys.modules)"
    done = subprocess.run([sys.executable, "-P", "-c", code], capture_output=True, text=True, check=True)
    *table, modules = done.stdout.splitlines()
    loaded = modules.split()

    assert table[1].startswith("backup")
    assert {name for name in loaded if name.startswith("dkronpy.")} == {
        *("dkronpy.cli", "dkronpy.client", "dkronpy.console", "dkronpy.core", "dkronpy.core.values", "dkronpy.util"),
        *(f"dkronpy.cli.{name}" for name in ("main", "commands", "tools", "jobs")),
        *(f"dkronpy.console.{name}" for name in ("parser", "context", "output", "terminal", "streams")),
        *(f"dkronpy.console.{name}" for name in ("chain_names", "job_words", "remedies")),
        *(f"dkronpy.cli.jobs.{name}" for name in ("chains", "commands", "details", "schedules")),
        *(f"dkronpy.client.{name}" for name in ("api", "encoding", "local_port", "transport", "values")),
        *("dkronpy.util.missing", "dkronpy.util.net.peers"),
        *("dkronpy.core.values.units", "dkronpy.util.net", "dkronpy.util.net.hosts", "dkronpy.util.plain_text"),
    }
    heavy = {"aiohttp", "asyncio", "msgspec", "pydantic", "subprocess", "yaml"}
    assert heavy.isdisjoint(loaded)


def test_keygen_prints_only_a_new_key(dkron: Dkron) -> None:
    keys = {dkron("keygen").out for _ in range(5)}
    assert len(keys) == 5
    assert all(len(base64.b64decode(key, validate=False)) == 16 and key.count("\n") == 1 for key in keys)


def commands(dkron: Dkron, *path: str) -> list[str]:
    """Return the commands that a help text lists."""
    text = dkron("help", "--all", *path).out
    return re.findall(r"^  (\w[\w-]*)", text[: text.index("\noptions:\n")], re.MULTILINE)


@pytest.mark.slow
def test_every_command_has_help(dkron: Dkron) -> None:
    assert {"agent", "job", "execution", "members", "leave", "keygen", "version"} <= set(commands(dkron))
    every = [
        *((name,) for name in commands(dkron)),
        *(("job", name) for name in commands(dkron, "job")),
        *(("execution", name) for name in commands(dkron, "execution")),
    ]
    assert len(every) > 20
    for path in every:
        result = dkron(*path, "--help")
        assert (result.code, result.err) == (0, "")
        assert result.out.startswith(f"usage: dkron {' '.join(path)}")
        assert all(len(line) <= 120 for line in result.out.splitlines())


@pytest.mark.parametrize(
    ("argv", "about"),
    [
        ((), "A cluster-wide cron"),
        (("help",), "A cluster-wide cron"),
        (("job",), "Define, run and watch jobs"),
        (("help", "job", "next"), "Show the next run times"),
        (("help", "agent"), "--server"),
        (("-v",), f"Dkron {__version__}"),
        (("--version",), f"Dkron {__version__}"),
    ],
)
def test_help_instead_of_errors(dkron: Dkron, argv: tuple[str, ...], about: str) -> None:
    result = dkron(*argv)
    assert (result.code, result.err) == (0, "")
    assert about in result.out


@pytest.mark.parametrize(
    ("argv", "usage", "hint"),
    [
        (("jb",), "dkron", "unknown command 'jb'…`dkron job`?"),
        (("explain",), "dkron", "unknown command 'explain'…`dkron job explain`?"),
        (("job", "lst"), "dkron job", "unknown command 'lst'…`dkron job list`?"),
        (("job", "xyz"), "dkron job", "unknown command 'xyz': see dkron job --help"),
        (("job", "run", "a", "--wiat"), "dkron job run", "unknown option --wiat…--wait?"),
        (("job", "show", "a", "b"), "dkron job show", "unexpected argument 'b'"),
    ],
)
def test_mistakes_show_the_usage_of_their_command(dkron: Dkron, argv: tuple[str, ...], usage: str, hint: str) -> None:
    result = dkron(*argv)
    assert (result.code, result.out) == (2, "")
    assert result.err.startswith(f"usage: {usage} [-h]")
    assert mentions(result.err.splitlines()[-1], f"{usage}: error: {hint}")


@pytest.mark.parametrize(
    "argv",
    [
        ("job", "delete", "a", "--api", "URL", "b"),
        ("job", "--api", "URL", "delete", "--format", "json", "a", "b"),
        ("--api", "URL", "job", "delete", "a", "b", "--format", "json"),
    ],
)
def test_options_are_taken_in_any_place(dkron: Dkron, server: FakeServer, argv: tuple[str, ...]) -> None:
    for name in ("a", "b"):
        server.on("DELETE", f"/v1/jobs/{name}", make_job(name))
    assert dkron(*(server.url if word == "URL" else word for word in argv)).code == 0
    assert [request.path for request in server.requests] == ["/v1/jobs/a", "/v1/jobs/b"]


@pytest.mark.slow
def test_every_command_is_where_the_table_says() -> None:
    """A command is parsed with the module that the table names."""
    for path in paths(build_parser()):
        words = path.split()[1:]
        assert path in {*paths(build_parser(*words))}, path


def paths(parser: argparse.ArgumentParser) -> Iterator[str]:
    """Yield every subcommand by its full name."""
    groups = [action for action in parser._actions if isinstance(action, argparse._SubParsersAction)]
    if not groups:
        yield parser.prog
    for group in groups:
        for command in group.choices.values():
            yield from paths(command)


def test_documentation_has_every_command() -> None:
    named = {
        *re.findall(r"^Usage: `(dkron(?: [a-z][\w-]*)+)", (DOCS / "reference/commands.md").read_text(), re.MULTILINE)
    }
    assert {path for path in named if not uses_deleted_feature(path)} == {*paths(build_parser())}


@pytest.mark.parametrize(
    ("status", "page"), [(400, "guides/triggers"), (403, "guides/teams"), (503, "guides/troubleshoot-cluster")]
)
def test_a_refused_request_names_the_page_that_helps(dkron: Dkron, server: FakeServer, status: int, page: str) -> None:
    server.on("POST", "/v1/jobs/a/run", problem(status, "no"))
    assert dkron("job", "run", "a").err.endswith(f"See `dkron help docs/{page}.md`.\n")
    assert dkron("run", "a").err.endswith(f"See `dkron help docs/{page}.md`.\n")


def test_a_wrong_setting_names_only_the_page_about_settings(dkron: Dkron) -> None:
    assert re.findall(r"docs/\S+\.md", dkron("backup", "file", "--rpc-port=none").err) == ["docs/reference/settings.md"]


@pytest.mark.parametrize("page", COMMANDS_BY_PAGE)
def test_the_help_names_a_page_that_exists(dkron: Dkron, page: str) -> None:
    assert (DOCS / f"{page}.md").is_file()
    for command in COMMANDS_BY_PAGE[page].split("|"):
        if not uses_deleted_feature(f"dkron {command}"):
            assert f"dkron help docs/{page}.md" in dkron(*command.split(), "--help").out


@pytest.mark.parametrize(
    ("answer", "code", "said"),
    [
        (
            problem(400, "the job is wrong", schedule="must be one"),
            1,
            "dkron: the job is wrong\n  schedule: must be one\n",
        ),
        (problem(401, "a token is needed"), 1, "DKRON_API_TOKEN"),
        (problem(403, "this token may only read"), 1, "DKRON_API_TOKEN"),
        (problem(404, "there is no job 'a'"), 3, "dkron: there is no job 'a'\n"),
        (problem(409, "it has dependents"), 1, "dkron: it has dependents\n"),
        (problem(500, "the node failed"), 1, "dkron: the node failed\n"),
        (problem(503, "there is no leader"), 4, "dkron: there is no leader\n"),
        (Answer(b"", 502), 4, "dkron: 502 Bad Gateway\n"),
        (Answer(b"<html>"), 4, "did not answer with JSON"),
        (problem(400, "evil \x1b]0;x\x07"), 1, "evil \\x1b]0;x\\x07"),
    ],
)
def test_exit_codes(dkron: Dkron, server: FakeServer, answer: Answer, code: int, said: str) -> None:
    server.on("DELETE", "/v1/jobs/a", answer)
    result = dkron("job", "delete", "a")

    assert result.code == code
    assert said in result.err
    assert "\x1b" not in result.err


@pytest.mark.parametrize(
    "argv",
    [
        ("nope",),
        ("job", "show"),
        ("job", "list", "--format", "xml"),
        ("job", "list", "--api", "nonsense"),
        ("job", "run", "a", "--env", "B"),
        ("job", "run", "a", "--wai"),
        ("job", "explain", "a", "--at", "recently"),
        ("job", "next", "a", "--count", "-1"),
        ("schedule", "preview", "30", "2", "*"),
        ("execution", "list", "--status", "broken"),
        ("agent", "--no-such-flag"),
    ],
)
def test_wrong_usage_is_2_without_a_request(dkron: Dkron, server: FakeServer, argv: tuple[str, ...]) -> None:
    result = dkron(*argv)
    assert (result.code, result.out, server.requests) == (2, "", [])
    assert result.err


def test_no_server_is_4(dkron: Dkron) -> None:
    result = dkron("job", "list", "--api", "http://127.0.0.1:1")
    assert result.code == 4
    assert mentions(result.err, "Connection refused…--api…DKRON_API_URL")


def test_global_options_before_or_after_the_command(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.on("GET", "/v1/members", [])
    server.on("GET", "/health", {})
    monkeypatch.setenv("DKRON_API_URL", "http://127.0.0.1:1")
    monkeypatch.setenv("DKRON_API_TOKEN", "secret")

    for argv in (
        ("--api", server.url, "--format", "json", "members"),
        ("members", "--api", server.url, "--format=json"),
    ):
        assert dkron(*argv).out == "[]\n"
    assert dkron("--api", "http://127.0.0.1:1", "members", "--api", server.url).code == 0  # the last one wins
    assert {request.headers["Authorization"] for request in server.requests} == {"Bearer secret"}


@pytest.mark.slow
def test_a_closed_pipe_and_a_full_disk(server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", [make_job(f"job{number}") for number in range(5000)])
    environ = {**os.environ, "DKRON_API_URL": server.url}
    command = [sys.executable, "-P", "-m", "dkronpy", "job", "list"]
    with subprocess.Popen(command, env=environ, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        process.stdout.read(10)
        process.stdout.close()
        assert process.stderr.read() == b""
        assert process.wait() == 141
    with open("/dev/full", "w") as full:
        ended = subprocess.run(command, env=environ, stdout=full, stderr=subprocess.PIPE, check=False)
    assert ended.returncode == 1
    assert re.fullmatch(rb"dkron: .*No space.*\n", ended.stderr)


def test_filters_of_the_job_list(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", [])
    dkron(
        *(
            "job",
            "list",
            "-q",
            "db",
            "--status",
            "failed",
            "--disabled",
            "true",
            "--tag",
            "role=web:1",
            "--tag",
            "dc=eu",
        ),
        *("--metadata", "team=a=b", "--sort", "next", "--reverse"),
    )
    assert server.requests[0].query == {
        "q": "db",
        "status": "failed",
        "disabled": "true",
        "tags[role]": "web:1",
        "tags[dc]": "eu",
        "metadata[team]": "a=b",
        "_sort": "next",
        "_order": "DESC",
    }


def test_filters_of_the_execution_list(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs/a/executions", [])
    dkron(
        *("execution", "list", "--job", "a", "--status", "failed,lost", "--node", "n1", "--group", "5", "--limit", "7"),
        *("--since", "2h", "--until", "2026-11-21T11:00:00Z", "--format", "json"),
        *("--exit-code", "1,137", "--trigger", "manual", "--text", "disk full", "--tag", "role=db:1", "--tag", "a=b"),
    )
    query = server.requests[0].query
    assert (query.pop("tags[role]"), query.pop("tags[a]"), query.pop("output")) == ("db:1", "b", "disk full")
    assert (query.pop("exit_code"), query.pop("trigger"), query.pop("skipped")) == ("1,137", "manual", "true")
    since = datetime.fromisoformat(query.pop("since"))
    assert timedelta(0) <= datetime.now(UTC) - since - timedelta(hours=2) < timedelta(minutes=1)
    assert query == {"status": "failed,lost", "node": "n1", "group": "5", "limit": "7", "until": "2026-11-21T11:00:00Z"}


def test_executions_of_several_jobs_are_merged(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs/a/executions", [make_execution("a", group) for group in (9, 4, 3)])
    server.on("GET", "/v1/jobs/b/executions", [make_execution("b", group) for group in (7, 5, 1)])
    result = dkron("run", "list", "--job", "a", "--job", "b", "--job", "a", "--limit", "4", "--format", "json")
    assert [execution["group"] for execution in json.loads(result.out)] == [9, 7, 5, 4]


def test_several_runs_are_listed_by_their_ids(dkron: Dkron, server: FakeServer) -> None:
    stored = [make_execution("a", group, node_name=node) for group in (9, 5) for node in ("n1", "n2")]

    def answer(request: Request) -> Any:
        return [execution for execution in stored if str(execution["group"]) == request.query["group"]]

    server.on("GET", "/v1/executions", answer)
    result = dkron("run", "list", "--run", "5", "--run", "9-1-n2", "--run", "9-2-n1", "--format", "json")
    assert [execution["id"] for execution in json.loads(result.out)] == ["9-1-n2", "5-1-n1", "5-1-n2"]
    assert dkron("run", "list", "--run", "backup").code == 3
    uuid = "12345678-1234-4321-8765-0123456789ab"
    server.on("GET", f"/v1/executions/{uuid}", stored[0])
    assert json.loads(dkron("run", "list", "--run", uuid, "--format", "json").out)[0]["id"] == stored[0]["id"]


def test_deleting_stops_at_a_missing_job(dkron: Dkron, server: FakeServer) -> None:
    server.on("DELETE", "/v1/jobs/a", make_job("a", running=1))
    server.on("GET", "/v1/busy", [make_execution(job, 5, state="running") for job in "ac"])
    result = dkron("job", "delete", "a", "b", "c")
    assert (result.code, result.out) == (3, "Deleted job a. To bring it back: dkron job undelete a\n")
    assert [request.path for request in server.requests if request.method == "DELETE"] == ["/v1/jobs/a", "/v1/jobs/b"]
    assert re.findall("dkron execution kill (.*)", result.err) == ["a 5-1-n1"]
    assert "later jobs were not deleted: c\n" in result.err


def test_taking_a_job_over(dkron: Dkron, server: FakeServer) -> None:
    server.on("PATCH", "/v1/jobs/a", make_job("a"))
    server.on("GET", "/v1/jobs/a", make_job("a", source="/etc/jobs"))
    assert mentions(dkron("job", "detach", "a").out, "Job a no longer…job directory")
    assert (server.requests[-1].query, server.requests[-1].body) == ({"take": "true"}, {})


def test_stale_results_have_a_note(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", Answer([make_job("a")], headers={"X-Stale-Since": "2026-11-21T11:00:00Z"}))
    result = dkron("job", "list")
    assert (result.code, result.out.count("\n")) == (0, 2)
    assert mentions(result.err, f"{server.url}…store…2026-11-21 12:00:00")
    server.on("GET", "/v1/jobs", [make_job("a")])
    assert dkron("job", "list").err == ""


def test_a_job_missing_from_its_directory(dkron: Dkron, server: FakeServer) -> None:
    job = make_job("a", disabled=True, removed_from="/etc/dsari", updated_at="2026-11-21T11:00:00Z")
    server.on("GET", "/v1/jobs", [job])
    server.on("GET", "/v1/jobs/a", job)
    assert "disabled (not in /etc/dsari)" in dkron("job", "list", "--format", "pretty").out
    (line,) = [line for line in dkron("job", "show", "a", "--format", "pretty").out.splitlines() if "Removed" in line]
    assert line.split() == ["Removed", "from", "/etc/dsari,", "2026-11-21", "12:00:00", "(1h", "ago)"]


def test_toggle_reports_the_new_state(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/toggle", make_job("a", disabled=True))
    assert dkron("job", "toggle", "a").out == "Disabled job a.\n"


@pytest.mark.parametrize("disabled", [False, True])
def test_only_enabling_a_job_shows_its_warnings(dkron: Dkron, server: FakeServer, disabled: bool) -> None:
    warnings = [{"field": "schedule", "message": "has no fire left"}]
    server.on("POST", "/v1/jobs/a/toggle", make_job("a", disabled=disabled, warnings=warnings))
    result = dkron("job", "toggle", "a")
    assert (result.code, "warning: a: schedule: has no fire left" in result.err) == (0, not disabled)


def test_toggle_says_which_runs_continue(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/toggle", make_job("a", disabled=True, running=3, waiting=2))
    unlisted = dkron("job", "toggle", "a")
    assert unlisted.code == 0
    assert mentions(unlisted.err, "may continue")
    runs = [
        make_execution("a", 7, state="queued") | {"id": "7-0", "attempt": 0, "trigger": "manual"},
        make_execution("a", 6, state="queued") | {"id": "6-0", "attempt": 0, "trigger": "schedule"},
        make_execution("a", 5, state="running", trigger="backfill"),
    ]
    server.on("GET", "/v1/jobs/a/executions", runs)
    commands = re.findall("dkron (.*)", dkron("job", "toggle", "a").err)
    assert commands == ["backfill cancel a", "execution kill a 7-0", "execution kill a 5-1-n1"]


# job run


def run_server(server: FakeServer, result: Any = None) -> None:
    """Start runs of the job a as group 5, with this result."""
    server.on("POST", "/v1/jobs/a/run", {**make_job("a"), "run": {"group": 5}})
    server.on("GET", "/v1/jobs/a/runs/5", result)


def test_run_without_waiting(dkron: Dkron, server: FakeServer) -> None:
    run_server(server)
    result = dkron("job", "run", "a", "--env", "A=1", "--env", "B=x=y")

    assert result.code == 0
    assert mentions(result.out, "Job a…now…group 5")
    assert [request.body for request in server.seen("POST")] == [{"env": {"A": "1", "B": "x=y"}}]


def test_trigger_at_a_time(dkron: Dkron, server: FakeServer) -> None:
    run_server(server)
    told = ("--type", "deploy", "--description", "of 1.2", "--env", "V=1.2")
    result = dkron("job", "trigger", "a", "--at", "2026-11-27T03:00:00Z", *told)

    assert result.code == 0
    assert mentions(result.out, "Job a…2026-11-27 04:00:00…group 5")
    assert [request.body for request in server.seen("POST")] == [
        {"at": "2026-11-27T03:00:00Z", "type": "deploy", "description": "of 1.2", "env": {"V": "1.2"}}
    ]


def test_a_trigger_is_cancelled(dkron: Dkron, server: FakeServer) -> None:
    server.on("DELETE", "/v1/jobs/a/triggers/5", make_trigger("a", 5))
    result = dkron("job", "trigger", "a", "--at", "2h")
    assert result.code == 2
    assert mentions(result.err, "'2h'…past…+2h")
    result = dkron("trigger", "cancel", "a", "5")
    assert (result.code, result.out) == (0, "Cancelled group 5 of job a.\n")
    assert dkron("trigger", "cancel", "a", "6").code == 3


def make_link(**fields: Any) -> dict[str, Any]:
    return {
        "job_name": "a",
        "id": "f00",
        "created_at": "2026-11-21T11:00:00Z",
        "created_by": "ann",
        "expires_at": "2026-11-22T12:00:00Z",
        "once": True,
        "uses": 0,
        "used_at": None,
        "fault": None,
        "type": "",
        "description": "of 1.2",
        "env": {},
        **fields,
    }


def test_a_new_link_is_shown_completely(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/links", make_link(path="/v1/links/a/f00.sig"))
    result = dkron("link", "create", "a", "--once", "--valid-for", "24h", "--param", "N=3", "--description", "of 1.2")

    assert (result.code, result.out) == (0, f"{server.url}/v1/links/a/f00.sig\n")
    assert [request.body for request in server.requests] == [
        {"valid_for": "24h", "once": True, "parameters": {"N": "3"}, "description": "of 1.2"}
    ]
    made = json.loads(dkron("link", "create", "a", "--format", "json").out)
    assert made["url"] == f"{server.url}/v1/links/a/f00.sig"


def test_links_are_listed_and_revoked(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/links", [make_link(), make_link(id="f01", fault="the link has expired")])
    server.on("GET", "/v1/jobs/a/links", [])
    server.on("DELETE", "/v1/jobs/a/links/f00", make_link())
    listed = dkron("link", "list", "--format", "pretty").out

    assert "in 24h" in listed or "in 1d" in listed
    assert "the link has expired" in listed
    assert dkron("link", "list", "--job", "a", "--format", "pretty").out == "No links.\n"
    assert dkron("link", "revoke", "a", "f00").out == "Revoked link f00 of job a.\n"
    assert dkron("link", "revoke", "a", "f02").code == 3


@pytest.mark.parametrize(("state", "code"), [("success", 0), ("failed", 5)])
def test_run_and_wait(dkron: Dkron, server: FakeServer, state: str, code: int) -> None:
    run_server(server, make_run("a", 5, make_execution("a", 5, state=state)))
    result = dkron("job", "run", "a", "--wait", "--format", "json")

    assert result.code == code
    assert [execution["state"] for execution in json.loads(result.out)] == [state]


def test_waiting_ends_if_the_server_stays_down(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transport, "PATIENCE", 0.0)
    run_server(server, problem(503, "there is no leader"))
    assert dkron("job", "run", "a", "--wait").code == 4


# output

OUTPUT = "/v1/jobs/a/executions/5-1-n1/output"


def test_output_is_byte_for_byte(server: FakeServer) -> None:
    server.on("GET", OUTPUT, Answer(b"\xff\x00\x1b[1m\r\n", headers={"X-Output-Start": "100"}))
    environ = {**os.environ, "DKRON_API_URL": server.url}
    command = [sys.executable, "-P", "-m", "dkronpy", "execution", "output", "a", "5-1-n1"]
    ended = subprocess.run(command, env=environ, capture_output=True, check=True)

    assert ended.stdout == b"\xff\x00\x1b[1m\r\n"
    assert re.fullmatch(rb"dkron: bytes 0 to 100 .*\n", ended.stderr)


@pytest.mark.parametrize("words", [("5-1-n1",), ("a", "5-1-n1"), ("a", "--format", "json", "5-1-n1")])
def test_an_execution_is_found_with_or_without_its_job(
    dkron: Dkron, server: FakeServer, words: tuple[str, ...]
) -> None:
    execution = make_execution("a", 5)
    server.on("GET", "/v1/executions/5-1-n1", execution)
    server.on("GET", "/v1/jobs/a/executions/5-1-n1", execution)
    server.on("GET", OUTPUT, Answer(b"text\n"))
    server.on("POST", "/v1/jobs/a/executions/5-1-n1/kill", execution)

    assert "5-1-n1" in dkron("run", "show", *words).out
    assert dkron("execution", "output", *words).out == "text\n"
    assert dkron("execution", "kill", *words).code == 0
    assert server.requests[-1].path == "/v1/jobs/a/executions/5-1-n1/kill"


def test_following_resumes_where_it_stopped(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "_RETRY_SECONDS", 0.0)
    parts = iter(
        [
            Answer(sse(("output", '{"offset": 0, "data": "ä"}', "2"))),
            problem(503, "the node is stopping"),
            Answer(sse(("output", '{"offset": 9, "data": "b\\n"}', "11"), ("end", "null", "11"))),
        ]
    )
    server.on("GET", OUTPUT, lambda _: next(parts))
    result = dkron("execution", "output", "a", "5-1-n1", "--follow")

    assert (result.code, result.out) == (0, Mentions("ä\ndkron: 7 bytes are missing … \nb\n"))
    assert [request.query["offset"] for request in server.requests] == ["0", "2", "2"]


def test_tail_follows_the_newest_run(dkron: Dkron, server: FakeServer) -> None:
    server.on(
        "GET",
        "/v1/jobs/a/executions",
        [make_execution("a", 9, attempt=0, node_name="", state="skipped"), make_execution("a", 5)],
    )
    server.on("GET", OUTPUT, Answer(sse(("output", '{"offset": 0, "data": "x\\n"}', "2"), ("end", "null", "2"))))
    result = dkron("execution", "tail", "a")

    assert (result.code, result.out) == (0, "x\n")
    assert result.err == "dkron: a 5-1-n1 on n1\n"


def test_tail_of_a_job_without_runs_is_3(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs/a/executions", [])
    assert dkron("execution", "tail", "a").code == 3


def test_tail_of_all_running_executions(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logs, "_OUTPUT_POLL_SECONDS", 0.0)
    written = {"a": b"one\ntw", "b": b"x"}
    a, b = (make_execution(job, group, state="running") for job, group in (("a", 5), ("b", 6)))
    looks = iter([[a], [a, b], [], None])

    def busy(_: Request) -> Any:
        found = next(looks)
        if found is None:
            raise KeyboardInterrupt
        if len(found) == 2:
            written["a"] += b"o\nrest"
        return found

    def output(request: Request) -> Answer:
        offset = int(request.query["offset"])
        return Answer(written[request.path.split("/")[3]][offset:], headers={"X-Output-Start": str(offset)})

    server.on("GET", OUTPUT, output)
    server.on("GET", "/v1/jobs/b/executions/6-1-n1/output", output)
    server.on("GET", "/v1/busy", busy)
    monkeypatch.setattr("dkronpy.client.Client.busy", lambda _: busy(None))
    result = dkron("execution", "tail")

    assert result.code == 130
    assert result.out == "a n1 | one\na n1 | two\na n1 | rest\nb n1 | x\n"


def test_kill(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/executions/5-1-n1/kill", make_execution("a", 5, state="running"))
    assert dkron("execution", "kill", "a", "5-1-n1").out == "Killing 5-1-n1.\n"


# cluster


def member(name: str, **tags: str) -> dict[str, Any]:
    return {
        "id": name,
        "Name": name,
        "Addr": "127.0.0.1",
        "Port": 8946,
        "Status": 1,
        "statusText": "alive",
        "Tags": {"dkron_server": "true", **tags},
    }


def nothing_is_held(server: FakeServer) -> None:
    server.on("GET", "/v1/pause", {"paused": False})
    server.on("GET", "/v1/silences", [])
    server.on("GET", "/v1/jobs", [])


def test_exit_codes_of_status(dkron: Dkron, server: FakeServer) -> None:
    nothing_is_held(server)
    for health, code in (
        (Answer({"status": "healthy", "leader_name": "n1"}), 0),
        (Answer({"status": "unhealthy", "leader_name": "n1", "issues": ["the disk is full"]}, 503), 1),
        (Answer({"status": "unhealthy", "leader_name": None, "issues": ["no server leads"]}, 503), 4),
    ):
        server.on("GET", "/health", health)
        assert dkron("status").code == code


def test_status_shows_the_alarms(dkron: Dkron, server: FakeServer) -> None:
    nothing_is_held(server)
    server.on("GET", "/health", {"status": "healthy", "leader_name": "n1", "alarms": ["disk/n1"]})
    server.on("GET", "/v1/overview", {"alarms": [{"name": "disk/n1", "text": "The disk of n1 is nearly full."}]})
    result = dkron("status")
    assert (result.code, "The disk of n1 is nearly full." in result.out) == (0, True)


def test_status_names_the_drained_nodes(dkron: Dkron, server: FakeServer) -> None:
    nothing_is_held(server)
    server.on("GET", "/health", {"status": "healthy", "leader_name": "n1"})
    drained = {"Name": "n1", "statusText": "alive", "drained": {"by": "ops"}}
    server.on("GET", "/v1/members", [drained, {"Name": "n2"}, drained | {"Name": "n3", "statusText": "left"}])
    result = dkron("status", "--format=pretty")
    assert (result.code, result.out.splitlines()[-1].split()) == (0, ["Drained", "n1"])


def test_status_can_wait_for_a_server_that_starts(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = iter([Unreachable("refused"), (False, {"issues": ["no store yet"]}), (True, {"leader_name": "n1"})])

    def health(_client: Client) -> tuple[bool, dict[str, Any]]:
        answer = next(answers)
        if isinstance(answer, Unreachable):
            raise answer
        return answer

    nothing_is_held(server)
    monkeypatch.setattr(Client, "health", health)
    assert dkron("status").code == 4
    result = dkron("status", "--wait", "--format", "json")
    assert (result.code, json.loads(result.out)["leader"]) == (0, "n1")


def test_status_waits_for_the_first_leader(dkron: Dkron, server: FakeServer) -> None:
    leaders = iter([None, None, "n1"])
    nothing_is_held(server)
    server.on("GET", "/health", lambda _: {"status": "healthy", "leader_name": next(leaders)})
    assert dkron("status").code == 0


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0", "[::]"])
def test_leave_of_another_member(dkron: Dkron, server: FakeServer, host: str) -> None:
    port = server.url.rpartition(":")[2]
    server.on("GET", "/v1/members", [member("n1"), member("n2", http_addr=f"{host}:{port}")])
    server.on("GET", "/v1", {"agent": {"name": "n2"}})
    server.on("POST", "/v1/leave", [])

    assert dkron("leave", "--node", "n2").code == 0
    assert len(server.seen("POST")) == 1


def test_leave_only_stops_the_named_node(dkron: Dkron, server: FakeServer) -> None:
    members = [
        member("n2", http_addr=server.url.removeprefix("http://")),
        member("n3"),
    ]
    server.on("GET", "/v1/members", members)
    server.on("GET", "/v1", {"agent": {"name": "n1"}})
    server.on("POST", "/v1/leave", [])

    wrong, unknown, without = (dkron("leave", "--node", name) for name in ("n2", "n9", "n3"))
    assert (wrong.code, unknown.code, without.code) == (1, 3, 1)
    assert mentions(wrong.err, "belongs to n1…--api")
    assert "the members are: n2, n3" in unknown.err
    assert server.seen("POST") == []


def test_leave_pause_and_unpause(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1", {"agent": {"name": "n1"}})
    server.on("POST", "/v1/leave", [])
    nothing_is_held(server)
    server.on("POST", "/v1/pause", {"paused": True})
    server.on("POST", "/v1/unpause", {"paused": False})

    assert dkron("leave").code == 0
    assert dkron("pause", "new disks").code == 0
    assert dkron("unpause").code == 0
    assert [request.body for request in server.seen("POST")] == [None, {"reason": "new disks"}, None]


def test_pause_and_unpause_say_what_it_costs(dkron: Dkron, server: FakeServer) -> None:
    lost = {"job": "payout", "due": "2026-11-21T11:00:00Z", "urgent": True, "last": True}
    others = [lost | {"job": f"job{number}", "urgent": False, "last": False} for number in range(30)]
    nothing_is_held(server)
    server.on("POST", "/v1/pause", {"paused": True, "urgent_jobs": 2})
    server.on("POST", "/v1/unpause", {"paused": False, "skipped_jobs": 31, "skipped": [lost, *others]})

    assert "2 urgent jobs" in dkron("pause").out
    lines = dkron("unpause").out.splitlines()
    assert lines[2].startswith("  payout: due ")
    assert lines[2].endswith(", urgent, never runs again")
    assert lines[-2].startswith("  and 11 more")


def test_status_without_an_overview_still_names_the_alarms(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/health", {"status": "healthy", "leader_name": "n1", "alarms": ["history"]})
    nothing_is_held(server)
    server.on("GET", "/v1/overview", problem(503, "the history is away"))
    result = dkron("status", "--format", "json")
    assert (result.code, json.loads(result.out)["alarms"]) == (0, ["history"])


def backfill(**fields: Any) -> dict[str, Any]:
    """Return a backfill as the API shows it."""
    times = {"from": "2026-11-01T00:00:00Z", "to": "2026-11-02T00:00:00Z", "asked_at": "2026-11-21T11:00:00Z"}
    never = {"ended_at": None, "cancelled_at": None, "cancelled_by": ""}
    about = {"job_name": "a", "policy": "missing", "parallel": 2, "asked_by": "ann", "state": "running"}
    return {**about, **times, **never, "total": 30, "started": 4, "in_flight": 2, **fields}


def test_backfill(dkron: Dkron, server: FakeServer) -> None:
    fires = [f"2026-11-01T{hour:02}:00:00Z" for hour in range(24)]
    chosen = {"fires": fires, "left_out": {"in_flight": 1, "succeeded": 3}, "backfill": None}
    server.on("POST", "/v1/jobs/a/backfill", chosen)
    given = ("job", "backfill", "a", "--from", "2026-11-01T00:00:00Z")
    told = dkron(*given, "--dry-run", "--format=pretty")
    assert server.requests[-1].body == {
        "from": "2026-11-01T00:00:00Z",
        "policy": "missing",
        "parallel": 1,
        "dry_run": True,
    }
    lines = told.out.splitlines()
    assert lines[0] == "24 fires of a would run:"
    assert "and 4 more" in lines[21]
    assert lines[22:] == ["1 left out: in flight", "3 left out: succeeded"]
    assert dkron(*given, "--dry-run", "--format=tabular").out.splitlines() == ["fire", *fires]
    assert json.loads(dkron(*given, "--format=json").out) == chosen
    more = ("--to", "2026-11-02T00:00:00Z", "--policy", "all", "--parallel", "4")
    assert mentions(dkron(*given, *more, "--format=pretty").out, "24 fires…will run…from 20")
    assert server.requests[-1].body["to"] == "2026-11-02T00:00:00Z"
    server.on("POST", "/v1/jobs/a/backfill", {"fires": [], "left_out": {}, "backfill": None})
    assert dkron(*given, "--format=pretty").out == "No fires of a to run.\n"
    assert dkron("job", "backfill", "a").code == 2


def test_backfills_are_listed_and_cancelled(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/backfills", [backfill()])
    server.on("DELETE", "/v1/jobs/a/backfill", backfill(state="cancelling"))
    assert "4 of 30" in dkron("backfill", "list", "--format=pretty").out
    cancelled = dkron("backfill", "cancel", "a", "--format=pretty")
    assert mentions(cancelled.out, "26 fires…2 runs")
    assert dkron("backfill", "cancel", "b").code == 3


def test_settings(dkron: Dkron, server: FakeServer) -> None:
    held = {"env": {"A": "1", "B": "2"}, "updated_at": None, "updated_by": ""}
    server.on("GET", "/v1/settings", held)
    server.on("PUT", "/v1/settings", held)
    assert dkron("settings", "show").out == "name\tvalue\nA\t1\nB\t2\n"
    assert json.loads(dkron("settings", "show", "--format", "json").out) == held
    server.on("GET", "/v1/deleted-jobs", [])
    assert dkron("settings", "set", "--env", "C=x=y", "--env", "A=3", "--unset", "B").code == 0
    assert server.seen("PUT")[-1].body == {"env": {"A": "3", "C": "x=y"}}
    assert dkron("settings", "set", "--env", "C").code == 2


def test_drains(dkron: Dkron, server: FakeServer) -> None:
    drained = {**member("n2"), "drained": {"since": "2026-11-21T11:00:00Z", "by": "ops"}}
    server.on("GET", "/v1/members", [member("n1"), drained])
    server.on("POST", "/v1/nodes/n2/drain", drained)
    server.on("POST", "/v1/nodes/n2/undrain", member("n2"))
    listed = dkron("node", "list", "--format=pretty")
    assert listed.code == 0
    first, second = listed.out.splitlines()[1:3]
    assert "ops" not in first
    assert "ops" in second
    assert dkron("node", "drain", "n2").code == 0
    assert dkron("node", "undrain", "n2").code == 0
    assert dkron("node", "drain", "n9").code == 3


def test_drain_and_leave_say_what_they_stop(dkron: Dkron, server: FakeServer) -> None:
    jobs = [{"name": "a", "next": "2026-11-21T12:05:00Z", "wait": 0}, {"name": "b", "next": None, "wait": 60}]
    impact = {"no_node": jobs, "no_node_total": 42, "fewer_nodes": jobs[:1], "fewer_nodes_total": 1}
    server.on("GET", "/v1/nodes/n2/impact", impact)
    server.on("GET", "/v1", {"agent": {"name": "n2"}})
    for path in ("/v1/nodes/n2/drain", "/v1/leave"):
        server.on("POST", path, member("n2"))
    said = dkron("node", "drain", "n2", "--dry-run").out
    facts = ["n2…42 jobs…no node", "a:…in 5m…missed", "b: not scheduled…1m", "40 more", "n2…1 job…fewer", "a:…in 5m"]
    for line, expected in zip(said.splitlines(), facts, strict=True):
        assert mentions(line, expected)
    assert "missed" not in said.splitlines()[-1]
    assert json.loads(dkron("node", "drain", "n2", "--dry-run", "--format=json").out) == impact
    assert server.seen("POST") == []
    server.on("GET", "/v1/members", [])
    assert dkron("node", "drain", "n2").err == said
    server.on("GET", "/v1/untagged", {"nodes": ["n1", "n2"], "jobs": [{"name": "b", "stays_on": "n2"}]})
    said = dkron("leave").err
    assert "41 jobs have no node:\n  a: due in 5m\n  and 40 more" in said
    assert "move from n2 to the other nodes: b\n" in said
    server.on("GET", "/v1/nodes/n2/impact", problem(500, "it broke"))
    drained = dkron("node", "drain", "n2")
    assert drained.code == 0
    assert mentions(drained.err, "n2: it broke")


def test_a_run_that_may_have_started_names_its_key(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/jobs/a/run", problem(503, "the store did not answer"))
    failed = dkron("job", "run", "a")
    [(option, key)] = re.findall(r"(--idempotency-key) (\S+)$", failed.err, re.MULTILINE)
    assert (failed.code, dkron("job", "run", "a", option, key).code) == (4, 4)
    assert [request.headers["Idempotency-Key"] for request in server.seen("POST")] == [key, key]
    assert dkron("job", "run", "a", option, "ä").code == 2


def test_list_peers(dkron: Dkron, server: FakeServer) -> None:
    peers = [
        {"node": "n1", "address": "10.0.0.1:6868", "state": "leader"},
        {"node": "n2", "address": "10.0.0.2:6868", "state": "unreachable"},
    ]
    server.on("GET", "/v1/raft/peers", peers)
    lines = dkron("raft", "list-peers", "--format=tabular").out.splitlines()
    assert [line.split("\t") for line in lines[1:]] == [list(peer.values()) for peer in peers]


# keyring


def key_report(**fields: Any) -> dict[str, Any]:
    return {"complete": True, "members": 2, "answered": 2, "errors": {}, "keys": {}, "primary": {}, **fields}


def test_keyring(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    server.on("GET", "/v1/keyring", key_report(keys={"a2V5": 2, "bmV3": 1}, primary={"a2V5": 2}))
    for operation in ("install", "use", "remove"):
        server.on("POST", f"/v1/keyring/{operation}", key_report())

    listed = dkron("keyring", "list", "--format=tabular")
    assert listed.code == 0
    assert [line.split("\t") for line in listed.out.splitlines()[1:]] == [
        ["a2V5", "2", "2", "2"],
        ["bmV3", "1", "0", "2"],
    ]
    assert dkron("keyring", "install", "bmV3").code == 0
    assert dkron("keyring", "use", "bmV3").code == 0
    monkeypatch.setattr("sys.stdin", io.StringIO("a2V5\n"))
    assert dkron("keyring", "remove", "-").code == 0
    seen = [(request.path, request.body["key"]) for request in server.seen("POST")]
    assert seen == [("/v1/keyring/install", "bmV3"), ("/v1/keyring/use", "bmV3"), ("/v1/keyring/remove", "a2V5")]


@pytest.mark.parametrize("complete", [True, False])
@pytest.mark.parametrize("operation", ["list", "install", "use", "remove"])
def test_keyring_names_the_nodes_that_it_did_not_reach(
    dkron: Dkron, server: FakeServer, operation: str, complete: bool
) -> None:
    report = key_report(complete=complete, unreached=["n3", "n4"])
    server.on("GET", "/v1/keyring", report)
    server.on("POST", f"/v1/keyring/{operation}", report)
    result = dkron("keyring", operation, *([] if operation == "list" else ["bmV3"]))
    assert result.code == (0 if complete else 1)
    assert "Not reached: n3, n4." in result.err
    assert mentions(result.err, "locked out…--encrypt")


def test_keyring_says_where_a_removed_key_still_works(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/keyring", key_report())
    server.on("POST", "/v1/keyring/remove", key_report(still_accepting=["n2"]))
    result = dkron("keyring", "remove", "a2V5")
    assert result.code == 0
    assert mentions(result.err, "etcd of n2…restarted")


def test_a_key_missing_on_some_nodes_is_1(dkron: Dkron, server: FakeServer) -> None:
    report = key_report(complete=False, answered=1, errors={"n2": "the key is not in the keyring"})
    server.on("POST", "/v1/keyring/use", report)
    server.on("GET", "/v1/keyring", report)
    result = dkron("keyring", "use", "bmV3")
    assert result.code == 1
    assert "1 of 2 nodes answered" in result.err
    assert "n2: the key is not in the keyring" in result.err
    assert dkron("keyring", "list").code == 1


# agent


def test_the_agent_gets_its_arguments_unparsed(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    import dkronpy.agent.main

    seen: list[Any] = []

    def run(loaded: Any, *, reload: Callable[[], Any], had_sighup: Callable[[], bool]) -> int:
        before = had_sighup()
        os.kill(os.getpid(), signal.SIGHUP)
        for number in (signal.SIGUSR1, signal.SIGQUIT):  # would kill this process
            os.kill(os.getpid(), number)
        seen.append((loaded, reload(), before, had_sighup()))
        return 7

    monkeypatch.setattr(dkronpy.agent.main, "run", run)
    ours = {number: signal.getsignal(number) for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGQUIT)}
    result = dkron(
        "agent",
        "--server",
        "--tag",
        "a=b",
        "--node-name=n7",
        "-log-level",
        "debug",
        "--http-addr",
        ":0",
        "--allow-unauthenticated",
    )

    for number, handler in ours.items():
        signal.signal(number, handler)
    assert result.code == 7
    loaded, again, *had_sighup = seen[0]
    assert had_sighup == [False, True]
    assert (loaded.settings.node_name, loaded.settings.server, loaded.settings.tags) == ("n7", True, {"a": "b"})
    assert again == loaded


def test_an_invalid_configuration_is_2_with_every_problem(dkron: Dkron) -> None:
    result = dkron("agent", "--bind-addr", "nonsense:x", "--log-level", "loud")
    assert result.code == 2
    assert "bind-addr" in result.err
    assert "log-level" in result.err


def test_errors_of_the_agent_are_not_output_errors(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    import dkronpy.agent.main

    def fail(*_: Any, **__: Any) -> int:
        raise PermissionError(13, "Permission denied", "/data")

    monkeypatch.setattr(dkronpy.agent.main, "run", fail)
    with pytest.raises(PermissionError):
        dkron("agent", "--server")


def test_apply_says_which_runs_of_a_disabled_job_continue(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    changes = [{"field": "disabled", "old": False, "new": True}]
    server.on("POST", "/v1/apply", [{"kind": "job", "name": "a", "action": "changed", "changes": changes}])
    server.on("GET", "/v1/jobs/a/executions", [make_execution("a", 5, state="running")])
    (file := tmp_path / "a.yml").write_text("name: a\ndisabled: true\n")
    assert "dkron execution kill a 5-1-n1" in dkron("apply", str(file)).err


def test_help_shows_a_page_of_the_manual(dkron: Dkron) -> None:
    assert dkron("help", "docs/guides/tls.md#tls-between-nodes").out.startswith("# Set up TLS")
    result = dkron("help", "docs/../README.md")
    assert (result.code, "dkron help docs/README.md" in result.err) == (2, True)
