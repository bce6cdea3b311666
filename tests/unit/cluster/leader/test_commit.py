"""Commits of steps to a store whose leader or limits change."""

from __future__ import annotations

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.commit import Committer
from dkronpy.core.model.records import Cursor, Epoch
from dkronpy.core.planner.step import Step
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Versioned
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
    step = Step()
    step.cursor = Cursor(2, commit=1)
    with pytest.raises(LeadershipLostError, match=reason):
        await committer.commit(step)
    assert await store.get(keys.cursor()) == before


async def test_steps_down_if_the_store_takes_only_smaller_steps_than_planned() -> None:
    """The next leader plans smaller ones. A step that is simply too large is a fault, which must not be hidden."""
    store, keys = MemoryStore(), Keys("test", FEATURE_KINDS)
    store.max_parts = 128
    await store.open()
    committer = Committer(store, keys, Versioned(Epoch(1, "s1", 0), 0), None, lambda _: None)
    step = Step()
    step.cursor = Cursor(1)
    step.handled_requests.update(("kills", ("job", number, 1, "n1")) for number in range(committer.max_changes + 1))
    with pytest.raises(CommitTooLargeError):
        await committer.commit(step)
    step.handled_requests.pop()
    await committer.commit(step)

    async def shrink_and_commit(guards, operations) -> int:
        store.max_parts = MAX_COMMIT_PARTS
        return await MemoryStore.commit(store, guards, operations)

    store.commit = shrink_and_commit
    with pytest.raises(LeadershipLostError, match="takes only smaller steps"):
        await committer.commit(step)
    assert committer.max_changes < MAX_COMMIT_PARTS
