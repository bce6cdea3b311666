"""GET /v1/openapi.yaml: the OpenAPI description of this API."""

import re
import textwrap
from pathlib import Path
from typing import Annotated, Any, Final

import yaml
from aiohttp.web import Request, Response

from dkronpy.api.base.describe import MediaTypes
from dkronpy.api.base.routing import Resource, route
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.options.executors import known_executors
from dkronpy.core.options.options import PluginDescription, PluginOption

_DOCUMENT_PATHS: Final = (Path(__file__).with_name("openapi.yaml"), Path(__file__).parents[2] / "openapi.yaml")
"""The file's paths in an installed package and in a checkout."""
_SCHEMAS_HEADING: Final = "\n  schemas:\n"


def find_openapi_file() -> Path:
    """Return the path of openapi.yaml. Raises FileNotFoundError if the installation lacks it."""
    for path in _DOCUMENT_PATHS:
        if path.is_file():
            return path
    raise FileNotFoundError("openapi.yaml is not part of this installation")


def option_schema(executor: PluginDescription) -> dict[str, Any]:
    """Return the OpenAPI schema for the `executor_config` of an executor, under the schema's name."""
    name = re.sub(r"[^\w.-]", "", f"{executor.name[:1].upper()}{executor.name[1:]}Options", flags=re.ASCII)
    required = [option.name for option in executor.options if option.required]
    properties = {option.name: _describe_option(option) for option in executor.options}
    more = {"required": required} if required else {}
    return {name: {"type": "object", "description": executor.description, **more, "properties": properties}}


def _describe_option(option: PluginOption) -> dict[str, Any]:
    # With a `default`, openapi-typescript would require the option.
    more = {"enum": [*option.choices], "x-default": option.default, "description": option.description}
    return {"type": "string", "x-type": option.type.value, **{key: value for key, value in more.items() if value}}


class OpenApiRoutes(Resource, tag="cluster"):
    def __init__(self) -> None:
        self._document = find_openapi_file().read_text("utf-8")

    @route("GET /v1/openapi.yaml", Permission.SIGN_IN)
    async def openapi(self, request: Request) -> Annotated[Response, MediaTypes({"application/yaml": {}})]:
        """This document."""
        # The file lacks the options of executors that other packages have installed, so they are added here.
        schemas: dict[str, Any] = {}
        for executor in known_executors().values():
            schemas |= option_schema(executor)
        more = {name: schema for name, schema in schemas.items() if f"\n    {name}:\n" not in self._document}
        added = textwrap.indent(yaml.safe_dump(more, sort_keys=False), "    ") if more else ""
        body = self._document.replace(_SCHEMAS_HEADING, _SCHEMAS_HEADING + added, 1)
        return Response(body=body.encode(), headers={"Content-Type": "application/yaml; charset=utf-8"})
