"""The verdict of a drill."""

import re
from collections.abc import Sequence
from typing import Any

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.values.units import SECOND
from dkronpy.features.drill.verdict import DrillEvidence, FireAnomaly, find_anomalies, longest_gap

ONE_NODE, EVERY_NODE = Job("a", tags={"server": "true:1"}), Job("a")
FIRE = 100 * SECOND


def ran(node: str = "s1", *, fire: int = FIRE, after: float = 0.01, **fields: Any) -> Execution:
    fields = {"run_id": fire, "attempt": 1, "state": ExecutionState.SUCCESS} | fields
    return Execution("a", node=node, fire=fire, started=fire + int(after * SECOND), **fields)


def unstarted(state: ExecutionState, **fields: Any) -> Execution:
    return Execution("a", FIRE, state=state, fire=FIRE, **fields)


def told(*executions: Execution, job: Job = ONE_NODE, noted: Sequence[str] = ()) -> list[tuple[str, str, bool]]:
    findings = find_anomalies(DrillEvidence(job, [FIRE], executions, 100, [(FIRE, node) for node in noted]))
    return [(finding.anomaly, finding.detail, finding.may_still_start) for finding in findings]


def test_one_start_on_time_is_no_finding() -> None:
    assert told(ran(), noted=["s1"]) == []
    assert told(ran(state=ExecutionState.FAILED), ran(attempt=2, after=5)) == []
    assert told(ran(), ran(run_id=FIRE + 1, trigger=Trigger.BACKFILL)) == []
    assert told(ran("s1"), ran("s2"), job=EVERY_NODE) == []


def test_a_late_start_counts_unless_the_job_has_asked_to_wait() -> None:
    assert told(ran(after=2.5)) == [("late", "by 2.5 s", False)]
    assert told(ran(after=2.5, waited_for=Reason.GROUP_FULL)) == []
    assert told(unstarted(ExecutionState.QUEUED, reason=Reason.OVERLAP)) == []


@pytest.mark.parametrize(("noted", "nodes"), [(["s1", "s1"], "s1, s1"), (["s2"], "s1, s2")])
def test_the_ledger_shows_a_second_start_that_the_history_hides(noted: list[str], nodes: str) -> None:
    assert told(ran("s1"), noted=noted) == [("twice", f"started on {nodes}", False)]


def test_the_history_shows_a_second_start_under_another_key() -> None:
    twice = [("twice", "started on s1, s2", False)]
    assert told(ran("s1"), ran("s2")) == twice
    assert told(ran("s1"), ran("s2", run_id=FIRE + 1), job=EVERY_NODE) == twice


def test_a_fire_that_has_not_started_is_missed_but_still_open() -> None:
    ((anomaly, detail, may_start),) = told()
    assert (anomaly, may_start) == ("missed", True)
    assert "no record" in detail
    ordered = unstarted(ExecutionState.DISPATCHED, attempt=1, node="s1")
    assert told(ordered) == [("missed", "s1 has not started it", True)]
    assert told(ordered, noted=["s1"]) == []


def test_a_lost_order_is_missed_unless_its_process_has_noted_its_start() -> None:
    lost = unstarted(ExecutionState.LOST, attempt=1, node="s1")
    ((anomaly, detail, may_start),) = told(lost)
    assert (anomaly, may_start) == ("missed", False)
    assert "lost on s1" in detail
    assert told(lost, noted=["s1"]) == []


def test_a_fire_is_missed_on_the_node_that_was_away() -> None:
    away = unstarted(ExecutionState.MISSED, reason=Reason.NO_TARGET, error="s1 was away")
    ((anomaly, detail, may_start),) = told(away, ran("s2"), job=EVERY_NODE)
    assert (anomaly, may_start) == ("missed", False)
    assert re.search(r"ran on s2.*s1 was away", detail)


@pytest.mark.parametrize(
    ("state", "mishap"), [(ExecutionState.MISSED, FireAnomaly.MISSED), (ExecutionState.SKIPPED, FireAnomaly.SKIPPED)]
)
def test_one_record_stands_for_several_fires(state: ExecutionState, mishap: FireAnomaly) -> None:
    due = [FIRE, FIRE + SECOND, FIRE + 2 * SECOND]
    executions = [unstarted(state, last=due[1], count=2), ran(fire=due[2])]
    findings = find_anomalies(DrillEvidence(ONE_NODE, due, executions, 100))
    assert [(one.anomaly, one.fire, one.may_still_start) for one in findings] == [
        (mishap, fire, False) for fire in due[:2]
    ]


@pytest.mark.parametrize(("kept", "missed"), [(1, [102]), (2, [100, 102])])
def test_what_retention_may_have_deleted_is_not_missed(kept: int, missed: list[int]) -> None:
    due = [FIRE, FIRE + SECOND, FIRE + 2 * SECOND]
    assert [
        one.fire // SECOND for one in find_anomalies(DrillEvidence(ONE_NODE, due, [ran(fire=due[1])], kept))
    ] == missed


@pytest.mark.parametrize(
    ("starts", "longest"), [([11, 12, 16, 17, 19, 21, 29], 4), ([11, 12, 25], 13), ([11, 12], 18), ([5], 20)]
)
def test_a_silence_counts_in_full_if_it_begins_during_the_drill(starts: list[int], longest: int) -> None:
    assert longest_gap(starts, since=10, until=20, now=30) == longest
