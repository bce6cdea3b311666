"""A step never starts without the data that its parents meant to hand on."""

import pytest

from dkronpy.core.model.dependency import Parent, ParentOutcome
from dkronpy.core.model.job import Concurrency, ScheduleEntry
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.model.runs.parent_variables import find_parent_variables
from dkronpy.runner.directories import read_result_file
from tests.simulation.chains.test_cases import Chain
from tests.simulation.core.test_dependents import after


def results(chain: Chain, name: str) -> list[Execution]:
    chain.tick()
    return [each for each in chain.history.values() if each.job == name]


def uses(command: str) -> Chain:
    chain = Chain(extract="", clean="extract")
    chain.change("clean", executor="shell", executor_config={"shell": "true", "command": command})
    return chain


@pytest.mark.parametrize("content", [f"batch=42\nids={'1,' * 5000}", "batch=42\noops"], ids=["large", "invalid"])
def test_lost_data_fails_the_run_without_a_retry_and_stops_every_step(content, tmp_path) -> None:
    chain = Chain(extract="", load="extract", clean="extract")
    chain.change("extract", retries=3)
    chain.change("clean", depends_on=after(Parent("extract", ParentOutcome.COMPLETION)))
    chain.trigger("extract")
    (tmp_path / "data").write_text(content)
    data, problem = read_result_file(tmp_path / "data")
    key = chain.running("extract")[0].key
    del chain.nodes[key[3]].running[key]
    chain._report(ExecutionEnded(key, ExecutionState.SUCCESS, chain.now, chain.now, 0, problem, data=data))
    assert not any(map(chain.running, ("extract", "load", "clean")))
    assert [(each.state, each.error) for each in results(chain, "extract")] == [(ExecutionState.FAILED, problem)]
    assert [each.reason for each in results(chain, "clean")] == [Reason.MISSING_DATA]


@pytest.mark.parametrize("early", [False, True])
def test_a_script_that_has_stopped_early_had_something_to_do(early) -> None:
    chain = Chain(extract="")
    chain.change("extract", nothing_to_do=(3,))
    chain.trigger("extract")
    key = chain.running("extract")[0].key
    del chain.nodes[key[3]].running[key]
    chain._report(ExecutionEnded(key, ExecutionState.FAILED, chain.now, chain.now, 3, stopped_early=early))
    assert [each.success for each in results(chain, "extract")] == [not early]


def test_more_data_than_a_run_can_hold_fails_it() -> None:
    chain = Chain(extract="", load="extract")
    chain.run("extract", data=f'"{"x" * 40_000}"')
    assert [each.state for each in results(chain, "extract")] == [ExecutionState.FAILED]
    assert not chain.running("load")


def test_a_step_starts_only_if_its_variable_has_a_value() -> None:
    chain = uses("rm -r /staging/$PARENT_DATA_BATCH")
    chain.run("extract", data='{"other":"42"}')
    assert not chain.running("clean")
    assert "$PARENT_DATA_BATCH has no value" in results(chain, "clean")[0].error
    assert chain.store.states["clean"].status is JobStatus.FAILED
    chain.run("extract", data='{"batch":"42"}')
    assert len(chain.running("clean")) == 1


@pytest.mark.parametrize(
    ("config", "starts"),
    [
        ({"command": 'rm -r "cache/$REGION"'}, False),
        ({"command": 'rm -r "cache/${REGION:-}"'}, True),
        ({"command": 'rm -r "cache/$REGION"', "env": '{"REGION":"eu"}'}, True),
        ({"command": 'echo "$DEEP"'}, True),
    ],
)
def test_a_run_by_hand_needs_the_variable_that_all_schedules_set(config, starts) -> None:
    chain = Chain(flush="")
    schedules = (
        ScheduleEntry("0 0 0 1 1 *", env={"REGION": "eu", "DEEP": "1"}),
        ScheduleEntry("0 0 0 1 7 *", env={"REGION": "us"}),
    )
    chain.change(
        "flush", executor="shell", executor_config={"shell": "true"} | config, schedule="", schedules=schedules
    )
    chain.trigger("flush")
    assert bool(chain.running("flush")) == starts
    if not starts:
        assert "run it with --env REGION=VALUE" in results(chain, "flush")[0].error
        chain.trigger("flush", env={"REGION": "eu"})
        assert chain.running("flush")


@pytest.mark.parametrize("waits", ["retry", "queue"])
def test_a_step_that_is_edited_while_it_waits_is_checked_again(waits) -> None:
    chain = uses("true")
    chain.change("clean", retries=int(waits == "retry"), concurrency=Concurrency.QUEUE)
    for _ in range(2 if waits == "queue" else 1):
        chain.run("extract")
    chain.change("clean", executor_config={"shell": "true", "command": "rm -r /staging/$PARENT_DATA_BATCH"})
    chain.end("clean", success=False)
    assert not chain.running("clean")
    assert [each.reason for each in results(chain, "clean")][-1] == Reason.MISSING_DATA


def test_a_step_that_needs_data_is_not_started_by_hand() -> None:
    chain = uses("rm -r /staging/${PARENT_EXTRACT_DATA_BATCH}")
    chain.trigger("clean")
    assert not chain.running("clean")
    assert "no parent has started this run" in results(chain, "clean")[0].error


def test_a_step_is_not_started_without_the_private_data_that_it_names() -> None:
    chain = uses("rm -r /staging/$PARENT_DATA_BATCH")
    chain.change("clean", private_parents=("extract",))
    chain.run("extract", data='{"batch":"42"}')
    assert "may not read" in results(chain, "clean")[0].error
    chain.change("clean", executor_config={"command": "true"})
    chain.run("extract", data='{"batch":"42"}')
    assert len(chain.running("clean")) == 1


@pytest.mark.parametrize(
    ("text", "needed"),
    [
        (
            "echo $PARENT_DATA_A-1 ${PARENT_X_PARAM_B} $(PARENT_DATA)",
            {"PARENT_DATA_A", "PARENT_X_PARAM_B", "PARENT_DATA"},
        ),
        ('[ -n "${PARENT_DATA_A:-}" ] && echo $PARENT_DATA_A', set()),
        ("PARENT_DATA_DIR=/srv; ls $PARENT_DATA_DIR $PARENT_DATABASE $PARENTS_FILE", set()),
    ],
)
def test_which_variables_a_job_needs(text, needed) -> None:
    assert find_parent_variables({"command": text}).needed == needed
