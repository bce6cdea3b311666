"""The size of batches, and their commits to a store whose leader or limits change."""

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.batch_size import BASE_CHANGES, PLANNING_BUDGET_SECONDS, next_batch_size
from dkronpy.cluster.leader.commit import Committer
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Cursor, Epoch
from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.run import Run
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.store.contract import MAX_COMMIT_PARTS, CommitTooLargeError, Put
from tests.support.storage.memory_store import MemoryStore


@pytest.mark.parametrize(
    ("kind", "record", "reason"),
    [("epoch", Epoch(2, "s2", 0), "epoch 1 has ended"), ("cursor", Cursor(1, commit=7), "has moved the cursor")],
)
async def test_a_replaced_leader_writes_nothing(kind: str, record: object, reason: str) -> None:
    """Either record is enough: a new leader claims its epoch before it moves the cursor."""
    store, keys, epoch = MemoryStore(), Keys("test", FEATURE_KINDS), Epoch(1, "s1", 0)
    await store.open()
    claimed = await store.commit([], [Put(keys.epoch(), encode(epoch))])
    committer = Committer(store, keys, Versioned(epoch, claimed), None, lambda _: None)
    await store.commit([], [Put(getattr(keys, kind)(), encode(record))])
    before = await store.get(keys.cursor())
    batch = Batch()
    batch.cursor = Cursor(2, commit=1)
    with pytest.raises(LeadershipLostError, match=reason):
        await committer.commit(batch)
    assert await store.get(keys.cursor()) == before


async def test_a_server_reads_its_own_step_as_other_servers_do() -> None:
    store, keys, other_keys = MemoryStore(), Keys("test", FEATURE_KINDS), Keys("test", FEATURE_KINDS)
    await store.open()
    batch = Batch(10, cursor=Cursor(1))
    batch.put_run(Run([Execution("job", 1, 1, "n1", env={"A": "b"})]))
    for count in (1, 2):
        batch.put_state("job", JobState(success_count=count))
    batch.finalize()
    await Committer(store, keys, Versioned(Epoch(1, "s1", 0), 0), None, lambda _: None).commit(batch)
    run, state = (entry.value for entry in await store.get_all([keys.run("job", 1), keys.state("job")]) if entry)
    assert keys.run.decode(run) is batch.runs["job", 1]
    assert other_keys.run.decode(run) == batch.runs["job", 1]
    assert keys.state.decode(state) == other_keys.state.decode(state) == JobState(success_count=2)
    assert keys.state.decode(encode(JobState(error_count=1))) == JobState(error_count=1)


async def test_steps_down_if_the_store_takes_only_smaller_steps_than_planned() -> None:
    """The next leader plans smaller ones. A batch that is simply too large is a fault, which must not be hidden."""
    store, keys = MemoryStore(), Keys("test", FEATURE_KINDS)
    store.max_parts = 128
    await store.open()
    committer = Committer(store, keys, Versioned(Epoch(1, "s1", 0), 0), None, lambda _: None)
    batch = Batch()
    batch.cursor = Cursor(1)
    batch.handled_requests.update(
        ("kills", ExecutionKey("job", number, 1, "n1")) for number in range(committer.max_changes + 1)
    )
    with pytest.raises(CommitTooLargeError):
        await committer.commit(batch)
    batch.handled_requests.pop()
    await committer.commit(batch)

    async def shrink_and_commit(guards, operations) -> int:
        store.max_parts = MAX_COMMIT_PARTS
        return await MemoryStore.commit(store, guards, operations)

    store.commit = shrink_and_commit
    with pytest.raises(LeadershipLostError, match="needs smaller transactions"):
        await committer.commit(batch)
    assert committer.max_changes < MAX_COMMIT_PARTS


@pytest.mark.parametrize(
    ("changes", "share_of_budget", "expected"),
    [
        pytest.param(400, 0, 800, id="a quick batch only doubles"),
        pytest.param(400, 0.8, 500, id="a slower one grows up to the budget"),
        pytest.param(1000, 2, 500, id="a slow one shrinks"),
        pytest.param(1000, 100, BASE_CHANGES, id="but not below the base"),
        pytest.param(3, 0, BASE_CHANGES, id="a quiet leader returns to the base"),
    ],
)
def test_next_step_size(changes: int, share_of_budget: float, expected: int) -> None:
    assert next_batch_size(changes, share_of_budget * PLANNING_BUDGET_SECONDS) == pytest.approx(expected, abs=1)
