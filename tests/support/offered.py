"""Lists what dkronpy offers to its users, one item a line.

`python -m tests.support.offered` prints the list. For a release it is kept as
`tests/data/released/VERSION/offered.txt`."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Iterator
from typing import Any

import dkronpy.client
from dkronpy.cli.commands import build_parser
from dkronpy.cli.completion_scripts import grammar
from dkronpy.config.settings import KEYS
from tests.support.operations import specification

_METHODS = {"get", "post", "put", "patch", "delete"}


def offered() -> Iterator[str]:
    yield from _api(specification())
    for node in grammar(build_parser()):
        command = " ".join(("dkron", *node.path))
        yield command
        yield from (f"{command} {name}" for option in node.options for name in option.names)
    for key in KEYS.values():
        yield f"setting {key.name}"
        yield f"dkron agent --{key.flag}"
    for name in dkronpy.client.__all__:
        yield f"dkronpy.client.{name}"
        yield from _members(name, getattr(dkronpy.client, name))


def _api(document: dict[str, Any]) -> Iterator[str]:
    """Yield the routes with their parameters, and the fields of the schemas."""

    def parameters(part: dict[str, Any]) -> Iterator[str]:
        for given in part.get("parameters", ()):
            found = given if "name" in given else document["components"]["parameters"][given["$ref"].split("/")[-1]]
            yield found["name"]

    for path, item in document["paths"].items():
        for method in _METHODS & item.keys():
            route = f"{method.upper()} {path}"
            yield route
            yield from (f"{route} ?{name}" for part in (item, item[method]) for name in parameters(part))
    for name, schema in document["components"]["schemas"].items():
        yield from (f"{name}: {field}" for field in schema.get("properties", ()))


def _members(name: str, thing: Any) -> Iterator[str]:
    """Yield the methods of a class of the client, with their parameters in order, and its fields."""
    yield from (f"dkronpy.client.{name}.{field}" for field in getattr(thing, "__struct_fields__", ()))
    if inspect.isclass(thing):
        for method, function in inspect.getmembers(thing, inspect.isfunction):
            if not method.startswith("_"):
                yield f"dkronpy.client.{name}.{method}()"
                for place, parameter in enumerate(inspect.signature(function).parameters):
                    yield f"dkronpy.client.{name}.{method}() {place}: {parameter}"


if __name__ == "__main__":
    sys.stdout.writelines(f"{line}\n" for line in sorted(set(offered())))
