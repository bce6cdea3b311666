"""/v1/secrets: the secrets of jobs. They can be written, but never read."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType
from pydantic import AfterValidator, Field

from dkronpy.api.base.access import by, caller
from dkronpy.api.base.parameters import DeferredBody, InBody, RecordName, ValidRecordName
from dkronpy.api.base.requests import IF_NONE_MATCH
from dkronpy.api.base.responses import FieldError, JsonResponse, Problem, answer
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.shapes import Timestamp, time_or_null
from dkronpy.core.model.auth.credentials import SecretRecord, no_secret
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Text, check_env_value
from dkronpy.runner.secret_values import SHORTEST

LONGEST: Final = 20_000


class _SecretRequest(Document, frozen=True, gc=False):
    """The body of a request that writes a secret. A field that is None keeps its stored value."""

    value: Annotated[str, Field(min_length=1, max_length=LONGEST), AfterValidator(check_env_value)] | None = None
    """A new secret needs it."""
    description: Text | None = None


_SecretBody = DeferredBody[Annotated[_SecretRequest, InBody(no_synonyms=("value", "description"))]]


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


def check_covered(request: web.Request, name: str, permission: Need) -> None:
    """Raise HttpError 403 unless the caller's roles cover a secret of this name."""
    if not caller(request).access.allows(permission, name):
        fix = "it must match the field jobs of one of them, which GET /v1/whoami lists"
        raise Problem(403, f"your roles cover no secret of the name {name!r}: {fix}")


class SecretRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/secrets", Need.EDIT)
    async def secrets(self, request: web.Request) -> list[SecretShape]:
        """The secrets that your roles cover, by name, without their values."""
        users = self._catalog.secrets.users()
        usable = self._context.usable_secrets(request)
        return [
            self._describe(request, name, self._mirror.secrets[name].value, users.get(name, ()))
            for name in sorted(usable)
        ]

    @route("PUT /v1/secrets/{secret}", Need.EDIT, errors=[503, 507], headers=[IF_NONE_MATCH])
    async def put_secret(
        self, request: web.Request, name: ValidRecordName, read_secret: _SecretBody
    ) -> JsonResponse[SecretShape]:
        """Create or change a secret.

        Jobs name it as `{secret: NAME}` in their environment. The value is encrypted in the store and can't be read
        back. It is used from the next run on. Omitted fields stay as they are.

        200: The secret, as changed.
        201: The new secret."""
        check_covered(request, name, Need.EDIT)
        body = await read_secret()
        create = request.headers.get("If-None-Match") == "*"
        old, new = await self._catalog.secrets.put(name, body.value, body.description, by=by(request), create=create)
        shape = self._describe(request, name, new, self._catalog.secrets.users().get(name, ()))
        if body.value is not None and len(body.value) < SHORTEST:
            what = f"has fewer than {SHORTEST} characters, so it is not masked in the output of jobs"
            shape = msgspec.structs.replace(shape, warnings=[FieldError("value", what)])
        return answer(request, shape, status=201 if old is None else 200)

    @route("DELETE /v1/secrets/{secret}", Need.EDIT, errors=[409, 503, 507])
    async def delete_secret(self, request: web.Request, name: RecordName) -> SecretShape:
        """Delete a secret that no job uses. Returns the secret as it was."""
        old = None
        if name in self._context.usable_secrets(request):
            old = await self._catalog.secrets.delete(name, by=by(request), sees=self._context.visibility(request).sees)
        if old is None:
            raise Problem(404, no_secret(name))
        return self._describe(request, name, old, ())

    def _describe(self, request: web.Request, name: str, record: SecretRecord, users: Sequence[str]) -> SecretShape:
        jobs = tuple(filter(self._context.visibility(request).sees, users))
        return SecretShape(name, record.description, time_or_null(record.since), record.by, jobs)
