"""How the faults of many nodes become few alarms."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.faults import Fault, Faults, HealthChecks, NodeCheck, RaisedBy
from dkronpy.features.alerts.watchdog import cluster_faults
from dkronpy.features.alerts.watchdog.cluster_faults import sentences, some

STARTS: Final = NodeCheck(
    name="starts",
    one="The node {node} can't start runs",
    several="Several nodes can't start runs",
    advice="Its runs go to other nodes where their tags allow that. Repair the node, or change the jobs' tags",
    repaired="{of} no longer fails to start runs",
    causes=("disk", "runner"),
    pressing=True,
    raised_by=RaisedBy.LEADER,
)
OBSERVED: Final = (
    NodeCheck(
        name="node-clock",
        one="The clock of the node {node} is wrong",
        several="The clocks of several nodes differ from the leader's",
        advice="Its jobs start on time but see the wrong time. Set its clock, and keep it right with NTP",
        repaired="The clock of {of} agrees with the leader's again",
        causes=("clock",),
        raised_by=RaisedBy.LEADER,
    ),
    STARTS,
    NodeCheck(
        name="unreachable",
        one="The node {node} is alive, but can't be reached",
        several="Several nodes are alive, but can't be reached",
        advice="Without a connection, a node gets no runs. Check the firewall, its rpc-port and the "
        "certificates of both ends",
        repaired="{of} can be reached again",
    ),
)
"""The faults that the watchdog finds from outside a node."""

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


def node_faults(
    checks: HealthChecks, told: Mapping[str, Faults], raised: Collection[str], silenced: Collection[str]
) -> dict[str, Fault]:
    """Return the faults that the nodes have `told`, by the name of the alarm. `raised` are the open alarms. Faults
    without a check are left out.

    A fault that another alarm tells of is never due. So it keeps an alarm that it already has, and does not have to
    last anew when the other one ends. `silenced` nodes share no alarm, because a silence covers only their own."""
    faults: dict[str, Fault] = {}
    kinds = {name: check for name, check in sorted(checks.items()) if isinstance(check, NodeCheck)}
    for kind, words in kinds.items():
        having = sorted(node for node in told if kind in told[node])
        own = {node: _fault(kinds, node, kind, told[node]) for node in having}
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


def _fault(kinds: Mapping[str, NodeCheck], node: str, kind: str, told: Faults) -> Fault:
    words = kinds[kind]
    effects = {other: effect for other, effect in kinds.items() if other in told and kind in effect.causes}
    texts = [*told[kind], *(f"{effect.one.format(node=node)}: {told[other][0]}" for other, effect in effects.items())]
    if not told.keys().isdisjoint(words.causes):
        patience = math.inf
    elif any(effect.pressing for effect in effects.values()):
        patience = 0.0
    else:
        patience = CAUSE_KNOWN if words.pressing else cluster_faults.LASTING
    return Fault(f"{words.one.format(node=node)}.", sentences([*texts, words.advice]).strip(), patience, live=True)
