"""What needs the real leader and catalog: the upgrade of windows, and the trash."""

import asyncio
import random
import time

from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.simulation.guarantee.leaders import Leaders
from tests.support.virtual_time import on_virtual_clocks
from tests.support.waiting import eventually

JOB = Job("job", schedule="@daily", executor="shell", executor_config={"command": "work"})


@on_virtual_clocks
async def test_a_window_that_nobody_chose_is_reset_once():
    leaders = Leaders(random.Random(1))
    mirror, jobs = leaders.mirror, leaders.catalog.jobs

    async def window_after_failover(*, is_upgrade):
        await asyncio.sleep(2)
        leaders.may_lead.clear()
        leaders.kill_leader()
        await asyncio.sleep(2)
        if is_upgrade:
            cursor = replace(mirror.cursor.value, windows_reset=False)
            await leaders.store.commit([], [Put(mirror.keys.cursor(), encode(cursor))])
        leaders.may_lead.set()
        await asyncio.sleep(5)
        return mirror.definitions["job"].catchup.window

    async with leaders.running():
        await jobs.put(replace(JOB, disabled=True), by="test")
        await jobs.put(replace(JOB, catchup=Catchup(MINUTE)), by="test")
        assert await window_after_failover(is_upgrade=True) is None
        await jobs.put(replace(JOB, catchup=Catchup(MINUTE), owner="ops"), by="test")
        assert await window_after_failover(is_upgrade=False) == MINUTE


@on_virtual_clocks
async def test_an_undelete_does_not_repeat_a_run_that_was_in_flight():
    leaders = Leaders(random.Random(1))
    catalog = leaders.catalog
    async with leaders.running():
        job = replace(JOB, schedule=f"@after {format_rfc3339((time.time_ns() // SECOND + 5) * SECOND)} <PT2H")
        await catalog.jobs.put(job, by="test")
        await eventually(lambda: leaders.node.ledger["work"])
        await catalog.jobs.delete("job", by="test")
        await asyncio.sleep(10)
        ((id, _),) = catalog.trash.find("job")
        await catalog.jobs.undelete(id, job, by="test")
        await asyncio.sleep(10)
    assert len(leaders.node.ledger["work"]) == 1
