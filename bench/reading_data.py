"""The jobs and histories that `reading_bench` measures. As a program, it fills an SQLite history:

    python bench/reading_data.py FILE DATA SCALE

It runs with the package of whichever checkout is measured, so it only uses what the last release has too."""

import asyncio
import random
import sys
import time
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import batched
from pathlib import Path
from typing import Final

from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.storage.history.sqlite.history import SqliteHistory

JOBS: Final = 200
RUNS_PER_JOB: Final = 100
SHORT_RUNS: Final = 5000
LARGE_RUNS: Final = 1000
LARGE_BYTES: Final = 250_000
HUGE_BYTES: Final = 210_000_000
_SECOND: Final = 1_000_000_000
_CHUNK_BYTES: Final = 1_000_000
_TEAMS: Final = ("billing", "search", "mail", "shop", "data", "web", "audit", "ops")


def job_name(number: int) -> str:
    return f"{_TEAMS[number % len(_TEAMS)]}-task-{number}"


def jobs(data: str, scale: int) -> Iterator[Mapping[str, object]]:
    """Yield the definitions of the jobs. None of them is due within the next two hours."""
    if data != "usual":
        for name in ("small", "large", "huge"):
            job = {"name": name, "schedule": "@manually", "executor": "shell", "executor_config": {"command": "true"}}
            yield job | ({"retention": {"output": "none"}} if name == "huge" else {})
        return
    hours = [(time.gmtime().tm_hour + later) % 24 for later in range(3, 24)]
    for number in range(JOBS * scale):
        team = _TEAMS[number % len(_TEAMS)]
        minutes = "*/5" if number % 10 == 1 else number * 7 % 60
        in_hours = ",".join(map(str, sorted(hours))) if number % 2 else hours[number % len(hours)]
        job = {
            "name": job_name(number),
            "schedule": f"0 {minutes} {in_hours} * * *",
            "timezone": "UTC",
            "owner": team,
            "retries": number % 3,
            "metadata": {"team": team, "tier": str(number % 3)},
            "executor": "shell",
            "executor_config": {"command": f"/opt/{team}/bin/task --shard {number} --verbose"},
        }
        yield job | ({"schedule": "", "parent_job": job_name(number - 1)} if number % 10 == 9 else {})


@cache
def _log() -> bytes:
    """Return 10 MB of lines like those of a log, which is more than a compressor remembers."""
    pick = random.Random(1)
    verbs = ("fetched", "stored", "skipped", "retrying", "passed", "checked", "uploaded", "waiting for")
    nouns = ("invoice", "order", "index shard", "mailbox", "key range", "image", "customer", "report")
    return "".join(
        f"{line // 3600 % 24:02}:{line // 60 % 60:02}:{line % 60:02}.{pick.randrange(1000):03} INFO "
        f"{pick.choice(verbs)} {pick.choice(nouns)} {pick.getrandbits(32):08x} in {pick.randrange(900)} ms\n"
        for line in range(200_000)
    ).encode()


def output(number: int, size: int) -> bytes:
    start = number * size % (len(_log()) - size)
    return _log()[start : start + size]


def _runs(data: str, scale: int) -> Iterator[tuple[str, int]]:
    """Yield the job and the size of the output of each run, oldest first."""
    match data:
        case "usual":
            yield from [(job_name(number), 2000) for number in range(JOBS * scale)] * RUNS_PER_JOB
        case "short":
            yield from ((job_name(number % JOBS), 1200) for number in range(SHORT_RUNS))
        case "large":
            yield from [("small", 2000), ("large", LARGE_BYTES)] * LARGE_RUNS
        case _:
            yield "huge", HUGE_BYTES


def _execution(job: str, number: int, due: int, size: int) -> Execution:
    """One in 23 runs fails. One in 1,999 has the exit code 42, and one in 2,003 starts late."""
    exit_code = 42 if number % 1999 == 7 else int(number % 23 == 5)
    started = due + (600 * _SECOND if number % 2003 == 9 else 5_000_000)
    return Execution(
        job=job,
        run_id=due,
        attempt=1,
        node=f"n{number % 7}",
        state=ExecutionState.FAILED if exit_code else ExecutionState.SUCCESS,
        fire=due,
        decided=due + 1_000_000,
        started=started,
        finished=started + (number * 7919 % 30_000 + 50) * 1_000_000,
        exit_code=exit_code,
        epoch=1,
        spool="5f0e8a4c9d1b",
        output_size=size,
        output_sha256=random.Random(number).randbytes(32).hex(),
    )


async def fill(path: Path, data: str, scale: int) -> None:
    """Record runs that are spread over the last four days, and index their output."""
    runs = list(_runs(data, scale))
    step = 4 * 86_400 * _SECOND // len(runs)
    first = (int(time.time()) - 4 * 86_400 - 900) * _SECOND
    history = SqliteHistory(path)
    await history.open()
    for part in batched(enumerate(runs), 1000 if data == "usual" else 100, strict=False):
        executions = {number: _execution(job, number, first + number * step, size) for number, (job, size) in part}
        chunks = [
            OutputChunk(*run.key, start, output(number + start, min(run.output_size - start, _CHUNK_BYTES)))
            for number, run in executions.items()
            for start in range(0, run.output_size, _CHUNK_BYTES)
        ]
        for some in batched(chunks, 1 if data == "huge" else len(chunks), strict=False):
            await history.write([], some)
        await history.write(list(executions.values()), [])
    while await history.update_text_index():
        pass
    await history.close()


if __name__ == "__main__":
    asyncio.run(fill(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3])))
