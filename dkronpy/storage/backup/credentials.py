"""Decides which credentials are left when a cluster is rolled back to its own backup. The store that is overwritten
knows which of them have been revoked, renewed or used up since, and these must not work again."""

from collections.abc import Iterable, Mapping

from dkronpy.core.model.auth.credentials import Link, TokenRecord, UserRecord
from dkronpy.core.model.runs.external_runs import PingKey
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.store.contract import Store, list_pages


def credential_kinds(keys: Keys) -> tuple[AnyKind, ...]:
    return keys.token, keys.user, keys.link, keys.ping, *_machine_kinds(keys)


def _machine_kinds(keys: Keys) -> tuple[AnyKind, ...]:
    return keys.enrolment, keys.revocation, keys.authority


async def read_values(store: Store, keys: Keys, kinds: Iterable[AnyKind]) -> dict[str, bytes]:
    """Return all values of these kinds, by key."""
    return {
        entry.key: entry.value
        for kind in kinds
        async for page in list_pages(store, keys.root + kind.name)
        for entry in page.entries
        if keys.split(entry.key)[0] == kind.name
    }


async def is_same_cluster(store: Store, keys: Keys, saved: Mapping[str, bytes]) -> bool:
    """Return whether the store shares a token, the key of the links, an agent's key or a job with a backup. Each of
    these has the nanosecond of its creation."""
    for kind, field in (
        (keys.token, "since"),
        (keys.link_secret, "since"),
        (keys.enrolment, "since"),
        (keys.job, "created"),
    ):
        for key, value in (await read_values(store, keys, [kind])).items():
            if key in saved and 0 < getattr(kind.decode(value), field) == getattr(kind.decode(saved[key]), field):
                return True
    return False


def merge_credentials(keys: Keys, saved: Mapping[str, bytes], current: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the credentials among a backup's values that the `current` ones still include, in their later form."""

    def identity(key: str) -> tuple[str, str]:
        kind, name, id = keys.split(key)
        return kind, id or name  # A link keeps its id when its job is renamed.

    known = {identity(key): value for key, value in current.items()}
    kinds = {kind.name: kind for kind in credential_kinds(keys)}
    merged: dict[str, bytes] = {}
    for key, value in saved.items():
        if (kind := kinds.get(keys.split(key)[0])) is None:
            continue
        if kind in _machine_kinds(keys):
            merged[key] = value
        elif (other := known.get(identity(key))) is not None:
            merged[key] = other if _progress(kind.decode(other)) > _progress(kind.decode(value)) else value
        elif kind is keys.ping:  # A ping URL can't be revoked, so it has only gone with its job.
            merged[key] = value
    # Machines are no part of a rollback: each keeps its key, its list of secrets, and its revocation. Those that
    # have seen a newer certificate of the servers would refuse the backup's.
    of_machines = {kind.name for kind in _machine_kinds(keys)}
    return merged | {key: value for key, value in current.items() if keys.split(key)[0] in of_machines}


def _progress(record: TokenRecord | UserRecord | Link | PingKey) -> tuple[int, int]:
    """Return a value that is larger for the later one of two records with the same key."""
    match record:
        case TokenRecord():
            return record.since, record.revoked
        case UserRecord():
            return record.confirmed, record.refused
        case Link():
            return record.since, record.uses
        case PingKey():
            return record.since, 0
