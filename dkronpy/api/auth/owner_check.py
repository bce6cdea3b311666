"""The leader's work on people and the owners of links."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.api.auth.link_owners import LinkOwners
from dkronpy.api.auth.oidc.provider import GrantRefused, Provider, ProviderError
from dkronpy.api.base.context import Services
from dkronpy.core.model.auth.credentials import PersonRecord
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.logs import FirstFailure
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

SETTLING: Final = 10.0
"""Seconds between checks of the links' owners."""
ASKING: Final = 300.0
"""Seconds between questions to the identity provider about each person."""


class OwnerUpkeep:
    def __init__(self, services: Services, owners: LinkOwners) -> None:
        self._services = services
        self._people = services.catalog.people
        self._sessions = services.catalog.sessions
        self._owners = owners

    async def run(self) -> None:
        """Work whenever this server leads, until cancelled."""
        async with asyncio.TaskGroup() as group:
            needed(group, self._repeat(self.settle, SETTLING), "the owners of links")
            needed(group, self._repeat(self.ask_provider, ASKING), "the questions to the identity provider")

    async def _repeat(self, work: Callable[[], Awaitable[None]], pause: float) -> None:
        failures = FirstFailure(log)
        while True:
            await asyncio.sleep(SETTLING)
            if not self._services.cluster.leading():
                continue
            try:
                await work()
            except StoreError as error:
                failures.failed("can't check whether the owners of links and sessions are still there: %s", error)
            else:
                failures.succeeded()
            await asyncio.sleep(pause - SETTLING)

    async def settle(self) -> None:
        """Bring the links' records up to date, and forget people who have neither links nor sessions. Raises
        StoreError."""
        await self._owners.settle()
        owners = (link.owner for _, _, link in self._owners.usable() if link.owner is not None)
        people = (person.key for owner in owners if (person := self._people.with_id(owner.id)) is not None)
        await self._people.forget_others({*people, *(session.person for session in self._sessions.open().values())})

    async def ask_provider(self) -> None:
        """Ask the identity provider about each person who has a refresh token. Raises StoreError."""
        provider = Provider(self._services.settings(), self._services.now)
        failures = FirstFailure(log)
        for key in [*self._services.mirror.people]:
            stored = self._services.mirror.people.get(key)
            if stored is None or not stored.value.sealed:
                continue
            try:
                await self._ask(provider, stored.value)
            except StoreError:
                raise
            except ProviderError as error:
                failures.failed("can't ask whether %s is still there, so nothing ends: %s", stored.value.name, error)
            except Exception:  # no answer of the provider may stop the server
                log.exception("can't use the identity provider's answer about %s", stored.value.name)

    async def _ask(self, provider: Provider, person: PersonRecord) -> None:
        token = self._people.refresh_token(person)
        if not token or person.issuer != provider.settings.oidc_issuer:
            await self._people.amend(person, lambda old: replace(old, sealed=""))
            return
        try:
            grant = await provider.refresh(token)
        except GrantRefused as error:
            if await self._people.amend(person, lambda old: replace(old, sealed="", refused=True)):
                log.warning("the sessions and links of %s end, because %s", person.name, error)
                await self._sessions.end_all(lambda each: each.person == person.key, by=provider.settings.provider_name)
            return
        # The old token may have ended, so the new one is stored before anything else can fail.
        confirmed = await self._people.confirm(person, grant.refresh_token or token)
        if confirmed is not None and (groups := await provider.groups(grant, person.key)) is not None:
            await self._people.amend(confirmed, lambda old: replace(old, groups=groups))
