"""What a feature gets from its server, and what it can add to it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, TypeVar

from dkronpy.api.app import Resource
from dkronpy.api.base.context import Context, Hooks
from dkronpy.cluster.config import Settings
from dkronpy.cluster.leader.resources import Holder, Term, TermTask
from dkronpy.cluster.metrics import Metrics
from dkronpy.cluster.rpc.channel import Keys
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.faults import Faults, HealthCheck, HealthChecks
from dkronpy.core.model.nodes.member import Member
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import WriteHooks
from dkronpy.storage.history.contract import History
from dkronpy.storage.store.contract import Store


class Feature:
    """A subclass builds its parts in `__init__`, before the store is open, and sets only what it needs."""

    kinds: ClassVar[Sequence[AnyKind]] = ()
    write_hooks: ClassVar[Sequence[WriteHooks]] = ()
    api_hooks: Sequence[Hooks] = ()
    term_tasks: Sequence[Callable[[Term], TermTask]] = ()
    """Each makes a task that runs while this server leads."""
    holder: Holder | None = None
    """At most one feature can hold the leader's fires."""
    checks: Sequence[HealthCheck] = ()
    tasks: Sequence[Callable[[], Coroutine[Any, Any, object]]] = ()
    """Each runs on every server until it is cancelled."""

    def __init__(self, host: Host) -> None:
        """Raises StartError."""
        self._host = host
        self.lanes: dict[str, Handler] = {}
        """The handlers for the RPC port, by path."""

    def routes(self, context: Context) -> Iterable[Resource]:
        return ()

    async def ready(self) -> None:
        """Return once the server may serve. The mirror is loaded by then. Raises StartError."""

    def hindrance(self) -> str | None:
        """Return why this server may not lead."""
        return None

    def warnings(self) -> Sequence[str]:
        """Return warnings for the server's health, in words that anybody may read."""
        return ()

    def missing(self) -> Sequence[str]:
        """Return a message for each thing that jobs need and this server lacks."""
        return ()

    def hear(self, event: str, payload: bytes) -> None:
        """Handle a gossip event."""

    def reload(self) -> None:
        """Handle HUP, after the new settings were applied."""

    def wake(self) -> None:
        """Handle USR1."""

    async def close(self) -> None:
        """Release what the feature holds, after its tasks have ended."""


Wanted = TypeVar("Wanted", bound=Feature)


@dataclass(frozen=True, kw_only=True)
class Host:
    """The server, as its features see it."""

    settings: Callable[[], Settings]
    store: Store
    """Unlike `catalog.store`, it does not copy audit entries to the server's activity log."""
    mirror: Mirror
    catalog: Catalog
    history: History
    metrics: Metrics
    now: Callable[[], int]
    """Returns the time (ns) that the servers agree on."""
    local_now: Callable[[], int]

    dialer: Dialer
    rpc_keys: Keys
    broadcast: Callable[[str, bytes], None]
    """Sends a gossip event."""
    members: Callable[[], Sequence[Member]]
    """Returns all that gossip knows, also members that run other programs."""
    nodes: Callable[[], Sequence[Member]]
    targets: Callable[[], Sequence[Member]]
    """Returns the nodes that may get runs from this server, with their limits."""

    leader: Callable[[], str | None]
    leading: Callable[[], bool]
    held: Callable[[], bool]
    """Returns whether a feature holds the fires, because another scheduler is in charge."""
    resign: Callable[[], None]
    """Gives up the lead, if this server has it."""
    waiting: asyncio.Event
    """A feature sets this once its `ready` depends on other servers."""

    checks: HealthChecks
    """It is complete once all features are built."""
    faults: Callable[[], Faults]
    """Returns what makes this node unhealthy."""
    report: Callable[[], Faults]
    """Returns all faults of this node."""
    offsets: Callable[[], Mapping[str, float]]
    """Returns the seconds by which each node's clock is ahead. Only the leader knows them."""
    failing_members: Callable[[], Mapping[str, str]]
    """Returns a message for each member of the store that does not work."""

    features: list[Feature] = field(default_factory=list)

    def build(self, features: Iterable[type[Feature]]) -> list[Feature]:
        """Build the features in this order, and return them. Raises StartError."""
        for feature in features:
            self.features.append(feature(self))
        return self.features

    def feature(self, wanted: type[Wanted]) -> Wanted:
        """Return a feature that was built earlier."""
        for feature in self.features:
            if isinstance(feature, wanted):
                return feature
        raise LookupError(f"the list of features must name {wanted.__name__} before those that need it")
