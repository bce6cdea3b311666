"""Jobs are renamed while they run and leaders die at any commit. A job's command is its first name."""

import asyncio
import random
import time
from itertools import pairwise
from typing import Any

import pytest

from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Catchup, Concurrency, Job
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.storage.history.contract import ExecutionQuery
from tests.conftest import seeds
from tests.simulation.guarantee.leaders import Leaders
from tests.support.virtual_time import on_virtual_clocks

FIRES = 15
JOBS: dict[str, dict[str, Any]] = {
    "root": {"schedule": "* * * * * *", "retries": 1},
    "left": {"parent_job": "root"},
    "right": {"parent_job": "root", "concurrency": Concurrency.QUEUE},
    "join": {"depends_on": Dependency((Parent("left"), Parent("right")))},
    "alone": {"schedule": "* * * * * *", "concurrency": Concurrency.FORBID},
    "hashed": {"schedule": "H/5 * * * * *"},
}


@pytest.mark.parametrize("seed", seeds(2, full=200))
@on_virtual_clocks
async def test_renames_lose_and_double_nothing(seed: int) -> None:
    rng = random.Random(seed)
    leaders = Leaders(rng)
    mirror = leaders.mirror
    catalog = leaders.catalog
    history = leaders.history
    ledger = leaders.node.ledger
    leaders.has_faults = lambda: mirror.open_renames
    leaders.node.unreliable.add("root")
    first = (time.time_ns() // SECOND + 3) * SECOND
    fires = list(range(first, first + FIRES * SECOND, SECOND))
    names = {name: name for name in JOBS}
    async with leaders.running():
        for name, fields in JOBS.items():
            times = {"starts_at": first, "expires_at": fires[-1] + 1} if "schedule" in fields else {}
            job = Job(
                name, executor="shell", executor_config={"command": name}, catchup=Catchup(HOUR), **fields | times
            )
            await catalog.jobs.put(job, by="test")
        while time.time_ns() < fires[-1]:
            await asyncio.sleep(rng.random())
            # There are so few names that jobs soon get each other's, and their own back.
            name = rng.choice(list(JOBS))
            new = rng.choice(sorted({*JOBS, "a", "z"}.difference(names.values())))
            rename = Rename(names[name], new, mirror.jobs[names[name]].value.created)
            await catalog.renames.wait_until_ended(await catalog.renames.request(rename, by="test"))
            names[name] = new
        await asyncio.sleep(150)

    runs = leaders.node.runs
    assert runs("root") == fires
    assert [len(runs(job)) for job in ("left", "right", "join")] == [FIRES] * 3
    assert runs("hashed") in [fires[offset::5] for offset in range(5)]
    assert all(one[3] <= other[2] for job in ("alone", "right") for one, other in pairwise(ledger[job])), "an overlap"
    assert (leaders.node.spool, mirror.run_records, set(mirror.states)) == ({}, {}, set(names.values()))
    for job, name in names.items():
        recorded = (await history.query(ExecutionQuery(job=name), limit=1000)).executions
        ran = [execution for execution in recorded if execution.attempt]
        assert len({execution.run_id for execution in recorded}) == (FIRES // 5 if job == "hashed" else FIRES)
        assert sorted(execution.key[1:3] for execution in ran) == sorted(entry[:2] for entry in ledger[job])
        assert {(await history.read_output(*execution.key)).data for execution in ran} == {b"begin end"}
        assert mirror.states[name].value.ended_count == len(ran)
        assert (await history.get_statistics([name]))[name].figures.observed == len(ran)
        assert [edit.job for edit in await catalog.jobs.list_edits(name)] == [mirror.jobs[name].value]
        if job == "join":
            assert sorted(execution.chain.ancestors[names["root"]] for execution in ran) == fires
