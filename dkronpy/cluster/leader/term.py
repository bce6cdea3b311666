"""Runs one server's term as the leader: loads the scheduler state, runs the `Leader`, and connects to the nodes."""

import asyncio
import gc
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from dkronpy.cluster.election.clocks import ClockJumpDetector, wall_clock_offset
from dkronpy.cluster.leader.clock_correction import ClockCorrection
from dkronpy.cluster.leader.connections import keep_local_session, keep_session
from dkronpy.cluster.leader.former_chains import convert_former_chains
from dkronpy.cluster.leader.former_windows import reset_former_windows
from dkronpy.cluster.leader.leader import Leader, wait_for_mirror
from dkronpy.cluster.leader.renames import Renamer
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.sessions import NodeClocks, NodeSessions
from dkronpy.cluster.leader.state_sync import load_scheduler_state
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.model.records import Epoch
from dkronpy.core.planner.state.rename import RenameStage
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.util.tasks import start_critical_task

_COLLECTION_DELAY_SECONDS = 1.0


@dataclass(eq=False, repr=False)
class LeaderTerm:
    """One term of this server as the leader. `_members_changed` is set whenever the members may have changed.
    `_store` is None for an outside store. `_serve_agents` runs the sessions with the agents that dial out."""

    _resources: LeaderResources
    _epoch: Versioned[Epoch]
    _node: Node
    _dialer: Dialer
    _keys: KeyProvider
    _members_changed: asyncio.Event
    _store: StoreId | None
    _serve_agents: Callable[[NodeSessions, NodeClocks], Coroutine[Any, Any, None]]

    def __post_init__(self) -> None:
        self.leader: Leader | None = None
        """The current leader, or None while the scheduler state is loading and after the term."""
        self.is_renaming = False
        """Whether the state is only loading because a job is being renamed."""
        self.clocks = NodeClocks()
        self._correction = ClockCorrection(self._resources, self._epoch)
        self._stopping = False

    @property
    def faults(self) -> list[str]:
        """What keeps the leader from working, as messages for users."""
        if self.leader is not None:
            return self.leader.faults
        return [self._correction.fault] if self._correction.fault else []

    def stop(self) -> None:
        """Make `run` return as soon as the current batch is committed and acted on."""
        self._stopping = True
        if self.leader is not None:
            self.leader.stop()

    async def run(self) -> None:
        """Lead until `stop`. Raises LeadershipLostError, possibly in an exception group."""
        self._resources.metrics.started_leading(self._epoch.value.epoch)
        # A former scheduler state can be huge and has cycles, but the collector hardly ever looks at old objects.
        try:
            await self._lead()
            while not self._stopping:
                gc.collect()
                await asyncio.sleep(0)
                await self._lead()
        finally:
            self.leader = None
            self.is_renaming = False
            asyncio.get_running_loop().call_later(_COLLECTION_DELAY_SECONDS, gc.collect)
            self._resources.metrics.stopped_leading()

    async def _lead(self) -> None:
        """Load the scheduler state, and lead until `stop` or until it has to be reloaded, as after a clock jump."""
        self.leader = leader = await take_over(self._resources, self._epoch, self._correction)
        self.is_renaming = False
        if self._stopping:
            leader.stop()
        async with asyncio.TaskGroup() as group:
            sessions = start_critical_task(group, self._keep_sessions(leader.sessions), "the nodes' sessions")
            await leader.run()
            sessions.cancel()
        if not self._stopping:
            self.leader = None
            self.is_renaming = bool(self._resources.mirror.renames_in(RenameStage.REQUESTED))
            self._correction = ClockCorrection(self._resources, self._epoch, clock_set=leader.clock_set)

    async def _keep_sessions(self, sessions: NodeSessions) -> None:
        """Stay in session with every member that is alive."""
        me = self._node.name
        members = self._resources.members
        tasks: dict[tuple[str, str], asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as group:
            start_critical_task(group, keep_local_session(sessions, self._node), "the session with this node")
            clocks = self.clocks.run(self._dialer, me, self._keys, members)
            start_critical_task(group, clocks, "the comparison of the nodes' clocks")
            start_critical_task(group, self._serve_agents(sessions, self.clocks), "the agents that dial out")
            while True:
                self._members_changed.clear()
                others = [one for one in members() if one.is_alive and one.name != me and not one.dials_out]
                alive_nodes = {(member.name, member.tags["rpc_addr"]): member for member in others}
                for gone in [key for key in tasks if key not in alive_nodes]:
                    tasks.pop(gone).cancel()
                for key, member in alive_nodes.items():
                    if key not in tasks:
                        session = keep_session(sessions, self.clocks, self._dialer, member, me, self._keys, self._store)
                        tasks[key] = start_critical_task(group, session, f"the session with {member.name}")
                await self._members_changed.wait()


async def take_over(resources: LeaderResources, epoch: Versioned[Epoch], correction: ClockCorrection) -> Leader:
    """Load the scheduler state and return its leader, once this server's clock is right and the store has no decisions
    from the future. Raises LeadershipLostError."""
    jumps = ClockJumpDetector(wall_clock_offset(resources.now()))
    await wait_for_mirror(resources, epoch.revision)
    await Renamer(resources, epoch).rename_records()
    await resources.suspension.check()
    await correction.run()
    await resources.suspension.apply_transition(resources, epoch)
    await reset_former_windows(resources)
    await convert_former_chains(resources, epoch)
    scheduler = await load_scheduler_state(resources, epoch.value.epoch)
    scheduler.cursor = replace(
        scheduler.cursor, windows_reset=True, chains_converted=True
    )  # The first batch stores it.
    return Leader(resources, epoch, scheduler, jumps)
