"""The leader's background work that ends sessions and signed links when their owners lose access."""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import Final

from msgspec.structs import replace

from dkronpy.api.auth.link_owners import LinkOwners
from dkronpy.api.auth.oidc.provider import GrantRefusedError, OidcClient, ProviderError
from dkronpy.api.base.context import Services
from dkronpy.core.model.auth.credentials import UserRecord
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.logs import FirstFailureLogger
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

OWNER_CHECK_INTERVAL_SECONDS: Final = 10.0
PROVIDER_CHECK_INTERVAL_SECONDS: Final = 300.0


class OwnerMaintenance:
    def __init__(self, services: Services, owners: LinkOwners) -> None:
        self._services = services
        self._people = services.catalog.users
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
        if (now := asyncio.get_running_loop().time()) >= self._next_provider_check:
            self._next_provider_check = now + PROVIDER_CHECK_INTERVAL_SECONDS
            await self.ask_provider()

    async def update_owners(self) -> None:
        """Update the links' owners, and delete the users who have neither links nor sessions. Raises StoreError."""
        await self._owners.store_owners()
        owners = (link.owner for _, _, link in self._owners.usable_links() if link.owner is not None)
        users = (user.key for owner in owners if (user := self._people.find_by_id(owner.id)) is not None)
        await self._people.delete_unused(
            {*users, *(session.user_key for session in self._sessions.list_active().values())}
        )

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
        token = self._people.refresh_token(user)
        if not token or user.issuer != provider.settings.oidc_issuer:
            await self._people.amend(user, lambda old: replace(old, sealed=""))
            return
        try:
            grant = await provider.refresh(token)
        except GrantRefusedError as error:
            if await self._people.amend(user, lambda old: replace(old, sealed="", refused=True)):
                log.warning("the sessions and links of %s end, because %s", user.name, error)
                await self._sessions.end_all(lambda each: each.user_key == user.key, by=provider.settings.provider_name)
            return
        # The refresh may have invalidated the old token, so the new one is stored before anything else can fail.
        confirmed = await self._people.confirm(user, grant.refresh_token or token)
        if confirmed is not None and (groups := await provider.fetch_groups(grant, user.key)) is not None:
            await self._people.amend(confirmed, lambda old: replace(old, groups=groups))
