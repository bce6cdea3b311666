"""`Document`, the base class of the records that users write as JSON, such as jobs and calendars.

A document is a msgspec struct, which is fast to store and load. Input from users is validated by pydantic."""

import functools
from collections.abc import Callable, Mapping
from enum import Enum
from itertools import islice
from types import NoneType, UnionType
from typing import Annotated, Any, Final, NamedTuple, Self, Union, cast, get_args, get_origin

import msgspec
from pydantic import GetCoreSchemaHandler, ValidationError
from pydantic_core import CoreSchema, ErrorDetails, core_schema

from dkronpy.core.values.differences import flatten_fields
from dkronpy.core.values.scalars import as_bool, as_choice, as_int, as_list, as_number, as_text, describe_type

# ---- Turns pydantic's errors into messages for users.

_MAX_KEY_CHARS: Final = 64


_MESSAGES: Final = {
    "missing": "is missing",
    "string_type": "must be a string",
    "bool_type": "must be true or false",
    "int_type": "must be a whole number",
    "float_type": "must be a number",
    "finite_number": "must be a finite number",
    "tuple_type": "must be a list",
    "dict_type": "must be an object, such as {{name: value}}",
    "greater_than_equal": "must be at least {ge}",
    "less_than_equal": "must be at most {le}",
    "string_too_long": "is too long: at most {max_length} characters",
    "string_too_short": "is empty",
    "too_short": "needs at least {min_length} entry",
    "too_long": "has too many entries: at most {max_length}",
    "enum": "must be one of {expected}",
    "value_error": "{error}",
}
_ERRORS_WITH_VALUE: Final = frozenset({"bool_type", "int_type", "float_type"})
"""The errors whose messages may quote the input, because fields of these types hold no secrets."""
_NULL_STRING_MESSAGE: Final = "must be a string, not null"
_ERRORS_WITH_TYPE: Final = frozenset({"string_type", "bool_type", "int_type", "float_type", "tuple_type", "dict_type"})


def field_errors(error: ValidationError) -> list[tuple[str, str]]:
    """Return pydantic's errors as (field, message), as `SpecError` holds them."""
    return [(_field_path(problem), _format_error(problem)) for problem in error.errors(include_url=False)]


def _field_path(problem: ErrorDetails) -> str:
    return ".".join(str(part)[:_MAX_KEY_CHARS] for part in problem["loc"] if part != "[key]")


def _format_error(problem: ErrorDetails) -> str:
    template = _MESSAGES.get(problem["type"])
    context = {key: f"{each:g}" if isinstance(each, float) else each for key, each in problem.get("ctx", {}).items()}
    text = template.format_map(context) if template else problem["msg"]
    if problem["loc"][-1:] == ("[key]",):
        text = f"the key {text}"
    if problem["type"] in _ERRORS_WITH_TYPE:
        value = problem["input"]
        shown = as_text(value) if problem["type"] in _ERRORS_WITH_VALUE else None
        text += f", not {repr(shown[:40]) if isinstance(shown, str) else describe_type(value)}"
    return f'{text}: write "" for an empty one, or remove it' if text == _NULL_STRING_MESSAGE else text


# ---- Records that users write as JSON. One declaration defines the stored record, its checks and its JSON.
#
# A field's type does the work. `wait_for_target: Duration = 0` stores nanoseconds, accepts text such as `10m`, rejects
# everything else with a message, and writes `10m` back. `.ci/shapes.py` generates the schemas of jobs in openapi.yaml,
# where the string below a field is its description, and the client's `Job`.


class FormatWith(NamedTuple):
    """Annotates a field's type with the function that turns the stored value into what users write."""

    write: Callable[[Any], Any]


READ_ONLY: Final = "read-only"
"""Annotates a field's type: only servers set this field."""


class Document(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A record that users write as a JSON object. Unknown keys are ignored, and null means "not given"."""

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        """Turn a short form, such as a name alone, into an object."""
        return data

    def check(self) -> None:
        """Raise ValueError if the fields contradict each other."""

    def to_document(self) -> dict[str, Any]:
        """Return the fields that users may write, as they write them. The values are shared: don't change them."""
        defaults, writers = _defaults_and_writers(type(self))
        document = {**defaults}
        for key in msgspec.to_builtins(self):  # leaves out fields with their defaults, which are most
            if key in writers:
                name, write = writers[key]
                value = getattr(self, name)
                document[name] = value if write is None else write(value)
        return document

    @classmethod
    def __get_pydantic_core_schema__(cls, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        """Tell pydantic how to read the record from an object."""
        names = {field.encode_name: field.name for field in writable_fields(cls)}

        def prepare_input(data: Any) -> Any:
            data = cls.expand_shorthand(data)
            if not isinstance(data, dict):
                return data
            return {key: value for key, value in cast("dict[Any, Any]", data).items() if value is not None}

        def build_record(fields: dict[str, Any]) -> Self:
            record = cls(**{names[key]: value for key, value in fields.items()})
            record.check()
            return record

        fields: dict[str, core_schema.TypedDictField] = {}
        for field in writable_fields(cls):
            schema = _add_coercions(handler.generate_schema(field.type))
            fields[field.encode_name] = core_schema.typed_dict_field(schema, required=field.required)
        config = core_schema.CoreConfig(strict=True)
        object_schema = core_schema.typed_dict_schema(fields, config=config, extra_behavior="ignore")
        prepared = core_schema.no_info_before_validator_function(prepare_input, object_schema)
        return core_schema.no_info_after_validator_function(build_record, prepared)


_CONVERTERS: Final[dict[str, Callable[[Any], Any]]] = {
    "str": as_text,
    "bool": as_bool,
    "int": as_int,
    "float": as_number,
    "tuple": as_list,
    "definition-ref": as_choice,  # an enumeration
}


def _add_coercions(schema: Any) -> Any:
    """Let a field take equivalent values of another type, such as `"3"` for a number and `Allow` for `allow`."""
    inner = {key: _add_coercions(schema[key]) for key in ("schema", "values_schema") if key in schema}
    if "items_schema" in schema:
        inner["items_schema"] = [_add_coercions(item) for item in schema["items_schema"]]
    schema = cast("CoreSchema", {**schema, **inner})
    convert = _CONVERTERS.get(schema["type"])
    if schema["type"] in ("tuple", "dict"):
        schema = _limit_errors(schema)
    return schema if convert is None else core_schema.no_info_before_validator_function(convert, schema)


def _limit_errors(schema: Any) -> Any:
    """Keep pydantic from describing every mistake in a very long list or object, which would take seconds."""
    if (most := schema.get("max_length")) is None:
        return {**schema, "fail_fast": True} if schema["type"] == "tuple" else schema

    def shorten(entries: Any) -> Any:  # One entry too many is enough for the error.
        if isinstance(entries, dict) and len(entries) > most:
            return dict(islice(cast("dict[Any, Any]", entries).items(), most + 1))
        return entries[: most + 1] if isinstance(entries, list) else entries

    return core_schema.no_info_before_validator_function(shorten, schema)


@functools.cache
def writable_fields(record: type[Document]) -> tuple[msgspec.structs.FieldInfo, ...]:
    """Return the fields that users may write, in order."""
    return tuple(field for field in msgspec.structs.fields(record) if READ_ONLY not in _metadata(field.type))


_Write = Callable[[Any], Any] | None
"""Turns a stored value into what users write; None if both are the same."""


@functools.cache
def _defaults_and_writers(record: type[Document]) -> tuple[dict[str, Any], dict[str, tuple[str, _Write]]]:
    """Return two tables of the writable fields: their defaults as JSON values, and for each JSON key the attribute's
    name and the function that formats its value."""
    defaults: dict[str, Any] = {}
    writers: dict[str, tuple[str, _Write]] = {}
    for field in writable_fields(record):
        write = _find_writer(field.type)
        writers[field.encode_name] = field.name, write
        default = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
        defaults[field.name] = default if write is None or default is msgspec.NODEFAULT else write(default)
    return defaults, writers


def _metadata(type: Any) -> tuple[Any, ...]:
    return get_args(type)[1:] if get_origin(type) is Annotated else ()


def _find_writer(type: Any) -> _Write:
    """Return the function that turns a stored value of this type into a JSON value; None if it already is one."""
    for annotation in reversed(_metadata(type)):
        if isinstance(annotation, FormatWith):
            return annotation.write
    origin: object = get_origin(type)
    if origin is Annotated:
        return _find_writer(get_args(type)[0])
    if origin in (Union, UnionType):
        (write,) = {_find_writer(option) for option in get_args(type) if option is not NoneType}
        return write and (lambda value: None if value is None else write(value))
    if origin is tuple:
        write = _find_writer(get_args(type)[0])
        return (lambda values: [write(value) for value in values]) if write else list
    if origin is dict or type is Any:
        return None
    if issubclass(type, Document):
        return type.to_document
    return (lambda value: value.value) if issubclass(type, Enum) else None


# ---- Compares two versions of a document, for users who review a change.


def diff_documents(old: Mapping[str, Any] | None, new: Mapping[str, Any], defaults: Mapping[str, Any]) -> list[Any]:
    """Return the fields that differ between two documents as {field, old, new}. Nested fields have dotted names; a
    missing value is null. Without an old document, return the fields that differ from the defaults."""
    base = defaults if old is None else old
    fields = [field for field, value in new.items() if value is not base.get(field) and value != base.get(field)]
    fields += [field for field in base if field not in new]
    before = _flatten({field: base.get(field) for field in fields})
    after = _flatten({field: new.get(field) for field in fields})
    return [
        {"field": field, "old": None if old is None else before.get(field), "new": after.get(field)}
        for field in {**after, **before}
        if before.get(field) != after.get(field)
    ]


def _flatten(document: Mapping[str, Any]) -> dict[str, Any]:
    return {path: value for path, value in flatten_fields(document) if value is not None}
