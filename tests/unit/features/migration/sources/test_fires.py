"""The next fires of jobs that a server doesn't have yet."""

from typing import Any

from dkronpy.client import Client
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.migration.importer.preview import FirePreviewer
from tests.support.outside.fake_api import FakeServer, Request, serving
from tests.support.valid_job import valid_job

NOW = parse_rfc3339("2026-11-26T16:35:12Z")


def fires(server: FakeServer, **fields: Any) -> list[str]:
    job = valid_job({"name": "a", "executor": "shell", "executor_config": {"command": "a"}, **fields})
    with Client(server.url) as client:
        return [fire["local"] for fire in FirePreviewer(client, NOW).next_fires(job.to_document())]


def calendar(name: str, **fields: Any) -> dict[str, Any]:
    return {"name": name, "all_jobs": False, "days": [], "holiday_days": [], **fields}


def test_the_servers_zone_and_calendars_count() -> None:
    with serving() as server:
        server.on("GET", "/v1", {"agent": {"timezone": "Asia/Tokyo"}})
        holidays = calendar("holidays", all_jobs=True, holidays=["DE"], holiday_days=["2026-11-28"])
        server.on("GET", "/v1/calendars", [holidays, calendar("mine", days=["2026-11-29"])])
        found = ["2026-11-27T09:00:00+09:00", "2026-11-29T09:00:00+09:00", "2026-11-30T09:00:00+09:00"]
        assert fires(server, schedule="0 9 * * *", disabled=True) == found
        assert fires(server, schedule="0 9 * * *", calendars=["mine"])[1:2] == found[2:]
        assert fires(server, schedule="0 9 * * *", timezone="UTC")[:1] == ["2026-11-27T09:00:00+00:00"]


def test_a_server_with_a_newer_kind_of_calendar_is_asked() -> None:
    def preview(request: Request) -> Any:
        assert (request.body["name"], request.body["schedule"]) == ("a", "H 9 * * *")
        return {"fires": [{"time": "2026-11-27T00:00:00Z", "local": "there", "dst": None}]}

    with serving() as server:
        server.on("GET", "/v1", {"agent": {"timezone": "UTC"}})
        server.on("POST", "/v1/schedule/preview", preview)
        server.on("GET", "/v1/calendars", [calendar("moon", days=[{"phase": "full"}])])
        assert fires(server, schedule="H 9 * * *", timezone="UTC") == ["there"]
