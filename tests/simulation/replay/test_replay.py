"""A replay finds no difference in what this release has recorded, and finds every change of the rules."""

from collections.abc import Callable, Iterable
from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency
from dkronpy.core.model.job import Catchup, Concurrency, Job
from dkronpy.core.model.records import Pause
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.results import dependents, endings
from dkronpy.core.planner.starting import decisions, queued, triggers
from dkronpy.core.planner.state.run_queue import RunQueue
from dkronpy.core.planner.timing import exclusions, fires
from dkronpy.core.schedule import parse
from dkronpy.core.values.units import SECOND
from dkronpy.features.replay.backups import read_recording_from_backup
from dkronpy.features.replay.findings import DecisionTopic, RecordingGap, ReplayFindings
from dkronpy.features.replay.period import replay
from dkronpy.storage.backup.file import BackupLine
from dkronpy.storage.history.contract import RetentionPolicy
from tests.conftest import seeds
from tests.simulation.world import World
from tests.support.features.recorded import START, backup_of, eventful, pruned

HOUR = 3600 * SECOND
SEEDS = seeds(6, full=100)


def replayed(
    world: World, lines: Iterable[BackupLine] = (), *, start: int = START, timezone: str = "UTC"
) -> ReplayFindings:
    recording = read_recording_from_backup(lines or backup_of(world), "backup", start)
    return replay(recording, list(recording.jobs), start, world.now, timezone)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_rules_decide_the_same(seed: int) -> None:
    findings = replayed(eventful(seed))
    assert findings.deviations == []
    assert findings.checked.total() > 4 * sum(jobs.total() for jobs in findings.gaps.values())


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    "retention",
    [
        RetentionPolicy(count=5),
        RetentionPolicy(count=20, failed_count=2),
        RetentionPolicy(age=60 * SECOND, failed_age=200 * SECOND),
    ],
)
def test_pruned_and_merged_records_are_no_differences(seed: int, retention: RetentionPolicy) -> None:
    world = eventful(seed)
    findings = replayed(world, pruned(backup_of(world), retention, world.now))
    assert findings.deviations == []
    assert RecordingGap.FORGOTTEN in findings.gaps


def test_a_period_may_begin_while_runs_are_queued() -> None:
    world = eventful(0)
    later = replayed(world, start=START + 150 * SECOND)
    assert later.deviations == []
    assert 0 < later.checked.total() < replayed(world).checked.total()


# ---- Changes of the rules.


def with_job(module: object, name: str, place: int, change: Callable[[Job], Job]) -> tuple[object, str, Any]:
    """Return a function that is given another definition of the job, as the argument in this place."""
    real = getattr(module, name)

    def changed(*arguments: Any, **options: Any) -> Any:
        return real(*arguments[:place], change(arguments[place]), *arguments[place + 1 :], **options)

    return module, name, changed


def swapping(old: Concurrency, new: Concurrency) -> Callable[[Job], Job]:
    return lambda job: replace(job, concurrency=new) if job.concurrency is old else job


def places(more: int) -> tuple[object, str, Any]:
    def free(queue: RunQueue, names: Iterable[str]) -> str | None:
        return next((name for name in names if queue._used_slots[name] < queue.limits.get(name, 1) + more), None)

    return RunQueue, "find_free_group", free


def drawn(name: str, purpose: str, choices: int) -> int:
    return choices - 1


def setting(**fields: Any) -> Callable[[Job], Job]:
    return lambda job: replace(job, **fields)


CHANGES: dict[str, tuple[DecisionTopic, tuple[object, str, Any]]] = {
    "hashes": (DecisionTopic.FIRE, (fires, "parse", lambda text, zone, job, hash: parse(text, zone, job=f"{job}!"))),
    "spread": (DecisionTopic.FIRE, (fires, "hash_in_range", drawn)),
    "calendars": (DecisionTopic.OUTCOME, (exclusions, "cached_calendar_spans", lambda *_: exclusions.SpanUnion())),
    "pauses": (DecisionTopic.OUTCOME, (Pause, "covers", lambda *_: False)),
    "triggers in a pause": (
        DecisionTopic.OUTCOME,
        (triggers, "_skip_reason", lambda scheduler, *_: Reason.PAUSED if scheduler.is_paused else None),
    ),
    "catch-up": (DecisionTopic.OUTCOME, with_job(exclusions, "too_late_reason", 0, setting(catchup=Catchup(HOUR)))),
    "overlap allowed": (
        DecisionTopic.OUTCOME,
        with_job(decisions, "find_wait", 1, swapping(Concurrency.FORBID, Concurrency.ALLOW)),
    ),
    "overlap forbidden": (
        DecisionTopic.OUTCOME,
        with_job(decisions, "find_wait", 1, swapping(Concurrency.ALLOW, Concurrency.FORBID)),
    ),
    "a longer queue": (
        DecisionTopic.OUTCOME,
        with_job(decisions, "find_queue_refusal", 1, lambda job: replace(job, queue_limit=job.queue_limit + 1)),
    ),
    "a shorter queue": (
        DecisionTopic.OUTCOME,
        with_job(decisions, "find_queue_refusal", 1, lambda job: replace(job, queue_limit=job.queue_limit - 1)),
    ),
    "one more place": (DecisionTopic.OUTCOME, places(1)),
    "one place less": (DecisionTopic.QUEUE, places(-1)),
    "replacing": (DecisionTopic.QUEUE, (queued, "NEWEST_ONLY_POLICIES", set())),
    "more retries": (
        DecisionTopic.RETRY,
        with_job(endings, "plan_retry", 0, lambda job: replace(job, retries=job.retries + 1)),
    ),
    "no retries": (DecisionTopic.RETRY, with_job(endings, "plan_retry", 0, setting(retries=0))),
    "back-off": (
        DecisionTopic.RETRY,
        with_job(endings, "plan_retry", 0, lambda job: replace(job, retry=replace(job.retry, factor=3))),
    ),
    "dependents of failures": (DecisionTopic.DEPENDENT, (dependents, "is_triggered_by", lambda *_: True)),
    "no dependents": (DecisionTopic.DEPENDENT, (dependents, "is_triggered_by", lambda *_: False)),
    "any parent": (DecisionTopic.DEPENDENT, (Dependency, "needs_only_one_parent", True)),
}


@pytest.mark.parametrize("name", CHANGES)
@pytest.mark.slow
def test_a_change_of_the_rules_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    topic, change = CHANGES[name]

    def finds(world: World) -> bool:
        with monkeypatch.context() as patch:
            patch.setattr(*change)
            return any(deviation.topic is topic for deviation in replayed(world).deviations)

    assert any(finds(eventful(seed)) for seed in range(20))


def test_a_change_in_the_order_of_the_queue_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(0, faults=False)
    world.duration = 8 * SECOND
    world.take_lead()
    world.limit("one", 1)
    for priority in range(3):
        world.put(Job(f"job{priority}", schedule="0 * * * * *", concurrency_groups=("one",), priority=priority))
    world.advance(200 * SECOND)
    assert replayed(world).deviations == []
    monkeypatch.setattr(*with_job(RunQueue, "rank", 1, lambda job: replace(job, priority=-job.priority)))
    assert {each[1:] for each in replayed(world).deviations} == {("job2", DecisionTopic.QUEUE, "runs", "waits")}


# ---- Time zones, clocks and long outages.


def nightly(timezone: str) -> World:
    """Return three days of a job at 02:30 around the night in which Berlin's clocks skip that time."""
    world = World(0, faults=False, start=1_806_062_400)  # 2027-03-26T12:00Z
    world.fail_rate = 0
    world.take_lead()
    world.put(Job("nightly", schedule="0 30 2 * * *", timezone=timezone))
    world.put(Job("hourly", schedule="@every 1h"))
    world.advance(72 * HOUR, tick=HOUR // 2)
    return world


def test_a_change_in_the_night_of_a_clock_change_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    world = nightly("Europe/Berlin")
    assert replayed(world).deviations == []
    monkeypatch.setattr(fires, "parse", lambda text, *_, **__: parse(text, "Etc/GMT-1"))
    first, second, *_ = replayed(world).deviations
    night = 1_806_195_600 * SECOND  # 2027-03-28T01:00Z
    assert first == (night, "nightly", DecisionTopic.FIRE, "runs", "no fire")
    assert second == (night + HOUR // 2, "nightly", DecisionTopic.FIRE, "no fire", "fires")


def test_an_unknown_zone_of_the_servers_is_no_difference() -> None:
    world = nightly("Asia/Kathmandu")
    (edit,) = world.store.edits["nightly"]
    world.store.edits["nightly"] = [replace(edit, job=replace(world.store.jobs["nightly"], timezone=""))]
    guessed = replayed(world, timezone="")
    assert (guessed.deviations, list(guessed.gaps[RecordingGap.ZONE])) == ([], ["nightly"])
    named = replayed(world, timezone="Asia/Kathmandu")
    assert (named.deviations, RecordingGap.ZONE in named.gaps) == ([], False)
    assert {deviation.job for deviation in replayed(world, timezone="UTC").deviations} == {"nightly"}


@pytest.mark.slow
def test_a_clock_that_was_ahead_is_no_difference() -> None:
    world = World(0, faults=False)
    world.take_lead()
    world.put(Job("tick", schedule="*/10 * * * * *"))
    world.advance(100 * SECOND)
    world.clock_off = 300 * SECOND
    world.advance(30 * SECOND)
    world.clock_off = 0
    world.advance(30 * SECOND)
    world.put(Job("tick", schedule="5/10 * * * * *"))
    world.advance(400 * SECOND)
    findings = replayed(world)
    assert (findings.deviations, list(findings.gaps[RecordingGap.CLOCK])) == ([], ["tick"])


@pytest.mark.slow
def test_fires_that_share_a_record_are_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(0, faults=False)
    world.take_lead()
    world.put(Job("tick", schedule="*/2 * * * * *"))
    world.advance(10 * SECOND)
    world.crash()
    world.now += 2400 * SECOND
    world.take_lead()
    world.advance(10 * SECOND)
    (shared,) = (execution for execution in world.history.values() if execution.count > 1)
    findings = replayed(world)
    assert (findings.deviations, findings.gaps[RecordingGap.MERGED]) == ([], {"tick": shared.count - 1})
    monkeypatch.setattr(fires, "parse", lambda *_, **__: parse("* * * * * *", "UTC"))
    more = (shared.fire, "tick", DecisionTopic.FIRE, f"{shared.count} fires", f"{2 * shared.count - 1} fires")
    assert more in replayed(world).deviations
