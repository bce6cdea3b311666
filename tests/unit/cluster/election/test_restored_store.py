"""A store comes back with old data or empty while the servers keep running."""

import asyncio
import time

import pytest

from dkronpy.cluster.election.claims import OutdatedEpochError, claim_leadership, write_back_runs
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import EarlyFires, JobState, JobStatus
from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.records import Backfill, BackfillPolicy, BackfillProgress, Cursor, RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.timing.backlog import find_undecided_ranges
from dkronpy.core.planner.timing.early_fires import early_fires, pack_fires
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import EMPTY_STORE_MESSAGE, Mirror
from dkronpy.storage.store.contract import Delete, Put
from tests.support.storage.memory_store import MemoryStore
from tests.support.virtual_time import run
from tests.unit.cluster.election.servers import KEYS, Servers, on_virtual_time


@pytest.fixture(autouse=True)
def _virtual(monkeypatch: pytest.MonkeyPatch) -> None:
    on_virtual_time(monkeypatch)


def group(number: int) -> Put:
    return Put(KEYS.run("a", number), encode(RunRecord((Execution("a", number, 1, "n1"),))))


def trigger(number: int) -> Put:
    return Put(KEYS.trigger("a", number), encode(TriggerRecord(number)))


async def take_snapshot_and_change_leader(servers: Servers):
    """Take a snapshot, kill the leader and move the cursor. Return the old leader, the snapshot and its revision."""
    former, data = await servers.wait_for_leader(), servers.data
    data.commit([], [Put(KEYS.cursor(), encode(Cursor(5, "a", 7)))])
    await asyncio.sleep(3)
    snapshot, revision = dict(data.entries), data.revision
    await former.kill()
    await servers.wait_for_leader()
    data.commit([], [Put(KEYS.cursor(), encode(Cursor(10, "a", 12)))])
    await asyncio.sleep(5)
    return former, snapshot, revision


def test_decisions_and_runs_in_flight_are_written_back_to_a_restored_store() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data = servers.data
        data.commit([], [Put(KEYS.job("a"), encode(Job("a", 1))), group(1), trigger(2), trigger(3)])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(5, "a", 7)))])
        snapshot, revision = dict(data.entries), data.revision
        data.commit([], [Delete(KEYS.run("a", 1)), Delete(KEYS.trigger("a", 2)), group(8), trigger(9)])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(10, "a", 12)))])
        await asyncio.sleep(10)
        led = servers.terms[-1][2]

        await servers.restore(snapshot, revision)
        await servers.until(lambda: servers.leader() and servers.terms[-1][2] > led, 15)
        assert KEYS.cursor.decode(data.entries[KEYS.cursor()].value) == Cursor(10, "a", 12)
        kept = {key for key in data.entries if key.startswith((f"{KEYS.root}runs", f"{KEYS.root}triggers"))}
        assert kept == {part.key for part in (trigger(3), group(8), trigger(9))}
        await asyncio.sleep(1)
        assert [list(server.mirror.executions["a"]) for server in servers.servers.values()] == [[("a", 8, 1, "n1")]] * 3

        data.commit([], [Delete(KEYS.run("a", 8)), Put(KEYS.cursor(), encode(Cursor(20, "a", 13)))])
        leader = await servers.wait_for_leader()
        await leader.kill()
        await servers.until(servers.leader, 10)
        assert KEYS.run("a", 8) not in data.entries, "the run should only be written back once"
        await servers.close()

    run(main())


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("leader_survives", [True, False])
def test_a_server_that_remembers_the_runs_needs_no_election_to_write_them_back(leader_survives, seed) -> None:
    """Otherwise, a server that starts after the restore could lead first. The last leader remembers most."""

    async def main() -> None:
        servers = Servers(*(f"s{seed}{number}" for number in range(3)))
        data = servers.data
        former, snapshot, revision = await take_snapshot_and_change_leader(servers)
        last = await servers.wait_for_leader()

        servers.unheard.update(servers.servers)
        if not leader_survives:
            await last.kill()
        terms = len(servers.terms)
        await servers.restore(snapshot, revision, downtime=0.5)
        servers.start(former.name, 3)
        await servers.until(lambda: servers.terms[terms:], 1.5 if leader_survives else 4.5)
        await asyncio.sleep(10)
        ((_, leader, _),) = servers.terms[terms:]
        assert (leader == last.name) == leader_survives
        assert KEYS.cursor.decode(data.entries[KEYS.cursor()].value) == Cursor(10, "a", 12)
        await servers.close()

    run(main())


def test_followers_give_the_last_leader_time_to_write_the_runs_back() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        last, data = await servers.wait_for_leader(), servers.data
        await asyncio.sleep(3)
        snapshot, revision = dict(data.entries), data.revision
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(10, "a", 12)))])
        await asyncio.sleep(5)
        servers.unheard.update(servers.servers)
        last.able = False
        await servers.restore(snapshot, revision, downtime=10)
        await servers.until(lambda: all(server.mirror.rollback for server in servers.servers.values()), 10)
        await asyncio.sleep(1)
        last.able = True
        assert await servers.wait_for_leader() is last
        await servers.close()

    run(main())


@pytest.mark.parametrize("downtime", [0, 0.5, 1.4])
@pytest.mark.parametrize("delay", [0.3, 1, 2])
def test_a_former_leader_that_restarts_does_not_keep_the_runs_from_being_written_back(downtime, delay) -> None:
    """The restored store names it as the leader, but it remembers nothing."""

    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        data = servers.data
        former, snapshot, revision = await take_snapshot_and_change_leader(servers)

        for server in servers.servers.values():
            server.leadership._why_ineligible = lambda: (
                None
            )  # a watch of etcd outlasts a short outage, so the election stands
        terms = len(servers.terms)
        await servers.restore(snapshot, revision, downtime=downtime)
        await asyncio.sleep(delay)
        servers.start(former.name, 3)
        await servers.until(lambda: len(servers.terms) > terms, 15)
        assert KEYS.cursor.decode(data.entries[KEYS.cursor()].value) == Cursor(10, "a", 12)
        await servers.close()

    run(main())


def test_finished_and_cancelled_triggers_are_not_repeated() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data, now = servers.data, time.time_ns()
        tomorrow = KEYS.trigger("a", now + 86_400 * SECOND)
        data.commit([], [Put(KEYS.job("a"), encode(Job("a", 1))), group(now), trigger(now + 1)])
        data.commit([], [Put(tomorrow, encode(TriggerRecord(now + 86_400 * SECOND, asked=now)))])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(5, "a", 7)))])
        await asyncio.sleep(1)
        snapshot, revision = dict(data.entries), data.revision
        data.commit([], [Delete(KEYS.run("a", now)), Delete(KEYS.trigger("a", now + 1)), Delete(tomorrow)])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(5, "a", 12)))])
        await asyncio.sleep(10)
        led = servers.terms[-1][2]

        await servers.restore(snapshot, revision)
        since = trigger(time.time_ns() + 1)
        data.commit([], [since])
        await servers.until(lambda: servers.leader() and servers.terms[-1][2] > led, 15)
        kept = {key for key in data.entries if key.startswith((f"{KEYS.root}runs", f"{KEYS.root}triggers"))}
        assert kept == {since.key}
        await servers.close()

    run(main())


def test_a_backfill_continues_where_it_was_and_early_fires_are_not_repeated() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data = servers.data
        asked = Backfill(1, "me", 0, 9, BackfillPolicy.ALL, 1, (1, 2, 3, 4))

        def come(commit: int, started: int) -> None:
            early = EarlyFires(0, 0, pack_fires([5 + started]))
            state = JobState(adopted=1, success_count=started, backfill=BackfillProgress(1, started), early=early)
            data.commit([], [Put(KEYS.state("a"), encode(state)), Put(KEYS.cursor(), encode(Cursor(5, "a", commit)))])

        data.commit([], [Put(KEYS.job("a"), encode(Job("a", 1))), Put(KEYS.backfill("a"), encode(asked))])
        come(7, 1)
        snapshot, revision = dict(data.entries), data.revision
        come(12, 3)
        await asyncio.sleep(10)
        led = servers.terms[-1][2]
        await servers.restore(snapshot, revision)
        await servers.until(lambda: servers.leader() and servers.terms[-1][2] > led, 15)
        state = KEYS.state.decode(data.entries[KEYS.state("a")].value)
        assert (state.backfill.started, state.success_count) == (3, 1)
        assert list(early_fires(state)) == [8]
        await servers.close()

    run(main())


def test_fires_of_a_job_that_was_adopted_after_the_snapshot_are_not_repeated() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data = servers.data
        jobs = [Job(name, 4) for name in ("adopted", "deleted", "waiting")]
        data.commit([], [Put(KEYS.job(job.name), encode(job)) for job in jobs])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(5, "z", 7)))])
        snapshot, revision = dict(data.entries), data.revision
        data.commit([], [Put(KEYS.state("adopted"), encode(JobState(adopted=4))), Delete(KEYS.job("deleted"))])
        data.commit([], [Put(KEYS.cursor(), encode(cursor := Cursor(10, "z", 12)))])
        await asyncio.sleep(10)
        led = servers.terms[-1][2]
        await servers.restore(snapshot, revision)
        await servers.until(lambda: servers.leader() and servers.terms[-1][2] > led, 15)

        def undecided(job: Job) -> list[tuple[int, int]]:
            entry = data.entries.get(KEYS.state(job.name))
            state = JobState() if entry is None else KEYS.state.decode(entry.value)
            return find_undecided_ranges(job.name, cursor, state, [Edit(job.since, "me", job)])

        assert {job.name: undecided(job) for job in jobs} == {"adopted": [], "deleted": [], "waiting": [(4, 10)]}
        await servers.close()

    run(main())


def test_an_ephemeral_job_that_has_deleted_itself_since_the_snapshot_stays_finished() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data = servers.data
        is_finished = {"succeeded": True, "deleted-by-a-user": False}
        for name in is_finished:
            job = Job(name, 4, ephemeral=True)
            data.commit([], [Put(KEYS.job(name), encode(job)), Put(KEYS.state(name), encode(JobState(adopted=4)))])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(5, "z", 7)))])
        snapshot, revision = dict(data.entries), data.revision
        for name, kept in is_finished.items():
            data.commit([], [Delete(KEYS.job(name)), Put(KEYS.state(name), encode(JobState(8, purge=8, kept=kept)))])
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(10, "z", 12)))])
        await asyncio.sleep(10)
        led = servers.terms[-1][2]
        await servers.restore(snapshot, revision)
        await servers.until(lambda: servers.leader() and servers.terms[-1][2] > led, 15)
        states = {name: KEYS.state.decode(data.entries[KEYS.state(name)].value) for name in is_finished}
        assert {name: state.spent for name, state in states.items()} == is_finished
        await asyncio.sleep(1)
        assert [server.mirror.rollback for server in servers.servers.values()] == [None] * 3, "a copy takes memory"
        await servers.close()

    run(main())


def test_outages_that_began_or_ended_since_the_snapshot_are_written_back() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data = servers.data
        good = JobState(adopted=4, status=JobStatus.SUCCESS)
        bad = JobState(adopted=4, status=JobStatus.FAILED, outage=Outage(OutageKind.FAILED, 5, 5))

        def commit(number: int, states: dict[str, JobState]) -> None:
            puts = [Put(KEYS.state(name), encode(state)) for name, state in states.items()]
            data.commit([], [*puts, Put(KEYS.cursor(), encode(Cursor(number, "z", number)))])

        last = {"breaks": bad, "recovers": good}
        data.commit([], [Put(KEYS.job(name), encode(Job(name, 4))) for name in last])
        commit(7, {"breaks": good, "recovers": bad})
        snapshot, revision = dict(data.entries), data.revision
        commit(12, last)
        await asyncio.sleep(10)
        led = servers.terms[-1][2]
        await servers.restore(snapshot, revision)
        await servers.until(lambda: servers.leader() and servers.terms[-1][2] > led, 15)
        assert {name: KEYS.state.decode(data.entries[KEYS.state(name)].value) for name in last} == last
        await servers.close()

    run(main())


def test_nothing_is_written_back_once_another_server_has_led() -> None:
    async def main() -> None:
        store = MemoryStore()
        await store.open()
        mirror, data = Mirror(store, KEYS), store.data
        watching = asyncio.create_task(mirror.run())
        await mirror.loaded.wait()
        await claim_leadership(store, KEYS, "s1", time.time_ns)
        data.commit([], [Put(KEYS.job("a"), encode(Job("a", 1))), Put(KEYS.cursor(), encode(Cursor(5, "a", 7)))])
        snapshot, revision = dict(data.entries), data.revision
        data.commit([], [group(8), Put(KEYS.cursor(), encode(Cursor(10, "a", 12)))])
        await mirror.wait_for_revision(data.revision)
        store.cut()
        data.entries, data.revision = snapshot, revision
        store.connect()
        await asyncio.sleep(10)
        assert mirror.rollback is not None
        await claim_leadership(store, KEYS, "s2", time.time_ns)  # s2 has just started
        data.commit([], [Put(KEYS.cursor(), encode(Cursor(20, "a", 8)))])

        epoch = await claim_leadership(store, KEYS, "s1", time.time_ns)
        await mirror.wait_for_revision(epoch.revision)
        await write_back_runs(store, KEYS, mirror, epoch)
        assert KEYS.cursor.decode(data.entries[KEYS.cursor()].value) == Cursor(20, "a", 8)
        assert KEYS.run("a", 8) not in data.entries
        watching.cancel()

    run(main())


def test_a_leader_that_learns_of_a_higher_epoch_claims_a_newer_one() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        leader = await servers.wait_for_leader()
        leader.term.refuse(OutdatedEpochError("n1", 1019))
        await servers.until(lambda: leader.leads and servers.terms[-1][1:] == (leader.name, 1020), 1)
        await servers.close()

    run(main())


@pytest.mark.slow
def test_an_empty_store_is_reported_and_not_written() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        data = servers.data
        data.commit([], [Put(KEYS.job("a"), encode(Job("a", 1)))])
        await asyncio.sleep(1)
        snapshot, revision = dict(data.entries), data.revision
        await servers.restore({}, 0)
        await asyncio.sleep(10)
        assert (servers.leader(), data.entries) == (None, {})
        for server in servers.servers.values():
            assert server.mirror.fault == EMPTY_STORE_MESSAGE
            assert list(server.mirror.jobs) == ["a"]
        await servers.restore(snapshot, revision)
        await servers.wait_for_leader(20)
        await servers.close()

    run(main())


def test_a_store_whose_keys_were_deleted_counts_as_empty() -> None:
    async def main() -> None:
        servers = Servers("s1", "s2", "s3")
        await servers.wait_for_leader()
        servers.data.commit([], [Put(KEYS.job("a"), encode(Job("a", 1)))])
        await asyncio.sleep(1)
        servers.data.commit([], [Delete(key) for key in servers.data.entries])
        await asyncio.sleep(10)
        assert (servers.leader(), servers.data.entries) == (None, {})
        assert {tuple(server.mirror.jobs) for server in servers.servers.values()} == {("a",)}
        await servers.close()

    run(main())
