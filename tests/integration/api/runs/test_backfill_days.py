"""A backfill's days are those of the job's time zone and its present calendars."""

from types import SimpleNamespace

import pytest

from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.starting.local_dates import build_date_env
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.values.times import parse_rfc3339
from tests.integration.api.runs.test_backfills import FIRST, ask, ready


@pytest.mark.parametrize("fields", [{"timezone": "Asia/Tokyo"}, {"schedule": "TZ=Asia/Tokyo 30 2 * * *"}])
async def test_dates_include_their_whole_day(node, api, fields) -> None:
    await ready(node, api, **{"schedule": "30 2 * * *", **fields})
    told = await ask(api, **{"from": "2026-11-01", "to": "2026-11-02"})
    assert told["fires"] == ["2026-10-31T17:30:00Z", "2026-11-01T17:30:00Z"]
    today = await ask(api, **{"from": "2026-11-18", "to": "2026-11-18"})
    assert today["fires"] == ["2026-11-17T17:30:00Z"]
    await ask(api, 400, to="2026-11-19")


@pytest.mark.parametrize("calendar", [{"days": ["12-25", "12-26"]}, {"holidays": ["DE"]}])
async def test_a_new_calendar_excludes_days_of_long_ago(node, api, calendar) -> None:
    async with api.put("/v1/calendars/closed", json=calendar) as response:
        assert response.status == 201
    await ready(node, api, schedule="0 9 * * *", timezone="UTC", calendars=["closed"])
    told = await ask(api, **{"from": "2019-12-24", "to": "2019-12-26"})
    assert (told["fires"], told["left_out"]) == (["2019-12-24T09:00:00Z"], {"excluded": 2})


async def test_a_new_job_never_had_the_former_zone_of_the_cluster(node, api) -> None:
    node.now = FIRST
    await api.put("/v1/settings", json={"timezone": "Australia/Sydney"})
    await ready(node, api, schedule="30 2 * * *", timezone="")
    assert (await ask(api, **{"from": "2026-11-03", "to": "2026-11-03"}))["fires"] == ["2026-11-02T15:30:00Z"]
    run = Execution("job1", 1, fire=parse_rfc3339("2026-11-02T15:30:00Z"))
    jobs = SimpleNamespace(schedule=compile_schedule)
    assert build_date_env(jobs, node.mirror.jobs["job1"].value, run)["SCHEDULE_DATE"] == "2026-11-03"
