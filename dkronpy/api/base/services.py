"""Defines what the API's routes get from the agent."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from dkronpy.cluster.config import Settings
from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.node.reachability import PortReport
from dkronpy.cluster.replication.data_directory import Membership
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.core.model.nodes.member import Member, Peer
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import History


class ClusterKeyring(Protocol):
    """Manages the gossip keys of all nodes. Each report says which nodes took part."""

    async def list_keys(self) -> KeyReport: ...

    async def install_key(self, key: bytes) -> KeyReport: ...

    async def use_key(self, key: bytes) -> KeyReport: ...

    async def remove_key(self, key: bytes) -> KeyReport: ...


class ApiCluster(Protocol):
    """The cluster as this node sees it."""

    def members(self) -> Sequence[Member]:
        """Return every known member, including this node."""

    def leader(self) -> str | None:
        """Return the name of the leader; None if there is none."""

    def is_leader(self) -> bool: ...

    def peers(self) -> Sequence[Peer]:
        """Return the servers that take part in the election."""

    def store_members(self) -> tuple[Membership, ClusterView | None]:
        """Return what this server knows of its embedded store and of the other servers; None for an outside store."""

    async def remove(self, name: str) -> None:
        """Remove a node that is gone. Raises ReplicationError and StoreError."""

    def keyring(self) -> ClusterKeyring | None:
        """Return the cluster's keys; None if gossip is not encrypted."""

    async def wait_for_key_removal(self) -> Sequence[str]:
        """Wait until the embedded etcd rejects the removed keys. Return the servers that still accept them."""

    def is_stopping(self) -> bool:
        """Whether this node has been asked to stop."""

    async def leave(self) -> None:
        """Leave the cluster and stop. Returns before this is complete."""

    async def dismiss(self, node: Member) -> None:
        """Make another node `leave`. Raises ConnectionError."""


@dataclass(frozen=True)
class Services:
    """The parts of the agent that the API uses. `settings` is a function because a reload may replace the settings.
    `faults` returns this node's current problems, and `warnings` its impending ones. `stale_since` returns when the
    mirror (the store's copy in memory) was last up to date, or None while the store is available."""

    settings: Callable[[], Settings]
    mirror: Mirror
    catalog: Catalog
    history: History
    cluster: ApiCluster
    metrics: Metrics
    now: Callable[[], TimeNs]
    faults: Callable[[], Sequence[str]]
    warnings: Callable[[], Sequence[str]]
    stale_since: Callable[[], TimeNs | None]
    closed_ports: Mapping[str, PortReport] = field(default_factory=dict[str, PortReport])
    """The nodes that run, but that this server can't reach on every port."""
