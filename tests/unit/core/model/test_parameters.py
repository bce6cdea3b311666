"""Parameters of jobs: their declaration, and the values that triggers give."""

from typing import Any

import pytest
from hypothesis import given as drawn
from hypothesis import strategies as st

from dkronpy.core.model.job import parse_job
from dkronpy.core.model.parameter import (
    Parameter,
    ParameterType,
    build_trigger_env,
    validate_parameter_value,
    with_defaults,
)
from dkronpy.core.values.fields import SpecError
from tests.support.mentions import Mentions

JOB = {"name": "a", "schedule": "@manually", "executor": "shell", "executor_config": {"command": "true"}}
PARAMETERS = (
    Parameter("VERSION"),
    Parameter("N", ParameterType.INTEGER, "2"),
    Parameter("STAGE", default="test", choices=("test", "live")),
)


def declared(*parameters: Any, **fields: Any) -> tuple[Parameter, ...]:
    return parse_job({**JOB, "parameters": list(parameters), **fields}).parameters


def errors_of(*parameters: Any, **fields: Any) -> dict[str, str]:
    with pytest.raises(SpecError) as caught:
        declared(*parameters, **fields)
    return dict(caught.value.errors)


def test_declares_parameters_with_json_values_or_text() -> None:
    found = declared(
        {"name": "A"},
        {"name": "B", "type": "integer", "default": 5, "choices": [5, "6"], "description": "how many"},
        {"name": "C", "type": "number", "default": 0.5},
        {"name": "D", "type": "boolean", "default": False},
    )
    assert found == (
        Parameter("A"),
        Parameter("B", ParameterType.INTEGER, "5", ("5", "6"), description="how many"),
        Parameter("C", ParameterType.NUMBER, "0.5"),
        Parameter("D", ParameterType.BOOLEAN, "false"),
    )
    job = parse_job({**JOB, "parameters": [{"name": "B", "type": "integer", "default": 5}]})
    assert parse_job(job.to_document()).parameters == job.parameters


@pytest.mark.parametrize(
    ("parameter", "field"),
    [
        ({}, "parameters.0.name"),
        ({"name": "A B"}, "parameters.0.name"),
        ({"name": "A", "type": "colour"}, "parameters.0.type"),
        ({"name": "A", "default": [5]}, "parameters.0.default"),
        ({"name": "A", "type": "integer", "default": "x"}, "parameters.0.default"),
        ({"name": "A", "type": "integer", "default": True}, "parameters.0.default"),
        ({"name": "A", "type": "boolean", "default": "maybe"}, "parameters.0.default"),
        ({"name": "A", "type": "integer", "choices": [1, {}]}, "parameters.0.choices.1"),
        ({"name": "A", "choices": ["x"], "default": "y"}, "parameters.0.default"),
        ("A", "parameters.0"),
    ],
)
def test_rejects_invalid_declarations(parameter: Any, field: str) -> None:
    assert list(errors_of(parameter)) == [field]


def test_rejects_duplicate_names() -> None:
    assert errors_of({"name": "A"}, {"name": "A"}) == {"parameters.1.name": "A appears twice"}


@pytest.mark.parametrize(
    "fields",
    [
        {"schedule": "@daily"},
        {"schedules": [{"schedule": "@daily"}]},
        {"schedule": "", "parent_job": "p"},
        {"depends_on": {"parents": ["p"]}},
    ],
)
def test_scheduled_jobs_need_defaults(fields: dict[str, Any]) -> None:
    assert "optional" in errors_of({"name": "A"}, **fields)["parameters.0.default"]
    assert declared({"name": "A", "default": ""}, **fields)


@pytest.mark.parametrize("limits", [{"type": each} for each in ParameterType] + [{"choices": ["a"]}, {"pattern": "a+"}])
def test_an_empty_default_makes_any_parameter_optional(limits: dict[str, Any]) -> None:
    parameters = declared({"name": "A", "default": "", **limits}, schedule="@daily")
    assert with_defaults(parameters, {}) == build_trigger_env(parameters, {"A": ""}, {}) == {"A": ""}


def test_a_parameter_needs_no_default_if_each_schedule_sets_it() -> None:
    schedules = [{"schedule": "@daily", "env": {"A": "1"}}, {"schedule": "@daily", "env": {"A": "2"}}]
    assert declared({"name": "A"}, schedules=schedules)
    assert "parameters.0.default" in errors_of({"name": "A"}, schedules=[*schedules, "@hourly"])
    assert "parameters.0.default" in errors_of({"name": "A"}, schedules=schedules, schedule="@hourly")


def test_only_a_value_can_be_a_relative_day() -> None:
    assert declared({"name": "A", "type": "date", "default": "yesterday", "max": "2030-01-01"}, schedule="@daily")
    assert "fixed" in errors_of({"name": "A", "type": "date", "max": "today"})["parameters.0"]


def test_checks_the_values_of_a_schedule() -> None:
    schedules = [{"schedule": "@daily", "env": {"N": "1"}}, {"schedule": "@hourly", "env": {"N": "x"}}]
    found = errors_of({"name": "N", "type": "integer", "default": 0}, schedule="", schedules=schedules)
    assert list(found) == ["schedules.1.env.N"]


def test_accepts_the_values_of_a_trigger() -> None:
    assert build_trigger_env(PARAMETERS, {"VERSION": "1.2", "N": 3}, {"X": "y"}) == {
        "VERSION": "1.2",
        "N": "3",
        "X": "y",
    }
    assert build_trigger_env(PARAMETERS, {}, {"VERSION": "1.2", "STAGE": "live"}) == {"VERSION": "1.2", "STAGE": "live"}
    assert with_defaults(PARAMETERS, {"VERSION": "1", "N": "7"}) == {"VERSION": "1", "N": "7", "STAGE": "test"}
    assert with_defaults((), {"A": "1"}) == {"A": "1"}


@pytest.mark.parametrize(
    ("values", "env", "errors"),
    [
        ({}, {}, {"parameters.VERSION": "missing … string"}),
        ({"VERSION": [1]}, {}, {"parameters.VERSION": "string … list"}),
        (
            {"VERSION": "1", "n": "1"},
            {},
            {"parameters.n": "VERSION, N, STAGE"},
        ),
        (
            {"VERSION": "1", "N": "1.5"},
            {},
            {"parameters.N": "integer … '1.5'"},
        ),
        (
            {"VERSION": "1"},
            {"N": "x"},
            {"env.N": "integer … 'x'"},
        ),
        ({"VERSION": "1", "STAGE": "x"}, {}, {"parameters.STAGE": "test, live … 'x'"}),
        ({"VERSION": "1"}, {"VERSION": "1"}, {"parameters.VERSION": "also … env"}),
        ({"VERSION": "a\0"}, {}, {"parameters.VERSION": "NUL"}),
    ],
)
def test_rejects_invalid_values_of_a_trigger(values: Any, env: dict[str, str], errors: dict[str, str]) -> None:
    with pytest.raises(SpecError) as caught:
        build_trigger_env(PARAMETERS, values, env)
    assert [field for field, _ in caught.value.errors] == list(errors)
    for field, message in caught.value.errors:
        assert str(message) == Mentions(errors[field])


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    max_leaves=5,
)


@drawn(st.sampled_from(ParameterType), JSON | st.integers(min_value=10**5000, max_value=10**5001))
def test_any_value_is_rejected_or_survives_a_round_trip(type: ParameterType, value: Any) -> None:
    parameter = Parameter("A", type)
    try:
        text = validate_parameter_value(parameter, value)
    except ValueError:
        return
    assert validate_parameter_value(parameter, text) == text
