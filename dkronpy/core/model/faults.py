"""Faults of nodes and of the cluster, and the health checks that find them."""

from __future__ import annotations

import enum
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

import msgspec

Faults: TypeAlias = Mapping[str, Sequence[str]]
"""Messages about current faults, by part of the node."""


class StartError(Exception):
    """The node can't start. The message says how to fix it."""


class Fault(msgspec.Struct, frozen=True):
    """What is wrong now. `title` says so in one sentence, which names no job and becomes the subject of a mail.
    `details` say what that means and what to do. It becomes an alarm after `patience` seconds. `node` is the node that
    is away, if that is the fault. With `live`, the text of the alarm follows the details when they change."""

    title: str
    details: str
    patience: float = 0.0
    node: str = ""
    live: bool = False

    @property
    def text(self) -> str:
        return f"{self.title} {self.details}"


class RaisedBy(enum.Enum):
    """The server that raises and ends the alarms of a check."""

    LEADER = enum.auto()
    LEADER_OR_DEPUTY = enum.auto()
    """A leader of 0.2.0 asks no nodes for their faults, so the first newer server stands in for it."""
    ANY_SERVER = enum.auto()
    """Each alarm belongs to the server that has raised it."""


@dataclass(frozen=True, kw_only=True)
class HealthCheck:
    """Everything about one kind of alarm. Its alarms are called `NAME`, or `NAME/OF` if they are about one of several
    things, such as nodes. In the texts for their end, `{name}` is the alarm's name, and `{of}` its second part."""

    name: str
    raised_by: RaisedBy = RaisedBy.LEADER
    repaired: str = "The alarm {name} has ended"
    """What holds when an alarm has ended."""
    repaired_of: Mapping[str, str] = field(default_factory=dict)
    """The same for single alarms that need other words, by the second part of their names."""
    of_nodes: bool = True
    """Whether that part names a node. Such an alarm also ends when its node is gone."""
    other_ends: Mapping[str, Callable[[str, int], bool]] = field(default_factory=dict)
    """The texts for an alarm that ends without a repair. Each has a condition, which gets the second part of the
    alarm's name and the time (ns) when the alarm began."""


@dataclass(frozen=True, kw_only=True)
class ClusterCheck(HealthCheck):
    """A check that servers make of the whole cluster. `probe` returns the current faults by the names of their
    alarms."""

    probe: Callable[[], Mapping[str, Fault]]


@dataclass(frozen=True, kw_only=True)
class NodeCheck(HealthCheck):
    """A check that each node makes of itself. `probe` returns messages, which the servers collect. A fault that only
    others can see needs no probe. `one` and `several` are the titles of an alarm about one node and about several, and
    `advice` follows the node's own messages.

    If the node also has one of the `causes`, that alarm tells of both. If more than `few` nodes have the fault, they
    share one alarm. A `pressing` fault only waits until its cause can be known."""

    raised_by: RaisedBy = RaisedBy.LEADER_OR_DEPUTY
    probe: Callable[[], Sequence[str]] = tuple
    one: str
    several: str
    advice: str = ""
    causes: tuple[str, ...] = ()
    few: int = 3
    pressing: bool = False


HealthChecks: TypeAlias = Mapping[str, HealthCheck]
"""All checks of a node, by name."""
