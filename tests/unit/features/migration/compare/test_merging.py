"""Observations are folded into a bounded record, which says when a job is green."""

import random
from copy import deepcopy
from typing import Any

import msgspec
import pytest

from dkronpy.core.model.job import Concurrency, CutoverMarker
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ReasonDetails
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.compare.merging import MAX_MACHINES, is_worth_storing, needed_since
from dkronpy.features.migration.compare.messages import REMARK_MESSAGES
from dkronpy.features.migration.compare.rules import MatchRules, OwnFire, collect_own_fires
from dkronpy.features.migration.model.comparison import ComparisonRemark
from dkronpy.features.migration.model.migration import OldRun
from dkronpy.storage.history.rules import merge_records
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES
from tests.support.mentions import Mentions
from tests.support.migration.comparing import DAY, HOUR, MINUTE, START, TwoSides, two_sides

# ---- Time.


@pytest.mark.parametrize("seed", range(60))
def test_the_result_does_not_depend_on_how_time_is_cut(seed: int) -> None:
    rng = random.Random(seed)
    schedule, period = rng.choice(
        [("*/2 * * * * *", 2 * SECOND), ("@every 1m", MINUTE), ("0 * * * *", HOUR), ("0 3 * * *", DAY)]
    )
    whole = two_sides(
        schedule,
        scheduler=rng.choice(["cron", "dkron", "systemd"]),
        concurrency=rng.choice([Concurrency.ALLOW, Concurrency.FORBID, Concurrency.QUEUE]),
        shadow=rng.random() < 0.7,
    )
    span, zone, runs = 40 * period, rng.choice(["", "UTC", "Europe/Berlin"]), list[OldRun]()
    whole.nodes = ("a",) if whole.move.counterpart.is_per_machine else ("a", "b")
    for at in whole.fires(span):
        whole.results[at] = [OldRun(at, "a", exit_code=0, output="done")]
        if rng.random() < 0.2:
            whole.own[at] = rng.choice([OwnFire(at, recorded=False), OwnFire(at, shadow=True, reason="paused")])
        start = at + rng.choice([0, 0, SECOND, SECOND, period // 3, -period // 24])
        for node in rng.sample(whole.nodes, rng.choice([0, 1, len(whole.nodes), len(whole.nodes)])):
            started, lasts = start + rng.randrange(1000), rng.choice([period // 9, min(period * 3 // 2, 20 * HOUR)])
            runs.append(OldRun(started, node, finished=started + lasts, exit_code=rng.choice([0, 0, 1]), output="done"))
    pieces = deepcopy(whole)
    whole.see(runs, span, timezone=zone)
    edges = [run.started - START + step for run in rng.sample(runs, 5) for step in (-1, 0)]
    for end in sorted([*(rng.randrange(span) for _ in range(30)), *(e for e in edges if 0 < e < span), span]):
        after = max(needed_since(pieces.record) - START - rng.choice([0, 0, period]), 0)
        for _ in range(rng.choice([1, 2])):
            pieces.see(runs, end, after=after, timezone=zone)
    assert pieces.record == whole.record
    assert sum(whole.counts().values()) > 10


@pytest.mark.parametrize("offset", [-SECOND, -1, 0, SECOND // 2, SECOND, 2 * SECOND])
def test_the_edges_of_the_records_make_no_difference(offset: int) -> None:
    minute = 40 * SECOND
    sides = two_sides("* * * * *", start=START + minute + offset)
    runs = [START + minute + number * MINUTE for number in range(30)]
    sides.see(runs, 5 * MINUTE)
    sides.see(runs, 15 * MINUTE, after=10 * MINUTE)
    assert sides.differences() == set()
    assert 8 <= sides.counts()["both"] <= 10


def test_time_without_records_is_neither_agreement_nor_difference() -> None:
    sides = two_sides("0 * * * *")
    fires = sides.fires(3 * DAY)
    sides.see(fires, DAY // 2)
    sides.see([], DAY, problem="the log can't be read")
    assert sides.assess().status == "unwatched"
    assert sides.assess().summary == Mentions("on a … the log can't be read")
    sides.own = {at: OwnFire(at, recorded=False) for at in fires[50:54]}
    sides.see(fires, 2 * DAY + DAY // 2, after=2 * DAY)
    assert (sides.assess().summary, sides.counts()) == ("Has agreed for 20h of 1d.", {"both": 20})


def test_green_needs_a_fire_on_both_sides() -> None:
    sides = two_sides("0 0 1 * *")
    sides.see([], 20 * DAY)
    assert sides.assess().status == "waiting"
    assert sides.assess().summary == Mentions("No run … yet")
    sides.see(sides.fires(30 * DAY), 30 * DAY, after=20 * DAY)
    assert sides.assess().status == "green"


def test_a_mended_job_becomes_green_that_much_later() -> None:
    sides = two_sides("10 * * * *", "0 * * * *")
    runs = sides.old_times("0 * * * *", 3 * DAY)
    sides.see(runs, DAY + 30 * MINUTE)
    assert sides.assess().status == "differs"
    sides.edit(DAY + 30 * MINUTE, schedule="0 * * * *")
    assert sides.assess().status == "waiting"
    sides.see(runs, 2 * DAY, after=DAY)
    assert sides.assess().summary == "Has agreed for 23h of 1d."
    sides.edit(2 * DAY, owner="anna")
    sides.see(runs, 2 * DAY + 30 * MINUTE, after=DAY)
    assert sides.assess().status == "green"
    sides.edit(2 * DAY + 31 * MINUTE, timezone="Asia/Kolkata")
    assert sides.assess().summary == Mentions("No run … edited")


def test_a_quiet_job_is_seldom_stored() -> None:
    sides = two_sides("0 3 * * *")
    stored, writes = None, 0
    for end in range(30 * SECOND, 2 * HOUR, 30 * SECOND):
        sides.see([], end)
        if is_worth_storing(stored, sides.record):
            stored, writes = deepcopy(sides.record), writes + 1
    assert writes <= 12


def test_the_record_is_bounded() -> None:
    sides = two_sides("* * * * * *", scheduler="systemd")
    sides.see(sides.fires(HOUR)[::3], HOUR)
    assert sum(sides.counts().values()) > 3500
    assert len(msgspec.json.encode(sides.record)) < 20_000

    sides = two_sides("* * * * *")
    sides.nodes = tuple(f"web-{number:03}.example.com" for number in range(MAX_MACHINES))
    sides.see([], 12 * MINUTE, node=sides.nodes[0])
    sides.record.lanes = dict.fromkeys(sides.nodes, sides.record.lanes[sides.nodes[0]])
    sides.see([], 12 * MINUTE, node="one-more")
    assert sides.record.crowded
    assert len(msgspec.json.encode(sides.record)) < MAX_COMMIT_BYTES * 0.8


# ---- Machines.


def test_every_machine_must_be_watched() -> None:
    sides = two_sides("0 * * * *")
    sides.nodes, fires = ("a", "b"), sides.fires(3 * DAY)
    sides.see(fires, DAY)
    assert "no records of b" in sides.assess().summary
    sides.see(fires, DAY, node="b")
    assert sides.assess().status == "green"
    sides.see(fires, DAY + MINUTE, after=DAY)
    assert needed_since(sides.record) == START + DAY
    sides.nodes = ("a",)  # b has left the cluster
    sides.see(fires, 2 * DAY, after=DAY)
    assert (sides.assess(2 * DAY).status, needed_since(sides.record)) == ("green", START + 2 * DAY)


@pytest.mark.parametrize("machine", ["a", "legacy"])
@pytest.mark.parametrize("look", [{"absent": True}, {"problem": "there is no cron"}])
def test_a_failed_look_does_not_spoil_a_file(machine: str, look: dict[str, Any]) -> None:
    sides = two_sides("0 * * * *")
    sides.see([], DAY, **look)
    sides.see(sides.fires(DAY), DAY, node=machine, copied=True)
    sides.see([], 2 * DAY, after=DAY, **look)
    assert (sides.assess().status, sides.counts(), sides.differences()) == ("green", {"both": 24}, set())


def test_a_file_of_a_machine_too_many() -> None:
    sides = two_sides("0 * * * *")
    for machine in ("a", "legacy"):
        sides.see(sides.fires(DAY), DAY, node=machine, copied=True)
    assert sides.assess().summary == Mentions("Only there … (legacy) … missing here")


# ---- Switches.


def test_after_a_switch_each_fire_runs_on_one_side() -> None:
    sides = two_sides("* * * * * *", scheduler="dkron")
    fires = sides.fires(3 * MINUTE)
    runs = [OldRun(at + SECOND // 50) for at in (*fires[:59], *fires[120:])]
    runs.append(OldRun(fires[59] + 3 * SECOND // 2))  # it starts after the first fire here
    sides.see(runs, MINUTE)
    sides.switch(MINUTE)
    sides.see(runs, 2 * MINUTE)
    assert sides.counts() == {"both": 60, "once": 50}
    sides.switch(2 * MINUTE)
    sides.see(runs, 3 * MINUTE + SECOND // 2)
    assert (sides.differences(), sides.counts()) == (set(), {"both": 120, "once": 120})


def test_a_fire_that_runs_twice_or_nowhere_is_loud() -> None:
    sides = two_sides("0 * * * *")
    fires = sides.fires(DAY)
    sides.see(fires, 2 * HOUR)
    sides.switch(2 * HOUR)
    sides.own = {fires[4]: OwnFire(fires[4], reason="no_target")}
    sides.see([fires[3]], 6 * HOUR + MINUTE, after=2 * HOUR)
    assert sides.assess().summary == Mentions("TWICE … still runs")
    assert sides.counts() == {"both": 2, "once": 2, "twice": 1, "missed": 1}
    sides.switch(6 * HOUR + MINUTE)
    sides.see([], 7 * HOUR + MINUTE, after=6 * HOUR)
    assert sides.counts()["missed"] == 2


def test_machines_that_cut_at_different_fires() -> None:
    sides = two_sides("0 * * * *", shadow=False, handover=CutoverMarker(elsewhere=("b",)))
    sides.move = msgspec.structs.replace(sides.move, cut=START + HOUR)
    sides.see([], HOUR + MINUTE, node="a")
    sides.see(sides.fires(HOUR), HOUR + MINUTE, node="b")
    assert (sides.differences(), sides.counts()) == (set(), {"both": 1, "once": 1})


# ---- Results.


def beside(there: str, here: str, exit_code: int = 0) -> TwoSides:
    sides = two_sides("0 * * * *", scheduler="dkron", shadow=False)
    (fire,) = sides.fires(HOUR)
    runs = [OldRun(fire, "a", finished=fire + MINUTE, success=True, output=there)]
    sides.see(runs, HOUR)
    sides.results = {fire: [OldRun(fire, "a", exit_code=exit_code, output=here)]}
    sides.see(runs, HOUR + MINUTE, after=needed_since(sides.record) - START)
    assert sides.counts()["results"] == 1
    return sides


@pytest.mark.parametrize(
    ("there", "here"),
    [
        ("Mon Nov  2 01:00:01 UTC 2026\n", "Tue Dec 15 11:00:00 UTC 2026"),
        ("2026-11-02T01:00:01.5+01:00 saved in 1.2s", "2026-11-03T01:00:00Z saved in 980ms"),
        ("backup-20261102.tar at 1793581201", "backup-20261103.tar at 1793667600"),
    ],
)
def test_times_in_the_output_are_a_note(there: str, here: str) -> None:
    sides = beside(there, here)
    assert sides.differences() == set()
    assert REMARK_MESSAGES[ComparisonRemark.OUTPUT_TIMES] in sides.assess().notes


def test_results_of_a_job_that_runs_on_both_sides() -> None:
    assert beside("5 rows\n", "5 rows").differences() == set()
    assert beside("5 rows", "0 rows").differences() == {("output", "environment")}
    assert beside("", "", 127).assess().summary.startswith("Another result (exit code 127 here, success there)")


@pytest.mark.parametrize(
    ("there", "exit_code", "differences"),
    [
        (["ok", "ok"], 0, {("output", "environment")}),
        (["1 row", "2 rows"], 0, set()),
        (["new", "new"], 0, set()),
        (["new", "new"], 1, {("exit_code", "environment")}),
    ],
)
def test_the_first_runs_here_meet_the_last_ones_there(there: list[str], exit_code: int, differences: set[Any]) -> None:
    sides = two_sides("0 * * * *", scheduler="dsari")
    fires = sides.fires(DAY)
    runs = [OldRun(at, finished=at + 1, exit_code=0, output=text) for at, text in zip(fires, there, strict=False)]
    sides.see(runs, 2 * HOUR)
    sides.switch(2 * HOUR)
    sides.results = {at: [OldRun(at, "a", exit_code=exit_code, output="new")] for at in fires}
    sides.see([], DAY, after=2 * HOUR)
    assert (sides.differences(), sides.counts()["results"]) == (differences, 3)


def test_merged_records_keep_why_a_shadow_would_not_have_run() -> None:
    sides = two_sides("0 * * * *")
    fires = sides.fires(4 * HOUR)
    obstacles = [ReasonDetails(nodes=("a",)), ReasonDetails(nodes=("b",)), *[ReasonDetails(otherwise="excluded")] * 2]
    first, second, third, fourth = (
        Execution("job", at, state=ExecutionState.SKIPPED, reason="shadow", fire=at, obstacle=obstacle)
        for at, obstacle in zip(fires, obstacles, strict=True)
    )
    records = [
        record
        for record in (merge_records(first, second), merge_records(second, third), merge_records(third, fourth))
        if record
    ]
    own = collect_own_fires(MatchRules(sides.job, sides.move), records, START, START + 4 * HOUR)
    assert [(fire.recorded, fire.reason) for fire in own] == [(True, "")] * 2 + [(True, "excluded")] * 2
