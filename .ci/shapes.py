"""Writes the parts of openapi.yaml that follow from the code, and the client's types. This module describes documents
(jobs, channels, roles, calendars), request bodies and executors' options. `response_schemas.py` describes the other
responses, and `route_schemas.py` the routes.

python .ci/shapes.py
"""

import inspect
import json
import re
import textwrap
from collections.abc import Set
from enum import Enum
from pathlib import Path
from typing import Any, get_args

import msgspec
import yaml
from client_types import ClientTypes
from pydantic import TypeAdapter
from response_schemas import ResponseSchemas, field_docstrings, reference
from route_schemas import describe_paths, extract_named_parameters

from dkronpy.api.base.schemas import JOB_FIELDS, JobStateSchema
from dkronpy.api.jobs.calendars import CalendarReviewSchema
from dkronpy.api.openapi import option_schema
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.calendar import Blackout, Calendar, calendar_document
from dkronpy.core.model.job import Job, ScheduleEntry
from dkronpy.core.values.document import Document, writable_fields
from dkronpy.executors import found
from dkronpy.features.alerts.model.channel import CHANNEL_KINDS, Channel
from dkronpy.features.alerts.model.channel_secrets import SECRET_FIELDS
from dkronpy.features.migration.model.migration import Counterpart

ROOT = Path(__file__).parent.parent
OPENAPI_PATH = ROOT / "openapi.yaml"
CLIENT_PATH = ROOT / "dkronpy" / "client" / "shapes.py"
BEGIN_MARK = "# Written by .ci/shapes.py: don't edit from here\n"
END_MARK = "# to here.\n"

COMPONENTS = (Blackout, Counterpart, ScheduleEntry)
"""Records with a schema of their own."""
UNUSED_KEYWORDS = {"$defs", "title", "propertyNames"}
LIMIT_KEYWORDS = {
    "minLength",
    "maxLength",
    "pattern",
    "minimum",
    "maximum",
    "minItems",
    "maxItems",
    "maxProperties",
    "default",
}
"""The keywords that limit requests. Responses omit them, because another version may have stored other values."""
EXAMPLE_JOB = {
    "name": "job1",
    "schedule": "@every 10s",
    "timezone": "Europe/Berlin",
    "owner": "Platform Team",
    "owner_email": "platform@example.com",
    "disabled": False,
    "tags": {"dkron_server": "true:1"},
    "concurrency": "allow",
    "executor": "shell",
    "executor_config": {"command": "date"},
}


def job_schemas(registry: ResponseSchemas) -> dict[str, Any]:
    """Return the schemas of openapi.yaml that describe jobs."""
    fields = _schema(Job, is_response=False)["properties"]
    returned = _schema(Job, is_response=True)["properties"] | registry.describe_object(JobStateSchema)["properties"]
    returned |= {
        name: {"type": "string", "description": field_docstrings(Job)[name]} for name in ("source", "removed_from")
    }
    dependency = returned["depends_on"]
    notify = fields["notify"]
    returned["depends_on"] = reference("Dependency")
    fields["notify"] = reference("NotifyFields")
    escalation = notify["properties"]["escalate"]
    notify["properties"]["escalate"] = reference("EscalationFields")
    parents = dependency["properties"]["parents"]
    parent = parents["items"]
    parents["items"] = reference("DependencyParent")
    for name in ("tags", "metadata"):
        returned[name]["nullable"] = True
    shorthand = "Short for `executor_config.script`, which it replaces. With a script, `executor` defaults to `shell`."
    fields["script"] = {"type": "string", "nullable": True, "description": shorthand}
    return {
        **{record.__name__: _schema(record, is_response=False) for record in COMPONENTS},
        "JobFields": {"type": "object", "properties": fields},
        "JobDefinition": {
            "type": "object", "required": ["name", "executor"], "properties": fields, "example": EXAMPLE_JOB
        },
        "Job": {
            "type": "object",
            "description": "A job with its state.",
            "required": [*JOB_FIELDS],
            "properties": {name: returned[name] for name in JOB_FIELDS},
        },
        "Dependency": dependency,
        "DependencyParent": parent,
        "NotifyFields": notify,
        "EscalationFields": escalation,
    }  # fmt: skip


def channel_schemas() -> dict[str, Any]:
    """Return the schemas of openapi.yaml that describe channels. Responses lack the secrets, and a request can omit the
    secrets that are stored already."""
    fields = _schema(Channel, is_response=False)["properties"]
    returned = _schema(Channel, is_response=True)["properties"]
    for secret in SECRET_FIELDS:
        kind, _, field = secret.partition(".")
        if field:
            del returned[kind]["properties"][field]
            for schema in (returned[kind], fields[kind]):
                if required := [name for name in schema.pop("required", ()) if name != field]:
                    schema["required"] = required
        else:
            del returned[kind]
    properties = {
        "name": {"type": "string"},
        "type": {"type": "string", "enum": [*CHANNEL_KINDS]},
        "target": {
            "type": "string",
            "description": "The receivers, the service or its host, the notifier, or the scheme of Apprise's URL.",
        },
        **returned,
        "secrets": {
            "type": "array", "items": {"type": "string"}, "description": "The secret fields that are set."
        },
        "fault": {"type": "string", "description": "Why the channel can't be used, and what to do; else empty."},
        "unused": {
            "type": "string",
            "description": "Why nothing is ever reported to it, and what to do; else empty, as it is for callers who "
            "don't see all jobs.",
        },
        "updated_at": {"type": "string", "format": "date-time", "nullable": True},
        "updated_by": {"type": "string"},
    }  # fmt: skip
    changed = {
        "type": "array",
        "items": {"type": "string"},
        "description": "The secrets that differ from the stored ones.",
    }
    return {
        "ChannelFields": {"type": "object", "properties": fields},
        "Channel": _response_schema("Where notifications go, without its secrets.", properties),
        "ChangedChannel": _extend_schema(
            "Channel", "A channel after a write.", {"changed_secrets": changed}, required=True
        ),
    }


def role_schemas() -> dict[str, Any]:
    """Return the schemas of openapi.yaml that describe roles. The path names a role that is written."""
    fields = _schema(Role, is_response=False)
    fields["properties"]["name"] = {
        "type": "string",
        "nullable": True,
        "description": "If given, the name in the path.",
    }
    properties = {
        **_schema(Role, is_response=True)["properties"],
        "built_in": {"type": "boolean", "description": "Whether the role always exists and can't be changed."},
        "updated_at": {"type": "string", "format": "date-time", "nullable": True},
        "updated_by": {"type": "string"},
    }
    return {
        "RoleFields": {"type": "object", "required": ["level"], "properties": fields["properties"]},
        "Role": _response_schema("What the holders of a role may do, and with which jobs.", properties),
    }


def calendar_schemas(registry: ResponseSchemas) -> dict[str, Any]:
    """Return the schemas of openapi.yaml that describe calendars in responses."""
    returned = _schema(Calendar, is_response=True)["properties"] | {
        "name": {"type": "string"},
        "holiday_days": {
            "type": "array", "items": {"type": "string"}, "description": field_docstrings(Calendar)["holiday_days"]
        },
    }  # fmt: skip
    properties = {name: returned[name] for name in calendar_document("", Calendar())}
    review = registry.describe_object(CalendarReviewSchema)["properties"]
    return {
        "Calendar": _response_schema("Times when jobs do not run.", properties),
        "ChangedCalendar": _extend_schema("Calendar", "A calendar after a write.", review, required=False),
    }


def execution_schemas(execution: dict[str, Any]) -> dict[str, Any]:
    """Split the schema of executions, whose struct is also used without output."""
    record = {**execution["properties"]}
    output = {name: record.pop(name) for name in ("output", "output_truncated")}
    return {
        "ExecutionRecord": {**execution, "description": "An execution without its output.", "properties": record},
        "Execution": _extend_schema("ExecutionRecord", execution["description"], output, required=True),
    }


def option_schemas() -> dict[str, Any]:
    """Return the schemas of openapi.yaml that describe the options of dkronpy's own executors."""
    schemas: dict[str, Any] = {}
    for executor in found.documented():
        schemas |= option_schema(executor)
    return schemas


def request_schema(record: type) -> dict[str, Any]:
    """Return the schema of a struct that is the body of a request. The route adds the descriptions."""
    if record in COMPONENTS:
        return reference(record.__name__)
    if not issubclass(record, Document):
        return _inline_struct(record)
    schema = _schema(record, is_response=False)
    for field in writable_fields(record):
        part = schema["properties"][field.encode_name]
        for inner in (part, *part.get("items", part).get("properties", {}).values()):
            inner.pop("description", None)
        if field.default is False:
            part["default"] = False
        elif not field.default:  # A duration of 0 stands for "not given".
            part.pop("default", None)
        if part.get("additionalProperties") is True:
            part["additionalProperties"] = {}
        if "exclusiveMaximum" in part:  # OpenAPI 3.0 has no number under this keyword.
            part["maximum"] = part.pop("exclusiveMaximum") - 1
    return schema


def _inline_struct(record: type) -> dict[str, Any]:
    """Return the schema of a struct that msgspec decodes, with the structs in its lists in place."""
    fields = msgspec.structs.fields(record)
    properties: dict[str, Any] = {}
    for field in fields:
        item = next(iter(get_args(field.type)), None)
        if isinstance(item, msgspec.StructMeta):
            properties[field.encode_name] = {"type": "array", "items": _inline_struct(item)}
        else:
            properties[field.encode_name] = ResponseSchemas().describe(field.type)
    required = [field.encode_name for field in fields if field.required]
    return {"type": "object", "required": required, "properties": properties}


def _response_schema(description: str, properties: dict[str, Any]) -> dict[str, Any]:
    return {"type": "object", "description": description, "required": [*properties], "properties": properties}


def _extend_schema(base: str, description: str, properties: dict[str, Any], *, required: bool) -> dict[str, Any]:
    """Return the schema of an object that has more fields than the schema `base`."""
    more = {"type": "object", **({"required": [*properties]} if required else {}), "properties": properties}
    return {"description": description, "allOf": [reference(base), more]}


def _schema(record: type[Document], *, is_response: bool) -> dict[str, Any]:
    """Return the schema of a record, as users write it or as responses show it."""
    schema = TypeAdapter(record).json_schema(mode="serialization" if is_response else "validation")
    plain = _to_openapi(schema, schema.get("$defs", {}), UNUSED_KEYWORDS | (LIMIT_KEYWORDS if is_response else set()))
    return _complete_schema(plain, record, is_response=is_response)


def _to_openapi(schema: Any, types: dict[str, Any], dropped: Set[str]) -> Any:
    """Translate pydantic's JSON Schema into that of OpenAPI 3.0, with the types of enumerations in place."""
    if isinstance(schema, list):
        return [_to_openapi(part, types, dropped) for part in schema]
    if not isinstance(schema, dict):
        return schema.value if isinstance(schema, Enum) else schema
    if "$ref" in schema:
        enum = types[schema["$ref"].split("/")[-1]]
        return {"type": enum["type"], "enum": [*enum["enum"]]}
    options = schema.get("anyOf", [])
    if {"type": "null"} in options:
        left = [option for option in options if option != {"type": "null"}]
        return _allow_null(_to_openapi(left[0] if len(left) == 1 else {"anyOf": left}, types, dropped))
    order = dict.fromkeys(("type", "format", "required")) | schema
    result = {key: _to_openapi(order[key], types, dropped) for key in order if key in schema and key not in dropped}
    if "properties" in schema:
        result["properties"] = {
            name: _to_openapi(field, types, dropped) for name, field in schema["properties"].items()
        }
    if values := result.pop("patternProperties", None):
        (result["additionalProperties"],) = values.values()
    return result


def _allow_null(schema: dict[str, Any]) -> dict[str, Any]:
    """Allow null. OpenAPI 3.0 takes `nullable` only beside a type, and a schema without any type allows null anyway."""
    typed = schema.get("anyOf", [schema])[0]
    if "type" in typed:
        typed["nullable"] = True
    return schema


def _complete_schema(schema: dict[str, Any], record: type[Document], *, is_response: bool) -> dict[str, Any]:
    """Add what pydantic does not know. What users write may be null and has descriptions and defaults; responses have
    every field."""
    texts = field_docstrings(record)
    fields = writable_fields(record)
    defaults = Document.to_document(
        record(**{field.name: _placeholder(field.type) for field in fields if field.required})
    )
    for field in fields:
        part = schema["properties"][field.encode_name]
        if inner := _record_in(field.type):
            whole = part.get("items", part)
            if "oneOf" in whole and is_response:
                whole = part["items"] = whole["oneOf"][-1]
            _complete_schema(whole["oneOf"][-1] if "oneOf" in whole else whole, inner, is_response=is_response)
            if inner in COMPONENTS:
                part["items"] = reference(inner.__name__)
        if is_response:
            continue
        if not field.required:
            _allow_null(part)
            if "enum" in part:
                part["enum"].append(None)
            if defaults[field.name] and not isinstance(defaults[field.name], dict):
                part["default"] = defaults[field.name]
        if field.name in texts:
            part["description"] = texts[field.name]
    if is_response:
        schema["required"] = [*schema["properties"]]
    return schema


def _placeholder(type: Any) -> Any:
    """Return any value for a required field."""
    choices = next((part for part in get_args(type) if inspect.isclass(part) and issubclass(part, Enum)), ())
    return next(iter(choices), ())


def _record_in(type: Any) -> type[Document] | None:
    """Return the record in a field's type, such as that of `tuple[Blackout, ...]`."""
    if inspect.isclass(type) and issubclass(type, Document):
        return type
    return next((result for part in get_args(type) if (result := _record_in(part))), None)


def generate_files() -> dict[Path, str]:
    """Return the new texts of openapi.yaml and of the client's types. The document only gets the schemas of responses
    to which its other parts refer."""
    head, components, middle, tail = re.split(f"(?s) *{BEGIN_MARK}.*?{END_MARK}", OPENAPI_PATH.read_text())
    registry = ResponseSchemas()
    operations = describe_paths(registry, request_schema)
    parameters = _dump(extract_named_parameters(operations), indent="    ")
    paths = _dump(operations, indent="  ")
    registry.add(re.findall(r"#/components/schemas/(\w+)", paths + parameters + middle + tail))
    schemas = job_schemas(registry) | option_schemas() | channel_schemas() | role_schemas() | calendar_schemas(registry)
    schemas |= dict(sorted(registry.named.items())) | execution_schemas(registry.named["Execution"])
    _rename_defaults(schemas)
    return {
        OPENAPI_PATH: head + paths + components + parameters + middle + _dump(schemas, indent="    ") + tail,
        CLIENT_PATH: ClientTypes(schemas).module(),
    }


def _rename_defaults(schema: Any) -> None:
    """openapi-typescript requires each field of a named schema that has a `default`, as if it were a response."""
    if isinstance(schema, dict):
        for field in schema.get("properties", {}).values():
            if "default" in field:
                field["x-default"] = field.pop("default")
        schema = [*schema.values()]
    for part in schema if isinstance(schema, list) else ():
        _rename_defaults(part)


def _dump(section: dict[str, Any], indent: str) -> str:
    """Return a generated section as YAML between its two marks."""
    # The detour through JSON turns enumerations into texts, and keeps YAML from writing anchors for shared objects.
    text = yaml.safe_dump(json.loads(json.dumps(section)), sort_keys=False, width=130, default_flow_style=None)
    return textwrap.indent(BEGIN_MARK + text + END_MARK, indent)


if __name__ == "__main__":
    for path, text in generate_files().items():
        path.write_text(text)
