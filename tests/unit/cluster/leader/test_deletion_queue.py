"""Checks how the leader deletes ephemeral jobs in batches."""

import asyncio
import gc
from types import SimpleNamespace

from dkronpy.cluster.leader.maintenance import JOBS_PER_BATCH, DeletionQueue
from dkronpy.core.model.job import Job
from dkronpy.core.planner.batch import Inbox
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror

NAMES = [f"once-{number}" for number in range(2 * JOBS_PER_BATCH + 1)]


def deletion_queue(batches):
    async def delete_ephemeral(jobs):
        batches.put_nowait([*jobs])
        return {}

    catalog = SimpleNamespace(jobs=SimpleNamespace(delete_ephemeral=delete_ephemeral))
    keys = Keys("dkron")
    resources = SimpleNamespace(catalog=catalog, keys=keys, mirror=Mirror(None, keys), history=None)
    return DeletionQueue(resources, Inbox(), None, None, lambda: None)


async def test_jobs_that_do_not_fit_into_a_batch_follow_in_later_batches():
    batches = asyncio.Queue()
    queue = deletion_queue(batches)
    for name in NAMES:
        queue.delete_job(Job(name))
    assert queue.count_waiting_jobs() == len(NAMES)
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        running = tasks.create_task(queue.run())
        deleted = [await batches.get() for _ in range(3)]
        running.cancel()
    assert deleted == [NAMES[:JOBS_PER_BATCH], NAMES[JOBS_PER_BATCH:-1], NAMES[-1:]]
    assert queue.count_waiting_jobs() == 0


def test_a_queued_job_leaves_no_reference_cycle():
    queue = deletion_queue(asyncio.Queue())
    gc.collect()
    for name in NAMES:
        queue.delete_job(Job(name))
    assert gc.collect() < len(NAMES)  # Other threads may leave a few objects.
