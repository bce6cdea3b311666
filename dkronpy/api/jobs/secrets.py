"""/v1/secrets: the secrets of jobs. They can be written, but never read."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType
from pydantic import AfterValidator, Field

from dkronpy.api.base.access import by, caller, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import json_object, name_in_path
from dkronpy.api.base.responses import FieldError, Problem, answer
from dkronpy.api.base.shapes import Timestamp, time_or_null
from dkronpy.core.model.auth.credentials import SecretRecord, no_secret
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.unknown_fields import check_names
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Text, check_env_value, validated
from dkronpy.runner.secret_values import SHORTEST

LONGEST: Final = 20_000
"""The most characters in a secret."""


class _Written(Document, frozen=True, gc=False):
    """What users write. None keeps what is stored."""

    value: Annotated[str, Field(min_length=1, max_length=LONGEST), AfterValidator(check_env_value)] | None = None
    description: Text | None = None


class SecretShape(msgspec.Struct, frozen=True):
    """A secret of jobs, without its value."""

    name: str
    description: str
    updated_at: Timestamp | None
    updated_by: str
    jobs: Sequence[str]
    """The jobs that use it."""
    warnings: list[FieldError] | UnsetType = UNSET
    """Only after a write."""


def check_covered(request: web.Request, name: str, need: Need) -> None:
    """Raise Problem 403 unless the caller's roles cover a secret of this name."""
    if not caller(request).access.allows(need, name):
        fix = "it must match the field jobs of one of them, which GET /v1/whoami lists"
        raise Problem(403, f"your roles cover no secret of the name {name!r}: {fix}")


class SecretRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._secrets = context.services.catalog.secrets

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/secrets", self.all),
            web.put("/v1/secrets/{secret}", self.put),
            web.delete("/v1/secrets/{secret}", self.delete),
        ]

    @needs(Need.EDIT)
    async def all(self, request: web.Request) -> web.Response:
        """Return the secrets that the caller may use."""
        users = self._secrets.users()
        usable = self._context.usable_secrets(request)
        return answer(
            request,
            [
                self._shape(request, name, self._mirror.secrets[name].value, users.get(name, ()))
                for name in sorted(usable)
            ],
        )

    @needs(Need.EDIT)
    async def put(self, request: web.Request) -> web.Response:
        """Create or change a secret."""
        name = name_in_path(request, "secret")
        check_covered(request, name, Need.EDIT)
        data = await json_object(request)
        check_names(data, ("value", "description"))
        written = validated(_Written, data)
        create = request.headers.get("If-None-Match") == "*"
        old, new = await self._secrets.put(name, written.value, written.description, by=by(request), create=create)
        shape = self._shape(request, name, new, self._secrets.users().get(name, ()))
        if written.value is not None and len(written.value) < SHORTEST:
            what = f"has fewer than {SHORTEST} characters, so it is not masked in the output of jobs"
            shape = msgspec.structs.replace(shape, warnings=[FieldError("value", what)])
        return answer(request, shape, status=201 if old is None else 200)

    @needs(Need.EDIT)
    async def delete(self, request: web.Request) -> web.Response:
        """Delete a secret that no job uses."""
        name = request.match_info["secret"]
        old = None
        if name in self._context.usable_secrets(request):
            old = await self._secrets.delete(name, by=by(request), sees=self._context.visibility(request).sees)
        if old is None:
            raise Problem(404, no_secret(name))
        return answer(request, self._shape(request, name, old, ()))

    def _shape(self, request: web.Request, name: str, record: SecretRecord, users: Sequence[str]) -> SecretShape:
        jobs = tuple(filter(self._context.visibility(request).sees, users))
        return SecretShape(name, record.description, time_or_null(record.since), record.by, jobs)
