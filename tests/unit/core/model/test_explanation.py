"""Why a run waits or did not take place, from a record's obstacle or from the words of earlier releases."""

from __future__ import annotations

import pytest

from dkronpy.core.model.runs.execution import Execution, Obstacle, Reason, State
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.planner.missing_nodes import Blocker
from tests.support.mentions import Mentions


@pytest.mark.parametrize(
    ("state", "reason", "obstacle", "error", "words", "without_obstacle"),
    [
        (State.SKIPPED, Reason.OVERLAP, Obstacle(in_flight=7), "7 … in flight", "#7 … overlap", "earlier … overlap"),
        (State.SKIPPED, Reason.OVERLAP, Obstacle(ahead=7), "7 … queue", "#7 … waiting", "earlier … overlap"),
        (State.QUEUED, Reason.OVERLAP, Obstacle(ahead=7), "7 … queue", "#7 … first", "earlier … is still"),
        (State.MISSED, Reason.SUPERSEDED, Obstacle(newer=7), "7 replaced", "#7 replaced", "newer run … newest"),
        (State.QUEUED, Reason.GROUP_FULL, Obstacle(full_groups=("a", "b")), "a, b", "a, b", "concurrency groups"),
        (State.SKIPPED, Reason.EXCLUDED, Obstacle(calendar="c"), "calendar c", "calendar c … time", "calendar c"),
        (State.SKIPPED, Reason.EXCLUDED, Obstacle(blackout=True), "blackout", "blackout … job", "blackout … job"),
        (State.SKIPPED, Reason.NO_TARGET, Obstacle(executor="ssh"), "node can … ssh", "node … ssh", "node … ssh"),
        (State.QUEUED, Reason.NO_TARGET, Obstacle(executor="ssh", tagged=True), "tags … ssh", "tags … ssh", "ssh"),
    ],
)
def test_obstacles_in_words(
    state: State, reason: Reason, obstacle: Obstacle, error: str, words: str, without_obstacle: str
) -> None:
    record = Blocker(reason, obstacle).apply_to(Execution("job", 9), state)
    assert str(record.error) == Mentions(error)
    assert str(explain_reason(record, "#{}".format)) == Mentions(words)
    assert str(
        explain_reason(Execution("job", 9, state=state, reason=reason, error=record.error), "#{}".format)
    ) == Mentions(without_obstacle)


def test_a_new_reason_replaces_the_obstacle() -> None:
    waiting = Blocker(Reason.GROUP_FULL, Obstacle(ahead=7)).apply_to(Execution("job", 9), State.QUEUED)
    dropped = Blocker(Reason.DELETED).apply_to(waiting, State.SKIPPED, finished=10)
    assert dropped.obstacle is None
    assert "deleted" in explain_reason(dropped, "#{}".format)


def test_a_reason_of_a_newer_release_is_shown_as_it_is() -> None:
    assert explain_reason(Execution("job", 9, state=State.SKIPPED, reason="{new}")) == "{new}"
