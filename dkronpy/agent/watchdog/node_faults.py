"""The faults that any node can have, and how they become few alarms."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.agent.status import Faults
from dkronpy.agent.watchdog import alarms
from dkronpy.agent.watchdog.alarms import Fault, sentences, some


class FaultKind(msgspec.Struct, frozen=True):
    """The titles of an alarm about `one` node and about `several`. `advice` follows the node's own messages.

    If the node also has one of the `causes`, that alarm tells of both. If more than `few` nodes have the fault, they
    share one alarm, whose name is the kind. A `pressing` fault only waits until its cause can be known."""

    one: str
    several: str
    advice: str = ""
    causes: tuple[str, ...] = ()
    few: int = 3
    pressing: bool = False


KINDS: Final = {
    "activity-log": FaultKind(
        "The server {node} can't write its activity log",
        "Several servers can't write their activity logs",
        "Repair that before the server stops, or the log will lack these acts",
        causes=("disk",),
    ),
    "certificates": FaultKind(
        "{node} has a problem with its certificates", "Several nodes have a problem with their certificates"
    ),
    "clock": FaultKind(
        "{node} can't lead, because its clock is wrong", "Several servers can't lead, because their clocks are wrong"
    ),
    "configuration": FaultKind(
        "The new configuration of {node} is invalid",
        "The new configuration of several nodes is invalid",
        "The old one stays in use, but the agent would not start again. Correct it, and send HUP",
    ),
    "disk": FaultKind(
        "The disk of {node} is nearly full",
        "The disks of several nodes are nearly full",
        "Without space, no job starts there. Free some space; on a server, you can keep less history (retention-…)",
    ),
    "dkron": FaultKind("{node} sees nodes that still run Dkron", "Some nodes still run Dkron", few=1),
    "etcd": FaultKind(
        "The server {node} has a problem with the embedded store",
        "Several servers have a problem with the embedded store",
        "To see its members: dkron cluster status",
        causes=("disk",),
        few=1,
    ),
    "host-zone": FaultKind("The time zone of {node} has changed", "The time zone of several nodes has changed"),
    "job-dir": FaultKind(
        "{node} can't apply its job directory",
        "Several servers can't apply their job directories",
        "Until that is repaired, these jobs stay as they were. To check the files: dkron config check DIRECTORY",
        few=1,
    ),
    "missing": FaultKind(
        "{node} lacks something that jobs or channels need",
        "Several servers lack something that jobs or channels need",
        few=1,
    ),
    "node-clock": FaultKind(
        "The clock of the node {node} is wrong",
        "The clocks of several nodes differ from the leader's",
        "Its jobs start on time but see the wrong time. Set its clock, and keep it right with NTP",
        causes=("clock",),
    ),
    "runner": FaultKind(
        "The node {node} can't start jobs",
        "Several nodes can't start jobs",
        "Check the machine's memory, its limit of processes, and the data directory",
        causes=("disk",),
    ),
    "runner-died": FaultKind(
        "The runner of {node} has died",
        "The runners of several nodes have died",
        "Its runs may be lost. Read spool/runner.log in the node's data directory, and check the machine's memory",
        causes=("runner",),
    ),
    "starts": FaultKind(
        "The node {node} can't start runs",
        "Several nodes can't start runs",
        "Its runs go to other nodes where their tags allow that. Repair the node, or change the jobs' tags",
        causes=("disk", "runner"),
        pressing=True,
    ),
    "trigger-files": FaultKind(
        "The server {node} can't handle trigger files",
        "Several servers can't handle trigger files",
        "Their runs wait. Check that trigger-dir is there, and that the server's user may write to it",
        causes=("disk",),
    ),
    "unreachable": FaultKind(
        "The node {node} is alive, but can't be reached",
        "Several nodes are alive, but can't be reached",
        "Without a connection, a node gets no runs. Check the firewall, its rpc-port and the certificates of both ends",
    ),
    "zone": FaultKind(
        "{node} has another time zone than the cluster",
        "Several servers have another time zone than the cluster",
        few=1,
    ),
}
"""By the part of the alarm's name before the slash. Other kinds that a node tells are left out."""

CAUSE_KNOWN: Final = 30.0
"""Seconds within which a server hears of a node's fault, unless there are hundreds of nodes."""
CLOCK_OFF: Final = 2.0
"""By how many seconds the clock of a node may be off, as for the leader's log."""
_NAMED: Final = 20
"""How many nodes a shared alarm names."""


def wrong_clocks(offsets: Mapping[str, float]) -> dict[str, Faults]:
    """Return the faults of the nodes whose clocks are off. `offsets` has the seconds by which each is ahead."""
    return {
        node: {"node-clock": [f"it is {abs(offset):.0f} s {'ahead of' if offset > 0 else 'behind'} the leader's"]}
        for node, offset in offsets.items()
        if abs(offset) > CLOCK_OFF
    }


def node_faults(told: Mapping[str, Faults], raised: Collection[str], silenced: Collection[str]) -> dict[str, Fault]:
    """Return the faults that the nodes have `told`, by the name of the alarm. `raised` are the open alarms.

    A fault that another alarm tells of is never due. So it keeps an alarm that it already has, and does not have to
    last anew when the other one ends. `silenced` nodes share no alarm, because a silence covers only their own."""
    faults: dict[str, Fault] = {}
    for kind, words in KINDS.items():
        having = sorted(node for node in told if kind in told[node])
        own = {node: _fault(node, kind, told[node]) for node in having}
        counted = [node for node in having if told[node].keys().isdisjoint(words.causes) and node not in silenced]
        sharing = [node for node in counted if f"{kind}/{node}" not in raised]
        if sharing and (len(counted) > words.few or kind in raised):
            example = f"On {sharing[0]}: {own[sharing[0]].details}"
            details = f"This concerns {some(sharing, _NAMED)}. {example}"
            patience = min(own[node].patience for node in sharing)
            faults[kind] = Fault(f"{words.several}.", details, patience, live=True)
            own |= {node: replace(own[node], patience=math.inf) for node in sharing}
        faults |= {f"{kind}/{node}": fault for node, fault in own.items()}
    return faults


def _fault(node: str, kind: str, told: Faults) -> Fault:
    words = KINDS[kind]
    effects = {other: effect for other, effect in KINDS.items() if other in told and kind in effect.causes}
    texts = [*told[kind], *(f"{effect.one.format(node=node)}: {told[other][0]}" for other, effect in effects.items())]
    if not told.keys().isdisjoint(words.causes):
        patience = math.inf
    elif any(effect.pressing for effect in effects.values()):
        patience = 0.0
    else:
        patience = CAUSE_KNOWN if words.pressing else alarms.LASTING
    return Fault(f"{words.one.format(node=node)}.", sentences([*texts, words.advice]).strip(), patience, live=True)
