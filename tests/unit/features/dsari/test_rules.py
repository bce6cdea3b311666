"""RRULEs of a dsari directory fire when they do in dsari."""

import json
import zlib
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from dateutil.rrule import rrulestr
from msgspec.structs import replace

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule import upcoming_fires
from dkronpy.core.values.units import SECOND
from dkronpy.features.dsari.jobs import JobDirectoryContent, load_job_directory

NEW_YORK = "America/New_York"
WINTER, SUMMER = datetime(2027, 1, 5, tzinfo=UTC), datetime(2027, 5, 5, tzinfo=UTC)


def loaded(directory: Path, rule: str, timezone: str, *stored: Job) -> JobDirectoryContent:
    job = {"command": "true", "schedule": f"RRULE:FREQ={rule}", "schedule_timezone": timezone}
    (directory / "dsari.json").write_text(json.dumps({"jobs": {"nightly": job}}))
    return load_job_directory(directory, ANY_NAMES, source="here", now=0, stored=stored)


def fires(job: Job, after: datetime, count: int) -> list[datetime]:
    times = upcoming_fires(compile_schedule(job), int(after.timestamp()) * SECOND, count)
    return [datetime.fromtimestamp(time // SECOND, UTC) for time in times]


def test_the_time_that_dsari_daemon_names(tmp_path: Path) -> None:
    content = loaded(tmp_path, "DAILY", NEW_YORK)
    assert [f"{fires(content.jobs['nightly'], day, 1)[0]:%T}" for day in (WINTER, SUMMER)] == ["18:35:06"] * 2
    assert content.warnings == ()


@pytest.mark.parametrize("timezone", [NEW_YORK, "Asia/Kolkata", "Pacific/Auckland"])
@pytest.mark.parametrize(
    "rule",
    ["HOURLY", "HOURLY;INTERVAL=6", "DAILY;BYHOUR=9", "DAILY;BYMINUTE=15", "WEEKLY;BYDAY=MO,TH", "MONTHLY;BYDAY=-1FR"],
)
def test_rules_start_at_the_hashed_second_in_utc(tmp_path: Path, rule: str, timezone: str) -> None:
    content = loaded(tmp_path, rule, timezone)
    for day in (WINTER, SUMMER):
        start = day + timedelta(days=-1, seconds=zlib.crc32(b"nightly") % 86_400)
        expected = rrulestr(f"FREQ={rule}", dtstart=start.astimezone(ZoneInfo(timezone))).xafter(day, 2)
        assert fires(content.jobs["nightly"], day, 2) == [*expected]
    assert content.warnings == ()


DIFFERENCES = [
    ("WEEKLY", "UTC", "from the start of dsari-daemon"),
    ("HOURLY;INTERVAL=5", "UTC", "from the start of dsari-daemon"),
    ("DAILY;BYMINUTE=15", "Australia/Adelaide", "differ during summer time"),
]


@pytest.mark.parametrize(("rule", "timezone", "words"), DIFFERENCES)
def test_what_differs_is_said(tmp_path: Path, rule: str, timezone: str, words: str) -> None:
    (warning,) = loaded(tmp_path, rule, timezone).warnings
    assert words in str(warning)


def test_a_stored_job_keeps_its_times_until_its_schedule_changes(tmp_path: Path) -> None:
    old = replace(loaded(tmp_path, "DAILY", NEW_YORK).jobs["nightly"], schedule="RRULE:FREQ=DAILY")
    assert f"{fires(old, WINTER, 1)[0]:%T}" == "23:35:06"
    content = loaded(tmp_path, "DAILY", NEW_YORK, old)
    assert content.jobs["nightly"] == old
    assert 'add dkron: {schedule: "TZ=UTC RRULE:FREQ=DAILY"}' in str(content.warnings[0])
    assert loaded(tmp_path, "DAILY;INTERVAL=1", NEW_YORK, old).jobs["nightly"].schedule.startswith("TZ=UTC ")
