"""What a change does to the runs of a period."""

from collections import Counter
from collections.abc import Sequence
from itertools import count
from random import Random
from typing import Any

import pytest

from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.job import Job, parse_job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.planner.timing.minutes import count_fires_by_interval
from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.features.whatif.forecast import fire_series
from dkronpy.features.whatif.forecast.absences import NodeAbsence, NodeAvailability
from dkronpy.features.whatif.forecast.comparison import BusyMinute, Scenario, ScenarioComparison
from dkronpy.features.whatif.forecast.fire_series import Effect, EffectExample
from dkronpy.util.work import IncrementalWork

HOUR, DAY = 60 * MINUTE, 1440 * MINUTE
START = parse_rfc3339("2027-03-22T00:00:00Z")
"""A Monday. Europe's clocks change on the Sunday after it."""
NODES = [Member(name, "192.0.2.1", 8946, {"node": name, "role": "app"}) for name in ("app1", "app2")]
NOTHING = Exclusions()


def job(schedule: str, name: str = "a", **fields: Any) -> Job:
    return parse_job({"name": name, "schedule": schedule, "timezone": "UTC", "executor": "shell", **fields})


def done[T](work: IncrementalWork[T]) -> T:
    try:
        while True:
            next(work)
    except StopIteration as end:
        return end.value


def prospect(
    old: Sequence[Job],
    new: Sequence[Job],
    length: int = 7 * DAY,
    away: Sequence[NodeAbsence] = (),
    calendars: Exclusions = NOTHING,
) -> ScenarioComparison:
    before = Scenario({each.name: each for each in old}, NOTHING)
    after = Scenario({each.name: each for each in new}, calendars)
    return ScenarioComparison(before, after, NodeAvailability(NODES, (), away), START, START + length)


def effects(*arguments: Any, **more: Any) -> dict[str, int]:
    changed = done(prospect(*arguments, **more).compare_jobs(lambda: True))
    return {effect.value: runs for each in changed for effect, runs in each.effects.counts.items()}


def test_a_chain_lacks_a_node_when_its_steps_do() -> None:
    jobs = [
        Job("etl", schedule="@daily", timezone="UTC", steps=("etl-a", "etl-b")),
        Job("etl-a", chain="etl", first_step=True, tags={"node": "app1"}),
        Job("etl-b", chain="etl", parent_job="etl-a", tags={"node": "app2"}),
        Job("bill", parent_job="etl", tags={"node": "app1"}),
    ]

    def without(node: str) -> tuple[list[str], list[tuple[str, Sequence[str], Effect | None]]]:
        asked = prospect(jobs, jobs, away=[NodeAbsence(frozenset({node}), START, START + 7 * DAY)])
        changed = done(asked.compare_jobs(lambda: True))
        dependents = done(asked.find_affected_dependents(changed))
        return [each.name for each in changed], [(each.name, each.parents, each.nodes) for each in dependents]

    assert without("app1")[0] == ["etl"]
    assert without("app2") == ([], [("bill", ["etl"], None), ("etl-b", [], Effect.NO_NODE)])


def blackout(start: int, length: int) -> dict[str, str]:
    return {"start": format_rfc3339(START + start), "end": format_rfc3339(START + start + length)}


def fires(of: Job, length: int) -> list[int]:
    """Find the fires one by one."""
    times, schedule = [START - 1], compile_schedule(of)
    while (fire := NOTHING.next_fire(of, schedule, times[-1])) is not None and fire < START + length:
        times.append(fire)
    return times[1:]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (job("0 2 * * *"), job("0 3 * * *"), {"moved": 7}),
        (job("0 2 * * *"), job("0 14 * * *"), {"moved": 7}),
        (job("0 2 * * *"), job("0 2,14 * * *"), {"added": 7}),
        (job("0 2 * * *"), job("0 3 * * MON-FRI"), {"moved": 5, "removed": 2}),
        (job("0 2 * * MON"), job("0 2 * * WED"), {"moved": 1}),
        (job("0 2 * * *"), job("0 2 * * *", disabled=True), {"removed": 7}),
        (job("0 2 * * *"), job("0 2 * * *", shadow=True), {"removed": 7}),
        (job("0 2 * * *", shadow=True), job("0 2 * * *"), {"added": 7}),
        (job("0 2 * * *", shadow=True), job("0 3 * * *", shadow=True), {"moved": 7}),
        (job("0 2 * * *"), job("0 2 * * *", ephemeral=True), {"removed": 6}),
        (job("0 2 * * *"), job("0 2 * * *", expires_at="2027-03-24T12:00:00Z"), {"removed": 4}),
        (job("0 2 * * *"), job("0 2 * * *", retries=3), {}),
        (job("0 * * * *"), job("@every 1h"), {}),
        (job("0 * * * *"), job("0 * * * *", timezone="Europe/Berlin"), {}),
        (job("0 2 * * *"), job("0 2 * * *", schedules=[{"schedule": "0 9 * * SUN", "env": {"A": "b"}}]), {"added": 1}),
        (job("0 2 * * *", blackouts=[blackout(DAY, DAY)]), job("0 2 * * *", blackouts=[blackout(0, DAY)]),
         {"added": 1, "removed": 1}),
        (job("0 2 * * *"), job("0 2 * * *", tags={"role": "db"}), {"no_node": 7}),
        (job("0 2 * * *", tags={"role": "db"}), job("0 3 * * *", tags={"role": "db"}), {"moved": 7}),
        (job("@every 1s"), job("@every 2s"), {"removed": 7 * 43_200}),
        (job("@every 1s"), job("@every 1s", blackouts=[blackout(70 * SECOND, 15 * SECOND)]), {"removed": 15}),
        (job("*/10 * * * * *"), job("5/10 * * * * *"), {"moved": 7 * 8640}),
    ],
)  # fmt: skip
def test_runs_come_go_and_move(old: Job, new: Job, expected: dict[str, int]) -> None:
    assert effects([old], [new]) == expected


def test_another_zone_moves_runs_further_after_its_clocks_change() -> None:
    (changed,) = done(
        prospect([job("0 9 * * *")], [job("0 9 * * *", timezone="Europe/Berlin")]).compare_jobs(lambda: True)
    )
    assert (changed.before, changed.after, changed.effects.shifts) == (7, 7, (-2 * HOUR, -HOUR))
    first, *others = changed.effects.examples[Effect.MOVED]
    assert (first, len(others)) == (EffectExample(START + 9 * HOUR, Effect.MOVED, 1, START + 8 * HOUR), 2)


@pytest.mark.parametrize("seed", range(20))
def test_a_run_moves_to_the_fire_that_it_is_nearest_to(seed: int) -> None:
    rng = Random(seed)
    old, new = (job(f"0 {','.join(map(str, rng.sample(range(24), rng.randint(1, 9))))} * * *") for _ in range(2))
    olds, news = fires(old, 2 * DAY), fires(new, 2 * DAY)
    nearest = {was: min(news, key=lambda now: (abs(now - was), -now)) for was in olds}
    pairs = {was: now for was, now in nearest.items() if was == min(olds, key=lambda each: (abs(now - each), each))}
    moved = sum(was != now for was, now in pairs.items())
    expected = Counter(added=len(news) - len(pairs), removed=len(olds) - len(pairs), moved=moved)
    assert effects([old], [new], 2 * DAY) == +expected


@pytest.mark.parametrize("schedule", ["@every 1s", "@every 7s", "*/20 * * * * *", "RRULE:FREQ=SECONDLY;INTERVAL=9"])
def test_bursts_leave_out_what_is_excluded_within_a_minute(schedule: str) -> None:
    pauses = [blackout(70 * SECOND, 75 * SECOND), {"schedule": "25 */2 * * * *", "duration": "11s"}]
    dense, minutes = job(schedule, blackouts=pauses), Counter[int]()
    for fire, runs in count_fires_by_interval(dense, compile_schedule(dense), NOTHING, START, START + 590 * SECOND):
        minutes[fire // MINUTE] += runs
    assert minutes == Counter(fire // MINUTE for fire in fires(dense, 590 * SECOND))


def test_a_calendar_concerns_jobs_that_have_not_changed() -> None:
    jobs = [job("0 2 * * *"), job("0 2 * * *", "b", timezone="Asia/Tokyo"), job("0 2 * * MON", "c")]
    record = CalendarRecord((CalendarRevision(0, calendar=Calendar(all_jobs=True, days=("03-24",))),))
    changed = done(prospect(jobs, jobs, calendars=Exclusions({"freeze": record})).compare_jobs(lambda: True))
    gone = {each.name: [format_rfc3339(one.time) for one in each.effects.examples[Effect.REMOVED]] for each in changed}
    assert gone == {"a": ["2027-03-24T02:00:00Z"], "b": ["2027-03-23T17:00:00Z"]}


def away(start: int, end: int, *nodes: str) -> NodeAbsence:
    return NodeAbsence(frozenset(nodes or ["app1"]), START + start, START + end)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"tags": {"node": "app2"}}, {}),
        ({"tags": {"role": "app:1"}}, {"elsewhere": 24}),
        ({"tags": {"role": "app"}}, {"fewer_nodes": 24}),
        ({"tags": {"role": "app:2"}}, {"fewer_nodes": 24}),
        ({}, {"no_node": 23, "waiting": 1}),
        ({"catchup": {"window": "3h"}}, {"no_node": 21, "waiting": 3}),
        ({"catchup": {"window": "3h", "policy": "latest"}}, {"no_node": 23, "waiting": 1}),
        ({"catchup": {"window": "3h", "policy": "none"}}, {"no_node": 24}),
        ({"wait_for_target": "2d"}, {"waiting": 24}),
        ({"wait_for_target": "2d", "concurrency": "replace"}, {"no_node": 23, "waiting": 1}),
        ({"executor": "external"}, {}),
        ({"shadow": True}, {"no_node": 23, "waiting": 1}),
    ],
)
def test_a_node_is_away(fields: dict[str, Any], expected: dict[str, int]) -> None:
    jobs = [job("30 * * * *", **{"tags": {"node": "app1"}, **fields})]
    assert effects(jobs, jobs, away=[away(DAY, 2 * DAY)]) == expected


def test_absences_overlap_and_end_within_a_minute() -> None:
    jobs = [job("@every 1s", tags={"role": "app:1"})]
    absences = [away(10 * SECOND, 200 * SECOND), away(100 * SECOND, 150 * SECOND, "app2")]
    absences.append(away(150 * SECOND, 230 * SECOND, "app2"))
    (changed,) = done(prospect(jobs, jobs, HOUR, absences).compare_jobs(lambda: True))
    assert changed.effects.counts == {"elsewhere": 120, "no_node": 40, "waiting": 60}
    waiting = EffectExample(START + 140 * SECOND, Effect.WAITING, 60, START + 200 * SECOND)
    assert changed.effects.examples[Effect.WAITING] == [waiting]


def test_dependents() -> None:
    same = [
        job("", "child", parent_job="a"),
        job("", "grandchild", depends_on=["child", "other"]),
        job("", "idle", parent_job="a", disabled=True),
        job("@daily", "other"),
        job("", "cousin", parent_job="other"),
        job("", "pinned", parent_job="other", tags={"node": "app1"}),
    ]
    old, new = [job("0 2 * * *"), job("", "deleted", parent_job="other")], [job("0 3 * * *")]
    asked = prospect([*same, *old], [*same, *new], away=[away(0, DAY)])
    assert done(asked.find_affected_dependents(done(asked.compare_jobs(lambda: True)))) == [
        ("child", ["a"], False, "fewer_nodes"),
        ("cousin", [], False, "fewer_nodes"),
        ("deleted", [], True, None),
        ("grandchild", ["child"], False, "fewer_nodes"),
        ("pinned", [], False, "no_node"),
    ]


def test_the_busiest_minutes_count_all_jobs() -> None:
    same = [job("0 2 * * *", "b"), job("0 2 * * *", "c"), job("*/30 0 3 * * TUE", "d")]
    asked = prospect([*same, job("0 2 * * *")], [*same, job("0 3 * * *")])
    done(asked.compare_jobs(lambda: True))
    end, before, after = done(asked.find_busiest_minutes(2, lambda: True))
    assert end == START + 7 * DAY
    assert before == [BusyMinute(START + 2 * HOUR, 3, 2), BusyMinute(START + DAY + 2 * HOUR, 3, 2)]
    assert after == [BusyMinute(START + DAY + 3 * HOUR, 2, 3), BusyMinute(START + 2 * HOUR, 3, 2)]


def test_jobs_that_fire_alike_share_the_work() -> None:
    old, new = ([job(schedule, f"job{n}") for n in range(500)] for schedule in ("@every 1s", "@every 2s"))
    steps = count()
    changed = done(prospect(old, new, HOUR).compare_jobs(lambda: next(steps) <= 2 * 60))
    assert [(each.before, each.after) for each in changed] == [(3600, 1800)] * 500


@pytest.mark.parametrize("limit", ["patience", "work"])
def test_too_much_work_shortens_the_period(monkeypatch: pytest.MonkeyPatch, limit: str) -> None:
    if limit == "work":
        monkeypatch.setattr(fire_series, "MAX_COMPARED_MINUTES", 100)
    asked, steps = prospect([job("@every 1s")], [job("@every 2s")]), count()
    (changed,) = done(asked.compare_jobs(lambda: limit == "work" or next(steps) <= 100))
    assert (asked.end, changed.before, changed.after) == (START + 50 * MINUTE, 3000, 1500)
    assert changed.effects.counts == {"removed": 1500}
