"""What commands say about shadows."""

import dataclasses
from pathlib import Path

import pytest

from dkronpy.features.migration.importer import imported_job
from dkronpy.features.migration.model.migration import Counterpart, OldScheduler
from tests.support.outside.fake_api import FakeServer, make_job, problem
from tests.unit.cli.conftest import Dkron, mentions

INDEX = {"agent": {"timezone": "UTC"}}


@pytest.fixture
def files(server: FakeServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("job.yml").write_text("{name: a, schedule: '@daily', shadow: true}")
    Path("crontab").write_text("0 3 * * * /bin/backup\n")
    for path in ("/v1/jobs", "/v1/calendars", "/v1/members"):
        server.on("GET", path, [])


@pytest.mark.usefixtures("files")
def test_an_import_names_nodes_that_are_not_there(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1", INDEX)
    result = dkron("import", "crontab", "crontab", "--shadow", "--old-node", "web1", "--dry-run", "--format", "pretty")
    assert "created   backup  (shadow)" in result.out
    assert "start an agent on web1" in result.err
    assert dkron("import", "crontab", "crontab", "--shadow", "--record").code == 2


@pytest.mark.usefixtures("files")
def test_an_import_sets_counterparts_and_names_the_next_step(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    counterpart = Counterpart(OldScheduler.CRON, "/bin/backup")
    monkeypatch.setattr(
        imported_job, "with_target_tags", lambda job, _tags: dataclasses.replace(job, counterpart=counterpart)
    )
    server.on("GET", "/v1", INDEX)
    server.on("POST", "/v1/restore", [])
    server.on("PUT", "/v1/jobs/backup/counterpart", {})
    result = dkron("import", "crontab", "crontab", "--shadow", "--old-node", "a", "--old-node", "b")
    assert (result.code, result.err.splitlines()[-1].rpartition(": ")[2]) == (0, "dkron compare")
    assert server.seen("POST")[0].body[0]["shadow"] is True
    assert server.seen("PUT")[0].body["nodes"] == ["a", "b"]

    server.on("PUT", "/v1/jobs/backup/counterpart", problem(400, "place: is too long"))
    result = dkron("import", "crontab", "crontab", "--shadow")
    assert result.code == 1
    assert mentions(result.err, "backup:…compared…place: is too long")
    assert "dkron compare" not in result.err


def test_a_switch_by_hand_warns_of_the_old_scheduler(dkron: Dkron, server: FakeServer) -> None:
    server.on("PATCH", "/v1/jobs/a", make_job("a", shadow=False))
    server.on("GET", "/v1/jobs", [make_job("a"), make_job("other")])
    result = dkron("job", "shadow", "a", "--off")
    assert mentions(result.out, "Job a…no shadow")
    assert mentions(result.err, "warning: a:…twice")


@pytest.mark.parametrize(
    ("fields", "state"),
    [({}, "shadow"), ({"running": 1}, "running"), ({"running": 1, "waiting": 1, "status": ""}, "waiting")],
)
def test_a_shadow_shows_runs_from_before(
    dkron: Dkron, server: FakeServer, fields: dict[str, object], state: str
) -> None:
    server.on("GET", "/v1/jobs", [make_job("a", shadow=True, **fields)])
    assert dkron("job", "list", "--format", "pretty").out.splitlines()[1].split()[1] == state
