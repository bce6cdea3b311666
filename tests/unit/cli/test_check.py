"""`dkron check` and `check_dkron`: output and exit codes for Nagios."""

from typing import Any

import pytest

from dkronpy.cli import check
from tests.support.outside.fake_api import FakeServer, make_execution, make_job, problem
from tests.unit.cli.conftest import Dkron, mentions

FULL = {"name": "disk/n1", "text": "Full."}
RUN = 1795262404000000000


def tell(server: FakeServer, job: dict[str, Any] | None = None, *runs: dict[str, Any]) -> None:
    server.on("GET", "/health", {"status": "healthy"})
    server.on("GET", "/v1/jobs/backup", make_job("backup", **(job or {})))
    server.on("GET", "/v1/jobs/backup/executions", list(runs))


@pytest.mark.parametrize(
    ("status", "state", "options", "code", "said"),
    [
        (
            "success",
            "success",
            (),
            0,
            "OK - backup: success 59m ago | age=3598s;;;0 duration=1.500s;;;0 exit_code=0",
        ),
        ("failed", "failed", (), 2, "CRITICAL - backup: failed 59m ago"),
        ("partially_failed", "success", (), 1, "WARNING - backup: success"),
        (
            "success",
            "success",
            ("-w", "59m"),
            1,
            "WARNING - backup: success 59m ago, too long ago | age=3598s;3540;;0",
        ),
        ("success", "success", ("-w", "60", "--critical", "600s"), 2, "CRITICAL - backup: success"),
        ("failed", "failed", ("-w", "1m"), 2, "CRITICAL - backup: failed"),
        ("success", "success", ("-w", "1h"), 0, "OK"),
        ("", "lost", (), 3, "UNKNOWN - backup: lost"),
    ],
)
def test_results(
    dkron: Dkron, server: FakeServer, status: str, state: str, options: tuple[str, ...], code: int, said: str
) -> None:
    tell(server, {"status": status}, make_execution("backup", RUN, state=state))
    result = dkron("check", "backup", *options)
    assert (result.code, result.err) == (code, "")
    assert result.out.startswith(said)
    assert result.out.count("\n") == 1


@pytest.mark.parametrize(("found", "code"), [("ok", 0), ("warning", 1), ("critical", 2), ("unknown", 3)])
def test_a_check_passes_on_its_own_result(dkron: Dkron, server: FakeServer, found: str, code: int) -> None:
    output = "DISK /: 91% \x1b[31m| /=91%;80;95\nmore\x07 of it | /home=5%\n"
    run = make_execution("backup", RUN, state="success" if found == "ok" else "failed", check=found, output=output)
    tell(server, {"status": "failed", "check": found}, run)
    result = dkron("check", "backup")
    assert result.code == code
    assert result.out == (
        f"{found.upper()} - backup: {run['state']} 59m ago: DISK /: 91% \\x1b[31m | "
        "age=3598s;;;0 duration=1.500s;;;0 exit_code=0 /=91%;80;95\nmore\\x07 of it | /home=5%\n"
    )


@pytest.mark.parametrize(("fields", "code"), [({"status": "failed"}, 2), ({"status": "failed", "check": "ok"}, 3)])
def test_a_run_missed_since_the_last_one(dkron: Dkron, server: FakeServer, fields: dict[str, str], code: int) -> None:
    missed = {"missed_count": 2, "last_missed": "2026-11-21T11:59:00Z"}
    tell(server, fields | missed, make_execution("backup", RUN))
    result = dkron("check", "backup")
    assert result.code == code
    assert mentions(result.out, "success 59m ago…missed")
    tell(server, {"status": "failed"} | missed)
    result = dkron("check", "backup")
    assert result.code == 2
    assert mentions(result.out, "CRITICAL - backup:…2 runs missed")


def test_a_success_with_other_values_does_not_explain_the_failure(dkron: Dkron, server: FakeServer) -> None:
    tell(server, {"status": "failed", "outage": {"problem": "failed"}}, make_execution("backup", RUN))
    assert dkron("check", "backup").out.startswith("CRITICAL - backup: success 59m ago, a run has failed |")


def test_unknown_results(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs/backup", problem(404, "there is no job 'backup' | no"))
    result = dkron("check", "backup")
    assert (result.code, result.out) == (3, "UNKNOWN - backup: there is no job 'backup' / no\n")
    tell(server)
    assert dkron("check", "backup").out == "UNKNOWN - backup: has not run\n"
    result = dkron("--api", "http://127.0.0.1:1", "check", "backup")
    assert (result.code, result.out.startswith("UNKNOWN - backup: cannot reach")) == (3, True)


def test_a_disabled_job_is_mentioned(dkron: Dkron, server: FakeServer) -> None:
    tell(server, {"status": "success", "disabled": True}, make_execution("backup", RUN))
    assert "job is disabled" in dkron("check", "backup").out


def test_alarms_of_the_cluster_are_mentioned(dkron: Dkron, server: FakeServer) -> None:
    """They do not change the result of a job."""
    tell(server, {"status": "success"}, make_execution("backup", RUN))
    server.on("GET", "/health", {"status": "healthy", "alarms": ["disk/n1", "node/n2"]})
    result = dkron("check", "backup")
    assert result.code == 0
    assert result.out.startswith("OK - backup: success 59m ago; alarms of the cluster: disk/n1, node/n2 | age=")


@pytest.mark.parametrize(
    ("fields", "code", "said"),
    [
        ({}, 0, "OK - cluster: n1 leads | alarms=0;;;0 jobs_in_outage=0;;;0\n"),
        ({"jobs": {"in_outage": 1}}, 1, "WARNING - cluster: n1 leads; 1 job does not work | "),
        ({"jobs": {"in_outage": 2}}, 1, "WARNING - cluster: n1 leads; 2 jobs do not work | "),
        (
            {"alarms": [FULL]},
            1,
            "WARNING - cluster: n1 leads; alarms: disk/n1 | alarms=1;;;0 jobs_in_outage=0;;;0\nFull.",
        ),
        (
            {"alarms": 3000 * [FULL]},
            1,
            f"WARNING - cluster: n1 leads; alarms: {19 * 'disk/n1, '}disk/n1 and 2980 more | alarms=3000;",
        ),
        ({"leader": None}, 2, "CRITICAL - cluster: no server leads | "),
        ({"issues": ["the store can't be read"]}, 2, "CRITICAL - cluster: n1 leads; the store can't be read | "),
    ],
)
def test_the_cluster(dkron: Dkron, server: FakeServer, fields: dict[str, Any], code: int, said: str) -> None:
    server.on("GET", "/v1/overview", {"leader": "n1", "issues": [], "alarms": [], "jobs": {}, **fields})
    result = dkron("check")
    assert (result.code, result.err) == (code, "")
    assert result.out.startswith(said)


def test_the_cluster_does_not_answer(dkron: Dkron) -> None:
    assert dkron("check").code == 3
    result = dkron("check", "--warning", "1h")
    assert result.code == 3
    assert mentions(result.out, "UNKNOWN - cluster:…--warning…JOB")


def test_check_dkron(dkron: Dkron, server: FakeServer, capsys: pytest.CaptureFixture[str]) -> None:
    tell(server, {"status": "failed"}, make_execution("backup", RUN, state="failed"))
    assert check.main(["backup", "--api", server.url]) == 2
    assert capsys.readouterr().out.startswith("CRITICAL - backup: failed")
    assert check.main(["backup", "--warning", "soon"]) == 3
    assert "soon" in capsys.readouterr().err
    assert check.main(["--help"]) == 0


@pytest.mark.parametrize(
    ("fields", "code", "remark"),
    [
        ({"blocked_by": ["load"]}, 2, ", blocked by load"),
        ({"blocked_by": ["load"], "status": "partially_failed"}, 2, ", blocked by load"),
        ({"blocked_by": ["load"], "check": "ok"}, 3, ", blocked by load"),
        ({"outage": {"problem": "missed"}}, 2, ", a fire did not run"),
        ({"outage": {"problem": "long"}}, 1, ", a run takes too long"),
        ({"outage": {"problem": "failed"}, "status": "partially_failed"}, 1, " |"),
    ],
)
def test_a_success_does_not_hide_later_trouble(
    dkron: Dkron, server: FakeServer, fields: dict[str, Any], code: int, remark: str
) -> None:
    tell(server, {"status": "success", **fields}, make_execution("backup", RUN))
    result = dkron("check", "backup")
    assert result.code == code
    assert f"success 59m ago{remark}" in result.out


def test_a_job_that_has_lost_its_only_fire(dkron: Dkron, server: FakeServer) -> None:
    tell(server, {"outage": {"problem": "missed"}})
    assert mentions(dkron("check", "backup").out, "CRITICAL - backup:…not run…fire")
