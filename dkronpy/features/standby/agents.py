"""Lets the two clusters of a pair share the agents that dial out, so that these follow a switch.

A standby that has no certificate for agents of its own copies the other cluster's, with the enrolments. The clusters
also tell each other their addresses, which the agents then learn. These records don't go through `copier.py`, because a
standby with its own agents keeps them, and because each cluster notes in them what it sees of a machine."""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.nodes.enrolment import MAX_ABSENCE_NS, Enrolment, Presence
from dkronpy.features.standby.kinds import PAIRING
from dkronpy.features.standby.model import AgentRecords, AgentSummary, Pairing, SyncResponse
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.authorities import CURRENT_AUTHORITY
from dkronpy.storage.catalog.writing import Writer, guard_unchanged
from dkronpy.storage.store.contract import Delete, Operation, Put, StoreUnavailableError

_MAX_FORMER_URLS: Final = 6
_WRITES_PER_COMMIT: Final = 25
_NO_KEY_MESSAGE: Final = (
    "the agents that dial out can't follow, because no key of this cluster opens their certificate: add the other "
    "cluster's key with dkron keyring install"
)


class SharedAgents(Writer):
    """`list_urls` returns where agents can dial in to this cluster."""

    def __init__(self, catalog: Catalog, list_urls: Callable[[], list[str]]) -> None:
        super().__init__(catalog.store, catalog.mirror, catalog.now)
        self._catalog = catalog
        self._list_urls = list_urls
        self._offer: AgentRecords | None = None
        self._copied = ""
        self._mirror.subscribe(self._on_change, self._keys.authority, self._keys.enrolment)

    def _on_change(self, _: object) -> None:
        self._offer = None

    def start_over(self) -> None:
        self._copied = ""

    def summarize(self) -> AgentSummary:
        current = self._catalog.authority.current
        return AgentSummary(current.lineage if current else "", self._list_urls(), self._copied)

    async def meet(self, peer: AgentSummary | None) -> None:
        """Note the addresses of the other cluster, if it shares the agents. Raises StoreError."""
        if peer is None or (current := self._catalog.authority.current) is None:
            return
        if peer.lineage != current.lineage:
            await self._catalog.authority.note_partner(())
        elif not set(peer.urls).issubset(current.partner_urls):
            # Two standbys ask while one replaces the other. They must not undo each other's write.
            former = [url for url in current.partner_urls if url not in peer.urls]
            await self._catalog.authority.note_partner([*peer.urls, *former[:_MAX_FORMER_URLS]])

    # ---- In the active cluster.

    def offer(self, peer: AgentSummary | None) -> AgentRecords | None:
        """Return the records, if the standby wants and lacks them."""
        current = self._catalog.authority.current
        if peer is None or current is None or peer.lineage not in ("", current.lineage):
            return None
        if self._offer is None:
            table = self._mirror.table(self._keys.authority)
            authorities = {name: replace(one.value, partner_urls=()) for name, one in table.items()}
            stored = self._mirror.table(self._keys.enrolment).items()
            enrolments = {name: self._for_standby(one.value) for name, one in stored if one.value.key}
            digest = hashlib.sha256(msgspec.json.encode([authorities, enrolments], order="sorted")).hexdigest()
            self._offer = AgentRecords(digest, authorities, enrolments)
        return None if peer.lineage and peer.copied == self._offer.digest else self._offer

    def _for_standby(self, enrolment: Enrolment) -> Enrolment:
        """Leave out what would make the standby repeat this cluster's alarms. After a switch, it sees for itself."""
        seen = enrolment.presence
        away_since = seen.away_since if self._now() - seen.away_since >= MAX_ABSENCE_NS else 0
        return replace(enrolment, presence=Presence(seen.address, seen.announced, {}, away_since), epoch_offset=0)

    # ---- In the standby.

    async def follow(self, response: SyncResponse, pairing: Versioned[Pairing]) -> list[str]:
        """Take over what the active cluster says of its agents, and return what prevents that. Raises StoreError."""
        await self.meet(response.agents)
        if response.agents is None or response.agent_records is None:
            return []
        return await self._copy(response.agent_records, response.agents, pairing)

    async def _copy(self, records: AgentRecords, peer: AgentSummary, pairing: Versioned[Pairing]) -> list[str]:
        keys = self._keys
        own = self._catalog.authority.current
        current = records.authorities[CURRENT_AUTHORITY]
        if not self._catalog.authority.is_readable(CURRENT_AUTHORITY, current):
            return [_NO_KEY_MESSAGE]
        current = replace(current, partner_urls=own.partner_urls if own else tuple(peer.urls))
        enrolments = {name: self._with_local_notes(name, one) for name, one in records.enrolments.items()}
        # The certificate comes first, because it says that the enrolments are shared.
        operations = [
            *self._differences(keys.authority, records.authorities | {CURRENT_AUTHORITY: current}),
            *self._differences(keys.enrolment, enrolments),
        ]
        for start in range(0, len(operations), _WRITES_PER_COMMIT):
            stored = self._mirror.get(keys.authority, CURRENT_AUTHORITY)
            if stored is not None and stored.value.lineage != peer.lineage:  # It has just got agents of its own.
                return []
            guards = (
                guard_unchanged(keys.of(PAIRING)(), pairing),
                guard_unchanged(keys.authority(CURRENT_AUTHORITY), stored),
            )
            if await self._commit(guards, operations[start : start + _WRITES_PER_COMMIT]) is None:
                raise StoreUnavailableError("its role or its certificate has changed during the copy")
        self._copied = records.digest
        return []

    def _with_local_notes(self, name: str, enrolment: Enrolment) -> Enrolment:
        if (stored := self._mirror.get(self._keys.enrolment, name)) is None or stored.value.key != enrolment.key:
            return enrolment
        secrets = tuple(sorted({*enrolment.secrets, *stored.value.secrets}))
        return replace(enrolment, secrets=secrets, epoch_offset=stored.value.epoch_offset)

    def _differences(self, kind: AnyKind, wanted: dict[str, Any]) -> Iterator[Operation]:
        table = self._mirror.table(kind)
        for name, record in wanted.items():
            if name not in table or table[name].value != record:
                yield Put(kind.key(name), encode(record))
        yield from (Delete(kind.key(name)) for name in table.keys() - wanted.keys())
