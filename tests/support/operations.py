"""The operations that openapi.yaml describes, for tests that go through all of them."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from typing import Any

import yaml

from dkronpy.api.openapi import find_openapi_file
from tests.support.features.removable import uses_deleted_feature

METHODS = ("get", "put", "post", "patch", "delete")


@dataclass(frozen=True)
class Operation:
    """`needs` is its `x-needs`; an empty text if it has none. `query` has the schemas of its parameters."""

    method: str
    path: str
    needs: str
    query: dict[str, dict[str, Any]]

    def __str__(self) -> str:
        return f"{self.method.upper()} {self.path}"


def specification() -> dict[str, Any]:
    """Return the content of openapi.yaml."""
    spec = yaml.load(find_openapi_file().read_bytes(), yaml.CSafeLoader)
    return spec | {"paths": {path: item for path, item in spec["paths"].items() if not uses_deleted_feature(path)}}


@cache
def operations() -> tuple[Operation, ...]:
    return tuple(_read(specification()))


def _read(spec: dict[str, Any]) -> Iterator[Operation]:
    def resolved(part: dict[str, Any]) -> dict[str, Any]:
        while "$ref" in part:
            _, section, name = part["$ref"].removeprefix("#").strip("/").split("/")
            part = spec["components"][section][name]
        return part

    for path, item in spec["paths"].items():
        for method in METHODS:
            if (found := item.get(method)) is not None:
                parameters = [resolved(each) for each in (*item.get("parameters", ()), *found.get("parameters", ()))]
                query = {each["name"]: resolved(each["schema"]) for each in parameters if each["in"] == "query"}
                yield Operation(method, path, found.get("x-needs", ""), query)
