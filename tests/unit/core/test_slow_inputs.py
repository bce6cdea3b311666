"""Inputs whose cost would grow faster than their size. They are so large that the tests would then not finish."""

from contextlib import nullcontext
from fnmatch import fnmatchcase
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.model.dependency import DependencyLoopError, topological_layers
from dkronpy.core.model.job import parse_job
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.options.checks import PerformanceValue, parse_performance_data
from dkronpy.core.options.http import parse_http
from dkronpy.core.values.fields import SpecError
from dkronpy.util.files.documents import parse_single_document
from dkronpy.util.files.text import FormatError
from tests.support.valid_job import valid_job

MANY = 1_000_000


@pytest.mark.parametrize(
    ("fields", "wrong"),
    [
        ({"executor_config": {"timeout": "0" * MANY + "!"}}, "executor_config.timeout"),
        ({"executor_config": {"timeout": "11s" * 50 + "!"}}, "executor_config.timeout"),
        ({"executor_config": {"mem_limit": "1" + " " * MANY + "!"}}, "executor_config.mem_limit"),
        ({"calendars": ["a"] * 21 + [{}] * 50_000}, "calendars"),
        ({"metadata": {f"key{number}": "" for number in range(50_000)}}, "metadata"),
    ],
    ids=["digits", "parts of a duration", "blanks", "list", "object"],
)
def test_a_huge_field_has_one_error(fields: dict[str, Any], wrong: str) -> None:
    with pytest.raises(SpecError) as refusal:
        parse_job({"name": "a", "schedule": "@daily", "executor": "shell", **fields})
    assert [field for field, _ in refusal.value.errors] == [wrong]


@pytest.mark.parametrize(
    ("pattern", "valid"),
    [
        ("(?=a)" + r"[\u0430-\u044f][а-я]" * 400, True),
        ("(?=a)" + r"[a-\uffff]" * 41, False),
        ("[a-\uffff]" * 100, True),
    ],
    ids=["narrow", "wide", "wide, but RE2 takes them"],
)
def test_the_ranges_in_a_pattern_have_a_budget(pattern: str, valid: bool) -> None:
    config = {"method": "GET", "url": "http://a/", "expectBody": pattern}
    job = {"name": "a", "schedule": "@daily", "executor": "http", "executor_config": config}
    with nullcontext() if valid else pytest.raises(SpecError, match="too many wide ranges"):
        valid_job(job)
    # A job that an earlier release has stored still runs, and its other options can be edited.
    assert parse_http(config).body_pattern is not None
    edited = valid_job(job | {"executor_config": config | {"method": "PUT"}}, old=parse_job(job))
    assert edited.executor_config["method"] == "PUT"


@given(st.text("ab", max_size=6), st.text("ab*", max_size=7))
def test_patterns_of_names_match_as_in_a_shell(name: str, pattern: str) -> None:
    assert matches_any_pattern(name, [pattern]) == fnmatchcase(name, pattern)


def test_many_long_patterns_of_names() -> None:
    patterns = ["*a" * 500 + str(number) for number in range(10_000)]
    assert not matches_any_pattern("a" * 63 + "7", patterns)
    assert matches_any_pattern("a?[b", [*patterns, "a?[*"])


def test_performance_data_after_many_malformed_words() -> None:
    assert parse_performance_data(b"OK|" + b"malformed " * 300_000 + b"a=1s ") == [PerformanceValue("a", 1, "s")]


def test_a_long_loop_of_parents() -> None:
    with pytest.raises(DependencyLoopError) as loop:
        topological_layers({str(number): [str((number + 1) % 50_000)] for number in range(50_000)})
    assert len(loop.value.path) == 50_001


@pytest.mark.parametrize("value", ["x" * 100_000, "{? " + "x" * 100_000 + ": 1}"], ids=["text", "key"])
def test_aliases_of_a_long_text_have_a_budget(value: str) -> None:
    assert len(parse_single_document(f"- &a {value}\n" + "- *a\n" * 500)) == 501
    with pytest.raises(FormatError, match="aliases"):
        parse_single_document(f"- &a {value}\n" + "- *a\n" * 1000)


def test_many_merged_objects() -> None:
    merged = ",".join(f"{{k{number}: 1, same: {number}}}" for number in range(30_000))
    document = parse_single_document(f"<<: [{merged}]\nk0: own")
    assert (len(document), document["same"], document["k0"]) == (30_001, 0, "own")


def test_a_mistake_after_a_long_word() -> None:
    with pytest.raises(FormatError, match="line 2"):
        parse_single_document("-" * MANY + "\n" + "-" * MANY + ": b")
