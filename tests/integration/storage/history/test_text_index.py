"""Searches by text with an index find exactly what they find without one."""

import random
import subprocess
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest.mock import AsyncMock

import pytest

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.storage.history.contract import (
    ExecutionQuery,
    PagePosition,
    RetentionPolicy,
    decode_cursor,
    encode_position,
)
from dkronpy.storage.history.search import SearchCriteria, filter_executions, search
from dkronpy.storage.history.text import Needle
from tests.conftest import seeds
from tests.integration.storage.history.conftest import HISTORIES, T0, InPostgres, making, piece, ran, sqlite
from tests.support.released.releases import RELEASES

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Iterator

    from dkronpy.core.model.runs.execution import Execution
    from dkronpy.storage.history.contract import History

ALPHABET = (b"a", b"b", b"ab", b" ", b"\n", b"\t ", b"\xff", b"\xc3", b"\xbc", b"\0", b"%", b"Error")


@pytest.fixture(scope="module", params=["sqlite", "postgresql"])
def kind(request: pytest.FixtureRequest) -> Iterator[Any]:
    with making(HISTORIES[request.param]) as opened:
        yield opened


@pytest.fixture
async def history(kind: Any, monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[History]:
    """Return a history whose blocks are small, so that a few runs fill many of them."""
    for module, name, value in (
        ("indexed_tables", "MIN_BLOCK_RUNS", 3),
        ("indexed_tables", "RUNS_PER_TRANSACTION", 12),
        ("indexed_tables", "BLOCKS_PER_SEARCH", 4),
        ("tables", "_MAX_SCANNED_EXECUTIONS", 5),
        ("tables", "_MAX_SCANNED_SPANS", 2),
    ):
        monkeypatch.setattr(f"dkronpy.storage.history.sql.{module}.{name}", value)
    async with kind(60) as made:
        yield made


async def index(history: History) -> None:
    while await history.update_text_index():
        pass


async def found(
    history: History, query: ExecutionQuery, text: str, limit: int, *, ignore_case: bool = False
) -> list[Execution]:
    """Return what a search finds over all pages. Only the first has no cursor, and so uses no index."""
    executions: list[Execution] = []
    cursor = None
    while True:
        page = await search(
            history, query, SearchCriteria(text=text, ignore_case=ignore_case), limit=limit, cursor=cursor
        )
        executions += page.executions
        cursor = page.cursor
        if cursor is None:
            return executions


async def expected(history: History, query: ExecutionQuery, text: str, *, ignore_case: bool = False) -> list[Execution]:
    """Return the executions that match, checked one by one."""
    return await filter_executions(
        history,
        (await history.query(query, limit=10_000)).executions,
        SearchCriteria(text=text, ignore_case=ignore_case),
    )


def some_output(rng: random.Random) -> bytes:
    """Return a text that is mostly unlike the others."""
    parts = rng.choices(ALPHABET, k=rng.randrange(5))
    parts.insert(rng.randrange(len(parts) + 1), b"%d" % rng.randrange(10_000))
    return b"".join(parts)


def part_of(rng: random.Random, output: bytes) -> str:
    """Return a part of an output, or something like it."""
    start = rng.randrange(len(output))
    return output[start : start + rng.randrange(1, 7)].decode(errors="ignore") or "Error"


@pytest.mark.parametrize("seed", seeds(1, full=10))
async def test_finds_what_a_plain_search_finds(history: History, seed: int) -> None:
    """After many runs come small changes: new runs, old ones, more output, and results that come after their output."""
    rng = random.Random(seed)
    runs: dict[tuple[str, int, int, str], Execution] = {}
    ends: dict[tuple[str, int, int, str], int] = {}
    for step in range(10):
        chunks = []
        new: list[Execution] = []
        for _ in range(rng.randrange(1, 4) if step else 50):
            states = ExecutionState.SUCCESS, ExecutionState.FAILED
            run = ran(rng.choice("ab"), T0 + rng.randrange(60 + step), rng.choice(states), output_size=1)
            if run.key not in runs:
                runs[run.key] = run
                new.append(run)
            chunks.append(piece(run, ends.get(run.key, 0), some_output(rng)))
            ends[run.key] = ends.get(run.key, 0) + len(chunks[-1].data) + (rng.random() < 0.1)
        late = [run for run in new if rng.random() < 0.4]
        await history.write([run for run in new if run not in late], chunks)
        if rng.random() < 0.7:
            await index(history)
        await history.write(late, [])
        if rng.random() < 0.1:
            await history.delete(rng.choice("ab"), until=T0 + rng.randrange(20))
        if rng.random() < 0.1:
            await history.prune(RetentionPolicy(count=rng.randrange(20, 60)), now=T0)
        for chunk in chunks[:3]:
            query = ExecutionQuery(
                job=rng.choice((None, chunk.job)),
                states=rng.choice((None, None, frozenset({ExecutionState.FAILED}))),
                since=rng.choice((None, T0 + 10)),
                until=rng.choice((None, T0 + 40)),
                jobs=rng.choice((None, frozenset({"b", "c"}))),
            )
            for wanted, text in product((ExecutionQuery(), query), (part_of(rng, chunk.data), "Error")):
                assert await found(history, wanted, text, 3) == await expected(history, wanted, text), (step, text)
            other = part_of(rng, chunk.data).swapcase()
            matches = await found(history, query, other, 3, ignore_case=True)
            assert matches == await expected(history, query, other, ignore_case=True), (step, other)


async def test_cursors_tell_nothing_of_the_runs_of_other_jobs(history: History) -> None:
    """They don't depend on where the blocks of the index end, which is where runs of any job are."""
    runs = [ran("many", T0 + n, output_size=4) for n in range(300)]
    rare = [ran("rare", T0 + n, output_size=4) for n in range(7, 300, 97)]
    await history.write([*runs, *rare], [piece(run, 0, b"%4d" % (run.run_id - T0)) for run in (*runs, *rare)])
    await index(history)
    for query in (ExecutionQuery(jobs=frozenset({"rare"})), ExecutionQuery(job="rare")):
        cursor, places = None, []
        while cursor is not None or not places:
            page = await history.find_text_candidates(
                query, Needle(b" 104"), cursor=cursor or encode_position(PagePosition(T0 + 400, 1, "", ""))
            )
            cursor = page.cursor
            places.append(cursor and decode_cursor(cursor).run_id - T0)
        assert places[-1] is None
        assert {*places[:-1]} <= {run.run_id - T0 + 1 for run in rare}


async def blocks(history: Any) -> list[tuple[int, bytes | None]]:
    """Return the index: (last group, words) of each block."""
    rows = await history._read(lambda tables: tables._sql.fetch("SELECT upto, data FROM output_words ORDER BY upto"))
    return [(upto - T0, data) for upto, data in rows]


async def test_the_index_shrinks_with_the_history(history: History) -> None:
    runs = [ran("often", T0 + n, output_size=4) for n in range(240)]
    rare = [ran("rare", T0 + n, output_size=4) for n in range(0, 240, 30)]
    await history.write([*runs, *rare], [piece(run, 0, b"%4d" % (run.run_id - T0)) for run in (*runs, *rare)])
    await index(history)
    full = len(await blocks(history))
    assert full > 50
    await history.delete("often", until=T0 + 240)
    for _ in range(20):
        await history.update_text_index()
    assert len(await blocks(history)) < full / 4
    assert [run.run_id - T0 for run in await found(history, ExecutionQuery(), "90", 1)] == [90]


async def test_long_outputs_do_not_enlarge_the_index(kind: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.storage.history.sql.indexed_tables.MIN_BLOCK_RUNS", 3)
    monkeypatch.setattr("dkronpy.storage.history.sql.indexed_tables.RUNS_PER_TRANSACTION", 6)
    monkeypatch.setattr("dkronpy.storage.history.sql.tables._MAX_SCANNED_EXECUTIONS", 2)
    async with kind(10_000_000) as history:
        runs = [ran("a", T0 + n, output_size=500_000 if n == 1 else 5) for n in range(12)]
        numbers = b" ".join(b"%d" % n for n in range(70_000))
        await history.write(runs, [piece(run, 0, numbers if run == runs[1] else b"small") for run in runs])
        await index(history)
        words = [data for _, data in await blocks(history)]
        assert words[0] == b""
        assert {bytes(data) for data in words[1:] if data is not None} == {b" small "}
        assert await found(history, ExecutionQuery(), "69998 69999", 5) == [runs[1]]
        assert await found(history, ExecutionQuery(), "small", 5) == [run for run in reversed(runs) if run != runs[1]]


async def test_late_results_and_output_are_found(history: Any) -> None:
    runs = [ran("a", T0 + n, output_size=5) for n in range(40)]
    running, other = runs[3], runs[5]
    await history.write([run for run in runs if run != running], [piece(run, 0, b"early") for run in runs])
    await index(history)
    assert await found(history, ExecutionQuery(), "early", 5) == [run for run in reversed(runs) if run != running]
    await history.write([running], [piece(other, 5, b" and late")])
    for _ in range(2):
        assert await found(history, ExecutionQuery(), "early", 5) == runs[::-1]
        assert await found(history, ExecutionQuery(), "early and", 5) == [other]
        await index(history)


@pytest.fixture(params=RELEASES, ids=lambda release: release.name)
def released(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Return the history that a release has written."""
    subprocess.run(["tar", "-xzf", request.param / "data.tar.gz", "-C", tmp_path], check=True)
    return tmp_path / "data" / "history.db"


async def test_indexes_the_history_of_a_release(released: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with sqlite(released) as history:
        runs = (await history.query(ExecutionQuery())).executions
        outputs = [(await history.read_output(*run.key)).data.decode(errors="ignore") for run in runs]
        texts = {text[place : place + 6] for text in outputs for place in range(0, len(text), 5)}
        assert len(texts) > 1
        before = {text: await found(history, ExecutionQuery(), text, 3) for text in texts}
        monkeypatch.setattr("dkronpy.storage.history.sql.indexed_tables.RUNS_PER_TRANSACTION", 2)
        monkeypatch.setattr("dkronpy.storage.history.sql.indexed_tables.MIN_BLOCK_RUNS", 1)
        monkeypatch.setattr("dkronpy.storage.history.sql.tables._MAX_SCANNED_EXECUTIONS", 1)
        await index(history)
        assert await blocks(history)
        assert {text: await found(history, ExecutionQuery(), text, 3) for text in texts} == before


async def test_a_database_that_rejects_the_index(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(
        "dkronpy.storage.history.postgresql.schema.TEXT_INDEX_SQL", "CREATE TABLE output_words (); SELECT forbidden()"
    )
    monkeypatch.setattr(InPostgres, "spare", [])
    with making(HISTORIES["postgresql"]) as opened:
        monkeypatch.setattr(InPostgres, "empty", AsyncMock())
        async with opened() as history:
            run = ran("a", T0, output_size=4)
            await history.write([run], [piece(run, 0, b"text")])
            assert not await history.update_text_index()
            assert await found(history, ExecutionQuery(), "ex", 1) == [run]
    assert [record.message for record in caplog.records if "no index" in record.message]


@pytest.mark.parametrize("has_colours", [False, True])
async def test_colours_hide_nothing_in_the_index(history: History, monkeypatch: pytest.MonkeyPatch, has_colours: bool):
    if has_colours:  # as release 0.4.0 writes it
        monkeypatch.setattr(
            "dkronpy.storage.history.sql.indexed_tables.extract_words", lambda texts: b" %b " % b" ".join(texts)
        )
    runs = [ran("a", T0 + n, output_size=20) for n in range(30)]
    await history.write(runs, [piece(run, 0, b"\x1b[1mFATAL\x1b[0m disk" if run is runs[1] else b"ok") for run in runs])
    await index(history)
    assert await found(history, ExecutionQuery(), "FATAL disk", 10) == [runs[1]]
