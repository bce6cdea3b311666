"""What the leader accepts from an agent that dials out. `tests/cluster/node/test_dialling.py` sends it for real."""

from typing import get_args

import pytest
from msgspec.structs import replace

from dkronpy.cluster.dialling.screening import ForbiddenMessageError, screen
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Usage
from dkronpy.core.options.options import PluginDescription
from tests.support.agents.dialling import MESSAGES_WITHOUT_RUNS, list_reports

OWN = ExecutionKey("job", 5, 1, "shop")
RESULT = messages.ExecutionEnded(OWN, ExecutionState.SUCCESS, 1, 2)


def list_types(union) -> set[type]:
    members = get_args(getattr(union, "__value__", union))
    return {kind for member in members for kind in list_types(member)} if members else {union}


def test_the_samples_cover_every_message() -> None:
    assert set(map(type, [*list_reports(OWN, OWN), *MESSAGES_WITHOUT_RUNS])) == list_types(messages.ToLeader)


@pytest.mark.parametrize("message", [*list_reports(OWN, OWN), *MESSAGES_WITHOUT_RUNS], ids=lambda m: type(m).__name__)
def test_an_agent_may_speak_of_its_own_runs(message) -> None:
    assert screen("shop", message) == message


@pytest.mark.parametrize("message", list_reports(("job", 5, 1, "db"), OWN), ids=lambda m: type(m).__name__)
def test_it_may_not_speak_of_others(message) -> None:
    with pytest.raises(ForbiddenMessageError, match="another node"):
        screen("shop", message)


@pytest.mark.parametrize(
    "message",
    [
        replace(RESULT, state=ExecutionState.RUNNING),
        replace(RESULT, data='1,"node_name":"db"'),
        replace(RESULT, marks=b"\x90"),
        replace(RESULT, size=1 << 63),
        replace(RESULT, started=-1),
        replace(RESULT, exit_code=1 << 40),
        replace(RESULT, usage=Usage(1 << 63)),
        replace(RESULT, key=("a\0", 5, 1, "shop")),
        messages.OutputPart(OWN, 1 << 63, b""),
        messages.ExecutionStarted(("job", 1 << 63, 1, "shop"), 1),
        messages.Inventory("spool", (), limits=NodeLimits(users=("u" * 1_000_000,))),
    ],
    ids=range(11),
)
def test_values_that_would_block_the_store_or_the_history_are_refused(message) -> None:
    with pytest.raises(ForbiddenMessageError, match="impossible"):
        screen("shop", message)


def test_return_data_and_the_times_of_lines_pass() -> None:
    result = replace(RESULT, data='{"rows":[1]}', marks=b"\x94\x01\x01\x00\x05")
    assert screen("shop", result) == result


def test_an_agent_describes_new_executors_but_changes_none() -> None:
    offered = tuple(map(PluginDescription, ("shell", "../jobs/x", "label-printer")))
    assert screen("shop", messages.Inventory("spool", (), executors=offered)).executors == offered[2:]
