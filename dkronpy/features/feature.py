"""Defines the interface between a server and its optional features: `Feature` is what a feature adds to the server, and
`FeatureHost` is what the server offers in return."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from dkronpy.api.base.context import ApiContext, ApiHooks
from dkronpy.api.base.routing import Resource
from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.resources import FireSuspension, TermContext, TermTask
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.node.reachability import PortReport
from dkronpy.cluster.rpc.app import Handler
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.faults import Faults, HealthCheck, HealthChecks
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.resources import ClusterResources
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import WriteHooks
from dkronpy.storage.history.contract import History
from dkronpy.storage.store.contract import Store

type RecordLoader = Callable[[AnyKind], Awaitable[Mapping[str, Versioned[Any]]]]
"""Reads all records of a kind from a store, by name."""


class Feature:
    """The base of all features. A subclass builds its parts in `__init__`, before the store is open, and may raise
    StartError there. It only sets the attributes that it needs."""

    kinds: ClassVar[Sequence[AnyKind]] = ()
    encrypted_kinds: ClassVar[Sequence[tuple[str, AnyKind, str]]] = ()
    """The kinds whose records hold secrets: the word for one record, the kind, and its `secret_name_format`."""
    write_hooks: ClassVar[Sequence[WriteHooks]] = ()
    api_hooks: Sequence[ApiHooks] = ()
    term_tasks: Sequence[Callable[[TermContext], TermTask]] = ()
    """Factories of the tasks that run while this server is the leader."""
    holder: FireSuspension | None = None
    """Stops the leader from starting scheduled runs while another cluster is in charge. Only one feature may set it."""
    checks: Sequence[HealthCheck] = ()
    tasks: Sequence[Callable[[], Coroutine[Any, Any, object]]] = ()
    """Background tasks that run on every server until they are cancelled."""

    def __init__(self, host: FeatureHost) -> None:
        self._host = host
        self.rpc_handlers: dict[str, Handler] = {}
        """The handlers for the RPC port, by path."""

    @staticmethod
    async def add_resources(known: ClusterResources, load: RecordLoader, settings: Settings) -> ClusterResources:
        """Add the feature's resources that jobs can refer to, for a store that no server has open."""
        return known

    def routes(self, context: ApiContext) -> Iterable[Resource]:
        return ()

    async def wait_until_ready(self) -> None:
        """Wait until the server may serve requests. The store's records are loaded by then. Raises StartError."""

    def leadership_blocker(self) -> str | None:
        """Return why this server must not become the leader, or None."""
        return None

    def warnings(self) -> Sequence[str]:
        """Return warnings for the server's health, in words that anybody may read."""
        return ()

    def missing_requirements(self) -> Sequence[str]:
        """Return a message for each thing that jobs need and this server lacks."""
        return ()

    def handle_gossip_event(self, event: str, payload: bytes) -> None:
        """Handle a gossip event."""

    def reload(self) -> None:
        """Handle SIGHUP, after the new settings were applied."""

    def wake(self) -> None:
        """Handle SIGUSR1."""

    async def close(self) -> None:
        """Release what the feature holds, after its tasks have ended."""


@dataclass(frozen=True, kw_only=True)
class FeatureHost:
    """The parts and the current state of the server that its features may use."""

    settings: Callable[[], Settings]
    store: Store
    """Unlike `catalog.store`, this store does not copy audit events to the server's audit log output."""
    mirror: Mirror
    catalog: Catalog
    history: History
    metrics: Metrics
    now: Callable[[], TimeNs]
    """Returns the time that the servers agree on. `local_now` reads this machine's clock."""
    local_now: Callable[[], TimeNs]

    dialer: Dialer
    rpc_keys: KeyProvider
    broadcast: Callable[[str, bytes], None]
    """Sends a gossip event."""
    members: Callable[[], Sequence[Member]]
    """Returns all gossip members. Unlike `nodes`, this includes members that run other programs."""
    nodes: Callable[[], Sequence[Member]]
    targets: Callable[[], Sequence[Member]]
    """Returns the nodes that may get runs from this server, with their limits."""

    leader: Callable[[], str | None]
    is_leader: Callable[[], bool]
    is_scheduling_held: Callable[[], bool]
    """Returns whether a feature's `holder` has stopped scheduling."""
    resign: Callable[[], None]
    """Gives up the lead, if this server has it."""
    waiting: asyncio.Event
    """A feature sets this event when its start-up has to wait for other servers."""

    checks: HealthChecks
    """All health checks by name. The mapping is complete once all features are built."""
    faults: Callable[[], Faults]
    """Returns only the faults that make this node unhealthy."""
    all_faults: Callable[[], Faults]
    clock_offsets: Callable[[], Mapping[str, float]]
    """Returns the seconds by which each node's clock is ahead. Only the leader knows them."""
    failing_store_members: Callable[[], Mapping[str, str]]
    """Returns a message for each member of the store that does not work."""
    closed_ports: Mapping[str, PortReport]
    """The nodes that run, but that this server can't reach on every port. Gossip may report them as failed."""

    features: list[Feature] = field(default_factory=list)

    def build(self, features: Iterable[type[Feature]]) -> list[Feature]:
        """Build the features in this order, and return them. Raises StartError."""
        for feature in features:
            self.features.append(feature(self))
        return self.features

    def get_feature[FeatureT: Feature](self, feature_class: type[FeatureT]) -> FeatureT:
        """Return a feature that was built earlier."""
        for feature in self.features:
            if isinstance(feature, feature_class):
                return feature
        raise LookupError(f"the list of features must name {feature_class.__name__} before those that need it")
