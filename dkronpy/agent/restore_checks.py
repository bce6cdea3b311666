"""Checks a store that is backed up or restored for things that the server lacks, such as encryption keys."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from dkronpy.agent.features import FEATURES
from dkronpy.cluster.config import Settings
from dkronpy.core.model.references import Reference, find_references
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.catalog.resources import ClusterResources
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.secrets import JobSecretWriter, SecretCipher
from dkronpy.storage.store.contract import Store


async def find_undecryptable(store: Store, keys: Keys, encryption_keys: Sequence[bytes]) -> list[str]:
    """Return the records with secrets that these keys can't decrypt, as `channel ops` or `secret db`."""
    encryption = SecretCipher(lambda: encryption_keys)
    names: list[str] = []
    for label, kind, owner in (
        *(encrypted for feature in FEATURES for encrypted in feature.encrypted_kinds),
        ("secret", keys.secret, JobSecretWriter.secret_name_format),
    ):
        for name, record in (await load_records(store, keys, kind)).items():
            if (encrypted := record.value.sealed) and not encryption.is_readable(owner.format(name), encrypted):
                names.append(f"{label} {name}")
    return names


async def needs_key(store: Store, keys: Keys, key: bytes, others: Sequence[bytes]) -> bool:
    """Return whether the store has secrets that `key` decrypts, and the `others` don't."""
    return await find_undecryptable(store, keys, others) != await find_undecryptable(store, keys, [*others, key])


async def find_missing_references(store: Store, keys: Keys, settings: Settings) -> list[str]:
    """Return warnings about jobs that need a calendar, a channel, a secret or a mail server that is missing."""
    jobs_by_reference: dict[Reference, list[str]] = {}
    for name, job in (await load_records(store, keys, keys.job)).items():
        if not job.value.pruned:
            for reference in find_references(job.value):
                jobs_by_reference.setdefault(reference, []).append(name)
    calendars = await load_records(store, keys, keys.calendar)
    resources = ClusterResources(
        calendars={name for name, record in calendars.items() if record.value.calendar is not None},
        channels=(),
        secrets=await load_records(store, keys, keys.secret),
        mail=bool(settings.mail_host),
    )
    for feature in FEATURES:
        resources = await feature.add_resources(resources, partial(load_records, store, keys), settings)
    return resources.warnings(jobs_by_reference)


async def load_records(store: Store, keys: Keys, kind: AnyKind) -> dict[str, Versioned[Any]]:
    """Return all records of a kind, by the rest of their keys, which for most kinds is a name."""
    records: dict[str, Versioned[Any]] = {}
    after, prefix = "", f"{keys.root}{kind.name}/"
    while entries := (await store.list(prefix, after=after)).entries:
        after = entries[-1].key
        for entry in entries:
            records[entry.key.removeprefix(prefix)] = Versioned(kind.decode(entry.value), entry.revision)
    return records
