"""Turns the schemas of responses into the client's typed dictionaries. `.ci/shapes.py` writes them.

Each name in `dkronpy.client.__all__` that a schema has becomes a type. Other objects are plain dictionaries."""

import keyword
import textwrap
from collections.abc import Mapping

from response_schemas import JSON_TYPE_NAMES, Schema

from dkronpy import client
from dkronpy.client.short_form import OPTIONS
from dkronpy.core.model.job import Job
from dkronpy.core.values.document import writable_fields
from dkronpy.core.values.fields import Seconds, Time, WholeSeconds

MAX_LINE_CHARS = 120
MODULE_HEADER = '''"""The API's objects as typed dictionaries, which keep fields that only newer servers know.

Times are in RFC 3339. .ci/shapes.py writes this file from the structs beside the routes: don't edit it."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NotRequired, Required, TypedDict
'''
SCHEMAS_BY_TYPE = {
    "BackfillAnswer": ("BackfillChoice",),
    "Execution": ("Execution", "ExecutionRecord"),
    "Token": ("Token", "NewToken", "RevokedToken"),
}
"""The schemas of the types that don't just mirror the schema of their name. The first says which fields are
required."""
INPUT_TYPES = {
    "name": "Required[str]",
    "schedule": "str | datetime",
    "command": "str | Sequence[str]",
    "body": "str | Mapping[str, Any] | Sequence[Any]",
    "timeout": "str | timedelta",
    "strict": "bool",
    "url": "str | Mapping[str, str]",
    **dict.fromkeys(("env", "headers", "executor_config", "metadata"), "Mapping[str, Any]"),
    **dict.fromkeys(("depends_on", "notify", "approval"), "str | Sequence[Any] | Mapping[str, Any] | None"),
}
"""The fields of `JobInput` that take other types than their schemas say."""
_PYTHON_TYPES = {name: kind.__name__ for kind, name in JSON_TYPE_NAMES.items()}


class ClientTypes:
    def __init__(self, schemas: Mapping[str, Schema]) -> None:
        self._schemas = schemas
        exported = [name for name in client.__all__ if name in SCHEMAS_BY_TYPE or name in schemas]
        self._sources = {name: SCHEMAS_BY_TYPE.get(name, (name,)) for name in exported if name not in vars(client)}
        self._types = {source: name for name, sources in self._sources.items() for source in sources}
        """The name of the client's type for each schema."""

    def module(self) -> str:
        """Return the text of dkronpy/client/shapes.py."""
        bases, classes = zip(*map(self._declarations, self._sources), strict=True)
        return "\n\n".join([f"{MODULE_HEADER}\n{''.join(bases)}", *classes, self._job_input()])

    def _job_input(self) -> str:
        """Return the type of the jobs that `put_job` takes."""
        fields = {**self._schemas["JobFields"]["properties"]}
        fields |= {name: {"type": "string", "description": text} for name, text in OPTIONS.items()}
        fields["schedule"] = {"description": 'A schedule as text. For a one-time job, a `datetime` or "now".'}
        times = {field.name: "str | datetime | None" for field in writable_fields(Job) if field.type == Time}
        durations = (field.name for field in writable_fields(Job) if field.type in (Seconds, WholeSeconds))
        special = times | dict.fromkeys(durations, "str | timedelta") | INPUT_TYPES
        containers = {"array": "Sequence[Any]", "object": "Mapping[str, Any]"}
        lines = ["class JobInput(TypedDict, total=False):", '    """A job as `put_job` takes it."""', ""]
        for name, schema in fields.items():
            annotation = special.get(name) or containers.get(schema.get("type")) or self._type(schema)
            lines += [f"    {name}: {annotation}", *_docstring(schema)]
        return "\n".join(lines) + "\n"

    def _declarations(self, name: str) -> tuple[str, str]:
        """Return a base class for the fields of a type that can't be attributes, if it has any, and its class."""
        schemas = [self._schemas[source] for source in self._sources[name]]
        parts = [part for schema in schemas for part in self._parts(schema)]
        required = {field for part in self._parts(schemas[0]) for field in part.get("required", ())}
        fields = {field: schema for part in parts for field, schema in part["properties"].items()}
        keywords: list[str] = []
        lines = [*_docstring(schemas[0]), ""]
        for field, schema in fields.items():
            annotation = self._type(schema) if field in required else f"NotRequired[{self._type(schema)}]"
            if keyword.iskeyword(field):
                keywords.append(f'"{field}": {annotation}')
            else:
                lines += [f"    {field}: {annotation}", *_docstring(schema)]
        base = f"_{name}Keywords"
        body = "\n".join(lines).lstrip("\n")
        if not keywords:
            return "", f"class {name}(TypedDict):\n{body}\n"
        return f'{base} = TypedDict("{base}", {{{", ".join(keywords)}}})\n', f"class {name}({base}):\n{body}\n"

    def _parts(self, schema: Schema) -> list[Schema]:
        """Return the schemas that a schema joins or refers to, or else itself."""
        if "$ref" in schema:
            return self._parts(self._schemas[_target(schema)])
        return [part for joined in schema["allOf"] for part in self._parts(joined)] if "allOf" in schema else [schema]

    def _type(self, schema: Schema) -> str:
        if "$ref" in schema:
            return self._types.get(_target(schema)) or self._type(self._schemas[_target(schema)])
        if "allOf" in schema:
            (described,) = schema["allOf"]
            return self._type(described)
        match schema.get("type"):
            case None:
                return "Any"
            case "array":
                annotation = f"list[{self._type(schema['items'])}]"
            case "object":
                annotation = self._object_type(schema)
            case plain:
                annotation = _PYTHON_TYPES[plain]
        return f"{annotation} | None" if schema.get("nullable") else annotation

    def _object_type(self, schema: Schema) -> str:
        if "additionalProperties" in schema:
            return f"dict[str, {self._type(schema['additionalProperties'])}]"
        properties = schema.get("properties", {})
        for source, name in self._types.items():  # a nullable object repeats its schema instead of referring to it
            if properties and properties == self._schemas[source].get("properties"):
                return name
        kinds = {_PYTHON_TYPES.get(value.get("type"), "Any") for value in properties.values()}
        return f"dict[str, {kinds.pop() if len(kinds) == 1 else 'Any'}]"


def _target(reference: Schema) -> str:
    return reference["$ref"].rpartition("/")[2]


def _docstring(schema: Schema) -> list[str]:
    """Return the lines that describe a type or a field, with the values that it can have."""
    values = ", ".join(f"`{value}`" if value else "empty" for value in schema.get("enum", ()) if value is not None)
    text = " ".join(filter(None, (schema.get("description"), values and f"Values: {values}.")))
    if not text:
        return []
    return textwrap.wrap(
        f'"""{text}"""', MAX_LINE_CHARS, initial_indent="    ", subsequent_indent="    ", break_on_hyphens=False
    )
