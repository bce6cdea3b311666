"""The nodes on which the rerun of a chain repeats a step."""

import pytest
from msgspec.structs import replace

from dkronpy.core.model.chain_version import build_version
from dkronpy.core.model.dependency import StepCondition
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.chain_record import ChainRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.placement.targeting import CandidateNodes
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.chain_reruns import ChainRerun, ChainTry
from dkronpy.core.related_runs.reruns import RerunError

NODES = ["web1", "web2", "web3"]


def plan(handler_nodes, *, undoes=(), nodes=None, drained=(), same_node=False):
    """`patch` has failed on web3, and then its handler ran."""
    patch = Job("patch", chain="etl", first_step=True)
    back = Job("back", chain="etl", parent_job="patch", on=StepCondition.FAILURE, undoes=undoes, same_node=same_node)
    head = replace(Job("etl", steps=("patch", "back")), version=build_version(Job("etl"), [patch, back]))
    states = [ExecutionState.SUCCESS, ExecutionState.SUCCESS, ExecutionState.FAILED]
    runs = {
        "patch": Run(Execution("patch", 2, 1, node, state) for node, state in zip(NODES, states, strict=True)),
        "back": Run(Execution("back", 3, 1, node, ExecutionState.SUCCESS) for node in handler_nodes),
    }
    last = ChainTry(Execution("etl", 1, 1, steps=ChainRecord(head.version)), runs)
    candidates = CandidateNodes([Member(name, "127.0.0.1", 8946, {}) for name in NODES], drained, NODES)
    return ChainRerun(head, {"patch": patch, "back": back}, last, "", nodes, candidates.for_job).plan()


def repeated_on(handler_nodes, **options):
    """Nothing stands for all nodes."""
    start, _ = plan(handler_nodes, **options)
    return list(start.nodes["patch"].nodes) if start.nodes else []


def test_only_the_failed_nodes_repeat_a_step():
    assert repeated_on(["web3"]) == repeated_on(["proxy"]) == ["web3"]


def test_a_step_is_repeated_wherever_it_was_undone():
    assert repeated_on(["web1"], undoes=("patch",), same_node=True) == ["web1", "web3"]
    assert repeated_on(["web1"], undoes=("patch",)) == NODES


def test_an_undone_node_that_is_drained_keeps_the_run_from_succeeding():
    choice, warnings = plan(["proxy"], undoes=("patch",), drained={"web2"})
    assert [(each.node, each.success) for each in choice.nodes["patch"].kept] == [("web2", False)]
    assert "web2" in warnings[0]


def test_the_user_chooses_if_a_handler_may_have_undone_a_success():
    with pytest.raises(RerunError, match="patch had succeeded on web1, web2, but then back ran there"):
        repeated_on(NODES)
    assert (repeated_on(NODES, nodes="failed"), repeated_on(NODES, nodes="all")) == (["web3"], [])
