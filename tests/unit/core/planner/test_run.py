"""When a run has succeeded."""

from __future__ import annotations

from typing import Any

import pytest

from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.planner.run import Run


@pytest.mark.parametrize(
    ("executions", "expected"),
    [
        ([(1, "n1", State.SUCCESS), (1, "n2", State.SUCCESS)], True),
        ([(1, "n1", State.SUCCESS), (1, "n2", State.FAILED)], False),
        ([(1, "n1", State.FAILED), (2, "n1", State.SUCCESS)], True),
        ([(1, "n1", State.FAILED), (2, "n2", State.SUCCESS, "n1")], True),
        ([(1, "n1", State.FAILED), (2, "n2", State.FAILED, "n1")], False),
        ([(1, "n1", State.FAILED), (1, "n2", State.SUCCESS), (2, "n2", State.SUCCESS, "n1")], True),
        ([(1, "n1", State.FAILED), (1, "n2", State.FAILED), (2, "n1", State.SUCCESS)], False),
        ([(1, "n1", State.SUCCESS), (1, "n2", State.RUNNING)], False),
        ([(0, "", State.SKIPPED)], False),
    ],
)
def test_a_run_succeeds_if_every_node_does(executions: list[tuple[Any, ...]], expected: bool) -> None:
    """A retry on another node names the node that it replaces."""
    run = Run(
        [
            Execution("a", 5, attempt, node, state, retry_of="".join(replaced))
            for attempt, node, state, *replaced in executions
        ]
    )
    assert run.succeeded is expected
