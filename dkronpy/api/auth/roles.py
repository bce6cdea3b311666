"""/v1/roles: what the holders of tokens, and members of the identity provider's groups, may do."""

from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of, caller
from dkronpy.api.base.describe import JsonObject, named_schema, schema_ref
from dkronpy.api.base.parameters import InBody, RecordName
from dkronpy.api.base.responses import HttpError, JsonResponse, invalid, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import time_or_null
from dkronpy.core.model.auth.roles import BUILT_IN_ROLES, Permission, Role
from dkronpy.core.model.unknown_fields import find_unknown_fields
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.storage.catalog.writers.accounts import all_roles

MAX_ROLE_BYTES: Final = 10_000
"""The size of a role is limited because the commit that creates a token contains the token's roles."""
_READ_ONLY_FIELDS: Final = frozenset(("built_in", "updated_at", "updated_by"))
"""The fields that only responses have. Clients may send them back."""
RoleDocument = Annotated[JsonObject, named_schema("Role")]
_RoleBody = Annotated[JsonObject, InBody(schema_ref("RoleFields"))]


class RoleRoutes(ContextResource, tag="access"):
    @route("GET /v1/roles", Permission.SIGN_IN)
    async def roles(self, request: Request) -> list[RoleDocument]:
        """List the roles. Administrators see all of them, and other callers see the built-in roles and their own."""
        return [describe_role(role) for role in self._visible_roles(request).values()]

    @route("GET /v1/roles/{role}", Permission.SIGN_IN, versioned="roles")
    async def role(self, request: Request, name: RecordName) -> RoleDocument:
        """Get a role."""
        role = self._visible_roles(request).get(name)
        if role is None:
            raise _no_role(name)
        return describe_role(role)

    def _visible_roles(self, request: Request) -> dict[str, Role]:
        """Return the roles that the caller may see. Only administrators see the roles of other teams."""
        access = caller(request).access
        roles = all_roles(self._mirror)
        if access.allows(Permission.ADMIN):
            return roles
        own = {role.name for role in access.roles}
        return {name: role for name, role in roles.items() if name in BUILT_IN_ROLES or name in own}

    @route("PUT /v1/roles/{role}", Permission.ADMIN, errors=[409, 503, 507], versioned="roles")
    async def put_role(self, request: Request, name: RecordName, data: _RoleBody) -> JsonResponse[RoleDocument]:
        """Create or replace a role. The change applies immediately to everybody who has the role.

        200: The role, as changed.
        201: The new role."""
        if data.get("name") not in (None, name):
            raise invalid("name", f"must be {name!r}, as in the path")
        role = parse_role(name, data)
        old, new = await self._catalog.roles.put(role, by=author_of(request))
        return respond(request, describe_role(new), status=201 if old is None else 200)

    @route("DELETE /v1/roles/{role}", Permission.ADMIN, errors=[409, 503, 507], versioned="roles")
    async def delete_role(self, request: Request, name: RecordName) -> RoleDocument:
        """Delete a role. This fails while a token has the role, or an approval names it. Returns the deleted role."""
        _reject_built_in(name)
        role = await self._catalog.roles.delete(name, by=author_of(request))
        if role is None:
            raise _no_role(name)
        return describe_role(role)


def describe_role(role: Role) -> dict[str, Any]:
    updated = {"updated_at": time_or_null(role.since), "updated_by": role.by}
    return {**role.to_document(), "built_in": role.name in BUILT_IN_ROLES, **updated}


def _no_role(name: str) -> HttpError:
    return HttpError(404, f"there is no role {name[:80]!r}: GET /v1/roles lists them")


def parse_role(name: str, data: JsonObject) -> Role:
    """Return a role that can be stored. Raises SpecError or HttpError."""
    _reject_built_in(name)
    # Ignoring a misspelt condition would widen the role.
    if unknown := find_unknown_fields(Role, data, _READ_ONLY_FIELDS):
        raise SpecError(unknown)
    role = parse_document(Role, {**data, "name": name})
    if role.lacks_users:
        fix = "name the Unix users that its jobs may run as (--user), or * for all, which includes root"
        raise SpecError([("users", f"is required for a role that writes only some jobs: {fix}")])
    if len(msgspec.json.encode(role)) > MAX_ROLE_BYTES:
        raise SpecError([("", f"the role is too large: at most {MAX_ROLE_BYTES} bytes are allowed")])
    return role


def _reject_built_in(name: str) -> None:
    if name in BUILT_IN_ROLES:
        raise HttpError(409, f"role {name!r} is built in, so it can't be changed: create one with another name")
