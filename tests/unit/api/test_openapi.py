"""openapi.yaml describes exactly the server's routes and the fields of their answers."""

import re
from collections.abc import Iterator
from pathlib import Path
from runpy import run_path
from typing import Any

import pytest
from aiohttp import web
from openapi_spec_validator import validate

from dkronpy.api.base.query import QueryText
from dkronpy.api.base.routing import Resource, route
from dkronpy.core.model.auth.roles import Permission
from tests.support.agents.api_node import api_node
from tests.support.features.removable import needs_all_features
from tests.support.operations import specification

METHODS = {"get", "put", "post", "patch", "delete"}
SCRIPTS = Path(__file__).parents[3] / ".ci"


@pytest.fixture(scope="module")
def spec() -> dict[str, Any]:
    return specification()


@pytest.mark.slow
def test_the_document_is_valid(spec: dict[str, Any]) -> None:
    validate(spec)


def test_generators_of_clients_can_read_the_document(spec: dict[str, Any]) -> None:
    """They and redocly reject `nullable` without a type, and references into other schemas. They ignore `nullable`
    beside `allOf`. A nullable component with an inline schema gives one class twice."""
    for place, part in parts(spec):
        if "$ref" in part:
            assert re.fullmatch(r"#/components/\w+/\w+", part["$ref"]), place
        if part.get("nullable") is True:
            assert "type" in part, place
            assert "allOf" not in part, place
    for name, schema in spec["components"]["schemas"].items():
        if schema.get("nullable"):
            inline = [place for place, part in parts(schema) if place and part.get("type") == "object"]
            assert not inline, (name, inline)


def parts(value: Any, place: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield every object in a document, with its place."""
    if isinstance(value, dict):
        yield place, value
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, part in items:
        yield from parts(part, f"{place}/{key}")


async def test_every_route_is_documented_and_every_documented_route_exists(
    spec: dict[str, Any], tmp_path: Path
) -> None:
    async with api_node(tmp_path) as node:
        served = {
            (route.method.lower(), route.resource.canonical)
            for route in node.app.router.routes()
            if isinstance(route, web.ResourceRoute) and route.resource is not None and route.method != "HEAD"
            if not route.resource.canonical.startswith(("/ui", "/dashboard"))  # the dashboard is not part of the API
            if route.method != "*"  # nor is the answer to all other requests
        }
    documented = {(method, path) for path, item in spec["paths"].items() for method in item if method in METHODS}
    assert documented == served


async def test_every_operation_names_what_it_needs(spec: dict[str, Any], tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        declared = {
            (route.method.lower(), route.resource.canonical): route.handler.permission
            for route in node.app.router.routes()
            if isinstance(route, web.ResourceRoute) and route.resource is not None
        }
    for path, item in spec["paths"].items():
        for method in METHODS & set(item):
            assert item[method].get("x-needs") == declared[method, path], (method, path)


def test_every_operation_has_an_id_and_its_errors(spec: dict[str, Any]) -> None:
    names: set[str] = set()
    for path, item in spec["paths"].items():
        for method in METHODS & set(item):
            operation = item[method]
            assert operation["operationId"] not in names
            names.add(operation["operationId"])
            assert operation["summary"]
            if path.startswith("/v1/ping/"):  # open to all senders, whatever they send
                continue
            expected = {"405", "421", "403"} | ({"401"} if operation.get("security") != [{}] else set())
            expected |= {"404"} if "{job}" in path and method != "put" else set()
            expected |= {"413", "400"} if "requestBody" in operation else set()
            assert expected <= set(operation["responses"]), (method, path)


def test_recipients_have_the_types_of_channels(spec: dict[str, Any]) -> None:
    schemas = spec["components"]["schemas"]
    assert schemas["Recipient"]["properties"]["type"]["enum"] == schemas["Channel"]["properties"]["type"]["enum"]


def test_no_answer_is_described_in_its_route(spec: dict[str, Any]) -> None:
    """Fields that are listed there don't follow the code. A route may only add some to a schema, with `allOf`."""
    for place, part in parts(spec["paths"]):
        assert not ("/responses/" in place and place.endswith("/schema") and "properties" in part), place


def test_a_docstring_cannot_describe_what_its_route_lacks(monkeypatch: pytest.MonkeyPatch) -> None:
    class Misspelt(Resource):
        @route("GET /v1/things", Permission.VIEW)
        async def things(self, request: web.Request, owner: QueryText) -> None:
            """The things.

            onwer: Only those of this owner."""

    monkeypatch.syspath_prepend(SCRIPTS)
    writer = run_path(str(SCRIPTS / "route_schemas.py"))["OperationWriter"](*Misspelt.declarations()[0], None, None)
    with pytest.raises(ValueError, match="onwer"):
        writer.describe("jobs")


@needs_all_features
def test_generated_files_are_up_to_date(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(SCRIPTS)
    for path, text in run_path(str(SCRIPTS / "shapes.py"))["generate_files"]().items():
        assert path.read_text().splitlines() == text.splitlines(), f"{path.name}: run `python .ci/shapes.py`"
