"""Only a success with the same values resolves a failure."""

from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Job, ScheduleEntry
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.parameter import Parameter, ParameterType
from dkronpy.core.planner.chains.graph import blocking_problem
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from tests.simulation.chains.test_drawn_graphs import rerun
from tests.simulation.watched import Watched

TICK = 30 * SECOND
PARAMETERS = (Parameter("REGION", default="south"), Parameter("DRY_RUN", default="false"))
REGIONS = (ScheduleEntry("10 * * * *", env={"REGION": "north"}), ScheduleEntry("40 * * * *", env={"REGION": "west"}))


class Sales(Watched):
    """A cluster with one job. It begins at 8:00."""

    def __init__(self, **fields: Any) -> None:
        super().__init__()
        self.duration = 0
        self.run(TICK, TICK)
        self.put(Job("sales", **{"parameters": PARAMETERS, **fields}))

    def wait(self, time: int, *, fails: bool = False) -> None:
        self.fail_rate = float(fails)
        self.run(time, max(TICK, time // 100))

    def request(self, *, fails: bool = False, **env: str) -> int:
        run_id = self.trigger("sales", env=env)
        self.wait(3 * MINUTE, fails=fails)
        return run_id

    def told(self) -> list[tuple[str, str]]:
        outages = (one.subjects[0].outage for _, one in self.received)
        return [(outage.label, "works" if outage.ended else "fails") for outage in outages]

    @property
    def is_failing(self) -> bool:
        state = self.store.states["sales"]
        assert (state.status is JobStatus.FAILED) == (state.outage is not None and state.outage.is_broken())
        return state.status is JobStatus.FAILED


@pytest.mark.parametrize("parameters", [PARAMETERS, ()])
@pytest.mark.parametrize("mend", ["rerun", "by hand", "next run"])
def test_a_dry_run_does_not_mend_the_night(mend: str, parameters: tuple[Parameter, ...]) -> None:
    world = Sales(schedule="5 * * * *", parameters=parameters)
    world.wait(10 * MINUTE, fails=True)
    night = world.store.states["sales"].status_run_id
    world.silence(jobs=("sales",), taken=True, until=world.now + MINUTE)
    world.request(DRY_RUN="true")
    world.crash()
    world.wait(5 * MINUTE)
    assert world.is_failing
    assert ("", "works") not in world.told()
    if mend == "rerun":
        rerun(world, ("sales", night))
    elif mend == "by hand":
        world.request()
    world.wait(HOUR if mend == "next run" else 3 * MINUTE)
    assert not world.is_failing
    assert world.told()[-1] == ("", "works")


def test_each_region_is_mended_by_itself() -> None:
    world = Sales()
    north = world.request(REGION="north", fails=True)
    world.request()
    assert (world.is_failing, world.told()) == (True, [("REGION=north", "fails")])
    world.request(REGION="east", fails=True)
    world.request(REGION="east")
    assert (world.is_failing, world.store.states["sales"].outage.last) == (True, north)
    rerun(world, ("sales", north))
    world.wait(3 * MINUTE)
    assert not world.is_failing
    assert world.told()[1:] == [("REGION=east", "fails"), ("REGION=north", "works")]


def test_a_failure_is_not_mended_by_other_work_that_began_later_and_ended_first() -> None:
    world = Sales()
    world.duration = HOUR
    north = world.trigger("sales", env={"REGION": "north"})
    world.wait(TICK)
    [key] = world.nodes["n1"].running
    world.duration = 0
    world.request()
    world.nodes["n1"].running[key] = world.now
    world.wait(3 * MINUTE, fails=True)
    assert (world.is_failing, world.told(), key.run_id) == (True, [("REGION=north", "fails")], north)
    world.request(REGION="north")
    assert not world.is_failing


@pytest.mark.parametrize("parameters", [PARAMETERS, ()])
def test_one_schedule_does_not_mend_another(parameters: tuple[Parameter, ...]) -> None:
    world = Sales(schedules=REGIONS, parameters=parameters)
    world.wait(30 * MINUTE, fails=True)
    world.wait(30 * MINUTE)
    assert (world.is_failing, world.told()) == (True, [("REGION=north", "fails")])
    world.wait(30 * MINUTE)
    assert (world.is_failing, world.told()[1:]) == (False, [("REGION=north", "works")])


def test_the_failure_of_a_second_schedule_is_news_and_a_removed_one_is_dropped() -> None:
    world = Sales(schedules=REGIONS)
    world.wait(HOUR, fails=True)
    assert world.told() == [("REGION=north", "fails"), ("REGION=west", "fails")]
    world.put(replace(world.store.jobs["sales"], schedules=REGIONS[1:]))
    world.wait(HOUR)
    assert not world.is_failing


def test_yesterday_is_the_same_work_each_night() -> None:
    world = Sales(schedule="5 8 * * *", parameters=(Parameter("DAY", ParameterType.DATE, "yesterday"),))
    world.wait(10 * MINUTE, fails=True)
    world.request(DAY="2020-01-01")
    assert (world.is_failing, world.told()) == (True, [("", "fails")])
    world.wait(DAY + HOUR)
    assert not world.is_failing


def test_variables_that_are_no_parameters_do_not_keep_a_requested_job_broken() -> None:
    world = Sales()
    world.request(COMMIT="a", fails=True)
    world.request(COMMIT="b")
    assert (world.is_failing, world.told()) == (False, [("", "fails"), ("", "works")])


@pytest.mark.parametrize("is_acknowledged", [True, False])
def test_values_that_nobody_repeats_do_not_keep_a_job_broken(is_acknowledged: bool) -> None:
    world = Sales()
    world.request(REGION="nroth", fails=True)
    world.request(REGION="north")
    world.wait(23 * HOUR)
    assert world.is_failing
    assert blocking_problem(world.store.states["sales"]) is None
    if is_acknowledged:
        world.silence(jobs=("sales",), taken=True, until_success=True, until=world.now + 4 * HOUR)
    world.wait(3 * MINUTE if is_acknowledged else 2 * HOUR)
    assert (world.is_failing, world.told()[-1][1]) == (False, "works")


def test_a_dry_run_does_not_delete_an_ephemeral_job_that_has_failed() -> None:
    world = Sales(schedule="5 * * * *", ephemeral=True)
    world.wait(10 * MINUTE, fails=True)
    world.request(DRY_RUN="true")
    assert (world.is_failing, world.store.states["sales"].spent) == (True, False)
    world.request()
    assert world.told() == [("", "fails"), ("", "works")]
    assert "sales" not in world.store.jobs or world.store.states["sales"].spent


def test_an_alert_names_no_password() -> None:
    world = Sales(parameters=tuple(Parameter(name, default="") for name in ("API_TOKEN", "URL", "KEY", "SAME")))
    world.request(API_TOKEN="hunter2hunter2", URL="db://ann:hunter2@db1", KEY="{{secret: key}}", NOTE="x", fails=True)
    assert world.told() == [("API_TOKEN=***, URL=***, KEY={{secret: key}}", "fails")]
