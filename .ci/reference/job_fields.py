"""Describes the fields of jobs and calendars, and the states of runs, from the types that declare them."""

import json
from collections.abc import Iterator
from enum import StrEnum
from typing import Any, get_args, get_origin

import file_schema
from markup import code_list, escape, meanings_table
from msgspec.structs import FieldInfo
from response_schemas import field_docstrings

from dkronpy.core.model.calendar import Calendar
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.values.document import Document, writable_fields
from dkronpy.core.values.fields import Duration, Size, Time
from dkronpy.features.documents.kinds import get_defaults
from dkronpy.features.whatif.forecast.fire_series import Effect

SECTIONS = {
    "Identity": "name displayname owner owner_email notes metadata",
    "What runs, and where": "executor executor_config parameters tags every_node same_node wait_for_target",
    "When it runs": "schedule timezone schedules spread hash hash_id calendars blackouts starts_at expires_at",
    "Dependencies": "depends_on parent_job approval",
    "Failures and overlap": "retries retry catchup concurrency queue_limit concurrency_groups priority",
    "Alerts and history": "notify grace expected retention processors",
}
"""Any other field is listed last."""
CHOICES: dict[str, type[StrEnum]] = {"State": ExecutionState, "Reason": Reason, "Effect": Effect}
TYPE_NAMES = [
    (tuple, "List"),
    (dict, "Map"),
    # These three are stored as integers. Their annotation `FormatWith` identifies them.
    (get_args(Duration)[2], "Duration"),
    (get_args(Size)[2], "Size"),
    (get_args(Time)[2], "Time"),
    (bool, "Boolean"),
    (int, "Integer"),
    (float, "Number"),
    (str, "Text"),
]


def render(part: str, heading: str = "") -> str:
    if part == "choices":
        return _choices_table(heading, CHOICES[heading])
    if part == "file":
        return meanings_table("Field", file_schema.FILE_FIELDS)
    if part == "calendar":
        return meanings_table("Field", {field.name: _describe(Calendar, field) for field in writable_fields(Calendar)})
    fields = {field.name: field for field in writable_fields(Job)}
    sections = {title: [fields.pop(name) for name in names.split()] for title, names in SECTIONS.items()}
    blocks: list[str] = []
    for title, members in (sections | {"Other fields": list(fields.values())}).items():
        blocks.append(f"## {title}")
        for field in members:
            blocks += _field_section(field)
    return "\n\n".join(block.strip() for block in blocks)


def _field_section(field: FieldInfo) -> Iterator[str]:
    yield f"### {field.name}"
    yield escape(_describe(Job, field))
    nested = list(_nested_fields(field))
    if nested:
        yield meanings_table("Field", {path: _describe(record, each) for path, record, each in nested})
    for path, _, each in [(field.name, Job, field), *nested]:
        if (choices := _find_class(each, StrEnum)) and _is_described(choices):
            yield _choices_table(f"Value of `{path}`", choices)


def _nested_fields(field: FieldInfo, prefix: str = "") -> Iterator[tuple[str, type[Document], FieldInfo]]:
    if record := _find_class(field, Document):
        for each in writable_fields(record):
            yield prefix + each.name, record, each
            yield from _nested_fields(each, f"{prefix}{each.name}.")


def _describe(record: Any, field: FieldInfo) -> str:
    """Return the description, type, limits and default. Raises KeyError if the field has no description."""
    parts = list(_type_parts(field.type))
    facts = [name for part, name in TYPE_NAMES if part in parts][:1]
    # The outermost constraints come last, so those of a list replace those of its items.
    constraints = [each for part in parts for each in getattr(part, "metadata", ())]
    limits = {
        key: getattr(each, key) for each in constraints for key in ("ge", "le", "max_length") if hasattr(each, key)
    }
    choices = _find_class(field, StrEnum)
    if choices and not _is_described(choices):
        facts.append("One of " + code_list(choices))
    elif "le" in limits:
        facts[0] += f" from {limits['ge']:,} to {limits['le']:,}"
    elif facts in (["List"], ["Map"]) and not choices:
        facts[0] += f" of up to {limits['max_length']:,} entries"
    default = get_defaults(record).get(field.name)
    if field.required:
        facts.append("Required")
    elif default not in (None, "", []) and not isinstance(default, dict):
        facts.append("Default: `" + json.dumps(default).replace('"', "") + "`")
    return field_docstrings(record)[field.name] + (f" ({'. '.join(facts)}.)" if facts else "")


def _type_parts(declared: Any) -> Iterator[Any]:
    yield get_origin(declared) or declared
    for argument in get_args(declared):
        yield from _type_parts(argument)


def _find_class(field: FieldInfo, base: type) -> Any:
    return next((part for part in _type_parts(field.type) if isinstance(part, type) and issubclass(part, base)), None)


def _is_described(choices: type[StrEnum]) -> bool:
    return len(field_docstrings(choices)) == len(choices)


def _choices_table(heading: str, choices: type[StrEnum]) -> str:
    texts = field_docstrings(choices)
    return meanings_table(heading, {choice.value: texts[choice.name] for choice in choices})
