"""Identifies the caller (the token or user) of each request, and records refused requests in the audit log."""

import hmac
import logging
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

from aiohttp.web import Request, RequestKey

from dkronpy.api.auth.oidc.users import SignedInUser, find_cookie_user, find_proxy_user, matches_group
from dkronpy.api.auth.origin import is_own_page
from dkronpy.api.base.access import ANONYMOUS_CALLER, CALLER, ApiCaller, caller
from dkronpy.api.base.client_address import client_address
from dkronpy.api.base.requests import SAFE_METHODS, first_segment, is_ping, is_signed_link, route_pattern
from dkronpy.api.base.responses import HttpError, unauthorized
from dkronpy.api.base.services import Services
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import AuthMethod, hash_token
from dkronpy.core.model.auth.roles import ACCESS_BY_SCOPE, Access, Permission
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.writers.accounts import all_roles, find_roles
from dkronpy.storage.catalog.writers.audit import Auditor

log = logging.getLogger(__name__)

_ACCESS_CACHE_ENTRIES: Final = 4096
_TOKEN_NAME: Final = RequestKey("token_name", str)
"""The name of the request's token, even if that is no longer valid."""


class Authenticator:
    """Identifies callers, and computes their access from the current settings, tokens and roles."""

    def __init__(self, services: Services) -> None:
        self._settings = services.settings
        self._mirror = services.mirror
        self._sessions = services.catalog.sessions
        self._users = services.catalog.users
        self._tokens = services.catalog.tokens
        self._now = services.now
        self._accesses: dict[frozenset[str], Access] = {}
        """The access for each set of role names. Unchanged roles keep the same object, so their streams stay open."""
        self._cached_access = lru_cache(_ACCESS_CACHE_ENTRIES)(self._compute_access)
        self._mirror.subscribe(self._on_role_changes, self._mirror.keys.role)
        self._logged_missing_roles: set[str] = set()

    def _on_role_changes(self, changes: Sequence[RecordChange]) -> None:
        self._cached_access.cache_clear()
        # An outdated access would keep its cache of visible jobs alive.
        changed = {change.name for change in changes if change.old != change.new}
        self._accesses = {names: access for names, access in self._accesses.items() if names.isdisjoint(changed)}

    def authenticate(self, request: Request) -> ApiCaller:
        """Return who sent the request. Raises HttpError 401."""
        settings = self._settings()
        if not settings.requires_authentication:
            return ANONYMOUS_CALLER
        scheme, _, secret = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer" or not secret.strip():
            if (user := self._find_user(request)) is not None:
                return user
            if settings.has_sign_in:
                raise unauthorized("sign in at the dashboard, or send a token as 'Authorization: Bearer TOKEN'")
            raise unauthorized("a token is needed: send it as 'Authorization: Bearer TOKEN'")
        digest = hash_token(secret.strip())
        return self._find_file_token(digest) or self._find_stored_token(digest, request)

    def is_still_valid(self, request: Request) -> bool:
        """Return whether the caller of an earlier request is still signed in with the same roles."""
        try:
            return self.authenticate(request).access is caller(request).access
        except HttpError:
            return False

    def _find_user(self, request: Request) -> ApiCaller | None:
        """Return the user whom a session cookie or a trusted proxy names. Raises HttpError 401."""
        settings = self._settings()
        user = find_cookie_user(request, settings, self._sessions) or find_proxy_user(request, settings)
        if user is None or not is_own_page(request, settings):
            return None
        if not user.session:
            self._users.note_visit(user.name, user.groups)
        via = AuthMethod.PROVIDER if user.session else AuthMethod.PROXY
        return ApiCaller(user.name, self.access_of_user(user), user.groups, user.session, via)

    def access_of_user(self, user: SignedInUser) -> Access:
        """Return the access that a signed-in user has through their groups."""
        admins = self._settings().sign_in_admins
        groups = user.all_groups
        return self.access_of(["admin"] if any(matches_group(group, admins) for group in groups) else [], groups)

    def _find_file_token(self, digest: str) -> ApiCaller | None:
        found: ApiCaller | None = None
        for token in self._settings().tokens:
            if hmac.compare_digest(token.digest.hex(), digest):
                found = ApiCaller(token.name, ACCESS_BY_SCOPE[token.scope], via=AuthMethod.TOKEN_FILE, digest=digest)
        return found

    def _find_stored_token(self, digest: str, request: Request) -> ApiCaller:
        """Return the caller whose token in the store has this digest, and record the use. Raises HttpError 401."""
        found = self._tokens.find(digest)
        if found is None:
            raise _bad_token("the token is not known: check it, or ask an operator for another one")
        name, token = found
        request[_TOKEN_NAME] = name
        fix = "ask an administrator for a new one"
        if token.revoked:
            raise _bad_token(f"token {name!r} was revoked at {format_rfc3339(token.revoked)}: {fix}")
        if token.is_expired(self._now()):
            raise _bad_token(f"token {name!r} expired at {format_rfc3339(token.expires)}: {fix}")
        self._tokens.uses.note(name, client_address(request, self._settings()))
        return ApiCaller(name, self.access_of(token.roles), via=AuthMethod.TOKEN, digest=token.digest)

    def access_of(self, roles: Iterable[str], groups: Iterable[str] = ()) -> Access:
        """Return the access of a caller with these roles and these groups of the identity provider. The result is the
        same object until one of the roles changes."""
        return self._cached_access(tuple(roles), tuple(groups))

    def _compute_access(self, role_names: tuple[str, ...], member_of: tuple[str, ...]) -> Access:
        known = all_roles(self._mirror) if member_of else find_roles(self._mirror, role_names)
        for name in {*role_names} - known.keys() - self._logged_missing_roles:
            self._logged_missing_roles.add(name)
            log.warning("there is no role %r, so it allows nothing: create it with dkron role create", name)
        by_group = (name for name in known if any(matches_group(group, known[name].groups) for group in member_of))
        names = frozenset(by_group) | (known.keys() & role_names)
        found = tuple(role for name, role in known.items() if name in names)
        access = self._accesses.get(names)
        if access is None or access.roles != found:
            access = self._accesses[names] = Access(found)
        return access


def _bad_token(detail: str) -> HttpError:
    return HttpError(401, detail, headers={"WWW-Authenticate": 'Bearer realm="dkron", error="invalid_token"'})


# ---- Records requests that were refused.

_AUDITED_OBJECTS: Final = {
    "calendars": (ObjectKind.CALENDAR, "calendar"),
    "channels": (ObjectKind.CHANNEL, "channel"),
    "drill": (ObjectKind.NODE, ""),
    "groups": (ObjectKind.GROUP, "group"),
    "join-command": (ObjectKind.KEYRING, ""),
    "keyring": (ObjectKind.KEYRING, ""),
    "leave": (ObjectKind.NODE, ""),
    "links": (ObjectKind.LINK, "job"),
    "nodes": (ObjectKind.NODE, "node"),
    "pause": (ObjectKind.SCHEDULING, ""),
    "people": (ObjectKind.SESSION, "person"),
    "ping": (ObjectKind.PING, ""),
    "roles": (ObjectKind.ROLE, "role"),
    "secrets": (ObjectKind.SECRET, "secret"),
    "sessions": (ObjectKind.SESSION, ""),
    "settings": (ObjectKind.SETTINGS, ""),
    "silences": (ObjectKind.SILENCE, ""),
    "standby": (ObjectKind.SCHEDULING, ""),
    "take": (ObjectKind.SILENCE, "job"),
    "tokens": (ObjectKind.TOKEN, "token"),
    "unpause": (ObjectKind.SCHEDULING, ""),
    "untagged": (ObjectKind.SETTINGS, ""),
    "views": (ObjectKind.VIEW, "view"),
}
"""For the first segment of a path: the kind of object in the audit log, and the placeholder that has the object's name.
All other paths are about jobs."""


def audit_refusal(auditor: Auditor, mirror: Mirror, request: Request, status: int) -> None:
    """Record the request in the audit log if `status` means that its sender lacked the permission."""
    if not _is_refusal(mirror, request, status):
        return
    path = route_pattern(request)  # the path itself may contain a secret
    kind, part = _AUDITED_OBJECTS.get(first_segment(path), (ObjectKind.JOB, "job"))
    sender = request.get(CALLER, ANONYMOUS_CALLER)  # unset if the sender is unknown
    by = request.get(_TOKEN_NAME, "") if sender is ANONYMOUS_CALLER else sender.name
    detail = f"{request.method} {path}" + (", with a revoked or expired token" if by and status == 401 else "")
    auditor.record(by, AuditAction.REFUSED, kind, request.match_info.get(part, ""), detail)


def _is_refusal(mirror: Mirror, request: Request, status: int) -> bool:
    is_write = request.method not in SAFE_METHODS
    match status:
        case 401:  # A read without a token only comes from a user who has yet to sign in.
            return is_write or "Authorization" in request.headers
        case 403:
            return True
        case 404 | 410 if is_signed_link(request) or is_ping(request):
            return True
        case 404 if is_write:  # A job that the caller may not see gets a 404, too.
            stored = mirror.jobs.get(name := request.match_info.get("job", ""))
            return stored is not None and not caller(request).access.allows(Permission.VIEW, name, stored.value)
        case _:
            return False
