"""Adds the agents that dial out to the members that gossip knows, and keeps their revocations safe from restores."""

import asyncio
import json
import logging
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.core.model.nodes.enrolment import Revocation, to_member
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import HOUR
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.files.durable import replace_file
from dkronpy.util.periodic import run_periodically

log = logging.getLogger(__name__)

REVOCATIONS_FILE: Final = "revoked-nodes.json"
_SYNC_INTERVAL_SECONDS: Final = 1.0


class AgentDirectory:
    def __init__(self, catalog: Catalog, on_change: Callable[[], None]) -> None:
        self._catalog = catalog
        self._on_change = on_change
        self._members: dict[str, Member] = {}
        self._built_in_hour: int | None = None
        mirror = catalog.mirror
        mirror.subscribe(self._on_records_changed, mirror.keys.enrolment, mirror.keys.revocation)

    def _on_records_changed(self, _: object) -> None:
        self._built_in_hour = None
        self._on_change()

    def add_to(self, peers: Sequence[Member]) -> Sequence[Member]:
        """Return all members. An enrolled agent hides a worker of the same name that gossip knows. Otherwise it could
        get the runs that were planned for that worker's tags."""
        mirror = self._catalog.mirror
        if not (enrolments := mirror.table(mirror.keys.enrolment)):
            return peers
        now = self._catalog.now()
        if self._built_in_hour != now // HOUR:
            self._built_in_hour = now // HOUR
            revocation = self._catalog.enrolments.revocations.get
            members = (to_member(name, one.value, revocation(name), now) for name, one in sorted(enrolments.items()))
            self._members = {member.name: member for member in members if member is not None}
        is_enrolled = self._catalog.enrolments.find

        def prevails(peer: Member) -> bool:
            return peer.is_server or peer.name not in self._members or (peer.is_alive and not is_enrolled(peer.name))

        kept = [*filter(prevails, peers)]
        agents = self._members.copy()
        for peer in kept:
            agents.pop(peer.name, None)
        return [*kept, *agents.values()]


async def keep_revocations(catalog: Catalog, file: Path) -> None:
    """Copy the revocations to a file of this server, and write them back whenever the store lacks them, as after a
    restore. Runs until cancelled."""
    enrolments = catalog.enrolments
    saved = read_revocations(file)
    enrolments.remember(saved)

    async def synchronize() -> None:
        if (known := enrolments.revocations.copy()) != saved:
            await asyncio.to_thread(replace_file, file, json.dumps(msgspec.to_builtins(known)))
            saved.update(known)
        await enrolments.write_back_revocations()

    await catalog.mirror.loaded.wait()
    warning = "can't keep a copy of the revocations"
    await run_periodically(synchronize, _SYNC_INTERVAL_SECONDS, retry_on=(OSError, StoreError), warning=warning)


def read_revocations(file: Path) -> dict[str, Revocation]:
    try:
        return msgspec.json.decode(file.read_bytes(), type=dict[str, Revocation]) if file.exists() else {}
    except (OSError, msgspec.DecodeError) as error:
        log.error("can't read %s, so only the store says which nodes are revoked: %s", file, error)
        return {}
