"""Parameters of jobs: typed environment variables whose values come from a run's trigger or from defaults."""

import math
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import date
from decimal import Decimal
from enum import StrEnum
from typing import Annotated, Any, Final

import msgspec
from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, WithJsonSchema

from dkronpy.core.values.document import READ_ONLY, Document
from dkronpy.core.values.fields import CHOICE, MAX_MAP_ENTRIES, EnvName, List, SpecError, Text, check_env_value
from dkronpy.core.values.go_pattern import PatternError, compile_go_pattern, matches_go_pattern
from dkronpy.core.values.placeholders import as_placeholder
from dkronpy.core.values.scalars import INTEGER_PATTERN, as_bool, as_text, describe_type
from dkronpy.core.values.times import parse_date, spell_day

MAX_PARAMETER_CHARS: Final = 10_000
_RELATIVE_DAYS: Final = ("today", "yesterday")
_WHOLE_TEXT: Final = r"\A(?:{})\z"
_NUMBER_PATTERN: Final = re.compile(r"[+-]?([0-9]{1,300}(\.[0-9]{0,300})?|\.[0-9]{1,300})([eE][+-]?[0-9]{1,3})?")


class ParameterType(StrEnum):
    """The type of a parameter's value. Runs get the value as text."""

    STRING = "string"
    INTEGER = "integer"
    NUMBER = "number"
    BOOLEAN = "boolean"
    """`true` or `false`."""
    DATE = "date"
    """A day such as `2027-01-31`, or `today` or `yesterday`. Runs always get the date."""


def _validate_declared_value(value: Any, info: ValidationInfo) -> str:
    """Return the text of a default or a choice. If the parameter's type is invalid, only that error is reported."""
    if ("name" not in info.data and "type" not in info.data) or (value == "" and info.field_name == "default"):
        return ""
    return _convert(info.data.get("type", ParameterType.STRING), value)


def _check_pattern(pattern: str) -> str:
    try:
        for expression in (pattern, _WHOLE_TEXT.format(pattern)) if pattern else ():
            compile_go_pattern(expression)
    except PatternError as error:
        raise ValueError(
            f"is not a regular expression as in Go ({error}): write one such as [A-Z]{{2}}-[0-9]+"
        ) from None
    return pattern


_Value = Annotated[str, BeforeValidator(_validate_declared_value), WithJsonSchema({}, "validation")]


class Parameter(Document, frozen=True, gc=False, omit_defaults=True):
    """A parameter. Without a `default`, every trigger must give its value."""

    name: EnvName
    """The name of the environment variable."""
    type: Annotated[ParameterType, CHOICE] = ParameterType.STRING
    """The type against which values are checked when a run is triggered."""
    default: _Value | None = None
    """The value if the run gets none. `""` makes a parameter of any type optional. `today` and `yesterday` count from
    the run's `SCHEDULE_DATE`. A default is required for runs after parents, and for schedules that set no value."""
    choices: Annotated[List[_Value], Field(max_length=MAX_MAP_ENTRIES)] = ()
    """The allowed values. By default, any value of the type is allowed."""
    pattern: Annotated[Text, AfterValidator(_check_pattern)] = ""
    """A regular expression, as in Go, that the whole value must match."""
    min: _Value | None = None
    """The lowest allowed number or the earliest allowed date."""
    max: _Value | None = None
    """The highest allowed number or the latest allowed date."""
    description: Text = ""
    """Help for the people who run the job."""
    is_date: Annotated[bool, READ_ONLY] = False
    """A date is stored as a string with this flag, because 0.5.0 can't read a job with an unknown type."""

    def __post_init__(self) -> None:
        if self.type is ParameterType.DATE:
            msgspec.structs.force_setattr(self, "type", ParameterType.STRING)
            msgspec.structs.force_setattr(self, "is_date", True)

    @property
    def value_type(self) -> ParameterType:
        return ParameterType.DATE if self.is_date else self.type

    def check(self) -> None:
        if (self.min or self.max) and self.value_type in (ParameterType.STRING, ParameterType.BOOLEAN):
            raise ValueError("min and max need the type integer, number or date: write one, or use pattern")
        if self.is_date and any(day in (self.min, self.max, *self.choices) for day in _RELATIVE_DAYS):
            raise ValueError("min, max and choices must be fixed days: write dates such as 2027-01-31")
        if self.min and self.max and _is_less(self, self.max, self.min):
            raise ValueError("min is more than max: swap them")

    def to_document(self) -> dict[str, Any]:
        return super().to_document() | {"type": self.value_type.value}


def _is_less(parameter: Parameter, left: str, right: str) -> bool:
    return left < right if parameter.is_date else Decimal(left) < Decimal(right)


def with_defaults(parameters: Sequence[Parameter], env: dict[str, str]) -> dict[str, str]:
    """Return a run's environment, completed with the parameters' defaults."""
    return {parameter.name: parameter.default for parameter in parameters if parameter.default is not None} | env


def spell_days[Value](
    parameters: Sequence[Parameter], values: Mapping[str, Value], today: date
) -> dict[str, Value | str]:
    """Return the values with dates in place of `today` and `yesterday`."""
    days = {each.name for each in parameters if each.is_date}
    return {
        name: spell_day(value, today) if name in days and isinstance(value, str) else value
        for name, value in values.items()
    }


def validate_parameter_value(parameter: Parameter, value: object) -> str:
    """Return the text that a run gets for `value`, which is a string or a JSON value of the parameter's type. Raises
    ValueError that says what is allowed."""
    if value == "" == parameter.default:
        return ""
    text = _convert(parameter.value_type, value)
    if parameter.is_date and text in _RELATIVE_DAYS:
        return text  # The limits are checked before the run starts, when its day is known.
    if parameter.choices and text not in parameter.choices:
        raise ValueError(f"must be one of {', '.join(parameter.choices)}, not {text[:40]!r}")
    if parameter.pattern and not matches_go_pattern(_WHOLE_TEXT.format(parameter.pattern), text):
        raise ValueError(f"must match {parameter.pattern}, which {text[:40]!r} does not")
    if parameter.min and _is_less(parameter, text, parameter.min):
        raise ValueError(f"must be at least {parameter.min}, not {text[:40]}")
    if parameter.max and _is_less(parameter, parameter.max, text):
        raise ValueError(f"must be at most {parameter.max}, not {text[:40]}")
    return text


def build_trigger_env(
    parameters: Sequence[Parameter], values: Mapping[str, object], env: Mapping[str, str]
) -> dict[str, str]:
    """Return the environment that a trigger gives its run: `env` together with `values`, the values of parameters. A
    variable in `env` may set a parameter, too.

    Raises SpecError that names each missing, unknown or invalid parameter."""
    known = {parameter.name: parameter for parameter in parameters}
    run_env = dict(env)
    errors = list[tuple[str, str]]()
    for name in values:
        if name not in known:
            hint = f"it has {', '.join(known)}" if known else "it has none; pass other variables as env"
            errors.append((f"parameters.{name[:64]}", f"is not a parameter of the job: {hint}"))
        elif name in env:
            errors.append((f"parameters.{name}", "is also given as env: remove one of them"))
    for name, parameter in known.items():
        field = f"parameters.{name}" if name in values else f"env.{name}"
        try:
            if name in values or name in env:
                run_env[name] = validate_parameter_value(parameter, values[name] if name in values else env[name])
            elif parameter.default is None:
                description, _ = _TYPES[parameter.value_type]
                errors.append((f"parameters.{name}", f"is missing: it is {description}"))
        except ValueError as error:
            errors.append((field, str(error)))
    if errors:
        raise SpecError(errors)
    return run_env


def describe_outdated_values(parameters: Sequence[Parameter], env: Mapping[str, str]) -> str:
    """Return why a run's variables don't fit the parameters, which may have been edited while it waited, or ""."""
    try:
        build_trigger_env(parameters, {each.name: env[each.name] for each in parameters if each.name in env}, {})
    except SpecError as error:
        return f"the run's values don't fit the job's parameters now ({error}): start a new run"
    return ""


def find_parameter_problems(
    parameters: Sequence[Parameter], *, needs_defaults: bool, schedule_envs: Sequence[Mapping[str, str]]
) -> list[tuple[str, str]]:
    """Return (field, message) for duplicate names, invalid or missing defaults, and invalid values in the variables of
    the job's schedules. A job `needs_defaults` if something other than these and triggers starts it."""
    errors: list[tuple[str, str]] = []
    names = [parameter.name for parameter in parameters]
    for index, parameter in enumerate(parameters):
        field = f"parameters.{index}"
        if parameter.name in names[:index]:
            errors.append((f"{field}.name", f"{parameter.name} appears twice"))
        values = {f"{field}.default": parameter.default}
        for position, env in enumerate(schedule_envs):
            values[f"schedules.{position}.env.{parameter.name}"] = env.get(parameter.name)
        if parameter.default is None and (needs_defaults or any(parameter.name not in env for env in schedule_envs)):
            message = 'is missing, but the job also runs without a trigger: write a value, or "" to make it optional'
            errors.append((f"{field}.default", message))
        for path, value in values.items():
            try:
                if value is not None:
                    validate_parameter_value(parameter, value)
            except ValueError as error:
                errors.append((path, str(error)))
    return errors


def _convert(type: ParameterType, value: object) -> str:
    _, convert = _TYPES[type]
    text = convert(value)
    if len(text) > MAX_PARAMETER_CHARS:
        raise ValueError(f"is too long: at most {MAX_PARAMETER_CHARS} characters")
    return text


def _convert_string(value: object) -> str:
    text = as_text(as_placeholder(value))
    if not isinstance(text, str):
        raise ValueError(f"must be a string, not {describe_type(value)}")
    return check_env_value(text)


def _convert_integer(value: object) -> str:
    if type(value) is int and abs(value) < 10**30:
        return str(value)
    if isinstance(value, str) and INTEGER_PATTERN.fullmatch(value):
        return value
    raise ValueError(f"must be an integer, such as 5, of at most 30 digits, not {_describe(value)}")


def _convert_number(value: object) -> str:
    if type(value) is int:
        return _convert_integer(value)
    if isinstance(value, float) and math.isfinite(value):
        return str(value)
    if isinstance(value, str) and _NUMBER_PATTERN.fullmatch(value) and math.isfinite(float(value)):
        return value
    raise ValueError(f"must be a number, such as 5 or 0.25, not {_describe(value)}")


def _convert_boolean(value: object) -> str:
    boolean = as_bool(value)
    if isinstance(boolean, bool):
        return "true" if boolean else "false"
    raise ValueError(f"must be true or false, not {_describe(value)}")


def _convert_date(value: object) -> str:
    if isinstance(value, str) and value.lower() in _RELATIVE_DAYS:
        return value.lower()
    try:
        return parse_date(value if isinstance(value, str) else "").isoformat()
    except ValueError:
        raise ValueError(f"must be a date such as 2027-01-31, today or yesterday, not {_describe(value)}") from None


def _describe(value: object) -> str:
    is_huge = isinstance(value, int) and value.bit_length() > 1000  # Python may refuse to write it in decimal.
    return repr(value)[:40] if isinstance(value, str | int | float) and not is_huge else describe_type(value)


_TYPES: Final[dict[ParameterType, tuple[str, Callable[[object], str]]]] = {
    ParameterType.STRING: ("a string", _convert_string),
    ParameterType.INTEGER: ("an integer", _convert_integer),
    ParameterType.NUMBER: ("a number", _convert_number),
    ParameterType.BOOLEAN: ("true or false", _convert_boolean),
    ParameterType.DATE: ("a date", _convert_date),
}
