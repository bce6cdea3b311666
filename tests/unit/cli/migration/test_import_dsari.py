"""`dkron import dsari`."""

import json
from pathlib import Path

from tests.unit.cli.conftest import Dkron, FakeServer
from tests.unit.cli.jobs.test_config import CONFIG


def test_import(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    (tmp_path / "dsari.yaml").write_text(CONFIG)
    server.on("GET", "/v1/jobs", [])
    server.on("GET", "/v1", {"agent": {"timezone": "UTC"}})
    server.on("GET", "/v1/calendars", [])
    server.on("POST", "/v1/restore", [])
    server.on("GET", "/v1/groups", [])
    server.on("PUT", "/v1/groups/db", {})
    told = dkron("import", "dsari", str(tmp_path), "--dry-run", "--format", "json")
    assert {job["name"]: [change["kind"] for change in job["changes"]] for job in json.loads(told.out)} == {
        "nightly-report": ["name", "target", "zone"],
        "long": ["target"],
    }
    assert "jobs.long.tiemout: is an unknown key" in told.err
    assert {request.method for request in server.requests} == {"GET"}
    assert dkron("import", "dsari", str(tmp_path), "--tag", "role=batch:1").code == 0
    restored = next(request.body for request in server.requests if request.path == "/v1/restore")
    assert [(job["name"], job["tags"], job.get("hash_id")) for job in restored] == [
        ("nightly-report", {"role": "batch:1"}, "Nightly Report"),
        ("long", {"role": "batch:1"}, None),
    ]
    assert (server.requests[-1].path, server.requests[-1].body) == ("/v1/groups/db", {"max": 2, "description": ""})
    server.on("GET", "/v1/groups", [{"name": "db", "defined": True}])
    assert "'db' already exists" in dkron("import", "dsari", str(tmp_path)).err
    (tmp_path / "dsari.yaml").write_text("jobs: {a: {}}")
    told = dkron("import", "dsari", str(tmp_path))
    assert (told.code, "nothing was changed" in told.err) == (2, True)
