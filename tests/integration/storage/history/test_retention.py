"""Retention limits, in every history."""

from typing import TYPE_CHECKING

import msgspec

from dkronpy.core.model.retention import JobRetention, retention_overrides
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ReasonDetails
from dkronpy.core.values.fields import parse_document
from dkronpy.storage.history import pruning
from dkronpy.storage.history.contract import NO_OVERRIDES, DayCount, ExecutionQuery, History, RetentionPolicy
from tests.integration.storage.history.conftest import DAY, SECOND, T0, idle, piece, ran

if TYPE_CHECKING:
    from collections.abc import Mapping

    import pytest

    from tests.integration.storage.history.conftest import Make

NOW = T0 + DAY
UNLIMITED = parse_document(JobRetention, dict.fromkeys(("count", "age", "size", "failed_count", "failed_age"), "none"))


async def prune(
    history: History,
    retention: int | RetentionPolicy = 1000,
    own: Mapping[str, RetentionPolicy] = NO_OVERRIDES,
    age: int | None = None,
    batch: int = 1000,
) -> int:
    """Prune until nothing is left to do, and return the number of batches."""
    default = RetentionPolicy(retention, age) if isinstance(retention, int) else retention
    batches = 1
    while await history.prune(default, overrides=own, now=NOW, batch=batch):
        batches += 1
        assert batches < 10_000, "pruning never ends"
    return batches


async def kept(history: History, job: str) -> list[int]:
    """Return the job's groups, relative to T0."""
    return [e.run_id - T0 for e in (await history.query(ExecutionQuery(job=job), limit=10_000)).executions]


def summary(
    first: int, last: int, count: int, reason: str = "overlap", state: ExecutionState = ExecutionState.SKIPPED
) -> Execution:
    """Return the merged record of `count` fires that did not run."""
    return idle("a", T0 + first, reason, state, last=T0 + last, count=count)


def gist(execution: Execution) -> tuple[int, int, int, str, str]:
    last = max(execution.run_id, execution.last)
    return execution.run_id - T0, last - T0, execution.count, execution.reason, execution.state


async def gists(history: History, job: str = "a") -> list[tuple[int, int, int, str, str]]:
    return [gist(e) for e in (await history.query(ExecutionQuery(job=job), limit=10_000)).executions]


async def test_keeps_the_newest_groups_of_each_job(history: History) -> None:
    await history.write([ran(job, T0 + n) for job in ("a", "a-b", "b") for n in range(20)], [])
    await history.write([ran("c", T0)], [])
    await prune(history, 15)
    for job in ("a", "a-b", "b"):
        assert await kept(history, job) == list(range(19, 4, -1))
    assert await kept(history, "c") == [0]
    await history.write([ran("a", T0 + 20), ran("a", T0 + 21)], [])
    await prune(history, 15)
    assert await kept(history, "a") == list(range(21, 6, -1))
    await prune(history, 3)
    assert await kept(history, "b") == [19, 18, 17]
    await prune(history, 0)
    assert await history.count(ExecutionQuery()) == 0


async def test_limits_count_groups_not_executions(history: History) -> None:
    nodes, attempts = ("n1", "n2", "n3"), (1, 2)
    runs = [ran("a", T0 + n, node=node, attempt=k) for n in range(5) for node in nodes for k in attempts]
    await history.write(runs, [piece(run, 0, b"x") for run in runs])
    await prune(history, 2)
    assert await kept(history, "a") == [4] * 6 + [3] * 6
    found = await history.read_tails([run.key for run in runs], tail=1)
    assert [key[1] - T0 for key, output in found.items() if output.data] == [3] * 6 + [4] * 6


async def test_prunes_in_small_batches(history: History) -> None:
    await history.write([ran("a", T0 + n, node=node) for n in range(20) for node in ("n1", "n2", "n3")], [])
    await history.write([ran(f"job{n}", T0) for n in range(30)], [])
    assert await prune(history, 5, batch=4) >= 45 // 4
    assert await kept(history, "a") == [n for n in range(19, 14, -1) for _ in range(3)]
    assert await history.count(ExecutionQuery()) == 45


async def test_runs_and_skipped_fires_have_separate_limits(history: History) -> None:
    await history.write([ran("a", T0 + 2 * n) for n in range(6)], [])
    await history.write([idle("a", T0 + 2 * n + 1, f"reason{n}") for n in range(6)], [])
    await prune(history, 4)
    assert await history.count(ExecutionQuery(states=frozenset({ExecutionState.SUCCESS}))) == 4
    # The reasons differ, so nothing can be merged.
    assert await kept(history, "a") == [11, 10, 9, 8, 7, 6, 5, 4, 3, 1]


async def test_old_skipped_fires_are_merged(history: History) -> None:
    await history.write([idle("a", T0 + n) for n in range(10)], [])
    await prune(history, 4)
    assert await gists(history) == [
        *[(n, n, 1, "overlap", "skipped") for n in (9, 8, 7, 6)],
        (0, 5, 6, "overlap", "skipped"),
    ]
    await history.write([idle("a", T0 + n) for n in range(10, 13)], [])
    await prune(history, 4)
    assert (await gists(history))[-1] == (0, 8, 9, "overlap", "skipped")
    assert (await history.get("a", T0, 0, "")).trigger == "schedule"
    assert await history.get("a", T0 + 3, 0, "") is None


async def test_only_fires_with_the_same_reason_and_state_are_merged(history: History) -> None:
    fires = [idle("a", T0 + n, "overlap") for n in range(3)]
    fires += [idle("a", T0 + n, "paused") for n in range(3, 5)]
    fires += [idle("a", T0 + n, "paused", ExecutionState.MISSED) for n in range(5, 8)]
    fires += [idle("a", T0 + n, "overlap") for n in range(8, 10)]
    await history.write(fires, [])
    await prune(history, 0)
    assert await gists(history) == [
        (8, 9, 2, "overlap", "skipped"),
        (5, 7, 3, "paused", "missed"),
        (3, 4, 2, "paused", "skipped"),
        (0, 2, 3, "overlap", "skipped"),
    ]
    assert await history.count(ExecutionQuery(states=frozenset({ExecutionState.SKIPPED}))) == 3


async def test_merged_fires_say_that_the_cluster_was_behind_if_all_of_them_do(history: History) -> None:
    behind = ReasonDetails(in_flight=1, behind="nodes")
    await history.write([idle(job, T0 + n, obstacle=behind) for job in "ab" for n in range(3)], [])
    await history.write([idle("b", T0 + 3)], [])
    await prune(history, 0)
    merged = (await history.query(ExecutionQuery())).executions
    assert [(record.count, record.obstacle) for record in merged] == [(3, ReasonDetails(behind="nodes")), (4, None)]


async def test_fires_are_not_merged_across_a_run_until_it_is_pruned(history: History) -> None:
    await history.write([idle("a", T0 + n) for n in (0, 1, 3, 4, 6)] + [ran("a", T0 + n) for n in (2, 5)], [])
    await prune(history, 1, batch=2)
    assert await gists(history) == [
        (6, 6, 1, "overlap", "skipped"),
        (5, 5, 1, "", "success"),
        (0, 4, 4, "overlap", "skipped"),
    ]
    await history.write([ran("a", T0 + 7)], [])
    await prune(history, 1)
    await history.write([idle("a", T0 + 8)], [])
    await prune(history, 1)
    assert await gists(history) == [
        (8, 8, 1, "overlap", "skipped"),
        (7, 7, 1, "", "success"),
        (0, 6, 5, "overlap", "skipped"),
    ]


async def test_records_merge_once_the_run_between_them_is_pruned(history: History) -> None:
    await history.write([idle("a", T0 + n) for n in (0, 1, 3, 4, 20)] + [ran("a", T0 + 2)], [])
    await prune(history, 1)
    assert [(first, last) for first, last, *_ in await gists(history)] == [(20, 20), (3, 4), (2, 2), (0, 1)]
    await history.write([ran("a", T0 + 30)], [])
    await prune(history, 1)
    assert await gists(history) == [
        (30, 30, 1, "", "success"),
        (20, 20, 1, "overlap", "skipped"),
        (0, 4, 4, "overlap", "skipped"),
    ]


async def test_records_merge_once_the_fire_between_them_expires(history: History) -> None:
    paused = msgspec.structs.replace(idle("a", T0 + 1, "paused"), decided=T0 - DAY)
    await history.write([idle("a", T0), paused, idle("a", T0 + 2), idle("a", T0 + 3)], [])
    await prune(history, 1)
    assert [(first, last) for first, last, *_ in await gists(history)] == [(3, 3), (2, 2), (1, 1), (0, 0)]
    await prune(history, 1, age=DAY + 1)
    assert [(first, last) for first, last, *_ in await gists(history)] == [(3, 3), (0, 2)]


async def test_a_fire_merges_when_its_reason_changes(history: History) -> None:
    await history.write([idle("a", T0), idle("a", T0 + 1, "paused"), idle("a", T0 + 2), idle("a", T0 + 3)], [])
    await prune(history, 1)
    await history.write([idle("a", T0 + 1)], [])
    assert await gists(history) == [(3, 3, 1, "overlap", "skipped"), (0, 2, 3, "overlap", "skipped")]


async def test_limits_still_hold_after_deleting_a_merged_record(history: History) -> None:
    await history.write([idle("a", T0 + n) for n in range(10)], [])
    await prune(history, 4)
    assert await history.delete("a", until=T0 + 5) == 1
    await history.write([idle("a", T0 + n) for n in range(10, 14)], [])
    await prune(history, 4)
    assert await kept(history, "a") == [13, 12, 11, 10, 6]


async def test_merged_records_can_be_merged_again(history: History) -> None:
    await history.write([summary(0, 50, 40), summary(60, 70, 3), idle("a", T0 + 80), idle("a", T0 + 90)], [])
    await prune(history, 1)
    assert await gists(history) == [(90, 90, 1, "overlap", "skipped"), (0, 80, 44, "overlap", "skipped")]


async def test_repeated_writes_of_merged_fires_change_nothing(history: History) -> None:
    fires = [idle("a", T0 + n) for n in range(10)]
    await history.write(fires, [])
    await prune(history, 2)
    before = await gists(history)
    for fire in fires:
        await history.write([fire], [])
        assert await gists(history) == before
    await history.write(fires, [])
    await prune(history, 2)
    assert await gists(history) == before


async def test_a_late_fire_is_merged_with_its_neighbours(history: History) -> None:
    await history.write([idle("a", T0 + n) for n in (0, 1, 5, 6, 7)] + [idle("a", T0 + 3, "paused")], [])
    await prune(history, 1)
    assert await gists(history) == [
        (7, 7, 1, "overlap", "skipped"),
        (5, 6, 2, "overlap", "skipped"),
        (3, 3, 1, "paused", "skipped"),
        (0, 1, 2, "overlap", "skipped"),
    ]
    await history.write([idle("a", T0 + 4), idle("a", T0 + 2)], [])
    assert await gists(history) == [
        (7, 7, 1, "overlap", "skipped"),
        (4, 6, 3, "overlap", "skipped"),
        (3, 3, 1, "paused", "skipped"),
        (0, 2, 3, "overlap", "skipped"),
    ]


async def test_prunes_by_age(history: History) -> None:
    runs = [
        ran("a", T0, finished=NOW - DAY - 1),
        ran("a", T0 + 1, finished=NOW - DAY),
        ran("a", T0 + 2, ExecutionState.RUNNING),
        ran("b", T0 - DAY, ExecutionState.LOST, finished=NOW - 1),
        ran("b", T0 - 1, finished=T0 - 1),
    ]
    await history.write([*runs, idle("a", T0 - 5), summary(-9, 9, 3, "paused")], [])
    await prune(history, age=DAY)
    assert await kept(history, "a") == [2, 1]
    assert await kept(history, "b") == [-DAY]
    assert await history.daily_counts(2, today="2023-11-15") == [
        DayCount("2023-11-14", 3, 0),
        DayCount("2023-11-15", 0, 1),
    ]


async def test_prunes_by_age_in_small_batches(history: History) -> None:
    runs = [ran("a", T0 + n, node=node) for n in range(12) for node in ("n1", "n2")]
    await history.write(runs, [piece(run, 0, b"x") for run in runs])
    assert await prune(history, age=DAY - SECOND - 9, batch=5) == 4
    assert await kept(history, "a") == [11, 11, 10, 10, 9, 9]
    assert sum(len(output.data) for output in (await history.read_tails([r.key for r in runs], tail=9)).values()) == 6


async def test_a_merged_record_is_as_old_as_its_newest_fire(history: History) -> None:
    fires = [msgspec.structs.replace(idle("a", T0 + n), decided=NOW - 10 + n) for n in range(4)]
    await history.write(fires, [])
    await prune(history, 1)
    assert await gists(history) == [(3, 3, 1, "overlap", "skipped"), (0, 2, 3, "overlap", "skipped")]
    await prune(history, 1, age=8)
    assert len(await gists(history)) == 2
    await prune(history, 1, age=7)
    assert await gists(history) == [(3, 3, 1, "overlap", "skipped")]


async def test_limits_still_hold_after_deletes_and_replacements(history: History) -> None:
    await history.write([ran("a", T0 + n, node=node) for n in range(10) for node in ("n1", "n2")], [])
    await history.write([idle("a", T0 + 100 + n) for n in range(10)], [])
    await history.delete("a", until=T0 + 4)
    await history.write([ran("a", T0 + 9, ExecutionState.FAILED, node="n3")], [])
    await prune(history, 5)
    assert await kept(history, "a") == [
        *range(109, 104, -1),
        100,
        *(n for n in range(9, 4, -1) for _ in range(2 + (n == 9))),
    ]
    await history.delete("a", until=T0 + 107)
    await history.write([ran("a", T0 + 200 + n) for n in range(5)] + [idle("a", T0 + 300 + n) for n in range(3)], [])
    await prune(history, 5)
    assert await kept(history, "a") == [302, 301, 300, 204, 203, 202, 201, 200, 109, 108]


async def test_a_queued_fire_that_did_not_run_counts_as_skipped(history: History) -> None:
    queued = Execution(job="a", run_id=T0, state=ExecutionState.QUEUED)
    await history.write([queued, ran("a", T0 + 1), ran("a", T0 + 2)], [])
    await history.write([idle("a", T0), idle("a", T0 + 3)], [])
    await prune(history, 2)
    assert await kept(history, "a") == [3, 2, 1, 0]
    await prune(history, 1)
    assert await gists(history) == [
        (3, 3, 1, "overlap", "skipped"),
        (2, 2, 1, "", "success"),
        (0, 0, 1, "overlap", "skipped"),
    ]


async def test_queued_fires_that_did_not_run_are_merged(history: History) -> None:
    await prune(history)
    await history.write([Execution(job="a", run_id=T0 + n, state=ExecutionState.QUEUED) for n in range(4)], [])
    await history.write([idle("a", T0 + n) for n in range(4)], [])
    await prune(history, 1)
    assert await gists(history) == [(3, 3, 1, "overlap", "skipped"), (0, 2, 3, "overlap", "skipped")]


async def test_prunes_records_written_before_a_restart(make: Make) -> None:
    async with make() as history:
        await history.write([ran("a", T0 + n) for n in range(9)], [])
        await history.close()
        await history.open()
        await prune(history, 4)
        assert await kept(history, "a") == [8, 7, 6, 5]


async def test_failures_have_their_own_limits(history: History) -> None:
    runs = [ran("a", T0 + n, ExecutionState.FAILED if n % 2 else ExecutionState.SUCCESS) for n in range(20)]
    await history.write(runs, [])
    await prune(history, RetentionPolicy(4, failed_count=6))
    assert await kept(history, "a") == [19, 18, 17, 16, 15, 13, 11, 9]
    await prune(history, RetentionPolicy(age=DAY - SECOND - 18, failed_age=DAY - SECOND - 12))
    assert await kept(history, "a") == [19, 18, 17, 15, 13]
    await prune(history, RetentionPolicy(3))
    assert await kept(history, "a") == [19, 18, 17, 15], "by default, failures are counted apart too"


async def test_prunes_by_size(history: History) -> None:
    await history.write([ran("a", T0 + n, output_size=100 if n < 18 else 0) for n in range(20)], [])
    await history.write([ran("b", T0 + n, output_size=10_000_000) for n in range(3)], [])
    await prune(history, RetentionPolicy(size=550))
    assert await kept(history, "a") == [19, 18, 17, 16, 15, 14, 13]
    assert await kept(history, "b") == [2]


async def test_a_job_can_have_its_own_limits(history: History) -> None:
    await history.write([ran(job, T0 + n) for job in ("a", "a-b", "b") for n in range(9)], [])
    await prune(history, RetentionPolicy(6), {"a": RetentionPolicy(2), "b": RetentionPolicy(9)})
    assert [await kept(history, job) for job in ("a", "a-b", "b")] == [
        [8, 7],
        [8, 7, 6, 5, 4, 3],
        list(range(8, -1, -1)),
    ]
    await prune(history, RetentionPolicy(6), {"a-b": RetentionPolicy(1)})
    assert [await kept(history, job) for job in ("a", "a-b", "b")] == [[8, 7], [8], [8, 7, 6, 5, 4, 3]]


async def test_a_job_can_have_no_limits(history: History) -> None:
    states = [ExecutionState.SUCCESS, ExecutionState.FAILED]
    await history.write([ran("a", T0 + n, states[n % 2], output_size=100) for n in range(9)], [])
    await prune(history, RetentionPolicy(1, 1, 1, 1, 1), {"a": RetentionPolicy(**retention_overrides(UNLIMITED))})
    assert len(await kept(history, "a")) == 9


async def test_executions_are_pruned_as_soon_as_they_expire(history: History) -> None:
    await history.write([ran("a", T0 + n) for n in range(5)], [])
    for late in range(5):
        while await history.prune(RetentionPolicy(age=DAY), now=T0 + DAY + SECOND + late):
            pass
        assert await kept(history, "a") == list(range(4, late - 1, -1))


async def test_many_running_jobs_take_turns(make_database: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pruning, "EARLY_CHECKS_PER_ROUND", 1)
    monkeypatch.setattr(pruning, "MAX_UNCHECKED_EXECUTIONS", 4)
    async with make_database() as history:
        await prune(history, 1)
        numbers = {"a": 3, "b": 3, "c": 3, "d": 4}
        await history.write([ran(job, T0 + n) for job, number in numbers.items() for n in range(number)], [])
        for expected in ([1, 3, 3, 1], [1, 1, 3, 1], [1, 1, 1, 1]):
            await prune(history, 1)
            assert [len(await kept(history, job)) for job in numbers] == expected


async def test_a_server_that_has_not_pruned_for_long_checks_all_jobs(
    make_database: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pruning, "_MAX_EXECUTIONS_BETWEEN_CALLS", 3)
    monkeypatch.setattr(pruning, "_MAX_JOBS_PER_READ", 2)
    async with make_database() as history:
        await prune(history, 1)
        for job in "abcde":
            await history.write([ran(job, T0), ran(job, T0 + 1)], [])
        await prune(history, 1)
        assert await history.count(ExecutionQuery()) == 5


async def test_a_quiet_job_is_pruned_although_others_are_always_due(history: History) -> None:
    await history.write([ran(job, T0 + number) for job in "abcz" for number in range(2)], [])
    for turn in range(1, 16):
        await history.write([ran(job, T0 + 20 * turn + number) for job in "abc" for number in range(20)], [])
        await history.prune(RetentionPolicy(1), now=T0, batch=2)
    assert await history.count(ExecutionQuery(job="z")) == 1
