"""Every batch fits into one commit of any store."""

import random

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.leader.commit import batch_to_operations
from dkronpy.core.model.job_state import EarlyFires, JobState
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.timing.early_fires import pack_fires
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES, Put


def test_states_that_remember_many_early_fires_fill_a_step_sooner() -> None:
    rng = random.Random(1)
    early = EarlyFires(1, 1, pack_fires(second * SECOND for second in range(86_400) if rng.random() < 0.9))
    batch = Batch(1000)
    while batch.has_room(Cost.RECORD):
        batch.put_state(f"job{len(batch.states)}", JobState(early=early))
    written = sum(
        len(part.value) for part in batch_to_operations(batch, Keys("dkron", FEATURE_KINDS)) if isinstance(part, Put)
    )
    assert len(batch.states) > 3
    assert written < MAX_COMMIT_BYTES
