"""`dkron compare`."""

import gzip
import json
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import msgspec
import pytest

from dkronpy.features.migration.api.schemas import describe_details
from dkronpy.features.migration.commands import compare_logs
from dkronpy.features.migration.model.migration import MigratingJob, Observation, OldRun
from tests.support.migration.comparing import DAY, MINUTE, START, TwoSides, two_sides
from tests.support.outside.fake_api import Answer, FakeServer
from tests.unit.cli.conftest import Dkron, mentions


def details(sides: TwoSides) -> dict[str, Any]:
    return msgspec.to_builtins(describe_details(sides.job, sides.move, sides.assess(), sides.record, output=True))


@pytest.fixture(autouse=True)
def comparisons(server: FakeServer) -> None:
    listed: list[dict[str, Any]] = []
    for name, zone in (("backup", "Europe/Berlin"), ("report", "Europe/Berlin"), ("cleanup", "UTC")):
        sides = two_sides("0 3 * * *", name=name)
        sides.see(sides.old_times("0 3 * * *", 2 * DAY, zone), 2 * DAY, timezone=zone)
        listed.append(details(sides))
        server.on("GET", f"/v1/jobs/{name}/comparison", listed[-1])
    server.on("GET", "/v1/comparisons", listed)
    server.on("POST", "/v1/comparisons/refresh", {"lacking": ""})
    server.on("POST", "/v1/comparisons", Answer(status=204))


def test_the_table_names_each_cause_once(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "100")
    result = dkron("compare", "--format", "pretty")
    assert result.code == 1
    assert result.out.splitlines() == [
        "JOB      STATUS   RUNS   AGREED  BOTH  SHIFTED  WHY",
        "backup   differs  there                      2  earlier by 1h: time zone",
        "report   differs  there                      2  earlier by 1h: time zone",
        "cleanup  green    there      2d     2",
        "",
        "backup, report",
        "  Earlier there by 1h: the time zones differ; set the job's timezone to Europe/Berlin.",
        "",
        "differs: 2, green: 1",
    ]
    header, first, *_ = (line.split("\t") for line in dkron("compare").out.splitlines())
    assert {"job": "backup", "earlier": "2", "cause": "time_zone"}.items() <= dict(
        zip(header, first, strict=True)
    ).items()


def test_named_jobs_show_their_differences(dkron: Dkron) -> None:
    result = dkron("compare", "backup", "--format", "pretty")
    assert (result.code, "2026-11-03 04:00:00  a  Earlier there by 1h" in result.out) == (1, True)
    result = dkron("compare", "cleanup", "--format", "json")
    assert (result.code, json.loads(result.out)[0]["machines"][0]["node"]) == (0, "a")


def test_green_prints_only_names(dkron: Dkron, server: FakeServer) -> None:
    assert dkron("compare", "--green", "--agreed-for", "1d").out == "cleanup\n"
    assert server.seen("GET")[-1].query == {"agreed_for": "1d"}
    assert dkron("compare", "--green", "backup").out == ""
    server.on("GET", "/v1/comparisons", [])
    assert dkron("compare").code == 1


def test_it_says_if_the_look_has_failed(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/comparisons/refresh", {"lacking": "the lead is changing"})
    result = dkron("compare", "--green")
    assert result.out == "cleanup\n"
    assert mentions(result.err, "current…the lead is changing")


def test_forget_checks_all_names_first(dkron: Dkron, server: FakeServer) -> None:
    server.on("DELETE", "/v1/jobs/backup/counterpart", Answer(status=204))
    assert (dkron("compare", "--forget", "backup", "nobody").code, server.seen("DELETE")) == (3, [])
    assert mentions(dkron("compare", "--forget", "backup").out, "backup…no longer…shadow")


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (["--forget"], "takes the names of jobs"),
        (["--node", "a"], "only work with --log"),
        (["--agreed-for", "soon"], "--agreed-for: "),
        (["--log", "x", "--timezone", "Mars"], "--timezone: "),
    ],
)
def test_mistakes(dkron: Dkron, argv: list[str], message: str) -> None:
    result = dkron("compare", *argv)
    assert (result.code, message in result.err) == (2, True)


# ---- Copies of the records.


class HostsDriver:
    """Reads the names of machines, on which every job has run each minute."""

    def read_log(self, data: bytes, subjects: Sequence[MigratingJob], _timezone: str) -> list[Observation]:
        if not data:
            raise ValueError("it should be a log")
        runs = tuple(OldRun(START + number * MINUTE) for number in range(1, 21))
        hosts = data.decode().split()
        return [Observation(each.job.name, START, START + DAY, runs, host) for each in subjects for host in hosts]


@pytest.fixture
def log(server: FakeServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(compare_logs, "load_driver", lambda _: HostsDriver())
    roles = {"backup": "db", "report": "web:1", "cleanup": "web"}
    server.on("GET", "/v1/jobs", [{"name": name, "tags": {"role": role}} for name, role in roles.items()])
    server.on("GET", "/v1/members", [{"Name": f"{role}1", "Tags": {"role": role}} for role in ("db", "web")])
    return tmp_path / "syslog"


def sent(server: FakeServer) -> list[dict[str, Any]]:
    return [seen for request in server.seen("POST") for seen in (request.body or {}).get("observations", ())]


def test_a_log_only_counts_for_the_jobs_of_its_machine(dkron: Dkron, server: FakeServer, log: Path) -> None:
    log.write_bytes(gzip.compress(b"old-name"))
    assert "read 40 runs of 2 jobs" in dkron("compare", "--log", str(log), "--node", "web1").err
    assert [(seen["job"], seen["node"]) for seen in sent(server)] == [("report", "web1"), ("cleanup", "web1")]


def test_a_long_log_is_sent_in_pieces(
    dkron: Dkron, server: FakeServer, log: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(compare_logs, "TARGET_REQUEST_BYTES", 300)
    log.write_text("db1")
    dkron("compare", "--log", str(log))
    pieces = sent(server)
    assert (len(pieces), sum(len(piece["runs"]) for piece in pieces)) == (4, 20)
    assert all(first["until"] == second["since"] for first, second in pairwise(pieces))


@pytest.mark.parametrize(
    ("data", "message"),
    [(b"", "cron: it should be a log"), (b"\x1f\x8b cut", "cannot read"), (b"a b", "of a, b")],
)
def test_logs_that_are_of_no_use(dkron: Dkron, server: FakeServer, log: Path, data: bytes, message: str) -> None:
    log.write_bytes(data)
    result = dkron("compare", "--log", str(log), "--node", "web1")
    assert (result.code, message in result.err, sent(server)) == (2, True, [])
