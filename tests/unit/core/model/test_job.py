"""Jobs as users write them, and errors that name the field."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.api.base.requests import decode
from dkronpy.console.yaml_output import to_yaml
from dkronpy.core.model.backup_fields import parse_counters
from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy, RetryTarget, parse_job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.values.environment import format_environment
from dkronpy.core.values.fields import SpecError, check_name
from dkronpy.core.values.units import SECOND
from dkronpy.util.files.documents import parse_single_document

MINIMAL: dict[str, Any] = {
    "name": "a",
    "schedule": "@every 1s",
    "executor": "shell",
    "executor_config": {"command": "date"},
}


def test_a_minimal_job_has_the_defaults() -> None:
    assert parse_job(MINIMAL) == Job(
        "a", 0, schedule="@every 1s", executor="shell", executor_config={"command": "date"}
    )


def test_a_thousand_with_a_point_is_not_one() -> None:
    assert parse_job({**MINIMAL, **parse_single_document("retention: {count: 1000.0}")}).retention.count == 1000
    with pytest.raises(SpecError, match=r"retention.count: .*whole.*'1\.000'"):
        parse_job({**MINIMAL, **parse_single_document("retention: {count: 1.000}")})


def test_a_job_with_all_fields() -> None:
    job = parse_job(
        {
            **MINIMAL,
            "displayname": "A",
            "retries": 2,
            "retry": {"initial": "1.5s", "factor": 3, "maximum": "1h", "on": "any"},
            "catchup": {"window": "2d", "policy": "latest"},
            "concurrency": "forbid",
            "processors": {"log": {"forward": "true"}},
            "starts_at": "2026-12-01T00:00:00+01:00",
            "expires_at": "2026-12-02T15:04",
            "unknown": 5,
        }
    )
    assert job.retry == RetryPolicy(1_500_000_000, 3.0, 3600 * SECOND, RetryTarget.ANY)
    assert job.catchup == Catchup(172_800 * SECOND, CatchupPolicy.LATEST)
    assert (job.concurrency, job.processors) == (Concurrency.FORBID, {"log": {"forward": "true"}})
    assert (job.starts_at, job.expires_at) == (1_796_079_600 * SECOND, 1_796_223_840 * SECOND)


def test_only_servers_set_read_only_fields() -> None:
    given = {**MINIMAL, "since": 5, "created": 5, "source": "/jobs", "removed_from": "/jobs"}
    assert parse_job(given) == parse_job(MINIMAL)
    assert not {"since", "created", "source", "removed_from"} & set(parse_job(MINIMAL).to_document())


@pytest.mark.parametrize("data", [None, 5, "x", [], [MINIMAL], True])
def test_rejects_values_that_are_no_object(data: object) -> None:
    with pytest.raises(SpecError) as caught:
        parse_job(data)
    assert caught.value.errors[0][0] == ""
    assert "must be an object" in caught.value.errors[0][1]


texts = st.text(max_size=20)
maps = st.dictionaries(st.text(min_size=1, max_size=8), texts, max_size=3)
jobs = st.builds(
    Job,
    name=st.text("abz09_-ßж", min_size=1, max_size=64),
    since=st.just(0),
    displayname=texts,
    timezone=texts,
    schedule=st.text(min_size=1, max_size=20),
    owner=texts,
    owner_email=texts,
    disabled=st.booleans(),
    tags=maps,
    metadata=maps,
    retries=st.integers(0, 100),
    retry=st.builds(
        RetryPolicy,
        st.integers(0, 10**18 // 4),
        st.floats(1, 100),
        st.integers(0, 10**18 // 4),
        st.sampled_from(RetryTarget),
    ),
    parent_job=texts,
    processors=st.dictionaries(st.text(min_size=1, max_size=8), maps, max_size=2),
    concurrency=st.sampled_from(Concurrency),
    executor=st.just("shell"),
    executor_config=st.builds(
        lambda config, env: {**config, "env": format_environment(env), "command": "date"},
        st.dictionaries(st.sampled_from(["cwd", "note", "timeout"]), st.sampled_from(["", "90m", "1.50s", "0"])),
        st.dictionaries(st.sampled_from(["A", "B"]), texts.filter(lambda text: "\0" not in text)),
    ),
    ephemeral=st.booleans(),
    starts_at=st.none() | st.integers(1, 9 * 10**17),
    expires_at=st.none() | st.integers(10**18, 9 * 10**18),
    catchup=st.builds(Catchup, st.integers(0, 10**18 // 4), st.sampled_from(CatchupPolicy)),
)


@given(jobs)
def test_a_job_reads_back_as_it_was_written(job: Job) -> None:
    shown = job.to_document()
    if not job.tags:
        job = msgspec.structs.replace(job, every_node=True)
    assert parse_job(shown) == job
    assert parse_job(decode(msgspec.json.encode(shown))) == job
    assert parse_job(parse_single_document(to_yaml(shown))) == job


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=10),
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    ),
    st.sampled_from(sorted(Job("a", 0).to_document())),
)
def test_any_value_is_accepted_or_rejected_with_its_field(value: Any, field: str) -> None:
    try:
        parse_job({**MINIMAL, field: value}).to_document()
    except SpecError as error:
        errors = error.errors
    else:
        errors = []
    assert all(found.partition(".")[0] in (field, "schedule") for found, _ in errors)
    assert all(message and len(message) < 500 for _, message in errors)


@pytest.mark.parametrize("name", ["a", "z9", "-", "_x", "straße", "дом", "x" * 64])
def test_accepts_valid_names(name: str) -> None:
    assert check_name(name) == name


@pytest.mark.parametrize(
    ("name", "says"),
    [
        ("", "empty"),
        ("A", "'A'"),
        ("a b", "' '"),
        ("a.b", "'.'"),
        ("a\u0301", "'́'"),
        ("x" * 65, "65"),
        ("日本", "日"),
        ("٣", "٣"),
    ],
)
def test_rejects_invalid_names(name: str, says: str) -> None:
    with pytest.raises(ValueError, match=says):
        check_name(name)


def test_reads_the_counters_of_a_backup() -> None:
    assert parse_counters(
        {"success_count": 3, "last_success": "2026-11-21T02:13:49.013455458Z", "status": "failed"}
    ) == JobState(success_count=3, last_success=1_795_227_229_013_455_458, status=JobStatus.FAILED)
    assert parse_counters({"last_error": "0001-01-01T00:00:00Z", "status": "", "error_count": None}) == JobState()
    with pytest.raises(SpecError, match=r"success_count: .*least 0"):
        parse_counters({"success_count": -1})
