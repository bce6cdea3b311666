"""A new leader corrects what a clock that was a day ahead has written, within the limits of the store."""

import asyncio
import time
from unittest.mock import AsyncMock

import pytest

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Cursor, Pause, RunRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.planner.timing.clock_correction import REWIND_MARGIN_NS
from dkronpy.core.planner.timing.early_fires import early_fires
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.store.contract import Put
from tests.unit.cluster.leader.test_sessions import Bench, leading

DAY = 86_400 * SECOND


def missed(fire: int, last: int = 0, count: int = 1) -> Execution:
    late = Reason.OUTSIDE_WINDOW
    return Execution(
        "busy", fire, state=ExecutionState.MISSED, reason=late, fire=fire, finished=fire, last=last, count=count
    )


async def write(resources: LeaderResources, **records: object) -> None:
    await resources.mirror.wait_for_revision(
        await resources.store.commit([], [Put(key, encode(new)) for key, new in records.items()])
    )


async def stopped(bench: Bench) -> tuple[LeaderResources, ClockCorrection]:
    """Stop the leader and return what the next one works with."""
    bench.leader.stop()
    resources = bench.leader._resources
    return resources, ClockCorrection(resources, bench.epoch)


async def test_corrects_a_job_that_ran_every_second_for_a_day() -> None:
    async with leading() as bench:
        resources, correction = await stopped(bench)
        now = time.time_ns() // SECOND * SECOND
        old, new = Job("busy", now - DAY, now - DAY, schedule="* * * * * *"), Job("new", now + DAY, now + DAY)
        keys = resources.keys
        await write(
            resources,
            **{
                keys.job("busy"): old,
                keys.job("new"): new,
                keys.edit("new", now + DAY): Edit(now + DAY, "me", new),
                keys.state("busy"): JobState(adopted=now - DAY, status_run_id=now + DAY, last_success=now + DAY),
                keys.run("busy", now + 7 * SECOND): RunRecord((missed(now + 7 * SECOND),)),
                keys.cursor(): Cursor(now + DAY, "busy", 90_000),
                keys.pause(): Pause(now + DAY),
                keys.calendar("c"): CalendarRecord((CalendarRevision(now + DAY, calendar=Calendar()),)),
            },
        )
        spans_now = missed(now - 1000 * SECOND, last=now + 2000 * SECOND, count=3001)
        between = Execution(
            "busy", now - 900 * SECOND, 1, "n1", ExecutionState.SUCCESS, fire=now - 900 * SECOND, finished=now
        )
        await resources.history.write([spans_now, between, missed(now + 3000 * SECOND)], [])

        await correction.run()

        mirror = resources.mirror
        assert mirror.cursor is not None
        assert mirror.cursor.value.time <= time.time_ns() - REWIND_MARGIN_NS
        state = mirror.states["busy"].value
        early = early_fires(state)
        assert early[0] == now + 2001 * SECOND
        assert len(early) == 86_400 - 2001
        assert len(encode(state)) < 5000
        assert max(state.status_run_id, state.last_success or 0) <= time.time_ns()
        assert mirror.jobs["new"].value.since == mirror.jobs["new"].value.created <= time.time_ns()
        assert [edit.since for edit in await resources.catalog.jobs.list_edits("new")] == [
            mirror.jobs["new"].value.since
        ]
        assert mirror.pause is not None
        assert mirror.pause.value.since <= time.time_ns()
        assert mirror.calendars["c"].value.revisions[0].since <= time.time_ns()
        assert "busy" not in mirror.executions
        ran, left = (await resources.history.query(ExecutionQuery(job="busy"))).executions
        assert ran == between
        assert (left.fire, left.last) == (spans_now.fire, mirror.cursor.value.time - 1)
        assert left.count == (left.last - left.fire) // SECOND + 1


async def test_a_tombstone_moves_with_its_deletion() -> None:
    async with leading() as bench:
        resources, correction = await stopped(bench)
        keys, deletion = resources.keys, Edit(time.time_ns() + DAY, "me")
        await write(resources, **{keys.edit("gone", deletion.since): deletion, keys.tombstone("gone"): deletion})
        await correction.run()
        (moved,) = await resources.catalog.jobs.list_edits("gone")
        assert moved.since <= time.time_ns()
        assert resources.mirror.tombstones["gone"].value == moved


async def test_reads_nothing_of_jobs_that_were_deleted_before_the_corrected_time(monkeypatch) -> None:
    async with leading() as bench:
        resources, correction = await stopped(bench)
        keys, now = resources.keys, time.time_ns()
        long_ago = now - 2 * REWIND_MARGIN_NS
        states = {
            "old": JobState(adopted=long_ago, purge=long_ago),
            "recent": JobState(adopted=now, purge=now),
            "fired-later": JobState(adopted=long_ago, purge=long_ago, settled=(now + DAY,)),
            "unadopted": JobState(adopted=long_ago),
        }
        records = {keys.state(name): state for name, state in states.items()}
        await write(resources, **records, **{keys.cursor(): Cursor(now + DAY, "", 9)})
        monkeypatch.setattr(resources.history, "query", query := AsyncMock(wraps=resources.history.query))
        await correction.run()
        assert {call.args[0].job for call in query.call_args_list} == states.keys() - {"old"}


async def test_nothing_changes_if_nothing_lies_in_the_future() -> None:
    async with leading() as bench:
        resources, correction = await stopped(bench)
        await write(resources, **{resources.keys.cursor(): Cursor(time.time_ns() + SECOND // 2, "a", 5)})
        before = resources.mirror.revision
        await correction.run()
        assert resources.mirror.revision == before
        assert resources.mirror.cursor is not None
        assert resources.mirror.cursor.value.time <= time.time_ns(), (
            "the leader should wait until the cursor's time has come"
        )


async def test_a_server_with_a_wrong_clock_corrects_nothing() -> None:
    async def off(fresh: bool) -> str | None:
        assert fresh
        return "its clock is off"

    async with leading() as bench:
        resources, _ = await stopped(bench)
        object.__setattr__(resources, "compare_clock", off)
        with pytest.raises(LeadershipLostError, match="its clock is off"):
            await ClockCorrection(resources, bench.epoch, clock_set=True).run()


async def test_corrects_runs_on_hundreds_of_nodes() -> None:
    async with leading() as bench:
        resources, correction = await stopped(bench)
        now, keys = time.time_ns() // SECOND * SECOND, resources.keys
        job = Job("fleet", now - DAY, now - DAY, schedule="0 * * * * *")
        await write(resources, **{keys.job("fleet"): job, keys.state("fleet"): JobState(adopted=now - DAY)})
        fires = range(now + DAY, now + DAY + 5 * 60 * SECOND, 60 * SECOND)
        for fire in fires:
            retries = [
                Execution("fleet", fire, 2, f"n{n}", ExecutionState.QUEUED, fire=fire, decided=fire) for n in range(700)
            ]
            await write(resources, **{keys.run("fleet", fire): RunRecord(tuple(retries))})
        await write(resources, **{keys.cursor(): Cursor(now + DAY + 3600 * SECOND, "fleet", 9000)})
        async with asyncio.timeout(20):
            await correction.run()
        held = [record.value.executions[0] for record in resources.mirror.run_records.values()]
        assert len(held) == len(fires)
        assert all(run.decided < now + 60 * SECOND for run in held)
