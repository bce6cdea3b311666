"""`dkron cluster recover` on the server: whether it may be done, what it will do, and the store that results."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.replication import advice, meeting
from dkronpy.cluster.replication.control import Recover, RecoveryPlan, Survivor
from dkronpy.cluster.replication.files import Membership, ReplicationError, Stage
from dkronpy.cluster.replication.situation import TICK, Situation
from dkronpy.cluster.replication.snapshots import copy_store, pages_of, pages_on_disk, progress_on_disk, write_store
from dkronpy.core.model.job import CatchupPolicy, Job
from dkronpy.core.model.records import Cursor, Pause
from dkronpy.core.planner.timing.fires import count_fires, readable_schedule
from dkronpy.storage.backup.restore import AHEAD
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.store.contract import Delete, Put, Store, StoreError
from dkronpy.storage.store.embedded.store import SqliteStore

GOSSIP_PATIENCE_SECONDS: Final = 30.0
"""How long a recovery waits to learn which servers run, and how new their data is."""
_NAMED_JOBS: Final = 20


async def check(here: Situation, gossip: Gossip, request: Recover) -> None:
    """Raise ReplicationError if this server should not continue alone."""
    deadline, snapshot = time.monotonic() + GOSSIP_PATIENCE_SECONDS, request.file is not None
    while True:
        await meeting.call_seeds(gossip)
        await here.roll_call()
        view = here.view()
        if reason := advice.why_needless(view, snapshot=snapshot):
            raise ReplicationError(reason)
        unsure = view.silent or (view.pending and not snapshot) or (view.me.joins and gossip.rejection is None)
        if request.force or view.refusing or not unsure or time.monotonic() > deadline:
            break
        await asyncio.sleep(TICK / 2)
    if here.membership.stage is Stage.MEMBER and not here.quorum:
        here.on_disk = await progress_on_disk(here.directory, Keys(here.settings.keyspace))
    if not request.force and (reason := advice.why_harmful(here.view(), snapshot=snapshot)):
        raise ReplicationError(f"{reason}; to recover here anyway, add --force")


async def plan(here: Situation, request: Recover) -> RecoveryPlan:
    """Return what a recovery would do now, and change nothing. Raises ReplicationError."""
    keys, now = Keys(here.settings.keyspace), here.now()
    fires: dict[str, int] = {}
    with TemporaryDirectory(dir=here.directory.path) as folder:
        async with _draft(here, Path(folder), request, running=True) as (_, store):
            entry = await store.get(keys.cursor())
            cursor = Cursor(0) if entry is None else keys.cursor.decode(entry.value)
            async for page in pages_of(store, f"{keys.root}{keys.job.name}/"):
                jobs = [keys.job.decode(value) for _, value in page]
                fires |= {job.name: count for job in jobs if (count := _late_fires(job, cursor, now))}
    progress = {member.name: member.progress for member in here.members}
    servers = tuple(Survivor(name, progress.get(name)) for name in sorted({here.name, *here.membership.voters}))
    named = tuple(sorted(fires)[:_NAMED_JOBS])
    return RecoveryPlan(here.name, servers, cursor.time, sum(fires.values()), len(fires), named)


def _late_fires(job: Job, cursor: Cursor, now: int) -> int:
    """Return how many fires of the job after the cursor a leader would still start."""
    schedule = readable_schedule(job)
    if schedule is None or job.catchup.policy is CatchupPolicy.NONE:
        return 0
    count = count_fires(job, schedule, max(cursor.after(job.name), job.since, now - job.catchup.window), now)
    return min(count, 1) if job.catchup.policy is CatchupPolicy.LATEST else count


def latest_membership(here: Situation) -> Membership:
    """Return the cluster to recover, with its highest generation. A new machine knows it from the other servers."""
    if not here.membership.cluster:
        known = max([here.me, *here.survey.others], key=lambda server: (bool(server.cluster), server.generation))
        here.membership = replace(here.membership, cluster=known.cluster, generation=known.generation)
    here.note_recoveries()
    return here.membership


async def recovered_store(here: Situation, request: Recover) -> Path:
    """Return a temporary file with the records of the snapshot, or else of this server's stopped store. Raises
    ReplicationError."""
    keys = Keys(here.settings.keyspace)
    async with _draft(here, here.directory.path, request, running=False) as (file, store):
        entry = await store.get(keys.epoch())
        assert entry is not None, "`_draft` checks that"
        epoch = keys.epoch.decode(entry.value)
        raised = replace(epoch, epoch=epoch.epoch + AHEAD)  # nodes may have seen newer leaders than this server has
        operations = [Put(keys.epoch(), encode(raised)), Delete(keys.lease())]
        if request.paused:
            pause = Pause(here.now(), reason="the cluster was recovered", by="dkron cluster recover", restored=True)
            operations.append(Put(keys.pause(), encode(pause)))
        await store.commit([], operations)
    return file


@asynccontextmanager
async def _draft(
    here: Situation, folder: Path, request: Recover, *, running: bool
) -> AsyncGenerator[tuple[Path, Store]]:
    """Copy the records to recover from to a file in the folder, and open it. `running` says whether this server still
    uses its store. Raises ReplicationError."""
    directory, keys = here.directory, Keys(here.settings.keyspace)
    file = None
    try:
        if request.file is not None:
            file = await copy_store(folder, Path(request.file))
        elif running and here.me.works:
            file = await write_store(folder, here.etcd.client.pages() if here.quorum else pages_of(here.store))
        elif here.membership.stage is Stage.ALONE:
            file = await copy_store(folder, directory.store)
        else:
            file = await write_store(folder, pages_on_disk(directory, running=running))
        store = SqliteStore(file)
        await store.open()
        try:
            if await store.get(keys.epoch()) is None:
                raise ValueError(f"it has no cluster in the keyspace {keys.root[:-1]}")
            yield file, store
        finally:
            await store.close()
    except (ReplicationError, StoreError, OSError, ValueError) as error:
        why = str(error) if file is None else str(error).replace(str(file), "it")
        if request.file is not None:
            raise ReplicationError(f"can't use the snapshot {request.file}: {why}") from error
        newest = next(reversed(directory.all_snapshots()), "FILE")
        raise ReplicationError(f"{why}; recover on another server, or add --snapshot {newest}") from error
