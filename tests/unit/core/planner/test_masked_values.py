"""A mask in return data is for people: no job gets it as a value."""

import json

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ChainContext, Execution, ParentRun, SharedContext, TriggerOrigin
from dkronpy.core.planner.starting.chain_variables import build_chain_env, build_parents_file, describe_missing_data
from dkronpy.runner.secret_values import SecretMask

MASK = SecretMask(["hunter22"])
DATA = MASK.mask_json('{"password":"hunter22","urls":["a://b:hunter22@c"],"stars":"***","user":"ann"}')


def after(data: str) -> Execution:
    parent = ParentRun("make", 1, status="success", return_data={"n1": data})
    return Execution("set", 2, origin=TriggerOrigin(parents=(parent,)))


def explain(script: str, run: Execution) -> str:
    job = Job("set", parent_job="make", chain="rotate", executor="shell", executor_config={"script": script})
    return describe_missing_data(run, job, ())


def test_people_read_the_mask_and_jobs_get_the_rest() -> None:
    assert json.loads(DATA) == {"password": "***", "urls": ["a://b:***@c"], "stars": "***", "user": "ann"}
    env = build_chain_env(after(DATA), "shell")
    given = {name: value for name, value in env.items() if name.startswith("PARENT_DATA")}
    assert given == {"PARENT_DATA_STARS": "***", "PARENT_DATA_USER": "ann"}
    file = json.loads(build_parents_file(after(DATA)))["make"]
    assert (file["return_data"], file["incomplete"]) == ({"stars": "***", "user": "ann"}, True)


@pytest.mark.parametrize(
    "script",
    [
        'echo "$PARENT_DATA_PASSWORD"',
        'echo "${PARENT_MAKE_DATA_PASSWORD:-none}"',
        'echo "$PARENT_DATA_URLS"',
        'echo "$PARENT_DATA"',
        "printenv PARENT_DATA_PASSWORD",
        'jq -r .make.return_data.password "$PARENTS_FILE"',
    ],
)
def test_a_step_that_names_a_masked_value_does_not_start(script: str) -> None:
    assert "make has returned a secret" in explain(script, after(DATA))


@pytest.mark.parametrize("script", ['echo "$PARENT_DATA_STARS"', 'jq .make.return_data.user "$PARENTS_FILE"', "true"])
def test_other_steps_start(script: str) -> None:
    assert not explain(script, after(DATA))


def test_data_that_is_a_secret_as_a_whole() -> None:
    run = after(SecretMask(['{"a":1,"b":2}']).mask_json('{"a":1,"b":2}'))
    assert "has returned a secret" in explain('echo "$PARENT_DATA_A"', run)
    assert json.loads(build_parents_file(run))["make"]["return_data"] is None


def test_the_data_of_an_earlier_step() -> None:
    chain = ChainContext(shared=SharedContext("rotate", data={"rotate-first": {"n1": DATA}}))
    run = Execution("set", 2, origin=TriggerOrigin(parents=(ParentRun("make", 1),), chain=chain))
    assert "rotate-first has returned a secret" in explain('echo "$PARENT_FIRST_DATA_PASSWORD"', run)
    assert not explain('echo "$PARENT_FIRST_DATA_USER"', run)
