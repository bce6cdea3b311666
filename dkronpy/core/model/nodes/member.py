"""The members of the cluster, and the tags by which jobs choose them."""

import re
from collections.abc import Mapping, Sequence
from enum import IntEnum, StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.nodes.home import Home
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.options.executors import BUILT_IN_EXECUTORS, needs_this_release

PROTOCOL_LEVEL: Final = 4
"""What this release understands of other nodes' messages and records. Raise it when a peer must not be sent something
that the release before doesn't know."""
PROTOCOL_TAG: Final = "dkron_protocol"
EXECUTORS_TAG: Final = "dkron_executors"
"""The tag that lists a node's executors, separated by commas, except the ones that every node has. A leading `-` marks
an executor that worked until recently and may come back, for example while Docker restarts."""
CGROUP_TAG: Final = "dkron_cgroup"
"""The tag that lists a node's controllers, such as `cpu+memory+pids`."""
CONNECTION_TAG: Final = "dkron_connection"
OUTBOUND: Final = "outbound"
"""The `CONNECTION_TAG` of an agent that only dials out. Other nodes lack the tag."""
LEAVES_ON_STOP_TAG: Final = "dkron_stop"
"""Marks an agent that leaves whenever it is stopped. Its leaving may then be a restart."""
NODE_NAME_PATTERN: Final = re.compile(r"[A-Za-z0-9._-]{1,128}")


class MemberStatus(IntEnum):
    """The member states of Serf, the gossip protocol that Dkron uses, with Serf's numbers."""

    NONE = 0
    ALIVE = 1
    LEAVING = 2
    LEFT = 3
    FAILED = 4


class Member(msgspec.Struct, frozen=True, gc=False):
    """A node as gossip knows it. `protocol_…` are versions of memberlist's protocol, `delegate_…` those of serf's."""

    name: str
    addr: str
    port: int
    tags: dict[str, str]
    status: MemberStatus = MemberStatus.ALIVE
    protocol_min: int = 1
    protocol_max: int = 5
    protocol_cur: int = 2
    delegate_min: int = 2
    delegate_max: int = 5
    delegate_cur: int = 4
    limits: NodeLimits | None = None
    """The node's limits, if it has any. Gossip doesn't carry them, so `with_limits` adds them."""
    faults: dict[str, list[str]] | None = None
    """The faults of an agent that dials out, because nobody can call it to ask."""
    foreign_home: Home | None = None
    """Says which jobs without tags stay on another node, which was once the only one."""

    @property
    def dials_out(self) -> bool:
        return self.faults is not None

    @property
    def is_alive(self) -> bool:
        return self.status is MemberStatus.ALIVE

    @property
    def is_server(self) -> bool:
        return self.tags.get("server") == "true"

    @property
    def protocol_level(self) -> int:
        """The node's `PROTOCOL_LEVEL`. Nodes of level 1 don't announce it."""
        level = self.tags.get(PROTOCOL_TAG, "")
        return int(level) if level.isdecimal() else 1

    @property
    def is_outdated(self) -> bool:
        return self.protocol_level < PROTOCOL_LEVEL

    @property
    def executors(self) -> Sequence[str]:
        """The executors that the node can run now, except the ones that every node has."""
        return [name for name in self._announced_executors if name[:1] != "-"]

    def can_run(self, executor: str) -> bool:
        if self.limits is not None and self.limits.executor_refusal(executor):
            return False
        return executor in BUILT_IN_EXECUTORS or executor in self.executors

    def refusal(self, executor: str, config: Mapping[str, str]) -> str:
        """Return why the node's limits or release rule out a job with this executor and these options, or ""."""
        if self.is_outdated and needs_this_release(executor, config):
            return "release is too old for the job's options: upgrade the node"
        return "" if self.limits is None else self.limits.refusal(executor, config)

    def has_lost_executor(self, executor: str) -> bool:
        """Return whether the node could run this executor until recently."""
        return f"-{executor}" in self._announced_executors

    @property
    def _announced_executors(self) -> Sequence[str]:
        announced = self.tags.get(EXECUTORS_TAG)
        return announced.split(",") if announced else ()

    def with_status(self, status: MemberStatus) -> Member:
        return replace(self, status=status)


def with_limits(members: Sequence[Member], limits: Mapping[str, NodeLimits]) -> Sequence[Member]:
    """Return the members with their limits, which are given by name."""
    if not limits:
        return members
    return [replace(node, limits=limits[node.name]) if node.name in limits else node for node in members]


class PeerState(StrEnum):
    """The role of a server in the election."""

    LEADER = "leader"
    """The server won the election. It only leads once it has also claimed the epoch in the store."""
    FOLLOWER = "follower"
    UNREACHABLE = "unreachable"
    """The server that answers the API request receives no election messages from this peer."""


class Peer(msgspec.Struct, frozen=True, gc=False):
    """A server that takes part in the election; `address` is its RPC address, `host:port`."""

    node: str
    address: str
    state: PeerState


# ---- The tags by which jobs choose their nodes.


def split_tag_count(value: str) -> tuple[str, int | None]:
    """Split a job tag into its value and the count after the last colon: `web:2` gives ("web", 2), and `web` gives
    ("web", None). Raises ValueError if the count is not a whole number."""
    text, colon, digits = value.rpartition(":")
    if not colon:
        return value, None
    if not (digits.isascii() and digits.isdigit() and len(digits) < 10):
        raise ValueError(f"the count after the last colon must be a whole number from 0, not {digits[:40]!r}")
    return text, int(digits)


def has_zero_count(tag: str) -> bool:
    """Return whether a job tag has the count 0. As in Dkron, the job then runs nowhere."""
    _, colon, digits = tag.rpartition(":")
    return bool(colon and digits) and not digits.strip("0")


def strip_tag_count(tag: str) -> str:
    """Return a job tag's value without the count. Text that is not a valid count stays part of the value."""
    try:
        return split_tag_count(tag)[0]
    except ValueError:
        return tag
