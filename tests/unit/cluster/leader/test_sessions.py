"""The leader's sessions with nodes: when it sends orders, start leases and acknowledgements."""

import asyncio
import random
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any

import msgspec
import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import LeadershipLostError, claim_leadership
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.failure_log import FailureLog
from dkronpy.cluster.leader.leader import CHECK_INTERVAL_SECONDS, Leader
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.term import take_over
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.rpc.channel import MAX_FRAME_BYTES
from dkronpy.core.model.job import Catchup, CatchupPolicy, Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import (
    Attach,
    Dispatch,
    DispatchBatch,
    DispatchRejected,
    ExecutionEnded,
    ExecutionStarted,
    Inventory,
    LeaseGrant,
    LeaseRequest,
    ResultsStored,
    ToNode,
)
from dkronpy.core.model.records import Epoch, TriggerRecord
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.planner.batch import PendingDispatch
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MILLISECOND, SECOND
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.store.contract import Guard, Operation
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryData, MemoryStore
from tests.support.virtual_time import on_virtual_clocks
from tests.support.waiting import eventually


class SlowStore(MemoryStore):
    """A store in which commits that decide a run wait while `held` is cleared."""

    def __init__(self, data: MemoryData) -> None:
        super().__init__(data)
        self.held = asyncio.Event()
        self.held.set()
        self.waits = asyncio.Event()
        """Set when such a commit waits."""

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        if any("/runs/" in operation.key for operation in operations):
            if not self.held.is_set():
                self.waits.set()
            await self.held.wait()
        return await super().commit(guards, operations)


class RecordingSession:
    """A session with the node `n1` that keeps the messages sent to it."""

    def __init__(self, attach: Attach) -> None:
        self.node = "n1"
        self.encrypted = False
        self.attach = attach
        self.sent: list[ToNode] = []

    def send(self, message: ToNode) -> None:
        self.sent.append(message)

    def close(self) -> None:
        pass

    def orders(self) -> list[Dispatch]:
        return [run for message in self.sent if isinstance(message, DispatchBatch) for run in message.orders]


class Bench:
    """A leader, its store and its jobs."""

    def __init__(
        self, leader: Leader, epoch: Versioned[Epoch], store: SlowStore, jobs: JobRecordWriter, history: MemoryHistory
    ) -> None:
        self.leader = leader
        self.epoch = epoch
        self.store = store
        self.jobs = jobs
        self.history = history
        self.holds = True

    def attach(self, *, spool: str | None = "spool") -> RecordingSession:
        """Begin a session, with the inventory of an empty spool."""
        session = self.leader.sessions.attach("n1", RecordingSession)
        if spool is not None:
            self.leader.sessions.receive(session, Inventory(spool, ()))
        return session

    async def ask_for_a_run(self) -> None:
        await self.jobs.put(Job("job", 0, schedule="@manually", executor="shell"), by="test")
        await self.ask()

    async def ask(self) -> None:
        requests = self.leader._resources.catalog.requests
        await requests.trigger("job", lambda _, now: TriggerRecord(now, asked=now))


@asynccontextmanager
async def leading(lost_after: float = 120, **more: Any) -> AsyncGenerator[Bench]:
    store, keys, history = SlowStore(MemoryData()), Keys("test", FEATURE_KINDS), MemoryHistory()
    await store.open()
    await history.open()
    mirror = Mirror(store, keys)
    catalog = Catalog(store, mirror, history, time.time_ns, SecretCipher(lambda: [b"k" * 32]))
    watching = asyncio.create_task(mirror.run())
    await mirror.loaded.wait()
    epoch = await claim_leadership(store, keys, "s1", time.time_ns)
    bench: Bench
    resources = LeaderResources(
        store=store,
        keys=keys,
        mirror=mirror,
        catalog=catalog,
        history=history,
        metrics=Metrics(),
        failure_log=FailureLog(),
        settings=Settings,
        members=lambda: [Member("n1", "127.0.0.1", 8946, {"dkron_version": "1", "rpc_addr": "127.0.0.1:1"})],
        now=time.time_ns,
        rng=random.Random(1),
        lost_after=int(lost_after * 1e9),
        holds_lease=lambda: bench.holds,
        **more,
    )
    leader = await take_over(resources, epoch, ClockCorrection(resources, epoch))
    bench = Bench(leader, epoch, store, catalog.jobs, history)
    running = asyncio.create_task(bench.leader.run())
    try:
        yield bench
    finally:
        bench.leader.stop()
        await running
        watching.cancel()
        with suppress(asyncio.CancelledError):
            await watching


@on_virtual_clocks
async def test_an_order_planned_for_one_session_is_not_sent_in_the_next() -> None:
    async with leading() as bench:
        first = bench.attach()
        await bench.jobs.put(Job("job", 0, schedule="@manually", executor="shell"), by="test")
        bench.store.held.clear()
        await bench.ask()
        async with asyncio.timeout(30):
            await bench.store.waits.wait()  # the commit that decides the run is under way
        bench.leader.sessions.detach(first)
        second = bench.attach()
        bench.store.held.set()
        await eventually(second.orders)
        await asyncio.sleep(0.3)
        assert first.orders() == []
        assert len(second.orders()) == 1


@on_virtual_clocks
async def test_orders_that_are_large_together_are_sent_apart() -> None:
    """A node ends the channel when a frame is too long."""
    async with leading() as bench:
        session = bench.attach()
        config = {"command": "x" * 100_000}
        orders = [Dispatch("job", n, 1, "n1", "shell", config, {"LARGE": "x" * 64_000}) for n in range(252)]
        sessions = bench.leader.sessions
        sessions.send_dispatches([PendingDispatch(order, "spool") for order in orders], sessions.current())
        assert session.orders() == orders
        assert max(len(msgspec.msgpack.encode(message)) for message in session.sent) < MAX_FRAME_BYTES // 4


@on_virtual_clocks
async def test_small_orders_share_a_message() -> None:
    async with leading() as bench:
        session = bench.attach()
        orders = tuple(Dispatch("job", n, 1, "n1", "shell", {"command": "true"}) for n in range(252))
        sessions = bench.leader.sessions
        sessions.send_dispatches([PendingDispatch(order, "spool") for order in orders], sessions.current())
        assert session.sent == [DispatchBatch("spool", orders)]


async def dispatch_runs(bench: Bench, count: int) -> RecordingSession:
    session = bench.attach()
    await bench.ask_for_a_run()
    for _ in range(count - 1):
        await bench.ask()
    await eventually(lambda: len(session.orders()) == count)
    await asyncio.sleep(1)
    return session


@pytest.mark.parametrize(("count", "early_state"), [(3, ExecutionState.RUNNING), (100, ExecutionState.DISPATCHED)])
@on_virtual_clocks
async def test_many_starts_are_committed_later_than_a_few(count: int, early_state: ExecutionState) -> None:
    async with leading() as bench:
        session = await dispatch_runs(bench, count)
        for run in session.orders():
            bench.leader.sessions.receive(session, ExecutionStarted(run.key, time.time_ns()))
        for seconds, state in ((0.5, early_state), (1, ExecutionState.RUNNING)):
            await asyncio.sleep(seconds)
            assert [run.state for run in bench.leader._resources.mirror.in_flight()] == [state] * count


@on_virtual_clocks
async def test_results_that_arrive_one_by_one_share_commits() -> None:
    async with leading() as bench:
        session = await dispatch_runs(bench, 100)
        commits_before = bench.leader._scheduler.cursor.commit
        for run in session.orders():
            bench.leader.sessions.receive(session, ExecutionEnded(run.key, ExecutionState.SUCCESS, 1, 2, 0))
            await asyncio.sleep(0.002)
        await eventually(lambda: not bench.leader._scheduler.runs)
        assert bench.leader._scheduler.cursor.commit - commits_before < 25


@on_virtual_clocks
async def test_fires_that_follow_each_other_closely_share_commits() -> None:
    async with leading() as bench:
        session = bench.attach()
        first = time.time_ns() + 10 * SECOND
        for number in range(100):
            schedule = f"@at {format_rfc3339(first + 2 * number * MILLISECOND)}"
            await bench.jobs.put(Job(f"job{number}", 0, schedule=schedule, executor="shell"), by="test")
        await eventually(lambda: len(session.orders()) == 100)
        assert sum(isinstance(message, DispatchBatch) for message in session.sent) < 25
        assert max(run.decided_at - run.first.fire for run in bench.leader._scheduler.runs.values()) < SECOND // 20


@on_virtual_clocks
async def test_no_order_is_sent_before_the_inventory() -> None:
    async with leading() as bench:
        bench.leader.sessions.detach(bench.attach())
        session = bench.attach(spool=None)
        await bench.ask_for_a_run()
        await asyncio.sleep(0.3)
        assert session.orders() == []
        bench.leader.sessions.receive(session, Inventory("spool", ()))
        await eventually(session.orders)


@on_virtual_clocks
async def test_a_rejected_order_is_repeated_once_in_the_next_session() -> None:
    async with leading() as bench:
        first = bench.attach()
        await bench.ask_for_a_run()
        (run,) = await eventually(first.orders)
        bench.leader.sessions.receive(first, DispatchRejected(run.key, "the start lease is over", again=True))
        bench.leader.sessions.detach(first)
        second = bench.attach()
        bench.leader.sessions.receive(first, DispatchRejected(run.key, "said too late", again=True))
        await eventually(second.orders)
        await asyncio.sleep(0.3)
        assert len(second.orders()) == 1


@on_virtual_clocks
async def test_nodes_get_start_leases_while_the_leader_has_its_lease() -> None:
    async with leading() as bench:
        session = bench.attach()
        bench.leader.sessions.receive(session, LeaseRequest(7))
        bench.holds = False
        bench.leader.sessions.receive(session, LeaseRequest(8))
        assert [message for message in session.sent if isinstance(message, LeaseGrant)] == [LeaseGrant(7)]


@on_virtual_clocks
async def test_a_start_lease_that_had_to_wait_comes_before_the_next_order() -> None:
    async with leading() as bench:
        session = bench.attach()
        bench.holds = False
        bench.leader.sessions.receive(session, LeaseRequest(8))
        bench.holds = True
        await bench.ask_for_a_run()
        await eventually(session.orders)
        assert session.sent[0] == LeaseGrant(8)


@on_virtual_clocks
async def test_acknowledges_a_stored_result_but_not_a_stored_loss() -> None:
    async with leading(lost_after=0.5) as bench:
        session = bench.attach()
        await bench.ask_for_a_run()
        (run,) = await eventually(session.orders)
        bench.leader.sessions.detach(session)

        await eventually(lambda: bench.history.state(run.key) is ExecutionState.LOST)
        session = bench.leader.sessions.attach("n1", RecordingSession)
        await asyncio.sleep(0.2)
        assert not [message for message in session.sent if isinstance(message, ResultsStored)]
        bench.leader.sessions.receive(session, ExecutionEnded(run.key, ExecutionState.SUCCESS, 1, 2, 0))
        await eventually(lambda: [m for m in session.sent if isinstance(m, ResultsStored)])
        assert bench.history.state(run.key) is ExecutionState.SUCCESS


@pytest.mark.parametrize("policy", [CatchupPolicy.ALL, CatchupPolicy.NONE])
@on_virtual_clocks
async def test_an_unconfirmed_fire_waits_for_its_only_node_within_the_window(policy: CatchupPolicy) -> None:
    async with leading(lost_after=0.1) as bench:
        session = bench.attach()
        job = Job("job", 0, schedule="@every 1s", executor="shell", catchup=Catchup(policy=policy))
        await bench.jobs.put(job, by="test")
        first, *_ = await eventually(session.orders)
        bench.leader.sessions.detach(session)
        if policy is CatchupPolicy.NONE:
            await eventually(lambda: bench.history.state(first.key) is ExecutionState.LOST)
        else:
            await eventually(lambda: bench.leader.sessions.seconds_disconnected("n1") > 2 * CHECK_INTERVAL_SECONDS)
            assert bench.history.state(first.key) is None
            session = bench.attach()
            await eventually(lambda: first in session.orders())


@on_virtual_clocks
async def test_an_unconfirmed_fire_also_waits_for_a_node_that_leaves_during_a_slow_commit() -> None:
    async with leading(lost_after=10) as bench:
        session = bench.attach()
        await bench.jobs.put(Job("job", 0, schedule="@every 1s", executor="shell"), by="test")
        first, *_ = await eventually(session.orders)
        bench.store.held.clear()
        await bench.store.waits.wait()
        bench.leader.sessions.detach(session)
        await asyncio.sleep(10 + 3 * CHECK_INTERVAL_SECONDS)
        bench.store.held.set()
        await asyncio.sleep(3 * CHECK_INTERVAL_SECONDS)
        assert bench.history.state(first.key) is None
        session = bench.attach()
        await eventually(lambda: first in session.orders())


@on_virtual_clocks
async def test_a_returning_node_resets_the_time_of_its_absence() -> None:
    async with leading(lost_after=60) as bench:
        session = bench.attach()
        await bench.ask_for_a_run()
        (run,) = await eventually(session.orders)
        bench.leader.sessions.detach(session)
        await asyncio.sleep(40)
        session = bench.leader.sessions.attach("n1", RecordingSession)
        bench.leader.sessions.receive(session, ExecutionEnded(run.key, ExecutionState.SUCCESS, 1, 2, 0))
        await eventually(lambda: [m for m in session.sent if isinstance(m, ResultsStored)])
        bench.leader.sessions.receive(session, Inventory("spool", ()))
        await bench.ask()
        (again,) = await eventually(session.orders)
        bench.leader.sessions.detach(session)
        await asyncio.sleep(40)
        assert bench.history.state(again.key) is None


@on_virtual_clocks
async def test_a_leader_whose_watch_missed_edits_steps_down() -> None:
    async def lead() -> None:
        async with leading() as bench:
            bench.store.cut()
            bench.store.connect()
            await eventually(lambda: bench.leader._resources.mirror.reload_count)
            await asyncio.sleep(1.5 * CHECK_INTERVAL_SECONDS)

    with pytest.raises(ExceptionGroup) as caught:
        await lead()
    (deposed,) = caught.value.exceptions
    assert isinstance(deposed, LeadershipLostError)
    assert "edits are missing" in str(deposed)


@on_virtual_clocks
async def test_a_leader_whose_watch_missed_edits_adopts_no_later_ones() -> None:
    """The next leader would not look for the missed edits, such as the deletion of an earlier job of that name."""
    stores: list[SlowStore] = []

    async def lead() -> None:
        async with leading() as bench:
            stores.append(bench.store)
            await bench.ask_for_a_run()
            bench.store.cut()
            bench.store.connect()
            await eventually(lambda: bench.leader._resources.mirror.reload_count)
            await bench.jobs.put(Job("later", schedule="@manually", executor="shell"), by="me")
            await asyncio.sleep(1.5 * CHECK_INTERVAL_SECONDS)

    with pytest.raises(ExceptionGroup):
        await lead()
    assert "test/jobs/later" in stores[0].data.entries
    assert "test/states/later" not in stores[0].data.entries


@on_virtual_clocks
async def test_an_order_has_the_secrets_that_its_job_names(caplog: pytest.LogCaptureFixture) -> None:
    async with leading() as bench:
        secrets = bench.leader._resources.catalog.secrets
        await secrets.put("other", "x", None, by="test")
        session = bench.leader.sessions.attach("n1", RecordingSession)
        bench.leader.sessions.receive(session, Inventory("spool", ()))
        config = {"command": "date", "env": "A={{secret: db}}"}
        job = Job("job", 0, schedule="@manually", executor="shell", executor_config=config)
        await bench.jobs.put(job, by="test")
        for value in ("hunter2", "hunter3"):
            await secrets.put("db", value, None, by="test")
            await bench.ask()
            orders = await eventually(lambda v=value: [o for o in session.orders() if o.secrets["db"] == v])
            assert (orders[0].secrets, orders[0].config) == ({"db": value}, config)
        entries = (await bench.store.list("")).entries
        assert entries
        assert not [entry for entry in entries if b"hunter" in entry.value]
    assert caplog.text.count("unencrypted") == 1
    assert "hunter" not in caplog.text


@on_virtual_clocks
async def test_a_run_fails_if_it_can_not_get_its_secrets() -> None:
    async with leading() as bench:
        session = bench.leader.sessions.attach("n1", RecordingSession)
        bench.leader.sessions.receive(session, Inventory("spool", ()))
        config = {"command": "date", "env": "A={{secret: db}}"}
        job = Job("job", 0, schedule="@manually", executor="shell", executor_config=config)
        await bench.jobs.put(job, by="test")
        await bench.ask()
        ended = await eventually(lambda: list(bench.history._executions.values()))
        assert (ended[0].state, "there is no secret 'db'" in ended[0].error) == (ExecutionState.FAILED, True)
        assert session.orders() == []
