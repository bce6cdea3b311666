"""A backfill's runs and steps: their dates, their calendars, and what they say about the job's health."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from dkronpy.core.model.calendar import Calendar
from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.runs.execution import ChainContext, Execution, TriggerOrigin
from dkronpy.core.planner.starting.local_dates import build_date_env
from dkronpy.core.planner.timing.fires import compile_schedule, readable_schedule
from dkronpy.core.schedule.base import upcoming_fires
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import DAY, HOUR, SECOND
from tests.simulation.chains.test_cases import Chain
from tests.simulation.core.test_backfills import PAST, wanted

MARCH = parse_rfc3339("2026-03-28T00:00:00+01:00")


def variables(job: Job, execution: Execution, *others: Job) -> dict[str, str]:
    scheduler = SimpleNamespace(known_job={each.name: each for each in others}.get, schedule=readable_schedule)
    return build_date_env(scheduler, job, execution)


@pytest.mark.parametrize(
    "fields",
    [
        {"schedule": "30 1 * * *", "timezone": "Europe/Berlin"},
        {"schedule": "TZ=Europe/Berlin 30 1 * * *", "timezone": "America/Denver"},
        {"schedule": "59 59 23 * * *", "timezone": "Europe/Berlin", "spread": HOUR},
    ],
)
def test_each_local_day_comes_once(fields) -> None:
    job = Job("daily", **fields)
    fires = upcoming_fires(compile_schedule(job), MARCH + HOUR, 4)
    found = [variables(job, Execution("daily", fire, fire=fire)) for fire in fires]
    assert [each["SCHEDULE_DATE"] for each in found] == [f"2026-03-{day}" for day in range(28, 32)]
    assert {each["SCHEDULE_TIMEZONE"] for each in found} == {"Europe/Berlin"}


def test_a_step_after_midnight_knows_the_day_of_its_chain() -> None:
    first = Job("first", schedule="0 23 * * *", timezone="Europe/Berlin")
    step = Job("step", depends_on=Dependency((Parent("first"),)))
    run = Execution("step", 1, fire=MARCH, origin=TriggerOrigin(chain=ChainContext(MARCH - HOUR)))
    assert variables(step, run, first) == {
        "SCHEDULE_DATE": "2026-03-28",
        "SCHEDULE_TIMEZONE": "Europe/Berlin",
        "CHAIN_SCHEDULE_DATE": "2026-03-27",
    }
    assert variables(replace(step, chain="etl"), run, first)["SCHEDULE_DATE"] == "2026-03-27"


def test_a_step_follows_a_calendar_that_is_newer_than_its_time() -> None:
    chain = Chain(a="", last="a")
    chain.calendar("closed", Calendar(timezone="UTC", days=("2023-11-14",)))
    chain.change("last", calendars=("closed",))
    chain.backfill("a", replace(wanted(chain, 1), fires=(PAST, PAST + DAY)))
    chain.end("a")
    chain.end("a")
    assert [each.scheduled_time for each in chain.running("last")] == [PAST + DAY]


def test_an_old_days_success_does_not_end_todays_outage() -> None:
    chain = Chain(a="", last="a")
    chain.run("a")
    chain.end("last", success=False)
    chain.run("a", success=False)
    chain.backfill("a", wanted(chain, 1))
    chain.end("a")
    chain.end("last")
    for name in ("a", "last"):
        state = chain.store.states[name]
        assert (state.status, state.outage.ended) == (JobStatus.FAILED, 0)


def test_a_backfill_of_the_failed_time_ends_the_outage() -> None:
    chain = Chain(a="")
    chain.change("a", schedule="@daily")
    fire = chain.now - chain.now % DAY + DAY
    chain.change("a", timezone="UTC")
    chain.now = fire - SECOND
    chain.end("a", success=False)
    chain.backfill("a", replace(wanted(chain, 1), fires=(fire,)))
    chain.end("a")
    state = chain.store.states["a"]
    assert (state.status, state.outage.mended_for) == (JobStatus.SUCCESS, fire)
