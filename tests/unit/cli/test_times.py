"""Times and durations, parsed and formatted for people."""

from datetime import UTC, datetime, timedelta

import pytest

from dkronpy.console.terminal import format_elapsed, format_relative, parse_user_time

NOW = datetime(2026, 11, 21, 12, 0, 0, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("now", "2026-11-21T12:00:00Z"),
        ("2h", "2026-11-21T10:00:00Z"),
        ("-1d", "2026-11-20T12:00:00Z"),
        ("+1h30m", "2026-11-21T13:30:00Z"),
        ("2026-11-20T02:30:00+01:00", "2026-11-20T01:30:00Z"),
        ("2026-11-20T02:30:00.5Z", "2026-11-20T02:30:00.500000Z"),
        (" 2026-11-20T02:30:00Z ", "2026-11-20T02:30:00Z"),
    ],
)
def test_when(text: str, time: str) -> None:
    assert parse_user_time(text, NOW) == time


@pytest.mark.usefixtures("dkron")
def test_a_time_without_offset_is_local() -> None:
    assert parse_user_time("2026-11-20T02:30", NOW) == "2026-11-20T01:30:00Z"
    assert parse_user_time("2026-07-20", NOW) == "2026-07-19T22:00:00Z"
    assert parse_user_time("yesterday 02:30", NOW) == "2026-11-20T01:30:00Z"
    assert parse_user_time("today", NOW, end=True) == "2026-11-21T22:59:59.999999Z"


@pytest.mark.parametrize("text", ["", "recently", "5", "+", "2026-13-01T00:00Z", "999999999d", "2026", "\x00"])
def test_invalid_times(text: str) -> None:
    with pytest.raises(ValueError, match="is not a time: write RFC 3339"):
        parse_user_time(text, NOW)


def test_relative() -> None:
    def at(seconds: float) -> str:
        return (NOW + timedelta(seconds=seconds)).isoformat()

    assert [format_relative(at(seconds), NOW) for seconds in (-7200, -0.5, 0.5, 90)] == [
        "2h ago",
        "now",
        "now",
        "in 1m 30s",
    ]
    assert format_relative(None, NOW) == "-"
    assert format_relative("2026-11-21T12:00:05.123456789Z", NOW) == "in 5.1s"


def test_elapsed() -> None:
    assert format_elapsed(None, None, NOW) == "-"
    assert format_elapsed("2026-11-21T11:59:00Z", None, NOW) == "1m"
    assert format_elapsed("2026-11-21T11:59:00Z", "2026-11-21T11:59:02Z", NOW) == "2s"
    assert format_elapsed("2026-11-21T12:00:01Z", None, NOW) == "<1ms"  # clocks differ
