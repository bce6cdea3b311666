"""What people guess works, or gets the right hint."""

import re
from pathlib import Path

import pytest

from dkronpy.cli.commands import build_parser
from tests.support.outside.fake_api import FakeServer, make_job, problem
from tests.unit.cli.conftest import Dkron, mentions


def test_the_help_is_short_unless_all_commands_are_wanted(dkron: Dkron) -> None:
    def listed(*argv: str) -> set[str]:
        return {*re.findall(r"^  ([a-z-]+)", dkron(*argv).out.partition("\noptions:")[0], re.MULTILINE)} - {"-h"}

    commands = build_parser().subcommands
    assert len(listed("--help")) <= 12
    assert listed("help", "--all") == {command.name for command in commands.values()}
    assert listed("job") == {command.name for command in commands["job"].subcommands.values()}


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("login", "DKRON_API_TOKEN"),
        ("server", "dkron agent --server"),
        ("--token x job list", "DKRON_API_TOKEN"),
        ("cancel a", "mean `dkron job kill`?"),
        ("jobs", "`dkron job list`?"),
        ("-l", "dkron job list"),
        ("remove a", "mean `dkron job delete`?"),
        ("follow a", "mean `dkron job logs`?"),
        ("cordon n1", "mean `dkron node drain`?"),
        ("token rm a", "mean `dkron token revoke`?"),
        ("job stop a", "job disable…job kill"),
        ("job update a --priority 1", "--set FIELD=VALUE"),
        ("job create a --url http://shop/bill", "--executor http…--option url="),
        ("job run a --at 10:00", "dkron job trigger JOB --at"),
        ("execution list backup", "mean --job backup?"),
        ("job list -o json", "mean --format?"),
        ("job xylophone a", "see dkron job --help"),
        ("job delete a --recursive", "see dkron job delete --help"),
        ("restored", "see dkron help --all"),
    ],
)
def test_hints(dkron: Dkron, server: FakeServer, line: str, hint: str) -> None:
    result = dkron(*line.split())
    assert (result.code, server.requests) == (2, [])
    assert mentions(result.err.splitlines()[-1], hint)


@pytest.mark.parametrize(
    ("line", "path"),
    [
        ("run a", "/v1/jobs/a/run"),
        ("--format json run --env A=b run", "/v1/jobs/run/run"),
        ("run --format json list", "/v1/executions"),
    ],
)
def test_run_takes_a_job_or_a_subcommand(dkron: Dkron, server: FakeServer, line: str, path: str) -> None:
    dkron(*line.split())
    assert server.requests[-1].path == path


def test_job_kill_goes_on_after_an_execution_that_has_just_ended(dkron: Dkron, server: FakeServer) -> None:
    executions = [{"id": id, "trigger": "manual"} for id in ("2-1-n1", "1-1-n1")]
    server.on("GET", "/v1/jobs/a/executions", executions)
    server.on("POST", "/v1/jobs/a/executions/2-1-n1/kill", problem(409, "it has already ended"))
    server.on("POST", "/v1/jobs/a/executions/1-1-n1/kill", executions[1])
    result = dkron("job", "kill", "a")
    assert (result.code, result.out, "2-1-n1" in result.err) == (0, "Killing 1-1-n1.\n", True)
    server.on("GET", "/v1/jobs/a/executions", [])
    assert dkron("job", "kill", "a").code == 3


def test_job_kill_ends_the_calls_that_wait_for_a_host_before_the_one_in_flight(dkron: Dkron, server: FakeServer):
    starts = {"3-1-n1": "2026-11-21T11:00:00Z", "2-2-n1": "2026-11-21T11:00:00.5Z", "1-2-n1": None}
    executions = [{"id": id, "trigger": "manual", "started_at": at} for id, at in starts.items()]
    server.on("GET", "/v1/jobs/a/executions", executions)
    for execution in executions:
        server.on("POST", f"/v1/jobs/a/executions/{execution['id']}/kill", execution)
    assert re.findall(r"Killing (.*)\.", dkron("job", "kill", "a").out) == ["1-2-n1", "2-2-n1", "3-1-n1"]


def test_job_kill_ends_the_executions_of_a_deleted_job(dkron: Dkron, server: FakeServer) -> None:
    running = [
        {"id": f"{second}-1-n1", "job_name": job, "trigger": "manual", "started_at": f"2026-11-21T11:00:0{second}Z"}
        for second, job in enumerate("aba")
    ]
    server.on("GET", "/v1/busy", running)
    for execution in running:
        server.on("POST", f"/v1/jobs/a/executions/{execution['id']}/kill", execution)
    server.on("DELETE", "/v1/jobs/a", make_job("a", running=2))
    for path in ("/v1/jobs/a/executions", "/v1/jobs/c/executions", "/v1/executions"):
        server.on("GET", path, problem(404, "there is no job"))
    assert re.findall("execution kill a (.*)", dkron("job", "delete", "a").err) == ["2-1-n1", "0-1-n1"]
    assert dkron("job", "kill", "a").out == "Killing 2-1-n1.\nKilling 0-1-n1.\n"
    server.on("GET", "/v1/busy", 2 * running)
    assert dkron("job", "delete", "a").err.splitlines()[1:] == ["  dkron job kill a"]
    unknown = dkron("job", "kill", "c")
    assert (unknown.code, "there is no job" in unknown.err) == (3, True)


@pytest.mark.parametrize(
    "line",
    [
        *("run a --env", "job rerun a --param", "link create a --env", "settings set --env"),
        *("job create a --env", "job create a --option", "job create a --set"),
    ],
)
def test_a_file_that_is_not_read_is_refused(
    dkron: Dkron, server: FakeServer, line: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("here").touch()
    server.on("GET", "/v1/settings", {"env": {}})
    server.on("POST", "/v1/apply", [{"kind": "job", "name": "a", "action": "created"}])
    server.on("PUT", "/v1/jobs/a", make_job("a"))
    for pair in ("A=@here", "A=@./missing", "A=@missing.txt", "PW=@hunter2", "A=@/hunter2", "A=@-"):
        result = dkron(*line.split(), pair)
        assert result.code == 2
        assert mentions(result.err, f"{line.split()[-1]} …@"), pair
        assert "hunter2" not in result.err
    assert not server.seen("PUT")
    assert "@" not in dkron(*line.split(), "CHANNEL=@ops").err
