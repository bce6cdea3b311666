"""Every step fits into one commit of any store."""

import random

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.leader.commit import step_to_operations
from dkronpy.core.model.job_state import EarlyFires, JobState
from dkronpy.core.planner.step import Step
from dkronpy.core.planner.timing.early_fires import pack_fires
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES, Put


def test_states_that_remember_many_early_fires_fill_a_step_sooner() -> None:
    rng = random.Random(1)
    early = EarlyFires(1, 1, pack_fires(second * SECOND for second in range(86_400) if rng.random() < 0.9))
    step = Step(1000)
    while step.has_room(1):
        step.put_state(f"job{len(step.states)}", JobState(early=early))
    written = sum(
        len(part.value) for part in step_to_operations(step, Keys("dkron", FEATURE_KINDS)) if isinstance(part, Put)
    )
    assert len(step.states) > 3
    assert written < MAX_COMMIT_BYTES
