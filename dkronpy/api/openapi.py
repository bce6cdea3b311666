"""GET /v1/openapi.yaml: the OpenAPI description of this API."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path
from typing import Annotated, Any, Final

import yaml
from aiohttp import web

from dkronpy.api.base.describe import MediaTypes
from dkronpy.api.base.routing import Resource, route
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.options.executors import known
from dkronpy.core.options.options import Description, Option

_PLACES: Final = (Path(__file__).with_name("openapi.yaml"), Path(__file__).parents[2] / "openapi.yaml")
"""The file's paths in an installed package and in a checkout."""
_SCHEMAS: Final = "\n  schemas:\n"


def document() -> Path:
    """Return the path of openapi.yaml. Raises FileNotFoundError if the installation lacks it."""
    for place in _PLACES:
        if place.is_file():
            return place
    raise FileNotFoundError("openapi.yaml is not part of this installation")


def option_schema(executor: Description) -> dict[str, Any]:
    """Return a schema, by its name, for the `executor_config` of jobs that have this executor."""
    name = re.sub(r"[^\w.-]", "", f"{executor.name[:1].upper()}{executor.name[1:]}Options", flags=re.ASCII)
    required = [option.name for option in executor.options if option.required]
    properties = {option.name: _text(option) for option in executor.options}
    more = {"required": required} if required else {}
    return {name: {"type": "object", "description": executor.description, **more, "properties": properties}}


def _text(option: Option) -> dict[str, Any]:
    more = {"enum": [*option.choices], "default": option.default, "description": option.description}
    return {"type": "string", "x-type": option.type.value, **{key: value for key, value in more.items() if value}}


class DocumentRoutes(Resource, tag="cluster"):
    def __init__(self) -> None:
        self._text = document().read_text("utf-8")

    @route("GET /v1/openapi.yaml", Need.SIGN_IN)
    async def openapi(self, request: web.Request) -> Annotated[web.Response, MediaTypes({"application/yaml": {}})]:
        """This document."""
        schemas: dict[str, Any] = {}
        for executor in known().values():
            schemas |= option_schema(executor)
        more = {name: schema for name, schema in schemas.items() if f"\n    {name}:\n" not in self._text}
        added = textwrap.indent(yaml.safe_dump(more, sort_keys=False), "    ") if more else ""
        body = self._text.replace(_SCHEMAS, _SCHEMAS + added, 1)
        return web.Response(body=body.encode(), headers={"Content-Type": "application/yaml; charset=utf-8"})
