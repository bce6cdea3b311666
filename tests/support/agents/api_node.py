"""A node with the API over a store and a history, but without a leader. Tests write what a leader would.

As a program (`python -m tests.support.agents.api_node DIRECTORY PORT [JOBS]`, port 0: any) it serves such a node on
SQLite for load generators and fuzzers, with JOBS jobs of one finished execution each. It prints the port once it
answers."""

import asyncio
import sys
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import uvloop
from aiohttp import web

from dkronpy.agent.features import FEATURE_KINDS, FEATURES
from dkronpy.api.app import create_application
from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.api.base.services import Services
from dkronpy.cluster.config import Settings
from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.cluster.leader.renames import Renamer
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.replication.data_directory import Membership
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member, Peer, PeerState
from dkronpy.core.model.records import Epoch, RunRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.features.alerts.feature import AlertsFeature
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.dashboard.feature import DashboardFeature
from dkronpy.features.dsari.feature import DsariFeature
from dkronpy.features.dsari.model import SourceReport
from dkronpy.features.feature import FeatureHost
from dkronpy.features.standby.feature import StandbyFeature
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.audit import Archive
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.history.contract import History
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.store.contract import Delete, Operation, Put, Store
from dkronpy.storage.store.embedded.store import SqliteStore
from dkronpy.util.net.requests import MAX_HEADER_BYTES
from tests.support.agents.host import fake_host
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore
from tests.support.valid_job import valid_job

NODE = "node1"


@dataclass
class FakeKeyring:
    """Records its calls and answers with one report."""

    report: KeyReport = field(default_factory=lambda: KeyReport(1, answered=1))
    asked: list[tuple[str, bytes]] = field(default_factory=list)

    async def list_keys(self) -> KeyReport:
        return self._ask("list", b"")

    async def install_key(self, key: bytes) -> KeyReport:
        return self._ask("install", key)

    async def use_key(self, key: bytes) -> KeyReport:
        return self._ask("use", key)

    async def remove_key(self, key: bytes) -> KeyReport:
        return self._ask("remove", key)

    def _ask(self, operation: str, key: bytes) -> KeyReport:
        self.asked.append((operation, key))
        return self.report


@dataclass
class FakeCluster:
    """A cluster of one node, which tests can change."""

    name: str = NODE
    leader_name: str | None = NODE
    left: bool = False
    stops: bool = False
    others: list[Member] = field(default_factory=list)
    keys: FakeKeyring | None = None
    still_accepting: list[str] = field(default_factory=list)
    membership: Membership = field(default_factory=Membership)
    view: ClusterView | None = None
    removed: list[str] = field(default_factory=list)
    dismissed: list[str] = field(default_factory=list)
    deaf: list[str] = field(default_factory=list)

    def members(self) -> Sequence[Member]:
        tags = {"dkron_server": "true", "server": "true", "role": "dkron", "region": "global", "node": self.name}
        return [Member(self.name, "127.0.0.1", 8946, tags), *self.others]

    def leader(self) -> str | None:
        return self.leader_name

    def is_leader(self) -> bool:
        return self.leader_name == self.name

    def peers(self) -> Sequence[Peer]:
        return [Peer(self.name, "127.0.0.1:6868", PeerState.LEADER)]

    def store_members(self) -> tuple[Membership, ClusterView | None]:
        return self.membership, self.view

    async def remove(self, name: str) -> None:
        self.removed.append(name)

    def keyring(self) -> FakeKeyring | None:
        return self.keys

    async def wait_for_key_removal(self) -> Sequence[str]:
        return self.still_accepting

    def is_stopping(self) -> bool:
        return self.stops

    async def leave(self) -> None:
        self.left = True

    async def dismiss(self, node: Member) -> None:
        if node.name in self.deaf:
            raise ConnectionError("no answer")
        self.dismissed.append(node.name)


@dataclass
class FakeMessenger:
    """Records what it is given to send. With `fault`, it sends nothing."""

    sent: list[Notification] = field(default_factory=list)
    fault: str = ""

    async def send(self, id: str, notification: Notification) -> None:
        if self.fault:
            raise DeliveryError(self.fault)
        self.sent.append(notification)


SEEN = 1_700_000_000_000_000_000
"""When the store was last available; only set while it is down."""


@dataclass
class ApiNode:
    """What a test works with. `now` may be set to a fixed time in ns."""

    app: web.Application
    store: Store
    history: History
    mirror: Mirror
    catalog: Catalog
    keys: Keys
    cluster: FakeCluster
    settings: Settings
    faults: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    sources: list[SourceReport] = field(default_factory=list)
    now: int | None = None
    store_keys: list[bytes] = field(default_factory=lambda: [b"k" * 32])
    """The keys that encrypt secrets."""
    messenger: FakeMessenger = field(default_factory=FakeMessenger)

    async def fly(self, execution: Execution) -> None:
        """Put an execution in flight, as the leader does."""
        await self.write(Put(self._group(execution), encode(RunRecord((execution,)))))

    async def finish(self, execution: Execution, output: bytes = b"") -> None:
        """Move an execution to the history, as the leader does."""
        await self.history.write([execution], [OutputChunk(*execution.key, 0, output)] if output else [])
        await self.write(Delete(self._group(execution)))

    def _group(self, execution: Execution) -> str:
        return self.keys.run(execution.job, execution.run_id)

    async def grow(self, execution: Execution, offset: int, data: bytes) -> None:
        """Store a piece of an execution's output, as the leader does."""
        await self.history.write([], [OutputChunk(*execution.key, offset, data)])
        self.catalog.feed.notify(execution.key)

    async def state(self, name: str, **changes: Any) -> None:
        old = self.mirror.states.get(name)
        state = msgspec.structs.replace(JobState() if old is None else old.value, **changes)
        await self.write(Put(self.keys.state(name), encode(state)))

    async def write(self, *operations: Operation) -> None:
        await self.mirror.wait_for_revision(await self.store.commit([], operations))


@asynccontextmanager
async def api_node(
    directory: Path,
    *,
    store: Store | None = None,
    history: History | None = None,
    archive: Archive | None = None,
    features: bool = True,
    renames: bool = True,
    **settings: Any,
) -> AsyncGenerator[ApiNode]:
    """Run a node with this store and history, in memory by default, and these `settings`. `archive` receives its
    audit entries. Without `features`, it has only the core's routes. Without `renames`, it leaves those and the
    deletion of retired steps to a leader."""
    kept = store or MemoryStore()
    ended = history or MemoryHistory()
    await kept.open()
    await ended.open()
    classes = FEATURES if features else []
    keys = Keys("dkron", FEATURE_KINDS if features else ())
    mirror = Mirror(kept, keys)
    config = Settings(**{"server": True, "node_name": NODE, "data_dir": directory, **settings})
    cluster = FakeCluster(config.node_name)
    faults: list[str] = []
    messenger: Any = FakeMessenger()

    def now() -> int:
        return time.time_ns() if node.now is None else node.now

    write_hooks = [hooks for feature in classes for hooks in feature.write_hooks]
    catalog = Catalog(kept, mirror, ended, now, SecretCipher(lambda: node.store_keys), archive, write_hooks)
    services = Services(
        settings=lambda: node.settings,
        mirror=mirror,
        catalog=catalog,
        history=ended,
        cluster=cluster,
        metrics=Metrics(),
        now=now,
        faults=lambda: node.faults,
        warnings=lambda: node.warnings,
        stale_since=lambda: None if mirror.healthy else SEEN,
    )
    node = ApiNode(
        app=web.Application(),
        store=kept,
        history=ended,
        mirror=mirror,
        catalog=catalog,
        keys=keys,
        cluster=cluster,
        settings=config,
        faults=faults,
        messenger=messenger,
    )
    host = fake_host(
        targets=cluster.members,
        settings=services.settings,
        store=kept,
        mirror=mirror,
        catalog=catalog,
        history=ended,
        metrics=Metrics(),
        now=now,
        local_now=now,
        is_leader=lambda: False,
        leader=cluster.leader,
        nodes=cluster.members,
        faults=dict,
    )
    built = host.build(classes)
    if features:
        _connect(node, host)
    # Not `catalog.run`: its periodic writes would change the store at times that tests can't foresee.
    running = [asyncio.create_task(mirror.run()), asyncio.create_task(catalog.auditor.run())]
    if renames:
        running += (asyncio.create_task(_carry_out_renames(node)), asyncio.create_task(_delete_retired_steps(node)))
    await mirror.loaded.wait()
    api_hooks = [hooks for feature in built for hooks in feature.api_hooks]
    node.app = create_application(services, JobJsonCache(mirror, now), api_hooks, [feature.routes for feature in built])
    try:
        yield node
    finally:
        for task in running:
            task.cancel()
        await asyncio.wait(running)
        await ended.close()
        await kept.close()


async def _carry_out_renames(node: ApiNode) -> None:
    """Do the leader's part of renames, for which their requests wait."""
    resources: Any = SimpleNamespace(**vars(node), holds_lease=lambda: True)
    resources.now = node.catalog.now
    requested = asyncio.Event()
    node.mirror.subscribe(lambda _: requested.set(), node.keys.rename)
    while await requested.wait():
        requested.clear()
        if node.cluster.leader_name is not None:
            epoch = node.mirror.epoch or Versioned(Epoch(0, NODE, 0), 0)
            await Renamer(resources, epoch).rename_records()
            await Renamer(resources, epoch).move_histories(asyncio.Lock())


async def _delete_retired_steps(node: ApiNode) -> None:
    changed = asyncio.Queue[Any]()
    node.mirror.subscribe(lambda changes: [changed.put_nowait(each.new) for each in changes], node.keys.job)
    while True:
        if (job := await changed.get()) is not None and job.retired_by:
            await node.catalog.chains.delete(job.name, by=job.retired_by)


def _connect(node: ApiNode, host: FeatureHost) -> None:
    """Give the node the features' writers, and give the features the node's stand-ins for the outside."""
    node.host = host
    alerts = host.get_feature(AlertsFeature)
    node.channels, node.silences, node.alarms = alerts.channels, alerts.silences, alerts.alarms
    node.pairings = host.get_feature(StandbyFeature).pairings
    node.views = host.get_feature(DashboardFeature).views
    alerts.messenger = node.messenger
    host.get_feature(DsariFeature).sources = lambda: node.sources


GROUP = 1_795_000_000_000_000_000
"""The group of each served job's one execution."""


async def _serve(directory: Path, port: int, jobs: int) -> None:
    store, history = SqliteStore(directory / "store.db"), SqliteHistory(directory / "history.db")
    async with api_node(directory, store=store, history=history) as node:
        for number in range(jobs):
            job = {
                "name": f"job{number}",
                "schedule": f"@every {number % 50 + 10}s",
                "executor": "shell",
                "executor_config": {"command": "date"},
                "tags": {"dkron_server": "true:1"},
            }
            await node.catalog.jobs.put(valid_job(job), by="test")
            run = Execution(f"job{number}", GROUP, 1, NODE, ExecutionState.SUCCESS, started=GROUP, finished=GROUP + 1)
            if number % 2:
                await node.finish(run, b"some output\n")
            else:
                await node.fly(run)
        runner = web.AppRunner(node.app, access_log=None, max_line_size=MAX_HEADER_BYTES)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", port).start()
        print(runner.addresses[0][1], flush=True)  # noqa: T201 - the caller waits for this line
        await asyncio.Event().wait()


if __name__ == "__main__":
    uvloop.run(_serve(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]) if len(sys.argv) > 3 else 0))
