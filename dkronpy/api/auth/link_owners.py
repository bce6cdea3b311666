"""Whom a signed link belongs to, and whether they may still do what it does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, Protocol

from dkronpy.api.auth.oidc.people import Person
from dkronpy.api.base.access import ANONYMOUS, Caller
from dkronpy.api.base.context import Context
from dkronpy.api.base.responses import Problem
from dkronpy.cluster.config import Scope
from dkronpy.core.model.auth.credentials import Link, LinkOwner, TokenRecord, Via
from dkronpy.core.model.auth.roles import EVERYTHING, READING, Access, Need, env_refusals
from dkronpy.core.values.environment import secrets_in

_GONE_TOKEN: Final = LinkOwner(Via.TOKEN, "")
_GONE_PERSON: Final = LinkOwner(Via.PROVIDER, "")
"""Owners that nobody can ever be."""


class Rights(Protocol):
    """Says what roles and groups allow."""

    def access_of(self, roles: Iterable[str]) -> Access: ...

    def access_of_person(self, person: Person) -> Access: ...


class LinkOwners:
    """Judges links by the current tokens, people, roles and settings."""

    def __init__(self, context: Context, rights: Rights) -> None:
        services = context.services
        self._context = context
        self._settings = services.settings
        self._mirror = services.mirror
        self._links = services.catalog.links
        self._people = services.catalog.people
        self._now = services.now
        self._rights = rights

    # ---- Who the owner is.

    async def of_caller(self, caller: Caller) -> LinkOwner | None:
        """Return the owner of a caller's links; None on a server that lets everybody in. Raises Problem 401."""
        match caller.via:
            case Via.NOTHING:
                return None
            case Via.TOKEN | Via.TOKEN_FILE:
                return LinkOwner(caller.via, caller.digest)
            case Via.PROXY:
                return LinkOwner(caller.via, (await self._people.visited(caller.name, caller.groups)).id)
            case Via.PROVIDER:
                if (session := self._mirror.sessions.get(caller.session)) is None:
                    raise Problem(401, "your session has ended: sign in again")
                return LinkOwner(caller.via, (await self._people.of_session(session.value)).id)

    def of(self, link: Link) -> LinkOwner | None:
        """Return a link's owner; None if it has none in this cluster."""
        if link.copied:
            return link.owner if link.owner is not None and self._is_known(link.owner, link.by) else None
        return link.owner or self._by_name(link)

    def _is_known(self, owner: LinkOwner, name: str) -> bool:
        return bool(self._token(owner, name) or self._scope(owner) or self._people.with_id(owner.id))

    def _by_name(self, link: Link) -> LinkOwner | None:
        """Return the owner of a link that only has a name, as those of earlier releases do."""
        settings = self._settings()
        if link.by == ANONYMOUS:
            return None
        token = self._mirror.tokens.get(link.by)
        if token is not None and token.value.was_valid(link.since):
            return LinkOwner(Via.TOKEN, token.value.digest)
        for in_file in settings.tokens:
            if in_file.name == link.by and in_file.scope is Scope.WRITE:
                return LinkOwner(Via.TOKEN_FILE, in_file.digest.hex())
        for person in self._people.named(link.by):
            return LinkOwner(Via.PROVIDER if person.issuer else Via.PROXY, person.id)
        # Where people sign in, it may be somebody who has not done so since the upgrade.
        return _GONE_TOKEN if settings.tokens and not settings.knows_people else None

    def _token(self, owner: LinkOwner, name: str) -> TokenRecord | None:
        token = self._mirror.tokens.get(name)
        return token.value if token is not None and token.value.digest == owner.id else None

    def _scope(self, owner: LinkOwner) -> Scope | None:
        return next((token.scope for token in self._settings().tokens if token.digest.hex() == owner.id), None)

    # ---- What the owner may still do.

    def fault(self, job: str, link: Link) -> str | None:
        """Return why a link does not work; None if it does."""
        return link.fault(self._now()) or self.lapse(job, link) or None

    def lapse(self, job: str, link: Link) -> str:
        """Return why a link no longer works for lack of its owner; empty if it does."""
        owner = self.of(link)
        if owner is None:
            return link.lapse
        access = self._access(owner, link.by)
        if isinstance(access, str):
            return access
        if (stored := self._mirror.jobs.get(job)) is None:
            return "the job was deleted"
        definition = stored.value
        if not access.allows(Need.RUN, job, definition):
            return f"the roles of {link.by} no longer allow running the job"
        secrets = (name for value in link.env.values() for name in secrets_in(value))
        if env_refusals(access, definition, link.env) or not all(access.allows(Need.EDIT, name) for name in secrets):
            return f"the roles of {link.by} no longer allow the link's variables"
        return ""

    def _access(self, owner: LinkOwner, name: str) -> Access | str:
        """Return what an owner may do, or why they are out."""
        if owner.via is Via.TOKEN_FILE:
            if (scope := self._scope(owner)) is None:
                return f"token {name} is no longer in the token file"
            return EVERYTHING if scope is Scope.WRITE else READING
        if owner.via is Via.TOKEN:
            token = self._token(owner, name)
            if token is None or token.revoked:
                return f"token {name} was revoked"
            return f"token {name} has expired" if token.expired(self._now()) else self._rights.access_of(token.roles)
        if (person := self._people.with_id(owner.id)) is None:
            return f"an administrator has ended the access of {name}"
        return person.absence(self._now()) or self._rights.access_of_person(Person(person.name, person.groups))

    # ---- What is stored about that.

    def usable(self, name: str = "") -> Iterator[tuple[str, str, Link]]:
        """Yield the links that have not expired or been used up, as (job, id, link); with a name, those under it."""
        now = self._now()
        for job in sorted(self._mirror.links):
            for id, stored in sorted(self._links.of(job).items(), key=lambda item: item[1].value.since):
                if stored.value.fault(now) is None and name in ("", stored.value.by):
                    yield job, id, stored.value

    async def settle(self, name: str = "") -> None:
        """Store the owner of each link, or of those under a name, so that a later holder of the name does not get it.
        Also store its lapse, which a standby can't find out. Raises StoreError."""
        if self._context.dormant:
            return
        for job, id, link in [*self.usable(name)]:
            if (owner := self.of(link)) is not None:
                await self._links.settle(job, id, link, owner, self.lapse(job, link))

    async def end_person(self, name: str) -> list[tuple[str, str, Link]]:
        """Forget the people of this name, and end the links under it that have no owner here. Return the links of both
        that no longer work, as `usable` does. Raises StoreError."""
        for job, id, link in [*self.usable(name)]:
            await self._links.settle(job, id, link, self.of(link) or _GONE_PERSON, link.lapse)
        ids = set[str]()
        for person in self._people.named(name):
            await self._people.forget(person)
            ids.add(person.id)  # their links may be under an earlier name
        return [
            (job, id, link)
            for job, id, link in self.usable()
            if (link.by == name or (link.owner is not None and link.owner.id in ids)) and self.lapse(job, link)
        ]
