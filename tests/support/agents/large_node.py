"""A node with many jobs, a long history and a steady stream of runs. The runs are only records; no process starts.

`large_node` starts it in a process of its own.
"""

import asyncio
import sqlite3
import subprocess
import sys
import time
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from itertools import cycle, islice
from pathlib import Path

import msgspec
import uvloop
from aiohttp import web

from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.records import RunRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.store.contract import Delete, Operation, Put
from dkronpy.storage.store.embedded.store import SqliteStore
from tests.support.agents.api_node import NODE, ApiNode, api_node
from tests.support.forked import ROOT
from tests.support.processes import HOST, free_port
from tests.support.valid_job import valid_job
from tests.support.waiting import until

JOBS = 10_000
VIEWS = {
    "/jobs": (".table .name", "job-00000"),
    "/jobs?page=150": (".table .name", "job-07450"),
    "/jobs?q=0999": (".table .name", "job-00999"),
    "/jobs?sort=next&order=DESC": (".table .name", "job-"),
    "/jobs?by=name&folder=job&page=2": (".table .name", "job-00050"),
    "/jobs/job-00042": (".list li", "Succeeded"),
    "/jobs/job-00042?tab=runs&pick=first": (".table .pick", "Pick"),
    "/runs?status=failed": (".table .name", "job-"),
    "/timeline": (".tl-label", "job-00000"),
    "/timeline?range=month&page=150": (".tl-label", "job-07450"),
    "/timeline?by=node": (".tl-label", "node1"),
    "/nodes/node1": (".card", "100 of 10000"),
}
"""Addresses in the dashboard, and a selector and text of what each shows with these jobs."""

_SECOND = 1_000_000_000
_TICK = 0.1
"""Seconds between two commits of started and finished runs."""
_ENDS = (ExecutionState.SUCCESS,) * 18 + (ExecutionState.FAILED, ExecutionState.SKIPPED)


def batched[T](items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Yield lists of `size` items."""
    iterator = iter(items)
    while batch := list(islice(iterator, size)):
        yield batch


def job_name(number: int) -> str:
    return f"job-{number:05}"


async def _define(node: ApiNode, count: int) -> None:
    """Create jobs with their state, many in each commit."""
    since = time.time_ns()
    for numbers in batched(range(count), 30):
        written: list[Operation] = []
        for number in numbers:
            spec = {
                "name": job_name(number),
                "schedule": f"0 {number % 60} {number % 24} * * *",
                "executor": "shell",
                "executor_config": {"command": "date"},
                "tags": {"server": "true:1"},
            }
            job = msgspec.structs.replace(valid_job(spec, now=since), since=since, created=since)
            status = JobStatus.FAILED if number % 20 == 19 else JobStatus.SUCCESS
            state = JobState(adopted=since, success_count=95, error_count=5, last_success=since, status=status)
            written += [Put(node.keys.job(job.name), encode(job)), Put(node.keys.state(job.name), encode(state))]
        await node.store.commit([], written)


def _past(jobs: int, count: int) -> Iterator[Execution]:
    """Yield past executions of all jobs in turn, one every 1.5 seconds up to now."""
    begin = time.time_ns() - count * 1_500_000_000
    for number in range(count):
        group = begin + number * 1_500_000_000
        end = _ENDS[(number // jobs + number) % len(_ENDS)]
        yield _run(job_name(number % jobs), group, end)


def _fill(path: Path, executions: Iterable[Execution]) -> None:
    """Fill an empty history quickly: create the indexes last and never sync."""
    connection = sqlite3.connect(path, isolation_level=None)
    connection.execute("PRAGMA synchronous = OFF")
    indexes = connection.execute("SELECT name, sql FROM sqlite_master WHERE type = 'index' AND sql <> ''").fetchall()
    connection.execute("BEGIN")
    for name, _ in indexes:
        connection.execute(f"DROP INDEX {name}")
    connection.executemany(
        "INSERT INTO execution (job, grp, attempt, node, state, ended, record) VALUES (?, ?, ?, ?, ?, ?, ?)",
        ((*run.key, run.state, run.finished or run.decided, msgspec.json.encode(run)) for run in executions),
    )
    for _, statement in indexes:
        connection.execute(statement)
    connection.execute("COMMIT")
    connection.close()


def _run(job: str, group: int, state: ExecutionState) -> Execution:
    if state is ExecutionState.SKIPPED:
        return Execution(job, group, 0, "", state, "overlap", fire=group, decided=group)
    started = group + 20_000_000
    finished = None if not state.is_final else started + 800_000_000 + group % 700_000_000
    code = None if not state.is_final else int(state is not ExecutionState.SUCCESS)
    return Execution(
        job, group, 1, NODE, state, trigger=Trigger.SCHEDULE, fire=group, decided=group + 2_000_000, started=started,
        finished=finished, exit_code=code, epoch=1, output_size=0,
    )  # fmt: skip


def _kept(node: ApiNode, runs: list[Execution]) -> list[Operation]:
    """Return the operations that store these runs as in flight."""
    return [Put(node.keys.run(run.job, run.run_id), encode(RunRecord((run,)))) for run in runs]


async def _live(node: ApiNode, jobs: int, rate: int) -> None:
    """Start `rate` runs per second, each of which ends a second later."""
    numbers = cycle(range(jobs))
    flying: list[list[Execution]] = []
    while True:
        tick = asyncio.get_running_loop().time() + _TICK
        now = time.time_ns()
        begun = [_run(job_name(next(numbers)), now + n, ExecutionState.RUNNING) for n in range(round(rate * _TICK))]
        written: list[Operation] = [Put(node.keys.run(run.job, run.run_id), encode(RunRecord((run,)))) for run in begun]
        flying.append(begun)
        if len(flying) > round(1 / _TICK):
            ended = [_run(run.job, run.run_id, ExecutionState.SUCCESS) for run in flying.pop(0)]
            await node.history.write(ended, [])
            await node.write(*_kept(node, ended))
            written += [Delete(node.keys.run(run.job, run.run_id)) for run in ended]
        await node.write(*written)
        await asyncio.sleep(max(tick - asyncio.get_running_loop().time(), 0))


async def _serve(directory: Path, port: int, executions: int, rate: int) -> None:
    store, history = SqliteStore(directory / "store.db"), SqliteHistory(directory / "history.db")
    async with api_node(directory, store=store, history=history) as node:
        _fill(directory / "history.db", _past(JOBS, executions))
        await _define(node, JOBS)
        runner = web.AppRunner(node.app, access_log=None)
        await runner.setup()
        await web.TCPSite(runner, HOST, port).start()
        print("ready", flush=True)  # noqa: T201 - the caller waits for this line
        await _live(node, JOBS, rate)


@contextmanager
def large_node(folder: Path, executions: int, rate: int) -> Generator[str]:
    """Run such a node with its data in `folder` and `rate` runs per second. Return its origin once it answers."""
    port, output = free_port(), folder / "log"
    command = [
        sys.executable,
        "-m",
        "tests.support.agents.large_node",
        str(folder),
        str(port),
        str(executions),
        str(rate),
    ]
    with output.open("wb") as log:
        process = subprocess.Popen(command, cwd=ROOT, stdout=log, stderr=log)
    try:
        until(lambda: output.read_text().startswith("ready"), 300 + executions / 10_000, "the node answers")
        yield f"http://{HOST}:{port}"
    finally:
        process.kill()
        process.wait()


if __name__ == "__main__":
    uvloop.run(_serve(Path(sys.argv[1]), *map(int, sys.argv[2:5])))
