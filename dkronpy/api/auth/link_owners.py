"""Finds the owner of each signed link. A signed link runs a job without a token, but only for as long as its owner, a
token or a user, may run that job."""

import asyncio
import logging
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.api.auth.callers import Authenticator
from dkronpy.api.auth.oidc.provider import (
    AnswerLostError,
    GrantRefusedError,
    GrantUnconfirmedError,
    OidcClient,
    ProviderError,
)
from dkronpy.api.auth.oidc.users import SignedInUser
from dkronpy.api.base.access import ANONYMOUS, ApiCaller
from dkronpy.api.base.context import ContextUser
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.services import Services
from dkronpy.cluster.config import TokenScope
from dkronpy.core.model.auth.credentials import AuthMethod, Link, LinkOwner, TokenRecord, UserRecord
from dkronpy.core.model.auth.role_limits import find_env_refusals
from dkronpy.core.model.auth.roles import ACCESS_BY_SCOPE, Access, Permission
from dkronpy.core.values.placeholders import find_secret_names
from dkronpy.core.values.units import HOUR
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.logs import FirstFailureLogger
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

_DELETED_TOKEN: Final = LinkOwner(AuthMethod.TOKEN, "")
_DELETED_USER: Final = LinkOwner(AuthMethod.PROVIDER, "")
"""These two owners match no token and no user, so their links never work."""


class JobLink(NamedTuple):
    job: str
    id: str
    link: Link


@dataclass(eq=False, repr=False)
class LinkOwners(ContextUser):
    """Decides from the current tokens, users, roles and settings whether a link still works."""

    _callers: Authenticator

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
        return any((self._find_token(owner, name), self._find_scope(owner), self._catalog.users.find_by_id(owner.id)))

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
        if (definition := self._mirror.definitions.get(job)) is None:
            return "the job was deleted"
        if not access.allows(Permission.RUN, job, definition):
            return f"the roles of {link.by} no longer allow running the job"
        secrets = (name for value in link.env.values() for name in find_secret_names(value))
        may_use_secrets = all(access.allows(Permission.EDIT, name) for name in secrets)
        if find_env_refusals(access, definition, link.env) or not may_use_secrets:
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
            if token.is_expired(self._now()):
                return f"token {name} has expired"
            return self._callers.access_of(token.roles)
        if (user := self._catalog.users.find_by_id(owner.id)) is None:
            return f"an administrator has ended the access of {name}"
        return user.inactive_reason(self._now()) or self._callers.access_of_user(SignedInUser(user.name, user.groups))

    # ---- Stores the owners in the links.

    def usable_links(self, name: str = "") -> Iterator[JobLink]:
        """Yield each link that has not expired or been used up. `name` selects one owner."""
        now = self._now()
        for job in sorted(self._mirror.links):
            links = self._catalog.links.list_for_job(job)
            for id, stored in sorted(links.items(), key=lambda item: item[1].value.since):
                if stored.value.unusable_reason(now) is None and name in ("", stored.value.by):
                    yield JobLink(job, id, stored.value)

    async def store_owners(self, name: str = "") -> None:
        """Store each link's owner, so that a later holder of the same name does not inherit the link. Also store why
        the owner lost access, which a standby cluster can't find out. `name` selects one owner. Raises StoreError."""
        if self._context.is_held:
            return
        for job, id, link in [*self.usable_links(name)]:
            if (owner := self.find_owner(link)) is not None:
                await self._catalog.links.record_owner_status(job, id, link, owner, self.find_lost_access(job, link))

    async def revoke_refresh_tokens(self, deleted: Iterable[UserRecord]) -> None:
        """The provider would keep an offline session for each, often for a month."""
        provider = OidcClient(self._settings(), self._now)
        for user in deleted:
            if user.issuer == provider.settings.oidc_issuer:
                await provider.revoke(self._catalog.users.refresh_token(user))

    async def remove_user(self, name: str) -> list[JobLink]:
        """Delete the users of this name, and end the ownerless links that have the name. Return all links that no
        longer work as a result. Raises StoreError."""
        for job, id, link in [*self.usable_links(name)]:
            owner = self.find_owner(link) or _DELETED_USER
            await self._catalog.links.record_owner_status(job, id, link, owner, link.lapse)
        ids = set[str]()
        for user in self._catalog.users.find_by_name(name):
            await self._catalog.users.delete(user)
            await self.revoke_refresh_tokens([user])
            ids.add(user.id)  # their links may be under an earlier name
        links = self.usable_links()
        owned = (one for one in links if one.link.by == name or (one.link.owner and one.link.owner.id in ids))
        return [one for one in owned if self.find_lost_access(one.job, one.link)]


# ---- The leader's background work that ends sessions and signed links when their owners lose access.


OWNER_CHECK_INTERVAL_SECONDS: Final = 10.0
PROVIDER_CHECK_INTERVAL_SECONDS: Final = 300.0
MAX_UNCONFIRMED_NS: Final = HOUR
"""A user whom the provider can't look up for this long counts as removed."""


class OwnerMaintenance:
    def __init__(self, services: Services, owners: LinkOwners) -> None:
        self._services = services
        self._users = services.catalog.users
        self._sessions = services.catalog.sessions
        self._next_provider_check = 0.0
        self._owners = owners

    async def run(self) -> None:
        """Do the checks whenever this server leads, until the task is cancelled."""
        repeat = partial(
            run_periodically,
            interval_seconds=OWNER_CHECK_INTERVAL_SECONDS,
            wait_first=True,
            only_if=self._services.cluster.is_leader,
            retry_on=StoreError,
            warning="can't check whether the owners of links and sessions are still there",
        )
        async with asyncio.TaskGroup() as group:
            start_critical_task(group, repeat(self.update_owners), "the owners of links")
            start_critical_task(group, repeat(self._ask_provider_if_due), "the questions to the identity provider")

    async def _ask_provider_if_due(self) -> None:
        # This is called far more often than it is due, so that a new leader asks soon.
        clock = asyncio.get_running_loop().time
        if clock() < self._next_provider_check:
            return
        try:
            await self.ask_provider()
        finally:
            # The interval begins at the end, or a provider that hangs would be polled without a break.
            self._next_provider_check = clock() + PROVIDER_CHECK_INTERVAL_SECONDS

    async def update_owners(self) -> None:
        """Update the links' owners, and delete the users who have neither links nor sessions. Raises StoreError."""
        await self._owners.store_owners()
        owners = (link.owner for _, _, link in self._owners.usable_links() if link.owner is not None)
        users = (user.key for owner in owners if (user := self._users.find_by_id(owner.id)) is not None)
        session_users = (session.user_key for session in self._sessions.list_active().values())
        await self._owners.revoke_refresh_tokens(await self._users.delete_unused({*users, *session_users}))

    async def ask_provider(self) -> None:
        """Ask the identity provider whether each user with a refresh token still exists. Raises StoreError."""
        provider = OidcClient(self._services.settings(), self._services.now)
        failures = FirstFailureLogger(log)
        for key in [*self._services.mirror.users]:
            stored = self._services.mirror.users.get(key)
            if stored is None or not stored.value.sealed:
                continue
            try:
                await self._check_user(provider, stored.value)
            except StoreError:
                raise
            except ProviderError as error:
                failures.failed("can't ask whether %s is still there, so nothing ends: %s", stored.value.name, error)
            except Exception:  # no answer of the provider may stop the server
                log.exception("can't use the identity provider's answer about %s", stored.value.name)

    async def _check_user(self, provider: OidcClient, user: UserRecord) -> None:
        token = self._users.refresh_token(user)
        if not token or user.issuer != provider.settings.oidc_issuer:
            await self._users.amend(user, lambda old: replace(old, sealed=""))
            return
        try:
            grant = await provider.refresh(token)
        except AnswerLostError:
            await self._users.amend(user, lambda old: replace(old, unanswered=True))
            raise
        except (GrantRefusedError, GrantUnconfirmedError) as error:
            if isinstance(error, GrantUnconfirmedError) and self._services.now() - user.confirmed < MAX_UNCONFIRMED_NS:
                raise
            # After a lost answer, the refusal may only mean that the token is outdated. The user then counts as one
            # without a token, and a sign-in shows the truth.
            if await self._users.amend(user, lambda old: replace(old, sealed="", refused=not old.unanswered)):
                what = "sessions" if user.unanswered else "sessions and links"
                log.warning("the %s of %s end, because %s", what, user.name, error)
                await self._sessions.end_all(lambda each: each.user_key == user.key, by=provider.settings.provider_name)
            return
        # The refresh may have invalidated the old token, so the new one is stored before anything else can fail.
        confirmed = await self._users.confirm(user, grant.refresh_token or token)
        if confirmed is None or (groups := await provider.fetch_groups(grant, user.key)) is None:
            return
        if await self._users.amend(confirmed, lambda old: replace(old, groups=groups)):
            # A session has the groups of its sign-in, so it ends when the user loses one.
            await self._sessions.end_all(
                lambda each: each.user_key == user.key and not set(each.groups).issubset(groups),
                by=provider.settings.provider_name,
            )
