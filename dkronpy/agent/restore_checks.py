"""Finds what a server would lack in order to use a restored store."""

from __future__ import annotations

from typing import Any

from dkronpy.cluster.config import Settings
from dkronpy.core.model.references import Reference, references
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.messages.owners import lender
from dkronpy.features.alerts.store.channels import Channels
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.kinds import RecordKind
from dkronpy.storage.catalog.mirror import Versioned
from dkronpy.storage.catalog.provisions import Provisions
from dkronpy.storage.catalog.writers.secrets import JobSecrets, Sealing
from dkronpy.storage.store.contract import Store


async def unreadable(store: Store, keys: Keys, sealing: Sealing) -> list[str]:
    """Return the channels and secrets in the store that no key of `sealing` opens: `channel ops`, `secret db`."""
    names: list[str] = []
    for what, kind, owner in (
        ("channel", keys.of(CHANNELS), Channels.owner),
        ("secret", keys.secret, JobSecrets.owner),
    ):
        for name, record in (await _records(store, keys, kind)).items():
            if (sealed := record.value.sealed) and not sealing.is_readable(owner.format(name), sealed):
                names.append(f"{what} {name}")
    return names


async def lacks(store: Store, keys: Keys, settings: Settings) -> list[str]:
    """Return warnings about the jobs in the store that rely on something that a server with these settings lacks."""
    users: dict[Reference, list[str]] = {}
    for name, job in (await _records(store, keys, keys.job)).items():
        for reference in references(job.value):
            users.setdefault(reference, []).append(name)
    calendars, channels = await _records(store, keys, keys.calendar), await _records(store, keys, keys.of(CHANNELS))
    return Provisions(
        calendars={name for name, record in calendars.items() if record.value.calendar is not None},
        channels=channels,
        secrets=await _records(store, keys, keys.secret),
        mail=bool(settings.mail_host or lender(channels, settings)),
    ).warnings(users)


async def _records(store: Store, keys: Keys, kind: RecordKind[str, Any]) -> dict[str, Versioned[Any]]:
    """Return all records of a kind, by name."""
    records: dict[str, Versioned[Any]] = {}
    after = ""
    while entries := (await store.list(f"{keys.root}{kind.name}/", after=after)).entries:
        after = entries[-1].key
        records |= {keys.split(entry.key)[1]: Versioned(kind.decode(entry.value), entry.revision) for entry in entries}
    return records
