"""Who sent a request, and the record of those that were refused."""

from __future__ import annotations

import hmac
import logging
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from aiohttp import web

from dkronpy.api.auth.links import is_use
from dkronpy.api.auth.oidc.people import Person, by_cookie, by_proxy, is_in
from dkronpy.api.auth.origin import is_own_page
from dkronpy.api.base.access import CALLER, EVERYBODY, Caller, caller
from dkronpy.api.base.client_address import address_of
from dkronpy.api.base.context import Services
from dkronpy.api.base.pages import is_ping
from dkronpy.api.base.requests import SAFE, subject_of
from dkronpy.api.base.responses import Problem
from dkronpy.cluster.config import Scope
from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.auth.credentials import Via, digest_of
from dkronpy.core.model.auth.roles import EVERYTHING, READING, Access, Need
from dkronpy.core.values.times import rfc3339
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.accounts import all_roles
from dkronpy.storage.catalog.writers.audit import Auditor

log = logging.getLogger(__name__)

# ---- Finds out who sent a request, and what their roles are.

_ACCESS: Final = {Scope.READ: READING, Scope.WRITE: EVERYTHING}
_REMEMBERED: Final = 4096
"""For how many combinations of roles and groups the rights are kept."""


class Callers:
    """Knows callers by the current settings, tokens and roles."""

    def __init__(self, services: Services) -> None:
        self._settings = services.settings
        self._mirror = services.mirror
        self._sessions = services.catalog.sessions
        self._people = services.catalog.people
        self._tokens = services.catalog.tokens
        self._now = services.now
        self._accesses: dict[frozenset[str], Access] = {}
        """By the names of the roles."""
        self._decided = lru_cache(_REMEMBERED)(self._decide)
        """Until a role changes."""
        self._mirror.subscribe(lambda _: self._decided.cache_clear(), self._mirror.keys.role)
        self._missing: set[str] = set()
        """Roles that don't exist, and that the log names."""

    def find(self, request: web.Request) -> Caller:
        """Return who sent the request. Raises Problem 401."""
        settings = self._settings()
        if not settings.demands_sign_in:
            return EVERYBODY
        scheme, _, secret = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer" or not secret.strip():
            if (person := self._person(request)) is not None:
                return person
            people = settings.knows_people
            first = "sign in at the dashboard, or send a token" if people else "a token is needed: send it"
            raise Problem(
                401,
                f"{first} as 'Authorization: Bearer TOKEN'",
                headers={"WWW-Authenticate": 'Bearer realm="dkron"'},
            )
        digest = digest_of(secret.strip())
        return self._of_file(digest) or self._of_store(digest, address_of(request, settings))

    def admits(self, request: web.Request) -> bool:
        """Whether a request that was let in still would be, and with the same rights."""
        try:
            return self.find(request).access is caller(request).access
        except Problem:
            return False

    def _person(self, request: web.Request) -> Caller | None:
        """Return who has signed in. Raises Problem 401."""
        settings = self._settings()
        person = by_cookie(request, settings, self._sessions) or by_proxy(request, settings)
        if person is None or not is_own_page(request, settings):
            return None
        if not person.session:
            self._people.note_visit(person.name, person.groups)
        via = Via.PROVIDER if person.session else Via.PROXY
        return Caller(person.name, self.access_of_person(person), person.groups, person.session, via)

    def access_of_person(self, person: Person) -> Access:
        """Return what the groups of somebody who has signed in allow."""
        admins, groups = self._settings().sign_in_admins, person.all_groups
        return self.access_of(["admin"] if any(is_in(group, admins) for group in groups) else [], groups)

    def _of_file(self, digest: str) -> Caller | None:
        """Return who has this token of the token file."""
        found: Caller | None = None
        for token in self._settings().tokens:
            if hmac.compare_digest(token.digest.hex(), digest):
                found = Caller(token.name, _ACCESS[token.scope], via=Via.TOKEN_FILE, digest=digest)
        return found

    def _of_store(self, digest: str, address: str) -> Caller:
        """Return who has this token, which an administrator made, and note its use. Raises Problem 401."""
        found = self._tokens.find(digest)
        if found is None:
            raise _unusable("the token is not known: check it, or ask an operator for another one")
        name, token = found
        if token.revoked:
            raise _unusable(
                f"token {name!r} was revoked at {rfc3339(token.revoked)}: ask an administrator for a new one"
            )
        if token.expired(self._now()):
            raise _unusable(f"token {name!r} expired at {rfc3339(token.expires)}: ask an administrator for a new one")
        self._tokens.uses.note(name, address)
        return Caller(name, self.access_of(token.roles), via=Via.TOKEN, digest=token.digest)

    def access_of(self, roles: Iterable[str], groups: Iterable[str] = ()) -> Access:
        """Return what somebody may do who has these roles, and is in these groups of the identity provider. It is the
        same object until one of the roles changes."""
        return self._decided(tuple(roles), tuple(groups))

    def _decide(self, given: tuple[str, ...], member_of: tuple[str, ...]) -> Access:
        known = all_roles(self._mirror)
        for name in {*given} - known.keys() - self._missing:
            self._missing.add(name)
            log.warning("there is no role %r, so it allows nothing: create it with dkron role create", name)
        names = frozenset(
            name
            for name, role in known.items()
            if name in given or any(is_in(group, role.groups) for group in member_of)
        )
        found = tuple(role for name, role in known.items() if name in names)
        access = self._accesses.get(names)
        if access is None or access.roles != found:
            access = self._accesses[names] = Access(found)
        return access


def _unusable(detail: str) -> Problem:
    return Problem(401, detail, headers={"WWW-Authenticate": 'Bearer realm="dkron", error="invalid_token"'})


# ---- Records requests that were refused.

_KINDS: Final = {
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
"""By the path's subject: what the request is about, and the part that names it. All others are
about jobs."""


def note_refusal(acts: Auditor, mirror: Mirror, request: web.Request, status: int) -> None:
    """Record the request if `status` means that its sender lacked the right."""
    resource = request.match_info.route.resource
    if resource is None or not _is_refusal(mirror, request, status):
        return
    path = resource.canonical  # the path itself may contain a secret
    kind, part = _KINDS.get(subject_of(path), (ObjectKind.JOB, "job"))
    who = request.get(CALLER, EVERYBODY)  # unset if the sender is unknown
    by = "" if who is EVERYBODY else who.name
    acts.note(by, Action.REFUSED, kind, request.match_info.get(part, ""), f"{request.method} {path}")


def _is_refusal(mirror: Mirror, request: web.Request, status: int) -> bool:
    changes = request.method not in SAFE
    match status:
        case 401:  # without a token, somebody has yet to sign in
            return changes or "Authorization" in request.headers
        case 403:
            return True
        case 404 | 410 if is_use(request) or is_ping(request):
            return True
        case 404 if changes:
            stored = mirror.jobs.get(name := request.match_info.get("job", ""))
            return stored is not None and not caller(request).access.allows(Need.VIEW, name, stored.value)
        case _:
            return False
