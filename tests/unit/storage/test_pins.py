"""The records in the store pin the runs whose files they name."""

import asyncio

from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import ChainContext, Execution, ParentRun, TriggerOrigin
from dkronpy.core.model.runs.node_results import Archive, NodeResult
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.pins import MirrorPins
from dkronpy.storage.store.contract import Delete, Put
from dkronpy.util.tasks import cancel_and_wait
from tests.support.storage.memory_store import MemoryStore


def export(run_id: int, **fields) -> ParentRun:
    return ParentRun("export", run_id, files=(Archive(run_id, 1, "n1", 9),), **fields)


async def test_runs_triggers_and_joins_pin_until_the_last_of_them_is_gone() -> None:
    store, keys = MemoryStore(), Keys("test")
    await store.open()
    pins = MirrorPins(mirror := Mirror(store, keys))
    following = asyncio.create_task(mirror.run())
    await mirror.loaded.wait()
    records = {
        keys.run("load", 7): RunRecord((Execution("load", 7),), origin=TriggerOrigin(parents=(export(1),))),
        keys.trigger("load", 8): TriggerRecord(8, parents=(export(1),), chain=ChainContext(side_runs=(export(2),))),
        keys.trigger("export", 9): TriggerRecord(9, kept=(NodeResult("n1", True, "", Archive(3, 1, "n1", 9)),)),
        keys.state("join"): JobState(met=(export(4, chain=ChainContext(side_runs=(export(5),))),)),
        keys.run("export", 6): RunRecord((Execution("export", 6, 1, "n1"),)),
    }
    await mirror.wait_for_revision(await store.commit([], [Put(key, encode(one)) for key, one in records.items()]))
    assert pins.run_ids("export") == MirrorPins(mirror).run_ids("export") == {1, 2, 3, 4, 5, 6}
    for key, left in zip(records, [{1, 2, 3, 4, 5, 6}, {3, 4, 5, 6}, {4, 5, 6}, {6}, set()], strict=True):
        await mirror.wait_for_revision(await store.commit([], [Delete(key)]))
        assert pins.run_ids("export") == left
    await cancel_and_wait(following)
    await store.close()
