"""The environment variables that describe an execution to its process."""

import pytest

from dkronpy.core.model.job import HashMethod, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger, TriggerOrigin
from dkronpy.core.planner.results.counters import count_execution, reset_counters
from dkronpy.core.planner.results.executions import MAX_RETURN_DATA_CHARS, with_result
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.starting.run_variables import build_automatic_env
from tests.support.mentions import Mentions

SECOND = 1_000_000_000


def ended(number: int, state: ExecutionState, at: int, *, code: int | None = 0, started: int | None = 1) -> Execution:
    return Execution(
        "a", number * SECOND, 1, "n1", state, fire=number * SECOND, started=started and (at - 1) * SECOND + SECOND // 4,
        finished=at * SECOND, exit_code=code)  # fmt: skip


def test_a_first_run():
    execution = Execution("a", 5, 2, "n1", fire=5 * SECOND + SECOND // 2, trigger=Trigger.MANUAL)
    assert build_automatic_env(Job("a", 0), execution, None, 7) == {
        "DKRON_JOB_NAME": "a",
        "DKRON_EXECUTION_ID": "5-2-n1",
        "DKRON_FIRE_TIME": "1970-01-01T00:00:05.5Z",
        "DKRON_ATTEMPT": "2",
        "DKRON_EPOCH": "7",
        "ENV_JOB_NAME": "a",
        "JOB_NAME": "a",
        "RUN_ID": "5-2-n1",
        "SCHEDULE_TIME": "5.5",
        "TRIGGER_TYPE": "manual",
    }
    origin = TriggerOrigin("kim", 5, "night\0ly", "by hand\0", '{"a": 1}')
    env = build_automatic_env(Job("a", 0), Execution("a", 5, 1, "n1", trigger=Trigger.FILE, origin=origin), None, 7)
    assert {name: value for name, value in env.items() if name.startswith("TRIGGER")} == {
        "TRIGGER_TYPE": "nightly",
        "TRIGGER_BY": "kim",
        "TRIGGER_DESCRIPTION": "by hand",
        "TRIGGER_DATA": '{"a": 1}',
    }
    dsari = Job("my-job", 0, hash=HashMethod.DSARI, hash_id="My Job", metadata={"job_group": "reports"})
    env = build_automatic_env(dsari, Execution("my-job", 5, 1, "n1", concurrency_group="db"), JobState(), 7)
    assert {
        "DSARI": "true",
        "JOB_NAME": "My Job",
        "JOB_GROUP": "reports",
        "CONCURRENCY_GROUP": "db",
    }.items() <= env.items()


@pytest.mark.parametrize(
    ("trigger", "type", "expected"),
    [
        (Trigger.SCHEDULE, "", "schedule"),
        (Trigger.BACKFILL, "", "schedule"),
        (Trigger.FILE, "release", "file"),
        (Trigger.MANUAL, "", "file"),
        (Trigger.PARENT, "", "file"),
    ],
)
def test_scripts_of_dsari_know_two_types_of_triggers(trigger: Trigger, type: str, expected: str):
    execution = Execution("a", 5, 1, "n1", trigger=trigger, origin=TriggerOrigin("kim", 5, type) if type else None)
    env = build_automatic_env(Job("a", 0, hash=HashMethod.DSARI), execution, None, 7)
    assert (env["TRIGGER_TYPE"], env["TRIGGER_KIND"]) == (expected, type or trigger.value)


def test_earlier_runs():
    state = count_execution(JobState(), ended(3, ExecutionState.FAILED, 10, code=3), (0, 0))
    bad = {
        "RUN_ID": "3000000000-1-n1",
        "SCHEDULE_TIME": "3.0",
        "START_TIME": "9.25",
        "STOP_TIME": "10.0",
        "EXIT_CODE": "3",
    }
    assert previous(state) == named("PREVIOUS", bad) | named("PREVIOUS_BAD", bad)
    state = count_execution(state, ended(5, ExecutionState.SUCCESS, 12), (0, 0))
    good = bad | {
        "RUN_ID": "5000000000-1-n1",
        "SCHEDULE_TIME": "5.0",
        "START_TIME": "11.25",
        "STOP_TIME": "12.0",
        "EXIT_CODE": "0",
    }
    everything = named("PREVIOUS", good) | named("PREVIOUS_GOOD", good) | named("PREVIOUS_BAD", bad)
    assert previous(state) == everything
    assert previous(count_execution(state, ended(4, ExecutionState.SUCCESS, 11), (0, 0))) == everything, (
        "a late report of an older run must not change the variables"
    )
    lost = count_execution(state, ended(6, ExecutionState.LOST, 13, code=None, started=None), (0, 0))
    assert previous(lost).get("PREVIOUS_STOP_TIME") == "13.0"
    assert not {"PREVIOUS_EXIT_CODE", "PREVIOUS_BAD_START_TIME"} & set(previous(lost))
    assert previous(reset_counters(state, 0)) == {}


def previous(state: JobState) -> dict[str, str]:
    env = build_automatic_env(Job("a", 0), Execution("a", 5, 1, "n1"), state, 7)
    return {name: value for name, value in env.items() if name.startswith("PREVIOUS")}


def named(prefix: str, values: dict[str, str]) -> dict[str, str]:
    return {f"{prefix}_{name}": value for name, value in values.items()}


@pytest.mark.parametrize("kept", [4, 5])
def test_returned_data_is_limited_per_run(kept: int):
    data = '"' + "x" * (MAX_RETURN_DATA_CHARS // kept - 2) + '"'
    executions = [Execution("a", 5, 1, f"n{number}") for number in range(kept + 1)]
    run = Run(executions)
    for execution in executions:
        report = ExecutionEnded(execution.key, ExecutionState.SUCCESS, 1, 2, 0, "note", data=data)
        run.put(with_result(execution, report, returned_chars=run.returned_chars))
    *first, last = run.executions.values()
    assert all((e.return_data, e.error) == (data, "note") for e in first)
    assert last.return_data == ""
    assert str(last.error) == Mentions("data … not kept … ; note")
    assert run.returned_chars == len(data) * kept <= MAX_RETURN_DATA_CHARS
