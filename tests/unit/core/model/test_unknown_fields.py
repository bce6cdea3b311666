"""Misspelt fields, at every level of what users write."""

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from dkronpy.api.base.schemas import JOB_FIELDS
from dkronpy.core.model.calendar import Calendar
from dkronpy.core.model.job import Job, parse_job
from dkronpy.core.model.unknown_fields import MAX_REPORTED_FIELDS, find_unknown_fields

JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=8),
    lambda part: st.lists(part, max_size=3) | st.dictionaries(st.text(max_size=8), part, max_size=3),
    max_leaves=10,
)


@pytest.mark.parametrize(
    ("data", "path", "meant"),
    [
        ({"retires": 3}, "retires", "retries"),
        ({"schedules": [{"schedule": "@daily"}, {"time_zone": "UTC"}]}, "schedules.1.time_zone", "timezone"),
        ({"retry": {"intial": "5m"}}, "retry.intial", "initial"),
        ({"retention": {"max_age": "3d"}}, "retention.max_age", "age"),
        ({"executor": "shell", "executor_config": {"Timeout": "1s"}}, "executor_config.Timeout", "timeout"),
        ({"executor_config": {"expect_code": "200"}}, "executor_config.expect_code", "expectCode"),
        ({"processors": {"email": {"on_success": "true"}}}, "processors.email.on_success", "onSuccess"),
        ({"depends_on": {"parents": ["a", {"job": "b", "onn": "any"}]}}, "depends_on.parents.1.onn", "on"),
        ({"blackouts": [{"form": 1, "until": 2}]}, "blackouts.0.until", "end"),
        ({"after": "backup"}, "after", "depends_on or notify.after"),
        ({"escalate": {"to": "boss"}}, "escalate", "notify.escalate"),
        ({"notify": {"severity": "urgent"}}, "notify.severity", "level"),
        ({"notify": {"escalation": {}}}, "notify.escalation", "escalate"),
        ({"notify": {"escalate": {"to": "boss", "afer": "1h"}}}, "notify.escalate.afer", "after"),
        ({"cron": "* * * * *"}, "cron", "schedule"),
        ({"tz": "UTC"}, "tz", "timezone"),
        ({"su": "ann"}, "su", "executor_config.su"),
        ({"executor": "http", "URL": "http://x"}, "URL", "executor_config.url"),
        ({"title": "backs up"}, "title", "displayname"),
    ],
)
def test_misspelt_fields_are_found_with_what_was_meant(data: object, path: str, meant: str):
    assert (path, f"unknown field; did you mean {meant}?") in find_unknown_fields(Job, data)


def test_a_line_that_is_indented_too_far():
    (found,) = find_unknown_fields(Job, {"executor_config": {"command": "date", "retries": 3}})
    assert found[0] == "executor_config.retries"
    assert "top level" in found[1]


@pytest.mark.parametrize(
    ("data", "field", "ours"),
    [
        ({"enabled": False}, "enabled", "disabled"),
        ({"executor": "http", "executor_config": {"verify": "no"}}, "executor_config.verify", "tlsNoVerifyPeer"),
    ],
)
def test_a_switch_that_means_the_opposite(data: object, field: str, ours: str):
    assert find_unknown_fields(Job, data) == [(field, f"unknown field; write {ours} with the opposite value")]


def test_an_unknown_field_that_resembles_none():
    assert find_unknown_fields(Calendar, {"days": [], "qqq": 1}) == [("qqq", "unknown field")]


def test_an_option_of_another_executor():
    ((field, message),) = find_unknown_fields(Job, {"executor": "http", "executor_config": {"cwd": "/"}})
    assert field == "executor_config.cwd"
    assert "shell" in message


def test_the_options_of_an_unknown_executor_are_not_known_either():
    assert find_unknown_fields(Job, {"executor": "shel", "executor_config": {"any": "1"}}) == []


def test_what_the_api_returns_passes():
    job = parse_job(
        {
            "name": "a",
            "depends_on": {"parents": ["b"]},
            "schedules": [{"schedule": "@daily", "env": {"ANY": "1"}}],
            "blackouts": [{"schedule": "@daily", "duration": "1h"}],
            "parameters": [{"name": "A", "default": "1"}],
            "notify": ["ops"],
            "tags": {"any": "1"},
            "processors": {"log": {"forward": "true"}},
            "executor": "shell",
            "executor_config": {"command": "date", "timeout": "5s"},
        }
    )
    shown = dict.fromkeys(JOB_FIELDS) | job.to_document()
    assert find_unknown_fields(Job, shown, JOB_FIELDS) == []
    assert {path for path, _ in find_unknown_fields(Job, shown)} >= {"id", "next", "running"}
    misspelt = shown | {"retry": {"intial": "5m"}, "job_id": 1}
    assert [path for path, _ in find_unknown_fields(Job, misspelt, JOB_FIELDS)] == ["job_id", "retry.intial"]


def test_jobs_that_run_elsewhere_may_have_any_config():
    assert find_unknown_fields(Job, {"executor": "external", "executor_config": {"any": "1"}}) == []


def test_the_number_of_problems_is_limited():
    assert len(find_unknown_fields(Job, dict.fromkeys(map(str, range(10_000))))) == MAX_REPORTED_FIELDS


@seed(1)
@given(st.dictionaries(st.sampled_from([*JOB_FIELDS, "x"]), JSON, max_size=4) | JSON)
def test_any_input_gives_a_list(data: object):
    assert all(path and message for path, message in find_unknown_fields(Job, data))
