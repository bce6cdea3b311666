"""Builds, opens and maintains the databases of a server.

The *store* is the key-value database with the jobs: either external, or embedded and replicated among the servers.
The *mirror* is its copy in memory, and the *catalog* writes its records. The *history* holds finished executions."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack
from typing import Any

from msgspec.structs import replace

from dkronpy.agent.features import FEATURE_KINDS, FEATURES
from dkronpy.agent.server.audit_archive import AuditArchive
from dkronpy.agent.server.context import ServerContext
from dkronpy.agent.stores import load_store_key, make_history, make_open_error, make_store, open_database
from dkronpy.cluster.config import Backend
from dkronpy.cluster.leader.maintenance import AuditArchiver, index_outputs, output_limit, prune_history
from dkronpy.cluster.replication import peer_probe
from dkronpy.cluster.replication.context import ReplicationContext, build_basic_status
from dkronpy.cluster.replication.data_directory import ReplicationError, StoreStage
from dkronpy.cluster.replication.gauges import StoreGauges
from dkronpy.cluster.replication.history import history as replicated
from dkronpy.cluster.replication.key_mismatches import KeyMismatchTracker
from dkronpy.cluster.replication.server import Replication, ReplicationDependencies
from dkronpy.cluster.rpc.app import Handler
from dkronpy.core.model.faults import StartError
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.history.contract import History, HistoryError
from dkronpy.storage.history.sqlite.oversized_log import remove_oversized_log
from dkronpy.storage.history.total_limit import TotalLimit
from dkronpy.storage.store.contract import StoreError
from dkronpy.storage.store.monitored import MonitoredStore
from dkronpy.util.tasks import start_critical_task


class ServerStorage:
    """A server's databases. `now` returns the time that the servers agree on. `connect_replication` returns the
    callbacks through which an embedded store reports its changes to the server."""

    def __init__(
        self,
        context: ServerContext,
        now: Callable[[], TimeNs],
        is_leader: Callable[[], bool],
        connect_replication: Callable[[replicated.ReplicatedHistory | None], ReplicationDependencies],
    ) -> None:
        self._context = context
        gossip = context.gossip
        self._is_leader = is_leader
        self._other_keys = KeyMismatchTracker(lambda: gossip.key_mismatches)
        initial = context.settings()
        keys = Keys(initial.keyspace, FEATURE_KINDS)
        embedded = None
        if initial.backend is Backend.EMBEDDED:
            embedded = ReplicationContext(
                initial, context.nodes, gossip.keys, now, self._other_keys, lambda: gossip.local_keys
            )
        self.store = MonitoredStore(make_store(initial) if embedded is None else embedded.store)
        context.metrics.store_failing.set_function(lambda: self.store.failing_seconds)
        self.mirror = Mirror(self.store, keys)
        limit = output_limit(initial, self.mirror.jobs)
        self._replicated_history: replicated.ReplicatedHistory | None = None
        if embedded is not None and (file := initial.history_file) is not None:
            self._replicated_history = replicated.ReplicatedHistory(
                file,
                self.store,
                name=embedded.name,
                output_limit=limit,
                peer_addresses=embedded.rpc_addresses,
                keys=gossip.keys,
            )
        self.history: History = self._replicated_history or make_history(
            initial, self.store, landmark=keys.epoch(), output_limit=limit
        )
        self.history_limit = TotalLimit(self.history, initial.retention_total)
        self.replication: Replication | None = None
        """Manages the embedded store. It is None with an external store."""
        if embedded is not None:
            embedded.mirror = self.mirror
            self.replication = Replication(embedded, connect_replication(self._replicated_history))
            context.metrics.registry.register(StoreGauges(self.replication.view, initial.etcd_quota, now))
        target = initial.activity_log
        self.audit_archive = AuditArchive(target, initial.node_name, initial.data_dir) if target else None
        self._local_key: tuple[bytes, ...] = ()
        """The encryption key in the data directory, if there is one."""
        self.catalog = Catalog(
            self.store,
            self.mirror,
            self.history,
            now,
            SecretCipher(self._list_shared_keys, lambda: self._local_key),
            None if self.audit_archive is None else self.audit_archive.add,
            [hooks for feature in FEATURES for hooks in feature.write_hooks],
        )
        self.is_joining = False
        """Whether this server has started without a store, and has not loaded the cluster's data yet."""

    async def open(self, stack: AsyncExitStack) -> None:
        """Open the store and the history, until the stack is closed. Raises StartError."""
        settings = self._context.settings()
        if settings.history_file is not None:  # The store may need the room.
            await asyncio.to_thread(remove_oversized_log, settings.history_file)
        needs_key = settings.encrypt is None and self.replication is not None
        self._local_key = load_store_key(settings.data_dir, create=needs_key)
        try:
            if self.replication is not None:
                stack.push_async_callback(self.replication.close)
                await self.replication.open(self._context.dialer)
                self.is_joining = self.replication.context.membership.stage is StoreStage.NEW
            await open_database(stack, settings, self.store)
            await open_database(stack, settings, self.history)
        except ReplicationError as error:
            raise StartError(str(error)) from error
        except (StoreError, HistoryError, OSError) as error:
            raise make_open_error(settings, error) from error

    async def wait_until_loaded(self) -> None:
        await self.mirror.loaded.wait()
        if self._replicated_history is not None:
            await self._replicated_history.up_to_date.wait()
        self.is_joining = False

    def rpc_handlers(self) -> dict[str, Handler]:
        """Return the handlers with which other servers ask about this server's store and copy its history, by path."""
        settings = self._context.settings()
        external_status = build_basic_status(settings, StoreStage.OUTSIDE, time.time_ns())

        async def reply(request: peer_probe.PeerRequest) -> peer_probe.PeerResponse:
            if self.replication is None:
                return peer_probe.PeerStatusResponse(replace(external_status, leads=self._is_leader()))
            return await self.replication.handle_request(request)

        probe = peer_probe.handler(settings.node_name, self._context.gossip.keys, reply, self._other_keys.record_call)
        handlers = {peer_probe.PATH: probe}
        if self._replicated_history is not None:
            handlers |= self._replicated_history.handlers()
        return handlers

    def on_moved(self) -> None:
        """Switch over after the embedded store was replaced, such as by the store of the servers that were joined."""
        self.update_transaction_limit()
        # A server that joins others has received their key.
        self._local_key = load_store_key(self._context.settings().data_dir, create=False)
        self.mirror.retry_now()  # until the mirror has loaded the new store, the API answers from the old one

    def update_transaction_limit(self) -> None:
        """Adopt the transaction size of the database that now holds the embedded store."""
        assert self.replication is not None, "only an embedded store changes"
        self.store.max_parts = self.replication.context.store.max_parts

    def list_failing_members(self) -> Mapping[str, str]:
        """Return a message for each member of the store that does not work, by its name or address."""
        return self.store.member_failures if self.replication is None else self.replication.failing_members()

    def _list_shared_keys(self) -> Sequence[bytes]:
        """Return the encryption keys that all servers have. Only an embedded store shares the local key."""
        return self._context.gossip.keys() or (() if self.replication is None else self._local_key)

    def background_tasks(self) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        archiving = () if self.audit_archive is None else (self.audit_archive.run,)
        return [self.mirror.run, self.store.watch_members, self._maintain, *archiving]

    async def _maintain(self) -> None:
        """Run the maintenance of the store and the history until cancelled."""
        settings = self._context.settings()
        audit_keeper = AuditArchiver(self.store, self.mirror, self.history.audit_log, settings.retention_activity)
        async with asyncio.TaskGroup() as group:
            # Runs that are still under a job's old name would be pruned without regard to its own retention.
            pruning = prune_history(
                self.history,
                settings,
                self.mirror.with_retention,
                lambda: self._is_leader() and not self.mirror.open_renames,
            )
            start_critical_task(group, pruning, "pruning")
            start_critical_task(group, self.history_limit.run(self._is_leader), "history limit")
            start_critical_task(group, audit_keeper.run(self._is_leader), "audit log")
            start_critical_task(group, index_outputs(self.history, self._is_leader), "output index")
            start_critical_task(group, self.catalog.run(self._is_leader), "catalog")
