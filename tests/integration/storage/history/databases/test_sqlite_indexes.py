"""Every statement of the embedded history uses an index."""

import re
import sqlite3
import time
from contextlib import closing
from itertools import product
from typing import TYPE_CHECKING

import pytest

from bench.history_bench import fill
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.storage.history.contract import ExecutionQuery, RetentionPolicy
from tests.integration.storage.history.conftest import DAY, T0, idle, piece, ran, sqlite

if TYPE_CHECKING:
    from pathlib import Path


async def test_no_statement_scans_or_sorts(path: Path) -> None:
    statements: dict[str, None] = {}
    async with sqlite(path) as history:
        connections = [history._database._connection]
        connections += [history._database._readers.get_nowait() for _ in range(3)]
        for connection in connections[1:]:
            history._database._readers.put(connection)
        for connection in connections:
            connection.set_trace_callback(lambda statement: statements.update({statement: None}))
        run = ran("a", T0)
        await history.write([ran("a", T0 + n) for n in range(10)] + [idle("a", T0 + n) for n in range(10)], [])
        await history.write(
            [idle("a", T0), run, ran("a", T0 + 1, ExecutionState.FAILED)], [piece(run, 0, b"0123456789")]
        )
        await history.write([], [piece(run, 5, b"56789abc"), piece(run, 20, b"x"), piece(run, 300_000, b"x")])
        await history.query(ExecutionQuery())
        for job, states, node, bounds, jobs in product(
            (None, "a"),
            (None, frozenset({ExecutionState.SUCCESS}), frozenset({ExecutionState.FAILED, ExecutionState.SKIPPED})),
            (None, "n1"),
            (False, True),
            (None, frozenset({"a", "b"})),
        ):
            query = ExecutionQuery(
                job=job,
                states=states,
                node=node,
                since=T0 if bounds else None,
                until=T0 + 3 if bounds else None,
                jobs=jobs,
            )
            page = await history.query(query, limit=1)
            if page.cursor:
                await history.query(query, limit=5, cursor=page.cursor)
            await history.count(query)
        await history.get(*run.key)
        await history.read_output(*run.key, offset=-3)
        await history.read_output(*run.key, offset=3)
        await history.read_tails([run.key], tail=3)
        await history.daily_counts(30, today="2023-11-14")
        await history.prune(RetentionPolicy(1000), now=T0)
        await history.write([ran("a", T0 + 20), idle("a", T0 + 21), ran("b", T0)], [])
        await history.prune(RetentionPolicy(1000, DAY, 100, 2000, 2 * DAY), now=T0 + DAY + DAY // 2)
        await history.prune(RetentionPolicy(3), now=T0)
        await history.write(
            [ran("a", T0 + 100 + n) for n in range(5)] + [idle("a", T0 + 100 + n) for n in range(5)], []
        )
        await history.prune(RetentionPolicy(2, age=2 * DAY), now=T0 + 2 * DAY + DAY // 2)
        await history.write([idle("a", T0)], [])
        await history.delete("a", until=T0 + 50)
        await history.delete("a", until=T0 + 500)
        await history.delete_many({"a": T0 + 500, "b": T0})

        assert len(statements) > 150
        for connection in connections:
            connection.set_trace_callback(None)
        explained = 0
        for statement in statements:
            if not statement.startswith(("SELECT", "INSERT", "UPDATE", "DELETE")):
                continue
            plan = [row[3] for row in connections[0].execute(f"EXPLAIN QUERY PLAN {statement}")]
            # Only the count of all executions and a statement's own tables may be scanned.
            allowed = statement == "SELECT count(*) FROM execution"
            for step in plan:
                scans = re.match("SCAN (execution|output|last|job|day)\\b", step)
                assert allowed or not scans, (statement, plan)
                assert "TEMP B-TREE" not in step, (statement, plan)
            explained += 1
        assert explained > 140


@pytest.mark.full
@pytest.mark.timeout(900)  # writing them takes minutes beside other tests
async def test_reads_the_newest_of_a_million_executions_quickly(path: Path) -> None:
    async with sqlite(path):
        pass
    fill(path, 1_000_000)
    with closing(sqlite3.connect(path)) as connection:
        began = time.process_time()
        connection.execute("SELECT count(*) FROM execution WHERE instr(record, 'nothing')").fetchall()
        scan = time.process_time() - began
    async with sqlite(path) as history:
        for query in (
            ExecutionQuery(job="busy"),
            ExecutionQuery(job="busy", states=frozenset({ExecutionState.FAILED})),
            ExecutionQuery(job="busy", node="n3"),
            ExecutionQuery(states=frozenset({ExecutionState.LOST})),
            ExecutionQuery(node="n1"),
            ExecutionQuery(),
        ):
            times: list[float] = []
            for _ in range(9):
                began = time.process_time()
                await history.query(query, limit=100)
                times.append(time.process_time() - began)
            assert sorted(times)[4] < scan / 20, (query, times, scan)
