"""Why a run waits or did not take place, from a record's obstacle or from the words of earlier releases."""

from __future__ import annotations

import pytest

from dkronpy.core.model.runs.execution import Execution, Obstacle, Reason, State
from dkronpy.core.model.runs.explanation import why
from dkronpy.core.planner.missing_nodes import Blocker

NO_OVERLAP = "was still running, and the job does not allow overlap"


@pytest.mark.parametrize(
    ("state", "reason", "obstacle", "error", "words", "without_obstacle"),
    [
        (State.SKIPPED, Reason.OVERLAP, Obstacle(in_flight=7), "run 7 is in flight", f"#7 {NO_OVERLAP}",
         f"an earlier run {NO_OVERLAP}"),
        (State.SKIPPED, Reason.OVERLAP, Obstacle(ahead=7), "run 7 is ahead of it in the queue",
         "#7 was already waiting", f"an earlier run {NO_OVERLAP}"),
        (State.QUEUED, Reason.OVERLAP, Obstacle(ahead=7), "run 7 is ahead of it in the queue", "#7 comes first",
         "an earlier run is still running"),
        (State.MISSED, Reason.SUPERSEDED, Obstacle(newer=7), "run 7 replaced it",
         "#7 replaced it, and the job only runs the newest",
         "a newer run replaced it, and the job only runs the newest"),
        (State.QUEUED, Reason.GROUP_FULL, Obstacle(full_groups=("a", "b")), "no free place in a, b",
         "all places in a, b are taken",
         "all places in its concurrency groups are taken, or promised to runs that came first"),
        (State.SKIPPED, Reason.EXCLUDED, Obstacle(calendar="c"), "calendar c excludes it",
         "calendar c excludes that time", "calendar c excludes it"),
        (State.SKIPPED, Reason.EXCLUDED, Obstacle(blackout=True), "a blackout of the job excludes it",
         "a blackout of the job excludes that time", "a blackout of the job excludes it"),
        (State.SKIPPED, Reason.NO_TARGET, Obstacle(executor="ssh"), "no live node can run ssh",
         "no live node can run ssh", "no live node can run ssh"),
        (State.QUEUED, Reason.NO_TARGET, Obstacle(executor="ssh", tagged=True),
         "no live node with its tags can run ssh", "no live node with its tags can run ssh",
         "no live node has the job's tags (no live node with its tags can run ssh)"),
    ],
)  # fmt: skip
def test_obstacles_in_words(
    state: State, reason: Reason, obstacle: Obstacle, error: str, words: str, without_obstacle: str
) -> None:
    record = Blocker(reason, obstacle).record(Execution("job", 9), state)
    assert (record.error, why(record, "#{}".format)) == (error, words)
    assert why(Execution("job", 9, state=state, reason=reason, error=error), "#{}".format) == without_obstacle


def test_a_new_reason_replaces_the_obstacle() -> None:
    waiting = Blocker(Reason.GROUP_FULL, Obstacle(ahead=7)).record(Execution("job", 9), State.QUEUED)
    dropped = Blocker(Reason.DELETED).record(waiting, State.SKIPPED, finished=10)
    assert why(dropped, "#{}".format) == "the job was deleted while it waited"


def test_a_reason_of_a_newer_release_is_shown_as_it_is() -> None:
    assert why(Execution("job", 9, state=State.SKIPPED, reason="{new}")) == "{new}"
