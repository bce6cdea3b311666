"""What messages say about a run's parameters, and about a retry that waits."""

from typing import Any

import pytest

from dkronpy.core.model.outage import FailedWork
from dkronpy.core.model.runs.execution import ExecutionState, Reason, ReasonDetails
from tests.support.features.notifying import DUE, HOUR, NOW, World, failed

NORTH = FailedWork("n", label="REGION=north", run_id=DUE)


async def test_a_message_names_the_parameters_and_the_other_failures() -> None:
    world = World()
    world.job("sales")
    await world.ran("sales")
    said = await world.text(failed("sales", work=(FailedWork("e", label="REGION=east", run_id=7), NORTH)))
    assert said.startswith("sales (REGION=north) failed on db1: exit code 1\n")
    assert "Also unresolved: run 7 with REGION=east\n" in said


async def test_a_failure_that_has_lapsed_does_not_work_again() -> None:
    world = World()
    world.job("sales")
    lapsed = FailedWork("n", label="REGION=north", is_overtaken=True)
    said = await world.text(failed("sales", work=(lapsed,), ended=NOW, recovery_due=NOW))
    assert said.startswith("sales works again")
    assert "Never succeeded with: REGION=north" in said
    assert "don't have to do anything" not in said
    mended = await world.title(failed("sales", work=(NORTH,), ended=NOW, recovery_due=NOW))
    assert mended.startswith("sales (REGION=north) works again")


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"not_before": NOW + 8 * HOUR}, "Sun 20 Dec, 10:32"),
        ({"not_before": DUE, "reason": Reason.EXCLUDED, "obstacle": ReasonDetails(blackout=True)}, "blackout"),
        ({"not_before": DUE, "reason": Reason.PAUSED}, "paused"),
        ({"not_before": DUE}, "waits for db1"),
    ],
)
async def test_a_message_shows_the_failed_attempt_and_what_holds_the_next(fields: dict[str, Any], words: str) -> None:
    world = World()
    world.job("sales")
    await world.ran("sales", output=b"error: no space\n")
    await world.ran("sales", attempt=2, state=ExecutionState.QUEUED, started=None, finished=None, **fields)
    said = await world.text(failed("sales"), url="")
    assert said.startswith("sales failed on db1: error: no space\n")
    assert any(line.startswith("Next attempt:") and words in line for line in said.splitlines()), said
    assert "dkron job rerun" not in said  # It would be refused.
