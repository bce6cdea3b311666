"""The types with which any part of the agent declares a health check.

A check finds faults of a node or of the cluster. A fault that lasts becomes an alarm, which is sent to users."""

import enum
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from dkronpy.core.values.units import TimeNs

type Faults = Mapping[str, Sequence[str]]
"""Messages about current faults, by part of the node."""
LOCKED_OUT_ALARM: Final = "locked-out"


class StartError(Exception):
    """The node can't start. The message says how to fix it."""


class Fault(msgspec.Struct, frozen=True):
    """A current problem of a node or of the cluster."""

    title: str
    """One sentence that names no job. It becomes the subject of a mail."""
    details: str
    """What the fault means, and how to fix it."""
    alarm_after_seconds: float = 0.0
    node: str = ""
    """The name of the unreachable node, if that is the fault."""
    updates_alarm: bool = False
    """Whether the text of an open alarm is updated when `details` change."""

    @property
    def text(self) -> str:
        return f"{self.title} {self.details}"


class RaisedBy(enum.Enum):
    """The server that raises and ends the alarms of a check."""

    LEADER = enum.auto()
    """The leader, for a fault that it sees itself."""
    POLLING_LEADER = enum.auto()
    """The leader, for a fault that a node reports. The alarm outlasts a short absence of that node."""
    ANY_SERVER = enum.auto()
    """Each alarm belongs to the server that has raised it."""


@dataclass(frozen=True, kw_only=True)
class HealthCheck:
    """One kind of alarm. An alarm is called `NAME`, or `NAME/SUBJECT` if it concerns one of several things, such as
    nodes. In the texts below, `{name}` stands for the alarm's name and `{of}` for its subject."""

    name: str
    description: str = ""
    """When the alarm is raised, for the manual. It names the delay unless that is the usual 5 minutes."""
    page: str = "docs/guides/troubleshoot-cluster.md"
    raised_by: RaisedBy = RaisedBy.LEADER
    resolved_text: str = "The alarm {name} has ended"
    resolved_text_by_subject: Mapping[str, str] = field(default_factory=dict)
    subject_is_node: bool = True
    """An alarm whose subject is a node also ends when the node is removed."""
    other_end_texts: Mapping[str, Callable[[str, TimeNs], bool]] = field(default_factory=dict)
    """The texts for an alarm that ends although the fault was not fixed. Each text maps to its condition, which is
    called with the alarm's subject and start time."""

    def alarm_text(self, fault: Fault) -> str:
        """Return the text that users see. It ends with the page of the manual that helps."""
        return f"{fault.text} (Help: {self.page})"


@dataclass(frozen=True, kw_only=True)
class ClusterCheck(HealthCheck):
    """A check of the whole cluster that runs on servers. `probe` returns the current faults by alarm name."""

    probe: Callable[[], Mapping[str, Fault]]


@dataclass(frozen=True, kw_only=True)
class NodeCheck(HealthCheck):
    """A check that each node runs on itself."""

    raised_by: RaisedBy = RaisedBy.POLLING_LEADER
    probe: Callable[[], Sequence[str]] = tuple
    """Returns the messages that the servers collect. A fault that only other nodes can see needs no probe."""
    single_node_title: str
    multi_node_title: str
    advice: str = ""
    """The text that follows the node's own messages in the alarm."""
    causes: tuple[str, ...] = ()
    """The names of checks that can explain this fault. If one of them fails too, its alarm reports both faults."""
    max_separate_alarms: int = 3
    """If more nodes than this have the fault, they share one alarm."""
    is_urgent: bool = False
    """Whether the alarm is raised as soon as the fault's cause can be known, without further delay."""


type HealthChecks = Mapping[str, HealthCheck]
"""All checks of a node, by name."""
