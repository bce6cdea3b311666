"""Lists the credentials that a restore makes valid. A store that was lost can't say which of them had been revoked."""

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from dkronpy.agent.restore_checks import load_records
from dkronpy.cluster.dialling.directory import REVOCATIONS_FILE, read_revocations
from dkronpy.core.model.nodes.enrolment import is_revoked
from dkronpy.storage.backup.credentials import read_values
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import Store
from dkronpy.util.plain_text import join_names

type Credentials = Mapping[str, list[str]]
"""Names by kind."""

_MAX_LISTED_NAMES: Final = 50
_COMMANDS: Final = {"machines": "dkron node revoke", "tokens": "dkron token revoke", "links": "dkron link revoke"}


async def list_credentials(store: Store, keys: Keys, data_dir: Path) -> Credentials:
    """Return the machines that dial out, the tokens and the signed links that a server with this store would accept."""
    now = time.time_ns()
    stored = {node: one.value for node, one in (await load_records(store, keys, keys.revocation)).items()}
    revocations = stored, read_revocations(data_dir / REVOCATIONS_FILE)
    machines = [
        node
        for node, one in (await load_records(store, keys, keys.enrolment)).items()
        if one.value.key and not any(is_revoked(one.value.since, known.get(node)) for known in revocations)
    ]
    tokens = [name for name, one in (await load_records(store, keys, keys.token)).items() if one.value.works(now)]
    links = [
        "/".join(keys.split(key)[1:])
        for key, value in (await read_values(store, keys, [keys.link])).items()
        if not 0 < keys.link.decode(value).expires <= now
    ]
    return {"machines": machines, "tokens": tokens, "links": links}


def find_revived(before: Credentials, after: Credentials) -> Credentials:
    return {kind: sorted({*names}.difference(before[kind])) for kind, names in after.items()}


def describe_revived(revived: Credentials) -> list[str]:
    lines = [
        f"  {kind} ({_COMMANDS[kind]}): {join_names(names, _MAX_LISTED_NAMES)}"
        for kind, names in revived.items()
        if names
    ]
    return lines and ["These are valid again. Revoke those that you have ended since the backup:", *lines]
