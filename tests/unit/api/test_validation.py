"""JSON merge patches (RFC 7396), and schedules in the past."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.merge_patch import apply_job_patch, merge_patch
from dkronpy.api.jobs.validation import find_warnings
from dkronpy.core.options import executors
from dkronpy.core.options.options import OptionType, PluginDescription, PluginOption
from dkronpy.core.values.fields import SpecError
from tests.support.mentions import Mentions
from tests.support.valid_job import valid_job

JOB: dict[str, Any] = {
    "name": "a",
    "schedule": "@every 1s",
    "executor": "shell",
    "executor_config": {"command": "date"},
}
SECOND = 1_000_000_000


@pytest.mark.parametrize(
    ("target", "patch", "result"),
    [
        ({"a": "b"}, {"a": "c"}, {"a": "c"}),
        ({"a": "b"}, {"b": "c"}, {"a": "b", "b": "c"}),
        ({"a": "b"}, {"a": None}, {}),
        ({"a": "b", "b": "c"}, {"a": None}, {"b": "c"}),
        ({"a": ["b"]}, {"a": "c"}, {"a": "c"}),
        ({"a": "c"}, {"a": ["b"]}, {"a": ["b"]}),
        ({"a": {"b": "c"}}, {"a": {"b": "d", "c": None}}, {"a": {"b": "d"}}),
        ({"a": [{"b": "c"}]}, {"a": [1]}, {"a": [1]}),
        (["a", "b"], ["c", "d"], ["c", "d"]),
        ({"a": "b"}, ["c"], ["c"]),
        ({"a": "foo"}, None, None),
        ({"a": "foo"}, "bar", "bar"),
        ({"e": None}, {"a": 1}, {"e": None, "a": 1}),
        ([1, 2], {"a": "b", "c": None}, {"a": "b"}),
        ({}, {"a": {"bb": {"ccc": None}}}, {"a": {"bb": {}}}),
    ],
)
def test_merge_examples_of_the_rfc(target: Any, patch: Any, result: Any) -> None:
    assert merge_patch(target, patch) == result


@given(st.dictionaries(st.sampled_from(["owner", "schedule", "displayname"]), st.text("ab", max_size=3)))
def test_merging_the_same_values_changes_nothing(fields: dict[str, str]) -> None:
    job = valid_job({**JOB, **fields, "schedule": "@manually", "every_node": False})
    for patch in (job.to_document(), {}):
        assert valid_job(apply_job_patch(job.to_document(), patch)) == job


@pytest.mark.parametrize(
    ("schedule", "now", "past"),
    [
        ("@at 1970-01-01T00:00:10Z", 9 * SECOND, False),
        ("@at 1970-01-01T00:00:10Z", 10 * SECOND, True),
        ("@at 1970-01-01T00:00:10.000001Z", 10 * SECOND, False),
        ("@after 1970-01-01T00:00:10Z <PT1M", 69 * SECOND, False),
        ("@after 1970-01-01T00:00:10Z <PT1M", 70 * SECOND, True),
        ("@manually", 10**19, False),
        ("@every 1s", 10**18, False),
    ],
)
def test_recognises_schedules_in_the_past(schedule: str, now: int, past: bool) -> None:
    data = {**JOB, "schedule": schedule}
    if past:
        with pytest.raises(SpecError, match="past"):
            valid_job(data, now=now)
        old = valid_job(data)
        assert valid_job({**data, "owner": "me"}, now=now, old=old).owner == "me"
        with pytest.raises(SpecError, match="past"):
            valid_job({**data, "timezone": "UTC"}, now=now, old=old)
    else:
        valid_job(data, now=now)


def test_processors_are_checked_when_they_are_written() -> None:
    unknown = {**JOB, "processors": {"kafka": {"topic": "a"}}}
    with pytest.raises(SpecError, match=r"processors\.kafka: is unknown"):
        valid_job(unknown)
    stored = valid_job(unknown, Dialect.BACKUP)
    assert valid_job(apply_job_patch(stored.to_document(), {"owner": "me"}), old=stored).owner == "me"
    with pytest.raises(SpecError, match=r"processors\.kafka: is unknown"):
        valid_job(apply_job_patch(stored.to_document(), {"processors": {"kafka": {"topic": "b"}}}), old=stored)


def test_times_without_an_offset_are_in_the_zone_of_the_job() -> None:
    job = valid_job({**JOB, "timezone": "Europe/Berlin", "starts_at": "2027-01-01 09:00"})
    assert job.to_document()["starts_at"] == "2027-01-01T08:00:00Z"


@pytest.mark.parametrize(
    ("config", "found"),
    [
        ({"command": "df -h | grep sda"}, "contains '|', which"),
        ({"command": "df -h | grep sda", "shell": "true"}, None),
        ({"command": "df -h | grep sda", "shell": ""}, "set executor_config.shell to true"),
        ({"command": "grep 'a|b' f"}, None),
        ({"command": "a; b > c\nd"}, "contains ';', '>' and line breaks, which"),
        ({"command": "date", "env": 'A="x y"'}, "quotes … of A"),
        ({"command": "date", "env": "A=one\ntwo\nB=2"}, "'B=2' … of A"),
        ({"command": "date", "env": "A=1 B=2"}, "'B=2' … of A"),
        ({"command": "date", "env": "A=1;B=2"}, "'B=2' … of A"),
        ({"command": "date", "env": "A=1 # one\nB=2"}, "'# one' … of A"),
        ({"command": "date", "env": "DSN=Host=h;PORT=1,ACCEPT=text/html;charset=utf-8"}, None),
        (
            {"command": "mail -s “All well” ops"},
            "'“' … plain quotes",
        ),
        ({"command": "rm \N{EN DASH}rf x", "shell": "true"}, "write plain hyphens"),
        ({"command": "ls\N{NO-BREAK SPACE}-l"}, "write plain blanks"),
        ({"command": "echo 'It’s “done” – now' größer 2–3"}, None),
        ({"command": "date", "env": "KEY=-----BEGIN\nabcd=\nQQ==\n---END,OPTS=-Da=b -Dc=d"}, None),
        ({"command": "date", "env": {"A": '"x"', "B": "a$b"}}, None),
        ({"command": "date", "env": {"DIR": "/srv/$HOSTNAME"}}, "$HOSTNAME … not replaced"),
        ({"command": "date", "mem_limit": 512}, "512B … less"),
        ({"command": "date", "mem_limit": "1048576"}, None),
        ({"command": "date", "mem_limit": 0}, None),
    ],
)
def test_refuses_likely_mistakes_in_a_command(config: dict[str, Any], found: str | None) -> None:
    data = {**JOB, "executor_config": config}
    if found is None or "mem_limit" in config:  # A run with too little memory says why it failed.
        problems = find_warnings(valid_job(data))
    else:
        with pytest.raises(SpecError) as refusal:
            valid_job(data)
        problems = refusal.value.errors
    assert [message == Mentions(found or "") for _, message in problems] == [True] * bool(found)


@pytest.mark.parametrize(
    ("fields", "warned"),
    [
        ({"starts_at": "2050-01-01T00:00:01Z"}, True),
        ({"expires_at": "2049-12-31T23:59:59Z"}, True),
        ({"starts_at": "2050-01-01T00:00:00Z"}, False),
        ({"expires_at": "2050-01-01T00:00:00Z"}, False),
        ({"expires_at": "2050-01-01T00:00:00Z", "spread": "24h"}, True),
        ({"expires_at": "2049-01-01T00:00:00Z", "schedules": [{"schedule": "@daily"}]}, False),
        ({"expires_at": "2049-01-01T00:00:00Z", "schedule": "@manually"}, False),
        ({"starts_at": "2049-02-01T00:00:00Z", "expires_at": "2049-03-01T00:00:00Z", "schedule": "@yearly"}, True),
    ],
)
def test_warns_of_a_schedule_without_a_fire_in_the_jobs_period(fields: dict[str, Any], warned: bool) -> None:
    job = valid_job({**JOB, "schedule": "@at 2050-01-01T00:00:00Z", **fields}, Dialect.FOREIGN)
    assert find_warnings(job) == [("schedule", Mentions("starts_at … expires_at"))] * warned


@pytest.mark.parametrize("ephemeral", [True, False])
def test_an_ephemeral_job_in_the_past_may_have_run_already(ephemeral: bool) -> None:
    with pytest.raises(SpecError) as refusal:
        valid_job({**JOB, "schedule": "@at 1970-01-01T00:00:01Z", "ephemeral": ephemeral}, now=2 * SECOND)
    [(field, message)] = refusal.value.errors
    assert (field, "has already run" in message) == ("schedule", ephemeral)


@pytest.fixture
def box() -> None:
    types = {"env": OptionType.MAP, "mem_limit": OptionType.SIZE, "command": OptionType.TEXT}
    executors.register_installed(
        PluginDescription("box", options=tuple(PluginOption(name, type) for name, type in types.items()))
    )


@pytest.mark.usefixtures("box")
def test_warns_of_mistakes_that_every_executor_makes_possible() -> None:
    config = {"command": "ls\N{NO-BREAK SPACE}-l $HOME | wc", "env": {"A": "$PATH"}, "mem_limit": 512}
    job = valid_job({**JOB, "executor": "box", "executor_config": config}, Dialect.FOREIGN)
    assert [(field, message[:10]) for field, message in find_warnings(job)] == [
        ("executor_config.mem_limit", "512B is le"),
        ("executor_config.env", "$PATH in t"),
        ("executor_config.command", "contains '"),
    ]
    assert find_warnings(valid_job({**JOB, "executor": "external", "executor_config": config})) == []


def test_an_invalid_limit_is_refused_unless_it_is_stored() -> None:
    data = {**JOB, "executor_config": {"command": "date", "nice": "low"}}
    with pytest.raises(SpecError) as refusal:
        valid_job(data)
    assert [field for field, _ in refusal.value.errors] == ["executor_config.nice"]
    stored = valid_job(data, Dialect.BACKUP)
    assert [field for field, _ in find_warnings(valid_job(data, old=stored))] == ["executor_config.nice"]


@pytest.mark.parametrize(
    ("rule", "count", "fix"),
    [
        ("FREQ=DAILY;BYSETPOS=2", 30, "more than 50 RRULEs"),
        ("FREQ=SECONDLY;INTERVAL=604801", 2, "large INTERVAL"),
        ("FREQ=MONTHLY;BYSETPOS=1;COUNT=10000", 1, "replace COUNT with UNTIL"),
    ],
)
def test_schedules_and_blackouts_share_one_budget_that_stored_jobs_may_exceed(rule: str, count: int, fix: str) -> None:
    text = "DTSTART:20260101 RRULE:FREQ=DAILY" + f" RRULE:{rule}" * count
    assert valid_job({**JOB, "schedule": text})
    data = {**JOB, "schedule": text, "blackouts": [{"schedule": text, "duration": "1s"}]}
    with pytest.raises(SpecError) as refusal:
        valid_job(data)
    assert refusal.value.errors == [("blackouts.0.schedule", Mentions(fix))]
    stored = valid_job(data, Dialect.BACKUP)
    assert valid_job({**data, "owner": "me"}, old=stored).owner == "me"


def test_an_unknown_zone_in_a_rule_is_an_error_of_its_schedule() -> None:
    text = "DTSTART;TZID=Nowhere:20260101T000000 RRULE:FREQ=DAILY"
    fields = {"schedule": text, "schedules": [{"schedule": text}], "blackouts": [{"schedule": text, "duration": "1h"}]}
    with pytest.raises(SpecError) as refusal:
        valid_job({**JOB, **fields})
    assert [field for field, _ in refusal.value.errors] == ["schedule", "schedules.0.schedule", "blackouts.0.schedule"]
