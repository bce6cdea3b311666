"""Runs that were imported from another system count once in their job's figures, whatever happens to the leader."""

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import ImportedRuns
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.results.counters import reset_counters
from dkronpy.core.planner.results.imported_runs import MAX_RUNS_PER_IMPORT, split_import_requests
from dkronpy.core.planner.starting.run_variables import build_automatic_env
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.world import World


def ended(number: int, *, start: int, code: int = 0) -> Execution:
    """Return the run `number` of another system, which began 2 s late and took a second."""
    fire = start + number * 10 * SECOND
    return Execution(
        "job",
        fire,
        attempt=1,
        node="dsari",
        state=ExecutionState.FAILED if code else ExecutionState.SUCCESS,
        fire=fire,
        started=fire + 2 * SECOND,
        finished=fire + 3 * SECOND,
        exit_code=code,
        reported=f"uuid-{number}",
    )


def import_runs(world: World, runs: list[Execution]) -> None:
    """Store one request after the other, as the API does."""
    for request in split_import_requests(runs):
        _store(world, request)
        while world.store.imported:
            if world.scheduler is None:
                world.take_lead()
            world.advance(SECOND)


def _store(world: World, request: ImportedRuns) -> None:
    world.store.imported["job"] = request
    world._watched(lambda scheduler: scheduler.imported_runs.update(job=request))


@pytest.mark.parametrize("seed", seeds(2, full=100))
def test_each_run_is_counted_once(seed: int) -> None:
    world = World(seed)
    world.take_lead()
    world.put(Job("job", 0, schedule="@manually"))
    start = world.now - 10_000_000 * SECOND
    runs = [ended(number, start=start, code=int(number % 4 == 3)) for number in range(1200)]
    import_runs(world, runs[:900])
    import_runs(world, runs)
    import_runs(world, runs[100:300])
    import_runs(world, [runs[-1], runs[-1]])
    state = world.store.states["job"]
    assert (state.success_count, state.error_count) == (900, 300)
    assert (state.figures.observed, state.figures.run_time, state.figures.latency) == (
        1200,
        1200 * SECOND,
        2400 * SECOND,
    )
    assert (state.status, state.last_error) == (JobStatus.FAILED, runs[-1].finished)
    env = build_automatic_env(world.store.jobs["job"], runs[0], state, 1)
    assert (env["PREVIOUS_RUN_ID"], env["PREVIOUS_EXIT_CODE"]) == ("uuid-1199", "1")
    assert env["PREVIOUS_GOOD_RUN_ID"] == "uuid-1198"


def test_runs_wait_until_the_state_has_room_for_them() -> None:
    world = World(1, faults=False)
    world.take_lead()
    world.put(Job("job", 0, schedule="@manually"))
    runs = [ended(number, start=world.now - 100_000 * SECOND) for number in range(5 * MAX_RUNS_PER_IMPORT)]
    import_runs(world, runs[: 4 * MAX_RUNS_PER_IMPORT])
    (last,) = split_import_requests(runs[4 * MAX_RUNS_PER_IMPORT :])
    assert world.scheduler is not None
    _store(world, last)
    world.advance(SECOND)
    assert world.store.states["job"].success_count == 4 * MAX_RUNS_PER_IMPORT
    assert world.scheduler.wake_at(world.now) != world.now, "nothing can be done until the history holds the figures"
    world.scheduler.digest_positions["job"] = (0, MAX_RUNS_PER_IMPORT)
    world.advance(SECOND)
    assert world.store.states["job"].success_count == 5 * MAX_RUNS_PER_IMPORT


def test_a_newer_run_here_keeps_the_jobs_status() -> None:
    world = World(1, faults=False)
    world.take_lead()
    world.put(Job("job", 0, schedule="@manually"))
    world.fail_rate = 0
    world.advance(SECOND)
    world.trigger("job")
    world.advance(30 * SECOND)
    import_runs(world, [ended(0, start=world.now - 1000 * SECOND, code=1)])
    state = world.store.states["job"]
    assert (state.status, state.success_count, state.error_count) == (JobStatus.SUCCESS, 1, 1)


def test_deleting_the_history_lets_runs_be_imported_again() -> None:
    world = World(1, faults=False)
    world.take_lead()
    world.put(Job("job", 0, schedule="@manually"))
    runs = [ended(number, start=world.now - 1000 * SECOND) for number in range(3)]
    import_runs(world, runs)
    assert world.store.states["job"].success_count == 3
    state = reset_counters(world.store.states["job"], world.now)
    assert world.scheduler is not None
    world.store.states["job"] = world.scheduler.states["job"] = state
    import_runs(world, runs)
    assert world.store.states["job"].success_count == 3
