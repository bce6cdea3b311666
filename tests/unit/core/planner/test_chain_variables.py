"""What a step learns about its parents' runs."""

import json

from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ParentRun, TriggerOrigin
from dkronpy.core.planner.chains.sharing import without_private_data
from dkronpy.core.planner.starting.chain_variables import build_chain_env, build_parents_file
from dkronpy.core.values.units import SECOND


def parent(job: str, *results: object) -> ParentRun:
    data = {f"n{index}": json.dumps(result) for index, result in enumerate(results)}
    return ParentRun(job, 7, scheduled_time=SECOND // 2, status="success", parameters={"to": "eu"}, return_data=data)


def after(*parents: ParentRun) -> Execution:
    return Execution("step", 9, origin=TriggerOrigin(parents=parents))


def data_of(execution: Execution, executor: str = "shell") -> dict[str, str]:
    return {name: value for name, value in build_chain_env(execution, executor).items() if "_DATA_" in name}


def test_the_first_step_only_has_its_own_time() -> None:
    first = Execution("first", 1, fire=SECOND // 2)
    assert (build_chain_env(first, "shell"), build_parents_file(first)) == (
        {"CHAIN_SCHEDULE_TIME": "0.5", "DKRON_NODE": first.node},
        b"",
    )


def test_one_parent() -> None:
    env = build_chain_env(after(parent("get-it", {"file name": "ä.csv", "rows": [1]})), "shell")
    expected = {"DATA_FILE_NAME": "ä.csv", "DATA_ROWS": "[1]", "PARAM_TO": "eu", "SCHEDULE_TIME": "0.5"}
    for name, value in expected.items():
        assert env[f"PARENT_{name}"] == env[f"PARENT_GET_IT_{name}"] == value


def test_doubtful_values_are_only_in_the_file() -> None:
    odd = {"x": 2, "a-b": 1, "a_b": 2, "nul": "\0"}
    step = after(parent("a", {"x": 1, "y": 1}, {"x": 1, "y": 2}), parent("b", odd), parent("c", 5), ParentRun("old", 1))
    assert data_of(step) == {"PARENT_A_DATA_X": "1", "PARENT_B_DATA_X": "2"}
    file = json.loads(build_parents_file(step))
    assert [run["return_data"] for run in file.values()] == [None, odd, 5, None]
    assert file["a"]["return_data_by_node"]["n1"] == {"x": 1, "y": 2}
    assert [job for job, run in file.items() if run["incomplete"]] == ["old"]


def test_the_longest_values_make_room() -> None:
    step = after(parent("a", {"long": "x" * 7000, "short": 1}))
    assert data_of(step, "ecs") == {"PARENT_DATA_SHORT": "1", "PARENT_A_DATA_SHORT": "1"}
    assert len(data_of(step)) == 4


def test_a_step_gets_no_data_of_private_or_former_parents() -> None:
    job = Job("step", depends_on=Dependency((Parent("open"), Parent("private"))), private_parents=("private",))
    runs = [parent(name, {"key": name}) for name in ("open", "private", "former")]
    file = json.loads(build_parents_file(without_private_data(after(*runs), job)))
    assert [(run["return_data"], run["incomplete"]) for run in file.values()] == [
        ({"key": "open"}, False),
        (None, True),
        (None, True),
    ]
