"""Finds the owner of each signed link. A signed link runs a job without a token, but only for as long as its owner, a
token or a user, may run that job."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final, Protocol

from dkronpy.api.auth.oidc.users import SignedInUser
from dkronpy.api.base.access import ANONYMOUS, ApiCaller
from dkronpy.api.base.context import ContextUser
from dkronpy.api.base.responses import HttpError
from dkronpy.cluster.config import TokenScope
from dkronpy.core.model.auth.credentials import AuthMethod, Link, LinkOwner, TokenRecord
from dkronpy.core.model.auth.roles import ACCESS_BY_SCOPE, Access, Permission, find_env_refusals
from dkronpy.core.values.environment import find_secret_names

_DELETED_TOKEN: Final = LinkOwner(AuthMethod.TOKEN, "")
_DELETED_USER: Final = LinkOwner(AuthMethod.PROVIDER, "")
"""These two owners match no token and no user, so their links never work."""


class AccessResolver(Protocol):
    """The part of `Authenticator` that is needed here. Importing that class would be circular."""

    def access_of(self, roles: Iterable[str]) -> Access: ...

    def access_of_user(self, user: SignedInUser) -> Access: ...


@dataclass(eq=False, repr=False)
class LinkOwners(ContextUser):
    """Decides from the current tokens, users, roles and settings whether a link still works."""

    _callers: AccessResolver

    # ---- Who the owner is.

    async def owner_for_caller(self, caller: ApiCaller) -> LinkOwner | None:
        """Return the owner of a caller's links; None on a server that lets everybody in. Raises HttpError 401."""
        match caller.via:
            case AuthMethod.NOTHING:
                return None
            case AuthMethod.TOKEN | AuthMethod.TOKEN_FILE:
                return LinkOwner(caller.via, caller.digest)
            case AuthMethod.PROXY:
                return LinkOwner(caller.via, (await self._catalog.users.record_visit(caller.name, caller.groups)).id)
            case AuthMethod.PROVIDER:
                if (session := self._mirror.sessions.get(caller.session)) is None:
                    raise HttpError(401, "your session has ended: sign in again")
                return LinkOwner(caller.via, (await self._catalog.users.ensure_for_session(session.value)).id)

    def find_owner(self, link: Link) -> LinkOwner | None:
        """Return a link's owner; None if it has none in this cluster."""
        # A copied link comes from the other cluster of a standby pair, which may have other tokens and users.
        if link.copied:
            return link.owner if link.owner is not None and self._is_known(link.owner, link.by) else None
        return link.owner or self._guess_owner(link)

    def _is_known(self, owner: LinkOwner, name: str) -> bool:
        return bool(
            self._find_token(owner, name) or self._find_scope(owner) or self._catalog.users.find_by_id(owner.id)
        )

    def _guess_owner(self, link: Link) -> LinkOwner | None:
        """Return the owner of a link from an earlier release, which only stored the creator's name."""
        settings = self._settings()
        if link.by == ANONYMOUS:
            return None
        token = self._mirror.tokens.get(link.by)
        if token is not None and token.value.was_valid(link.since):
            return LinkOwner(AuthMethod.TOKEN, token.value.digest)
        for in_file in settings.tokens:
            if in_file.name == link.by and in_file.scope is TokenScope.WRITE:
                return LinkOwner(AuthMethod.TOKEN_FILE, in_file.digest.hex())
        for user in self._catalog.users.find_by_name(link.by):
            return LinkOwner(AuthMethod.PROVIDER if user.issuer else AuthMethod.PROXY, user.id)
        # On a server with sign-in, the name may belong to a user who has not signed in since the upgrade.
        return _DELETED_TOKEN if settings.tokens and not settings.has_sign_in else None

    def _find_token(self, owner: LinkOwner, name: str) -> TokenRecord | None:
        token = self._mirror.tokens.get(name)
        return token.value if token is not None and token.value.digest == owner.id else None

    def _find_scope(self, owner: LinkOwner) -> TokenScope | None:
        return next((token.scope for token in self._settings().tokens if token.digest.hex() == owner.id), None)

    # ---- What the owner may still do.

    def find_fault(self, job: str, link: Link) -> str | None:
        """Return why a link does not work; None if it does."""
        return link.unusable_reason(self._now()) or self.find_lost_access(job, link) or None

    def find_lost_access(self, job: str, link: Link) -> str:
        """Return why the owner's access no longer allows the link, or an empty text if it does."""
        owner = self.find_owner(link)
        if owner is None:
            return link.lapse
        access = self._access_or_reason(owner, link.by)
        if isinstance(access, str):
            return access
        if (stored := self._mirror.jobs.get(job)) is None:
            return "the job was deleted"
        definition = stored.value
        if not access.allows(Permission.RUN, job, definition):
            return f"the roles of {link.by} no longer allow running the job"
        secrets = (name for value in link.env.values() for name in find_secret_names(value))
        if find_env_refusals(access, definition, link.env) or not all(
            access.allows(Permission.EDIT, name) for name in secrets
        ):
            return f"the roles of {link.by} no longer allow the link's variables"
        return ""

    def _access_or_reason(self, owner: LinkOwner, name: str) -> Access | str:
        """Return the owner's access, or the reason why they have none any more."""
        if owner.via is AuthMethod.TOKEN_FILE:
            if (scope := self._find_scope(owner)) is None:
                return f"token {name} is no longer in the token file"
            return ACCESS_BY_SCOPE[scope]
        if owner.via is AuthMethod.TOKEN:
            token = self._find_token(owner, name)
            if token is None or token.revoked:
                return f"token {name} was revoked"
            return (
                f"token {name} has expired" if token.is_expired(self._now()) else self._callers.access_of(token.roles)
            )
        if (user := self._catalog.users.find_by_id(owner.id)) is None:
            return f"an administrator has ended the access of {name}"
        return user.inactive_reason(self._now()) or self._callers.access_of_user(SignedInUser(user.name, user.groups))

    # ---- Stores the owners in the links.

    def usable_links(self, name: str = "") -> Iterator[tuple[str, str, Link]]:
        """Yield (job, id, link) for each link that has not expired or been used up. `name` selects one owner."""
        now = self._now()
        for job in sorted(self._mirror.links):
            for id, stored in sorted(
                self._catalog.links.list_for_job(job).items(), key=lambda item: item[1].value.since
            ):
                if stored.value.unusable_reason(now) is None and name in ("", stored.value.by):
                    yield job, id, stored.value

    async def store_owners(self, name: str = "") -> None:
        """Store each link's owner, so that a later holder of the same name does not inherit the link. Also store why
        the owner lost access, which a standby cluster can't find out. `name` selects one owner. Raises StoreError."""
        if self._context.is_standby:
            return
        for job, id, link in [*self.usable_links(name)]:
            if (owner := self.find_owner(link)) is not None:
                await self._catalog.links.record_owner_status(job, id, link, owner, self.find_lost_access(job, link))

    async def remove_user(self, name: str) -> list[tuple[str, str, Link]]:
        """Delete the users of this name, and end the ownerless links that have the name. Return (job, id, link) for all
        links that no longer work as a result. Raises StoreError."""
        for job, id, link in [*self.usable_links(name)]:
            await self._catalog.links.record_owner_status(
                job, id, link, self.find_owner(link) or _DELETED_USER, link.lapse
            )
        ids = set[str]()
        for user in self._catalog.users.find_by_name(name):
            await self._catalog.users.delete(user)
            ids.add(user.id)  # their links may be under an earlier name
        return [
            (job, id, link)
            for job, id, link in self.usable_links()
            if (link.by == name or (link.owner is not None and link.owner.id in ids))
            and self.find_lost_access(job, link)
        ]
