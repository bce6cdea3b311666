"""Writing, finding and counting executions, in every history."""

import asyncio
import itertools

import msgspec
import pytest

from dkronpy.core.model.runs.execution import RECALLED_ERROR, Execution, ExecutionState, Trigger
from dkronpy.storage.history.contract import DayCount, ExecutionQuery, History, decode_cursor
from dkronpy.storage.history.rules import ENDED_STATES
from tests.integration.storage.history.conftest import DAY, SECOND, T0, idle, piece, ran

FULL_RECORD = Execution(
    job="job-ä",
    run_id=T0,
    attempt=2,
    node="node-1",
    state=ExecutionState.FAILED,
    reason="",
    trigger=Trigger.MANUAL,
    fire=T0,
    decided=T0 + 1,
    not_before=T0 + 2,
    started=T0 + 3,
    finished=T0 + 4,
    exit_code=137,
    error="killed \x00 'quoted'",
    epoch=7,
    spool="abc",
    env={"A": "1", "ü": ""},
    output_size=3,
    output_sha256="00" * 32,
    replaced=("lost at 5: gone",),
)


async def everything(history: History, query: ExecutionQuery, page: int) -> list[Execution]:
    """Return all pages of a query."""
    found: list[Execution] = []
    cursor = None
    while True:
        part = await history.query(query, limit=page, cursor=cursor)
        assert len(part.executions) <= page
        found += part.executions
        if part.cursor is None:
            return found
        assert len(part.executions) == page
        cursor = part.cursor


def in_order(executions: list[Execution]) -> list[Execution]:
    return sorted(executions, key=lambda e: (-e.run_id, -e.attempt, e.node, e.job))


async def test_an_empty_history(history: History) -> None:
    assert await history.get("a", T0, 1, "n1") is None
    assert (await history.query(ExecutionQuery())).executions == ()
    assert (await history.query(ExecutionQuery())).cursor is None
    assert await history.count(ExecutionQuery()) == 0
    assert await history.delete("a", until=T0) == 0
    await history.write([], [])
    assert await history.count(ExecutionQuery()) == 0


async def test_every_field_is_stored(history: History) -> None:
    summary = idle("job-ä", T0 - 1, last=T0 + 9, count=5)
    await history.write([FULL_RECORD, summary], [])
    assert await history.get(*FULL_RECORD.key) == FULL_RECORD
    assert await history.get(*summary.key) == summary
    assert (await history.query(ExecutionQuery())).executions == (FULL_RECORD, summary)


async def test_the_key_has_four_parts(history: History) -> None:
    keys = list(itertools.product(("a", "a-b", "A"), (T0, T0 + 1), (1, 2), ("n1", "n2")))
    written = [ran(job, group, attempt=attempt, node=node) for job, group, attempt, node in keys]
    await history.write(written, [])
    assert await history.count(ExecutionQuery()) == len(keys)
    for execution in written:
        assert await history.get(*execution.key) == execution
    assert await history.get("a", T0, 3, "n1") is None
    assert await history.get("b", T0, 1, "n1") is None


async def test_a_recalled_result_replaces_a_loss_but_not_the_whole_result(history: History) -> None:
    whole, lost = ran("whole", T0, ExecutionState.SUCCESS), ran("lost", T0, ExecutionState.LOST)
    await history.write([whole, lost], [])
    recalled = [ran(job, T0, ExecutionState.SUCCESS, error=RECALLED_ERROR) for job in ("whole", "lost")]
    await history.write(recalled, [])
    assert [await history.get(*each.key) for each in recalled] == [whole, recalled[1]]


async def test_a_final_state_is_not_replaced_by_an_earlier_one(history: History) -> None:
    kept: list[Execution] = []
    pairs = [*itertools.product(ExecutionState, ExecutionState)]
    first = [ran(f"{old}-{new}", T0, old, error="first") for old, new in pairs]
    second = [ran(f"{old}-{new}", T0, new, error="second") for old, new in pairs]
    await history.write(first, [])
    await history.write(second, [])
    for (old, new), before, after in zip(pairs, first, second, strict=True):
        loses = old.is_final and (not new.is_final or (new is ExecutionState.LOST and old is not ExecutionState.LOST))
        kept.append(before if loses else after)
        assert await history.get(*before.key) == kept[-1]
    for state in ExecutionState:
        found = (await history.query(ExecutionQuery(states=frozenset({state})), limit=len(pairs))).executions
        assert found == tuple(in_order([execution for execution in kept if execution.state is state]))


async def test_the_last_record_of_a_write_wins(history: History) -> None:
    await history.write(
        [ran("a", T0, ExecutionState.RUNNING), ran("a", T0, ExecutionState.LOST), ran("a", T0, ExecutionState.FAILED)],
        [],
    )
    assert [e.state for e in (await history.query(ExecutionQuery())).executions] == [ExecutionState.FAILED]
    assert await history.daily_counts(1, today="2023-11-14") == [DayCount("2023-11-14", 0, 1)]


async def test_repeating_a_write_changes_nothing(history: History) -> None:
    written = [
        ran("a", T0),
        ran("a", T0 + 1, ExecutionState.LOST),
        idle("a", T0 + 2),
        ran("b", T0, ExecutionState.RUNNING),
    ]
    await history.write(written, [])
    stats = await history.daily_counts(3, today="2023-11-15")
    await history.write(written, [])
    await history.write(written, [])
    assert sorted((await history.query(ExecutionQuery())).executions, key=lambda e: e.key) == sorted(
        written, key=lambda e: e.key
    )
    assert await history.daily_counts(3, today="2023-11-15") == stats


async def test_every_query_is_sorted_and_paged(history: History) -> None:
    states = itertools.cycle(
        (ExecutionState.SUCCESS, ExecutionState.FAILED, ExecutionState.SUCCESS, ExecutionState.KILLED)
    )
    written = [
        ran(job, T0 + group, next(states), attempt=attempt, node=node)
        for job, group, attempt, node in itertools.product(("a", "a-b", "b"), range(4), (1, 2), ("n1", "n2", "n3"))
    ]
    written += [idle(job, T0 + group, state=ExecutionState.MISSED) for job in ("a", "b") for group in (4, 5)]
    await history.write(written[::-1], [])
    conditions = itertools.product(
        (None, "a", "b"),
        (None, T0 + 2),
        (
            None,
            frozenset({ExecutionState.SUCCESS}),
            frozenset({ExecutionState.FAILED, ExecutionState.MISSED, ExecutionState.RUNNING}),
            frozenset(ENDED_STATES),
        ),
        (None, "n2", ""),
        ((None, None), (T0 + 1, T0 + 4)),
        (None, frozenset({"a-b", "b", "none"})),
    )
    for job, group, chosen, node, (since, until), jobs in conditions:
        query = ExecutionQuery(job=job, run_id=group, states=chosen, node=node, since=since, until=until, jobs=jobs)
        expected = in_order(
            [
                e
                for e in written
                if (job is None or e.job == job)
                and (group is None or e.run_id == group)
                and (chosen is None or e.state in chosen)
                and (node is None or e.node == node)
                and (since is None or e.run_id >= since)
                and (until is None or e.run_id <= until)
                and (jobs is None or e.job in jobs)
            ]
        )
        assert await history.count(query) == len(expected), query
        assert await everything(history, query, 7) == expected, query
    for page in (1, 76, 77):
        assert await everything(history, ExecutionQuery(), page) == in_order(written)


@pytest.mark.parametrize("nothing", [ExecutionQuery(states=frozenset()), ExecutionQuery(jobs=frozenset())])
async def test_an_empty_set_matches_nothing(history: History, nothing: ExecutionQuery) -> None:
    await history.write([ran("a", T0)], [])
    assert (await history.query(nothing)).executions == ()
    assert await history.count(nothing) == 0


@pytest.mark.parametrize("others", [0, 1000])
async def test_finds_the_runs_of_some_jobs(history: History, others: int) -> None:
    """The pages are full, and their cursors name no run of another job."""
    names = [f"job'{n}\\ä" for n in range(40)]
    await history.write([ran(name, T0 + n, node=name) for n in range(12) for name in names], [])
    wanted = frozenset(names[::13])
    jobs = wanted | {f"other{n}" for n in range(others)}
    pages, cursor = [], None
    while cursor is not None or not pages:
        page = await history.query(ExecutionQuery(jobs=jobs), limit=5, cursor=cursor)
        pages.append([(execution.run_id - T0, execution.job) for execution in page.executions])
        cursor = page.cursor
        assert cursor is None or decode_cursor(cursor).job in wanted
    assert list(map(len, pages)) == [5] * 9 + [3]
    assert [run for page in pages for run in page] == [(n, name) for n in range(11, -1, -1) for name in sorted(wanted)]
    assert await history.count(ExecutionQuery(jobs=jobs, since=T0 + 2)) == 40


async def test_time_limits_beyond_all_executions(history: History) -> None:
    await history.write([ran("a", T0)], [])
    assert await history.count(ExecutionQuery(since=-(10**30), until=10**30)) == 1
    assert len((await history.query(ExecutionQuery(since=-(10**30), until=10**30))).executions) == 1
    assert (await history.query(ExecutionQuery(run_id=10**30))).executions == ()
    assert await history.count(ExecutionQuery(since=10**30)) == 0
    assert await history.count(ExecutionQuery(job="a", until=-(10**30))) == 0


async def test_a_cursor_is_not_affected_by_newer_executions(history: History) -> None:
    await history.write([ran("a", T0 + n) for n in range(10)], [])
    first = await history.query(ExecutionQuery(job="a"), limit=4)
    await history.write([ran("a", T0 + n) for n in range(10, 20)], [])
    second = await history.query(ExecutionQuery(job="a"), limit=4, cursor=first.cursor)
    assert [e.run_id - T0 for e in second.executions] == [5, 4, 3, 2]
    await history.delete("a", until=T0 + 2)
    assert (await history.query(ExecutionQuery(job="a"), limit=4, cursor=second.cursor)).executions == ()


@pytest.mark.parametrize("cursor", ["", "x", "é", "AAAA", "a b", "lKFh", "k" * 5000, "zwAAAAAAAAAA", "==="])
async def test_rejects_an_invalid_cursor(history: History, cursor: str) -> None:
    await history.write([ran("a", T0)], [])
    with pytest.raises(ValueError, match="not a cursor"):
        await history.query(ExecutionQuery(), cursor=cursor)


async def test_rejects_a_page_size_of_zero(history: History) -> None:
    with pytest.raises(ValueError, match="limit"):
        await history.query(ExecutionQuery(), limit=0)


async def test_a_write_with_new_and_known_records_counts_each_once(history: History) -> None:
    """One write can contain new, repeated, replacing and rejected records."""
    runs = [ran("a", T0 + n) for n in range(5)]
    lost = [msgspec.structs.replace(run, state=ExecutionState.LOST) for run in runs]
    await history.write([runs[0], lost[1]], [piece(runs[0], 0, b"first"), piece(runs[1], 4, b"late")])
    await history.write(
        [lost[0], runs[1], lost[2], runs[2], runs[3], lost[3], runs[4], runs[4]],
        [piece(run, 0, f"text{n}".encode()) for n, run in enumerate(runs)],
    )
    assert list((await history.query(ExecutionQuery())).executions) == runs[::-1]
    assert await history.daily_counts(1, today="2023-11-14") == [DayCount("2023-11-14", 5, 0)]
    found = await history.read_tails([run.key for run in runs], tail=100)
    texts = [found[run.key].data for run in runs]
    assert texts == [b"first", b"textlate", b"text2", b"text3", b"text4"]


async def test_daily_counts_use_the_day_an_execution_finished(history: History) -> None:
    today = "2023-11-14"
    midnight = (T0 // DAY + 1) * DAY
    finals = [state for state in ExecutionState if state.is_final]
    await history.write([ran("a", T0 + n, state) for n, state in enumerate(finals)], [])
    assert await history.daily_counts(1, today=today) == [DayCount(today, 1, 4)]
    await history.write([ran("b", T0, finished=midnight - 1), ran("b", T0 + 1, finished=midnight)], [])
    await history.write([ran("b", T0 + 2, ExecutionState.RUNNING), idle("b", T0 + 3)], [])
    assert await history.daily_counts(4, today="2023-11-15") == [
        DayCount("2023-11-12", 0, 0),
        DayCount("2023-11-13", 0, 0),
        DayCount(today, 2, 4),
        DayCount("2023-11-15", 1, 0),
    ]
    assert await history.daily_counts(0, today=today) == []
    await history.delete("a", until=midnight)
    await history.delete("b", until=midnight)
    assert await history.daily_counts(1, today=today) == [DayCount(today, 2, 4)]


async def test_daily_counts_of_some_jobs(history: History) -> None:
    midnight = (T0 // DAY + 1) * DAY
    ends = (
        (T0, ExecutionState.SUCCESS),
        (midnight - 1, ExecutionState.FAILED),
        (midnight, ExecutionState.LOST),
        (midnight + DAY - 1, ExecutionState.SUCCESS),
    )
    runs = [ran(job, T0 + n, state, finished=end) for job in "abc" for n, (end, state) in enumerate(ends)]
    await history.write([*runs, ran("a", T0 + 9, ExecutionState.RUNNING), idle("a", T0 + 10)], [])
    days = {"today": "2023-11-15", "jobs": frozenset({"a", "b", "none"})}
    both = [DayCount("2023-11-14", 2, 2), DayCount("2023-11-15", 2, 2)]
    assert await history.daily_counts(3, **days) == [DayCount("2023-11-13", 0, 0), *both]
    assert await history.daily_counts(1, **days) == both[1:]
    await history.delete("b", until=midnight)
    assert await history.daily_counts(1, **days) == [DayCount("2023-11-15", 1, 1)]
    assert await history.daily_counts(1, today="2023-11-15", jobs=frozenset()) == [DayCount("2023-11-15", 0, 0)]
    assert await history.daily_counts(1, today="2023-11-15") == [DayCount("2023-11-15", 3, 3)]


async def test_a_late_result_corrects_the_daily_count_of_a_lost_run(history: History) -> None:
    lost = ran("a", T0, ExecutionState.LOST, finished=T0)
    await history.write([lost], [])
    assert await history.daily_counts(2, today="2023-11-15") == [
        DayCount("2023-11-14", 0, 1),
        DayCount("2023-11-15", 0, 0),
    ]
    await history.write([msgspec.structs.replace(lost, state=ExecutionState.SUCCESS, finished=T0 + DAY)], [])
    corrected = [DayCount("2023-11-14", 0, 0), DayCount("2023-11-15", 1, 0)]
    assert await history.daily_counts(2, today="2023-11-15") == corrected
    await history.write([lost], [])
    assert await history.daily_counts(2, today="2023-11-15") == corrected


@pytest.mark.parametrize("today", ["", "2023-13-01", "today"])
async def test_rejects_an_invalid_day(history: History, today: str) -> None:
    with pytest.raises(ValueError):  # noqa: PT011 -- with any message
        await history.daily_counts(1, today=today)


async def test_deletes_one_job_up_to_a_time(history: History) -> None:
    names = ("a", "a-b", "A", "ab", "a%", "_", "a_")
    await history.write([ran(job, T0 + n) for job in names for n in range(5)], [])
    assert await history.delete("a", until=T0 + 2) == 3
    assert [e.run_id - T0 for e in (await history.query(ExecutionQuery(job="a"))).executions] == [4, 3]
    assert await history.delete("a_", until=T0 + 99) == 5
    assert await history.delete("none", until=T0) == 0
    assert await history.count(ExecutionQuery()) == 5 * 7 - 3 - 5


async def test_deletes_cancelled_triggers_with_their_job(history: History) -> None:
    """Executions of a later job with the same name are kept."""
    later = T0 + DAY
    cancelled = [
        Execution("a", later + n, state=ExecutionState.SKIPPED, decided=T0 + n, finished=T0 + n) for n in range(4)
    ]
    await history.write([*cancelled, ran("a", later), ran("a", T0)], [])
    assert await history.delete("a", until=T0 + 2) == 3
    assert [(e.run_id - later, e.attempt) for e in (await history.query(ExecutionQuery(job="a"))).executions] == [
        (3, 0),
        (2, 0),
        (0, 1),
    ]


async def test_deletes_many_executions(history: History) -> None:
    for start in range(0, 1250, 250):
        await history.write([ran("a", T0 + start + n) for n in range(250)], [])
    await history.write([ran("b", T0)], [])
    assert await history.delete("a", until=T0 + 1239) == 1240
    assert await history.count(ExecutionQuery()) == 11


async def test_concurrent_clients(history: History) -> None:
    async def client(number: int) -> None:
        for n in range(20):
            execution = ran(f"job{number % 4}", T0 + n, node=f"n{number}")
            await history.write([execution], [])
            assert await history.get(*execution.key) == execution

    await asyncio.gather(*(client(number) for number in range(16)))
    assert await history.count(ExecutionQuery()) == 320
    assert (await history.daily_counts(1, today="2023-11-14"))[0].success == 320


async def test_a_cancelled_write_does_not_affect_others(history: History) -> None:
    tasks = [asyncio.ensure_future(history.write([ran("a", T0 + n)], [])) for n in range(40)]
    await asyncio.sleep(0)
    for task in tasks[::2]:
        task.cancel()
    results = await asyncio.gather(*tasks, return_exceptions=True)
    assert all(result is None for result in results[1::2])
    await history.write([ran("a", T0 + SECOND)], [])
    kept = {e.run_id for e in (await history.query(ExecutionQuery(job="a"))).executions}
    assert kept >= {T0 + n for n in range(1, 40, 2)} | {T0 + SECOND}
