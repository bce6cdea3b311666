"""The values that schedules and parameters give to runs."""

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, ScheduleEntry
from dkronpy.core.model.parameter import Parameter, ParameterType
from dkronpy.core.planner.timing.fires import compile_schedule, count_fires
from dkronpy.core.schedule import upcoming_fires
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import DAY, HOUR, SECOND
from tests.simulation.chains.test_cases import Chain
from tests.simulation.core.test_backfills import wanted

REGIONS = ("north", "south", "west")
SCHEDULES = tuple(ScheduleEntry("0 0 * * *", "UTC", {"REGION": region}) for region in REGIONS)


@pytest.mark.parametrize("late", [0, HOUR])
@pytest.mark.parametrize("policy", [CatchupPolicy.ALL, CatchupPolicy.LATEST])
@pytest.mark.parametrize("concurrency", [Concurrency.ALLOW, Concurrency.FORBID, Concurrency.QUEUE_ONE])
def test_each_value_for_one_instant_gets_a_run(concurrency: Concurrency, policy: CatchupPolicy, late: int) -> None:
    world = Chain(a="")
    world.change("a", schedules=SCHEDULES, concurrency=concurrency, catchup=Catchup(policy=policy))
    world.now += DAY - world.now % DAY + late
    seen = []
    for _ in REGIONS:
        seen.append(world.running("a")[0].env["REGION"])
        world.end("a")
        world.take_lead()
    assert (tuple(seen), world.running("a")) == (REGIONS, [])


def test_the_last_instant_of_a_job_has_all_its_runs() -> None:
    job = Job("a", schedules=SCHEDULES, expires_at=2 * DAY)
    assert count_fires(job, compile_schedule(job), HOUR, 9 * DAY) == 6
    assert len({fire // SECOND for fire in upcoming_fires(compile_schedule(replace(job, spread=HOUR)), HOUR, 3)}) == 1


def test_a_relative_day_counts_from_the_local_day_of_the_run() -> None:
    world = Chain(a="")
    days = tuple(Parameter(day.upper(), ParameterType.DATE, day) for day in ("today", "yesterday"))
    world.change("a", timezone="Asia/Tokyo", parameters=(*days, Parameter("WORD", default="today")))
    world.backfill("a", replace(wanted(world, 1), fires=(parse_rfc3339("2023-03-01T02:00:00+09:00"),)))
    assert world.running("a")[0].env == {"TODAY": "2023-03-01", "YESTERDAY": "2023-02-28", "WORD": "today"}
