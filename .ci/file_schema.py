"""Writes the JSON Schema of the files that `dkron apply` reads, from the types that validate them.

python .ci/file_schema.py

The schema is for editors, so it is strict about the names of fields and choices. It leaves the syntax of texts, such as
schedules and durations, to `dkron apply --check`."""

import json
from enum import Enum
from types import NoneType, UnionType
from typing import Annotated, Any, Union, get_args, get_origin

from response_schemas import Schema, field_docstrings

from dkronpy.api.base.schemas import JOB_FIELDS
from dkronpy.cli.jobs.apply.export import SCHEMA_PATH
from dkronpy.client.short_form import OPTIONS
from dkronpy.core.model.job import Job
from dkronpy.core.model.unknown_fields import processor_options
from dkronpy.core.options.executors import EXTERNAL_EXECUTOR
from dkronpy.core.options.options import OptionType, PluginOption
from dkronpy.core.options.processors import BUILT_IN_PROCESSORS
from dkronpy.core.values.document import Document, FormatWith, writable_fields
from dkronpy.core.values.fields import Env
from dkronpy.executors import found
from dkronpy.features.documents.kinds import HANDLERS_BY_KIND, get_defaults

TEXT = {"type": ["string", "number", "boolean", "null"]}
"""Files may leave out the quotes around a text, and put them around a number."""
NUMBER = {"type": ["number", "string", "null"], "pattern": "^[-+.0-9]"}
SWITCH = {
    "type": ["boolean", "string", "integer", "null"],
    "pattern": "^([Tt]rue|TRUE|[Ff]alse|FALSE|[Yy]es|YES|[Nn]o|NO|[Oo](n|ff)|ON|OFF|[TtFfYyNn01]?)$",
}
ANYTHING = {"type": [*TEXT["type"], "array", "object"]}
IGNORED = {"doNotSuggest": True}
"""A field that servers add to what they show."""
SHELL_SIGNS = ("executor", "command", "script", "script_file")
HTTP_SIGNS = ("executor", "url")
"""The fields that tell a job's executor."""
FILE_FIELDS = {
    **OPTIONS,
    "script": "The text of a script. With it, `executor` defaults to `shell`.",
    "script_file": "The path of a script, relative to this file. `dkron apply` sends its text.",
    "description": "Another name for `notes`.",
    "renamed_from": "The job's former name. That job is renamed, and keeps its history.",
    "steps": "Makes this a chain. Each step has a `name`, becomes the job `CHAIN-STEP`, and runs after the one before.",
}


def _reference(name: str) -> Schema:
    return {"$ref": f"#/definitions/{name}"}


def _object(properties: Schema) -> Schema:
    return {"type": ["object", "null"], "properties": properties, "additionalProperties": False}


def _with_extensions(schema: Schema) -> Schema:
    return schema | {"patternProperties": {r"^(x-|\$schema$)": IGNORED}}


def _has(field: str, value: str) -> Schema:
    return {"required": [field], "properties": {field: {"const": value}}}


def _describe_type(declared: Any) -> Schema:
    origin = get_origin(declared)
    arguments = [part for part in get_args(declared) if part is not NoneType]
    if declared == Env:
        return ANYTHING
    if any(isinstance(part, FormatWith) for part in arguments):  # It is stored as a number, but written as text.
        return TEXT
    if origin in (Annotated, Union, UnionType):
        return _describe_type(arguments[0])
    if origin is tuple:  # A single item stands for a list of one.
        item = _describe_type(arguments[0])
        return TEXT | {"type": ["array", *TEXT["type"]]} if item == TEXT else _or_list(item, item)
    if origin is dict:
        return {"type": ["object", "null"], "additionalProperties": _describe_type(arguments[1])}
    if issubclass(declared, Document):
        return _describe_record(declared)
    if issubclass(declared, Enum):
        texts = field_docstrings(declared)
        descriptions = {"enumDescriptions": [texts.get(choice.name, "") for choice in declared]} if texts else {}
        return {"enum": [*(choice.value for choice in declared), None], **descriptions}
    return {bool: SWITCH, int: NUMBER, float: NUMBER}.get(declared, TEXT)


def _or_list(single: Schema, item: Schema) -> Schema:
    return {"anyOf": [{"type": "array", "items": item}, single]}


def _describe_record(record: type[Document]) -> Schema:
    """Describe a record with its short forms. No field is required, because a channel may omit its stored secrets."""
    texts = field_docstrings(record)
    defaults = get_defaults(record)
    properties: Schema = {}
    for field in writable_fields(record):
        default = defaults.get(field.name)
        notes = {"description": texts.get(field.name), "default": None if isinstance(default, dict) else default}
        properties[field.encode_name] = _describe_type(field.type) | {key: note for key, note in notes.items() if note}
    schema = _object(properties) | {"description": " ".join((record.__doc__ or "").split())}
    if isinstance(record.expand_shorthand("text"), dict):
        schema["type"].append("string")
    if expanded := record.expand_shorthand([]):
        (field_name,) = expanded
        schema["type"].append("array")
        schema["items"] = properties[field_name].get("anyOf", [TEXT])[-1]
    return schema


def _describe_option(option: PluginOption) -> Schema:
    schema: Schema = SWITCH if option.type is OptionType.BOOLEAN else ANYTHING
    if option.choices:
        schema = {"enum": [*option.choices, *(int(choice) for choice in option.choices if choice.isdigit()), ""]}
    return schema | {"description": option.description} | ({"default": option.default} if option.default else {})


def _describe_job() -> Schema:
    job = _with_extensions(_describe_record(Job)) | {"description": "A job: what to run, when and where."}
    fields = job["properties"]
    types = dict.fromkeys(("command", "url", "headers", "body", "env"), ANYTHING) | {"strict": SWITCH}
    # The long form has the names of the steps, and any other job has an empty list.
    types["steps"] = {"type": "array", "items": {"if": {"type": "string"}, "else": _reference("job")}}
    fields |= {name: types.get(name, TEXT) | {"description": text} for name, text in FILE_FIELDS.items()}
    fields["schedule"]["description"] += " In a file, the default is `@manually`."
    fields |= {name: IGNORED for name in JOB_FIELDS if name not in fields}
    fields["kind"] = {"enum": ["job", *HANDLERS_BY_KIND], "description": "What this defines. The default is `job`."}
    fields["concurrency"]["enum"].append("")
    fields["processors"]["properties"] = {
        name: _object(dict.fromkeys(sorted(processor_options(name)), TEXT)) for name in BUILT_IN_PROCESSORS
    }
    # Packages can add executors, so other names are allowed, with any options.
    executors = found.documented()
    fields["executor"]["examples"] = [*(executor.name for executor in executors), EXTERNAL_EXECUTOR]
    del fields["executor_config"]["additionalProperties"]
    job["allOf"] = []
    for executor in executors:
        options = {option.name: _describe_option(option) for option in executor.options}
        condition = _has("executor", executor.name)
        if executor.name == "shell":
            options["script_file"] = fields["script_file"]
            condition = {"properties": condition["properties"], "anyOf": [{"required": [each]} for each in SHELL_SIGNS]}
        elif executor.name == "http":
            condition = {"properties": condition["properties"], "anyOf": [{"required": [each]} for each in HTTP_SIGNS]}
        job["allOf"].append({"if": condition, "then": {"properties": {"executor_config": _object(options)}}})
    return job


def generate_schema() -> str:
    definitions = {"fields": _describe_job(), "job": {"allOf": [_reference("fields")], "required": ["name"]}}
    document = _reference("job")
    for kind, handler in HANDLERS_BY_KIND.items():
        schema = definitions[kind] = _with_extensions(_describe_record(handler.record))
        schema["properties"] |= {"kind": {"const": kind}, "name": TEXT}
        schema["properties"] |= dict.fromkeys(sorted(handler.read_only_fields), IGNORED)
        if kind != "settings":
            schema["required"] = sorted({"name", *(f.name for f in writable_fields(handler.record) if f.required)})
        document = {"if": _has("kind", kind), "then": _reference(kind), "else": document}
    definitions["document"] = document
    definitions["list"] = {"type": "array", "items": _reference("document")}
    is_wrapper = {"required": ["jobs"], "not": {"required": ["name"]}}
    wrapper = _with_extensions(
        _object({"description": TEXT, "defaults": _reference("fields"), "jobs": _reference("list")})
    )
    root = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Files of dkron apply",
        "if": {"type": "array"},
        "then": _reference("list"),
        "else": {"if": is_wrapper, "then": wrapper, "else": _reference("document")},
        "definitions": definitions,
    }
    return _format(root) + "\n"


def _format(value: Any, indent: str = "") -> str:
    """Return JSON with a line for each field of a file, so that its changes are easy to review."""
    text = json.dumps(value)
    if '"properties"' not in text and text.count("{") <= 3:
        return text
    inner = indent + " "
    if isinstance(value, list):
        return f"[{', '.join(_format(item, indent) for item in value)}]"
    lines = ",\n".join(f"{inner}{json.dumps(key)}: {_format(part, inner)}" for key, part in value.items())
    return f"{{\n{lines}\n{indent}}}"


if __name__ == "__main__":
    SCHEMA_PATH.write_text(generate_schema())
