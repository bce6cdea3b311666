"""Search by exit code, trigger and text, in every history."""

from itertools import product
from typing import TYPE_CHECKING, Any

from dkronpy.core.model.runs.execution import ExecutionState, Trigger
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.history.search import SearchCriteria, search
from tests.integration.storage.history.conftest import SECOND, T0, piece, ran

if TYPE_CHECKING:
    import pytest

    from dkronpy.storage.history.contract import History


async def groups(
    history: History, query: ExecutionQuery | None = None, *, limit: int = 7, **criteria: Any
) -> list[int]:
    """Return the groups found, over all pages."""
    found: list[int] = []
    cursor, pages = None, 0
    while True:
        page = await search(
            history,
            query or ExecutionQuery(),
            SearchCriteria(**criteria),
            limit=limit,
            cursor=cursor,
            timeout_seconds=pages % 2 * 10,
        )
        assert len(page.executions) <= limit
        found += [execution.run_id - T0 for execution in page.executions]
        cursor, pages = page.cursor, pages + 1
        if cursor is None:
            return found


async def test_search_criteria(history: History) -> None:
    triggers = (Trigger.SCHEDULE, Trigger.MANUAL, Trigger.PARENT)
    texts = [f"line {n}\nüber {'Straße' if n % 5 == 0 else 'weg'} 100%\n".encode() for n in range(60)]
    runs = [
        ran(
            ("a", "a-b")[n % 2],
            T0 + n,
            ExecutionState.FAILED if n % 3 else ExecutionState.SUCCESS,
            node=f"n{n % 4}",
            exit_code=n % 3,
            trigger=triggers[n % 3],
            output_size=len(texts[n]),
        )
        for n in range(60)
    ]
    await history.write(runs, [piece(run, 0, text) for run, text in zip(runs, texts, strict=True)])
    everything = list(range(59, -1, -1))
    assert await groups(history) == everything
    assert await groups(history, exit_codes=frozenset({2})) == [n for n in everything if n % 3 == 2]
    assert await groups(history, triggers=frozenset({"manual"})) == [n for n in everything if n % 3 == 1]
    some = ExecutionQuery(jobs=frozenset({"a-b", "none"}))
    assert await groups(history, some, text="über Straße") == [n for n in everything if n % 10 == 5]
    assert await groups(history, ExecutionQuery(jobs=frozenset()), text="über") == []
    assert await groups(history, text="über Straße 100%\n") == [n for n in everything if n % 5 == 0]
    assert await groups(history, text="ÜBER") == []
    assert await groups(history, text="%_") == []
    both = await groups(history, ExecutionQuery(job="a", node="n2"), text="Straße", exit_codes=frozenset({0, 2}))
    assert both == [n for n in everything if n % 5 == 0 and n % 4 == 2 and n % 3 != 1]
    failed = ExecutionQuery(states=frozenset({ExecutionState.FAILED}), since=T0 + 10, until=T0 + 20)
    assert await groups(history, failed, text="line 1") == [n for n in range(20, 9, -1) if n % 3 and n != 20]


async def test_search_in_any_case(history: History) -> None:
    texts = ["Disk FULL", "ÜBER C:\\Temp", "ОШИБКА", "ΟΔΟΣ", "磁盘 Full", "x" * 300_000 + "ÉCHEC" + "y" * 20]
    outputs = [b"\xff\0" + text.encode() for text in texts]
    runs = [ran("a", T0 + n, output_size=len(output)) for n, output in enumerate(outputs)]
    await history.write(runs, [piece(run, 0, output) for run, output in zip(runs, outputs, strict=True)])
    wanted = {"fuLL": [4, 0], "über c:\\temp": [1], "Ошибка": [2], "οδος": [3], "磁盘 f": [4], "échec": [5], "uber": []}
    assert {text: await groups(history, text=text, ignore_case=True) for text in wanted} == wanted


async def test_finds_text_that_spans_chunks(history: History) -> None:
    run, other = ran("a", T0, output_size=20_004), ran("a", T0 + SECOND, output_size=3)
    await history.write([run, other], [piece(run, 0, b"x" * 9_998), piece(run, 9_998, b"needle" + b"y" * 10_000)])
    await history.write([], [piece(other, 0, b"nee")])
    assert await groups(history, text="xneedley") == [0]
    assert await groups(history, text="nee") == [SECOND, 0]
    long = ran("b", T0 + 5, output_size=3 * 9_000)
    await history.write([long], [piece(long, n * 9_000, b"%9000d" % n) for n in range(3)])
    assert await groups(history, text="0" + " " * 8_999 + "1") == [5]


async def test_search_examines_a_few_executions_per_call(history: History, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each call continues right after the last examined execution, even within a group."""
    monkeypatch.setattr("dkronpy.storage.history.sql.tables._MAX_SCANNED_EXECUTIONS", 3)
    runs = [
        ran(job, T0 + n, state, node=node, output_size=9)
        for n, job, (node, state) in product(
            range(3),
            ("a", "b"),
            (("n1", ExecutionState.SUCCESS), ("n2", ExecutionState.FAILED), ("n3", ExecutionState.LOST)),
        )
    ]
    large = ran("a", T0 + 9, node="n1", output_size=40_000)
    await history.write([*runs, large], [piece(run, 0, b"some text") for run in runs[::2]])
    await history.write([], [piece(large, 0, b"x" * 39_995 + b" text")])
    for query in (
        ExecutionQuery(),
        ExecutionQuery(job="a"),
        ExecutionQuery(node="n1"),
        ExecutionQuery(states=frozenset({ExecutionState.LOST, ExecutionState.SUCCESS})),
    ):
        expected = [e for e in (await history.query(query)).executions if e in runs[::2] or e == large]
        assert await groups(history, query, text="text", limit=2) == [e.run_id - T0 for e in expected]
        assert await groups(history, query, text="texts") == []
    assert await groups(history, ExecutionQuery(states=frozenset()), text="text") == []


async def test_search_includes_running_executions(history: History) -> None:
    running = ran("a", T0, ExecutionState.RUNNING)
    await history.write([running], [piece(running, 0, b"so far")])
    assert await groups(history, text="so far") == [0]


async def test_the_output_of_a_lost_run_is_searched(history: History) -> None:
    lost = ran("a", T0, ExecutionState.LOST)
    await history.write([lost], [piece(lost, 0, b"the last words")])
    assert await groups(history, text="last words") == [0]
