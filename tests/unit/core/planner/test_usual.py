"""How long a job's runs usually take, and which runs are unusually short."""

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import NotifyEvent, NotifySettings
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.statistics import RunStatistics
from dkronpy.core.planner.results.counters import count_execution, reset_counters, usual_duration
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.routing.outages import describe_anomaly
from tests.support.mentions import Mentions


def ran(seconds: int, state: ExecutionState = ExecutionState.SUCCESS) -> Execution:
    return Execution("job", 5, 1, "n1", state, started=SECOND, finished=(1 + seconds) * SECOND, output_size=1)


def after(*runs: Execution, state: JobState = JobState()) -> JobState:  # noqa: B008
    for run in runs:
        state = count_execution(state, run, (0, 0))
    return state


def test_five_successes_tell_how_long_a_run_usually_takes():
    state = after(*map(ran, (100, 9000, 110, 1)))
    assert usual_duration(state) is None
    state = after(ran(120), state=state)
    assert usual_duration(state) == 110 * SECOND
    assert usual_duration(after(*[ran(200)] * 3, state=state)) == 200 * SECOND, "the newest runs count"
    assert usual_duration(reset_counters(state, now=1)) is None


def test_failures_and_runs_with_an_unknown_start_do_not_count():
    pings = [msgspec.structs.replace(ran(1), started=None)] * 9
    assert usual_duration(after(*pings)) is None
    state = after(*[ran(100)] * 5, *[ran(1, ExecutionState.FAILED)] * 20, *pings)
    assert usual_duration(state) == 100 * SECOND


def test_the_average_of_an_earlier_release_counts_until_there_are_new_runs():
    old = JobState(success_count=8, error_count=2, figures=RunStatistics(observed=10, run_time=1000 * SECOND))
    assert usual_duration(old) == 100 * SECOND
    assert usual_duration(after(ran(50), state=old)) == 100 * SECOND
    assert usual_duration(after(*[ran(50)] * 3, state=old)) == 50 * SECOND


def test_a_run_is_unusual_if_it_takes_less_than_a_tenth_of_the_usual_time():
    job = Job("job", notify=NotifySettings(on=(NotifyEvent.UNUSUAL,)))
    state = after(*[ran(100)] * 5)
    assert str(describe_anomaly(job, state, ran(9))) == Mentions(" 9s … 1m40s")
    assert describe_anomaly(job, state, ran(10)) == ""
    assert describe_anomaly(job, state, ran(-9)) == "", "the node's clock was set back"
    assert describe_anomaly(job, after(*[ran(9)] * 5), ran(0)) == "", "short runs differ by chance"
