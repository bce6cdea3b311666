"""Parse trigger files."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.model.trigger_requests import TriggerSpec, to_trigger
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.dsari.trigger_parser import TriggerFile, parse_trigger_file
from tests.support.mentions import Mentions, each_mentions

WRITTEN = 1_795_000_000 * SECOND
"""2026-11-18T11:06:40Z"""


def read(
    content: Any, suffix: str = ".json", *, timezone: str = "Europe/Berlin", now: int = WRITTEN + SECOND
) -> TriggerFile:
    text = content if isinstance(content, str) else json.dumps(content)
    return parse_trigger_file(text.encode(), suffix, written_at=WRITTEN, now=now, timezone=timezone)


def at(text: str) -> int:
    return int(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp()) * SECOND


def test_an_empty_object_is_enough() -> None:
    spec, data, _ = read("{}")
    assert (spec.at, spec.type, spec.description, spec.env, spec.parameters, data) == (WRITTEN, "", "", {}, {}, "")


def test_all_fields() -> None:
    content = {
        "environment": {"A": "x", "B": 5, "C": 0.5},
        "parameters": {"N": 3},
        "schedule_time": "2026-11-27 03:00",
        "type": "deploy",
        "description": "of 1.2",
        "commit": {"id": "f00", "files": [1, 2]},
    }
    for suffix in (".json", ".yaml"):
        spec, data, _ = read(content, suffix)
        assert spec == TriggerSpec(
            at=at("2026-11-27T02:00"),
            type="deploy",
            description="of 1.2",
            env={"A": "x", "B": "5", "C": "0.5"},
            parameters={"N": 3},
        )
        assert json.loads(data) == {"commit": {"id": "f00", "files": [1, 2]}}


@pytest.mark.parametrize(
    ("given_time", "expected"),
    [
        (1_795_000_001, "2026-11-18T11:06:41Z"),
        (1_795_000_000.25, "2026-11-18T11:06:40.25Z"),
        ("1800000000", "2027-01-15T08:00:00Z"),
        ("1800000000.5", "2027-01-15T08:00:00.5Z"),
        (1_800_000_000_500, "2027-01-15T08:00:00.5Z"),  # ms, as JavaScript has them
        (1_800_000_000_000_000_001, "2027-01-15T08:00:00.000000001Z"),
        ("2026-11-27T03:00:00Z", "2026-11-27T03:00:00Z"),
        ("2026-11-27T03:00:00+05:30", "2026-11-26T21:30:00Z"),
        ("2026-11-27 03:00", "2026-11-27T02:00:00Z"),
        ("2026-11-27", "2026-11-26T23:00:00Z"),
        ("01.02.2027", "2027-01-31T23:00:00Z"),
        ("01.02.2027 09:00", "2027-02-01T08:00:00Z"),
        ("13/02/2027 9:00 PM", "2027-02-13T20:00:00Z"),
        ("Fri, 27 Nov 2026 03:00:00 +0000", "2026-11-27T03:00:00Z"),
        ("27 November 2026", "2026-11-26T23:00:00Z"),
        ("20261224", "2026-12-23T23:00:00Z"),
        (20261224, "2026-12-23T23:00:00Z"),
        (202612241800, "2026-12-24T17:00:00Z"),
        ("20261224T180000Z", "2026-12-24T18:00:00Z"),
        ("Thu Dec 24 18:00:00 CET 2026", "2026-12-24T17:00:00Z"),
        ("Thu Dec 24 06:00:00 PM UTC 2026", "2026-12-24T18:00:00Z"),
        ("Thu Dec 24 18:00:00 2026", "2026-12-24T17:00:00Z"),
        ("2026-12-24T18:00:00,123+00:00", "2026-12-24T18:00:00.123Z"),
        ("2026-12-24T18+00:00", "2026-12-24T18:00:00Z"),
        ("December 24th, 2026 at 6pm", "2026-12-24T17:00:00Z"),
        ("18:00 24.12.2026", "2026-12-24T17:00:00Z"),
        ("+2h", "2026-11-18T13:06:41Z"),
        ("22:30", "2026-11-18T21:30:00Z"),
        ("10:30 pm", "2026-11-18T21:30:00Z"),
        ("24:00", "2026-11-18T23:00:00Z"),
        ("12:06", "2026-11-18T11:06:00Z"),  # this minute is now
        ("12:05", "2026-11-19T11:05:00Z"),
        ("03:00", "2026-11-19T02:00:00Z"),
        ("11:30Z", "2026-11-18T11:30:00Z"),
        ("11:00 UTC", "2026-11-19T11:00:00Z"),
        ("02:00+14:00", "2026-11-18T12:00:00Z"),
        ("2027-03-28 02:30", "2027-03-28T01:00:00Z"),  # skipped: when the clocks change
        ("2027-10-31 02:30", "2027-10-31T00:30:00Z"),  # occurs twice: the first
        ("2027-10-31 02:30 CET", "2027-10-31T01:30:00Z"),
        (None, "2026-11-18T11:06:40Z"),
        ("1999-01-01T00:00:00Z", "1999-01-01T00:00:00Z"),
    ],
)
def test_times(given_time: Any, expected: str) -> None:
    for suffix in (".json", ".yaml"):
        at = read({"schedule_time": given_time}, suffix)[0].at
        assert at is not None
        assert format_rfc3339(at) == expected


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("01/02/2027", "write 2027-02-01 or 2027-01-02"),
        ("10", "10 is ambiguous: write 2026-12-24, 18:00, or +10s"),
        ("60", "+60s for 60 seconds from now"),
        ("2026-11-27 03:00 CST", "CST … Europe/Berlin … offset"),
        ("2026-07-27 03:00 CET", "CET … Europe/Berlin"),
        ("soon", "'soon' … not a time"),
        ("01.02.27", "is not a time"),
        ("22.30", "22.30 is ambiguous"),
        ("1h", "is not a time"),
        ("Friday", "is not a time"),
        ("Friday 03:00", "is not a time"),
        ("25:00", "does not exist"),
        ("2026-11-27 " + "0" * 100, "more than 100 characters"),
    ],
)
def test_times_with_several_meanings_or_none(text: str, message: str) -> None:
    with pytest.raises(SpecError) as caught:
        read({"schedule_time": text})
    assert str(caught.value) == Mentions(message)


def test_times_of_yaml_and_zones() -> None:
    assert read("schedule_time: 22:30", ".yaml")[0].at == at("2026-11-18T21:30")
    assert read("schedule_time: 2026-11-27 03:00:00", ".yaml")[0].at == at("2026-11-27T02:00")
    assert read("schedule_time: 2026-11-27 03:00:00Z", ".yaml")[0].at == at("2026-11-27T03:00")
    assert read("schedule_time: 2026-11-27", ".yaml")[0].at == at("2026-11-26T23:00")
    tokyo = {"schedule_time": "2026-11-27 03:00", "schedule_timezone": "Asia/Tokyo"}
    assert read(tokyo)[0].at == at("2026-11-26T18:00")
    assert read({"schedule_time": "2026-11-27 03:00"}, timezone="Asia/Tokyo")[0].at == at("2026-11-26T18:00")


def test_values_stay_as_written() -> None:
    text = "environment: {VERSION: 1.10, PLZ: 01067, START: 12:30, DEBUG: true}\nprice: 1.10\nsize: .5"
    spec, data, _ = read(text, ".yaml")
    assert spec.env == {"VERSION": "1.10", "PLZ": "01067", "START": "12:30", "DEBUG": "true"}
    assert data == '{"price":1.10,"size":0.5}'


def test_names_of_the_api() -> None:
    spec, data, warnings = read({"env": {"VERSION": "2"}, "at": "2026-11-27T03:00:00Z"})
    assert (spec.env, spec.at, data, warnings) == ({"VERSION": "2"}, at("2026-11-27T03:00"), "", ())
    assert read({"at": "22:30", "timezone": "Asia/Tokyo"}).spec.at == at("2026-11-18T13:30")
    assert read({"env": ["VERSION=2"]}).spec.env == {"VERSION": "2"}
    assert read({"env": "VERSION=2"}).spec.env == {"VERSION": "2"}
    both = {"environment": {"VERSION": "1"}, "env": {"VERSION": "2"}}
    assert read(both)[:2] == (TriggerSpec(at=WRITTEN, env={"VERSION": "1"}), '{"env":{"VERSION":"2"}}')
    assert read({"env": "live"})[:2] == (TriggerSpec(at=WRITTEN), '{"env":"live"}')


def test_variables_in_one_value_are_reported() -> None:
    _, _, (warning,) = read({"environment": "VERSION=2;STAGE=live"})
    assert warning == Mentions("environment: … 'STAGE=live' … VERSION")


def test_misspelt_fields_are_kept_and_reported() -> None:
    _, data, warnings = read({"enviroment": {"VERSION": "2"}, "commit": "f00", "Type": "x"})
    assert json.loads(data) == {"enviroment": {"VERSION": "2"}, "commit": "f00", "Type": "x"}
    assert each_mentions(warnings, "enviroment … environment", "Type … type")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows(encoding: str) -> None:
    for suffix in (".json", ".yaml"):
        content = '{"description":\r\n "für Müller"}\r\n'.encode(encoding)
        assert parse_trigger_file(content, suffix, written_at=1, now=2, timezone="").spec.description == "für Müller"


@pytest.mark.parametrize(
    ("content", "field"),
    [
        ("", ""),
        ("{", ""),
        ("[]", ""),
        ("null", ""),
        ('{"a": 1, "a": 2}', ""),
        ('{"a": NaN}', ""),
        ('{"description": "\\ud800"}', ""),
        ('{"a": ' + "[" * 5000 + "]" * 5000 + "}", ""),
        ('{"a": ' + "9" * 5000 + "}", ""),
        ({"more": "x" * 8001}, ""),
        ({"type": []}, "type"),
        ({"type": "x" * 101}, "type"),
        ({"environment": 5}, "environment"),
        ({"environment": {"A": None}}, "environment.A"),
        ({"environment": {"A B": "1"}}, "environment.A B"),
        ({"environment": {"A": "\0"}}, "environment.A"),
        ({"parameters": []}, "parameters"),
        ({"schedule_time": "soon"}, "schedule_time"),
        ({"schedule_time": "2026-13-01"}, "schedule_time"),
        ({"schedule_time": "2026-11-27 03:00 XYZ"}, "schedule_time"),
        ({"schedule_time": []}, "schedule_time"),
        ({"schedule_time": True}, "schedule_time"),
        ({"schedule_time": -1}, "schedule_time"),
        ({"schedule_time": 1e300}, "schedule_time"),
        ({"schedule_timezone": "Mars/Phobos"}, "schedule_timezone"),
        ({"schedule_timezone": 1}, "schedule_timezone"),
    ],
)
def test_invalid_files(content: Any, field: str) -> None:
    with pytest.raises(SpecError) as caught:
        read(content)
    assert [found for found, _ in caught.value.errors] == [field]


def test_invalid_yaml() -> None:
    for text in (
        "",
        "a: [",
        "- a",
        "a: &a [*a]",
        "? [1, 2]\n: 3",
        "a: !!python/object:os.system x",
        "\tb: 1",
        "a: 1\na: 2",
    ):
        with pytest.raises(SpecError):
            read(text, ".yaml")
    lines = ["a0: &a0 [x, x]", *(f"a{i}: &a{i} [*a{i - 1}, *a{i - 1}, *a{i - 1}]" for i in range(1, 25))]
    with pytest.raises(SpecError):
        read("\n".join(lines), ".yaml")


VALUES = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | st.text(st.characters())
    | st.sampled_from(["2026-11-27", "now", "12:00 PM", "0001-01-01", "9999-12-31T23:59:59-12:00", "24:00", "10e5"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=8,
)
FIELDS = st.sampled_from(
    ["environment", "parameters", "schedule_time", "schedule_timezone", "type", "description", "other"]
)


def check_any(content: bytes, suffix: str) -> None:
    """Check that the content gives a trigger that can be stored, or a SpecError."""
    try:
        spec, data, _ = parse_trigger_file(content, suffix, written_at=WRITTEN, now=WRITTEN, timezone="Europe/Berlin")
        record = to_trigger(spec, (), now=WRITTEN, by="", data=data, allow_past=True)
    except SpecError:
        return
    assert record.at > 0


@given(st.binary(max_size=200), st.sampled_from([".json", ".yaml"]))
def test_any_bytes(content: bytes, suffix: str) -> None:
    check_any(content, suffix)


@given(st.dictionaries(FIELDS, VALUES), st.sampled_from([".json", ".yaml"]))
def test_any_values(content: dict[str, Any], suffix: str) -> None:
    check_any(json.dumps(content).encode(), suffix)


@given(st.text("-:[]{}&*!|>'\"#%@`,? \n\t0123456789abeghijlmnoprstuvy_.", max_size=60))
def test_any_yaml(text: str) -> None:
    check_any(f"schedule_time: {text}".encode(), ".yaml")
    check_any(text.encode(), ".yaml")


PARTS = st.sampled_from(
    [*"0123456789./-:+ ,TZ", "2027", "12", "24:00", "Fri, ", "Feb", " PM", " CET", " UTC", "h", "٣"]
)


@given(st.lists(PARTS, max_size=12).map("".join))
def test_any_time(text: str) -> None:
    check_any(json.dumps({"schedule_time": text}).encode(), ".json")
