"""The order and the times of dsari's runs."""

from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.migration.sources.dsari.runs import DsariRun, DsariRunIndex

BERLIN = ZoneInfo("Europe/Berlin")


def row(run: str, *times: Any, trigger: str = "schedule") -> tuple[Any, ...]:
    return ("a", run, *times, 0, trigger, "{}", "{}")


def on_25_october(run: str, *times: str, trigger: str = "schedule") -> tuple[Any, ...]:
    """Return a run on the day when the hour from 02:00 to 03:00 came twice."""
    return row(
        run, *(datetime.fromisoformat(f"2026-10-25T{time}").replace(tzinfo=BERLIN) for time in times), trigger=trigger
    )


def read(*rows: tuple[Any, ...]) -> list[DsariRun]:
    with DsariRunIndex(rows) as runs:
        return list(runs.for_job("a"))


def utc(runs: list[DsariRun]) -> dict[str, list[str]]:
    return {run.id: [format_rfc3339(time)[11:19] for time in (run.fire, run.started, run.finished)] for run in runs}


def test_come_in_the_order_in_which_they_ended() -> None:
    runs = read(row("c", 5, 6, 9), row("b", 5, 7, 8), row("a", 5, 7, 8), row("d", 4, 4, 10))
    assert [run.id for run in runs] == ["a", "b", "c", "d"]
    second = 10**9
    assert [run.run_id for run in runs] == [5 * second, 5 * second + 1, 5 * second + 2, 4 * second]


def test_repeated_hour_is_read_so_that_runs_are_short() -> None:
    runs = read(
        on_25_october("before", "01:59:59", "02:00:00", "02:00:01"),
        on_25_october("after", "02:59:58", "02:59:59", "03:00:01"),
        on_25_october("over", "02:50:00", "02:50:00", "02:10:00"),
        on_25_october("unknown", "02:30:00", "02:30:01", "02:30:02"),
    )
    assert utc(runs) == {
        "before": ["23:59:59", "00:00:00", "00:00:01"],
        "unknown": ["00:30:00", "00:30:01", "00:30:02"],
        "over": ["00:50:00", "00:50:00", "01:10:00"],
        "after": ["01:59:58", "01:59:59", "02:00:01"],
    }


def test_second_run_of_the_same_fire_was_an_hour_later() -> None:
    first = on_25_october("first", "02:30:00", "02:30:01", "02:30:02")
    second = on_25_october("second", "02:30:00", "02:30:03", "02:30:04")
    assert utc(read(second, first)) == {
        "first": ["00:30:00", "00:30:01", "00:30:02"],
        "second": ["01:30:00", "01:30:03", "01:30:04"],
    }
    by_file = on_25_october("second", "02:30:00", "02:30:03", "02:30:04", trigger="file")
    assert utc(read(first, by_file))["second"] == ["00:30:00", "00:30:03", "00:30:04"]


def test_wrong_zone_is_reported() -> None:
    times = [datetime(2026, 3, 29, 2, 30, second, tzinfo=BERLIN) for second in range(3)]
    with pytest.raises(ValueError, match=r"2026-03-29 02:30:00.*Europe/Berlin.*--timezone"):
        read(row("a", *times))
