"""Which run an alert names as the last that worked."""

import pytest

from dkronpy.core.model.job_state import ExecutionSummary, JobState
from dkronpy.storage.catalog.tables import Versioned
from tests.support.features.notifying import DAY, DUE, SECOND, World, failed


@pytest.mark.parametrize(("run_id", "is_named"), [(DUE, False), (DUE - DAY, True)])
async def test_the_failed_runs_success_on_another_node_does_not_count(run_id, is_named):
    world = World()
    world.job("patch")
    await world.ran("patch")
    success = ExecutionSummary(f"{run_id}-1-db2", run_id, run_id, run_id + SECOND, 0)
    world.mirror.states["patch"] = Versioned(JobState(last_good=success), 1)
    assert ("Last worked" in await world.text(failed("patch"))) is is_named
