"""Why a run waits or did not take place, from a record's obstacle or from the words of earlier releases."""

import pytest

from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.planner.why_not import WhyNot
from tests.support.mentions import Mentions


@pytest.mark.parametrize(
    ("state", "reason", "obstacle", "error", "words", "without_obstacle"),
    [
        (
            ExecutionState.SKIPPED,
            Reason.OVERLAP,
            ReasonDetails(in_flight=7),
            "7 … in flight",
            "#7 … overlap",
            "earlier … overlap",
        ),
        (
            ExecutionState.SKIPPED,
            Reason.OVERLAP,
            ReasonDetails(ahead=7),
            "7 … queue",
            "#7 … waiting",
            "earlier … overlap",
        ),
        (
            ExecutionState.QUEUED,
            Reason.OVERLAP,
            ReasonDetails(ahead=7),
            "7 … queue",
            "#7 … first",
            "earlier … is still",
        ),
        (
            ExecutionState.MISSED,
            Reason.SUPERSEDED,
            ReasonDetails(newer=7),
            "7 replaced",
            "#7 replaced",
            "newer run … newest",
        ),
        (
            ExecutionState.QUEUED,
            Reason.GROUP_FULL,
            ReasonDetails(full_groups=("a", "b")),
            "a, b",
            "a, b",
            "concurrency groups",
        ),
        (
            ExecutionState.SKIPPED,
            Reason.EXCLUDED,
            ReasonDetails(calendar="c"),
            "calendar c",
            "calendar c … time",
            "calendar c",
        ),
        (
            ExecutionState.SKIPPED,
            Reason.EXCLUDED,
            ReasonDetails(blackout=True),
            "blackout",
            "blackout … job",
            "blackout … job",
        ),
        (
            ExecutionState.SKIPPED,
            Reason.NO_TARGET,
            ReasonDetails(executor="ssh"),
            "node can … ssh",
            "node … ssh",
            "node … ssh",
        ),
        (
            ExecutionState.QUEUED,
            Reason.NO_TARGET,
            ReasonDetails(executor="ssh", tagged=True),
            "tags … ssh",
            "tags … ssh",
            "ssh",
        ),
    ],
)
def test_obstacles_in_words(
    state: ExecutionState, reason: Reason, obstacle: ReasonDetails, error: str, words: str, without_obstacle: str
) -> None:
    record = WhyNot(reason, obstacle).apply_to(Execution("job", 9), state)
    assert str(record.error) == Mentions(error)
    assert str(explain_reason(record, "#{}".format)) == Mentions(words)
    assert str(
        explain_reason(Execution("job", 9, state=state, reason=reason, error=record.error), "#{}".format)
    ) == Mentions(without_obstacle)


def test_a_new_reason_replaces_the_obstacle() -> None:
    waiting = WhyNot(Reason.GROUP_FULL, ReasonDetails(ahead=7)).apply_to(Execution("job", 9), ExecutionState.QUEUED)
    dropped = WhyNot(Reason.DELETED).apply_to(waiting, ExecutionState.SKIPPED, finished=10)
    assert dropped.obstacle is None
    assert "deleted" in explain_reason(dropped, "#{}".format)


def test_a_reason_of_a_newer_release_is_shown_as_it_is() -> None:
    assert explain_reason(Execution("job", 9, state=ExecutionState.SKIPPED, reason="{new}")) == "{new}"
