"""Causes that many jobs share: a node that is away, or something that their outputs name.

A receiver hears of a cause once for each team, and once that it is over, however many jobs fail for it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from statistics import median_high
from typing import Final

from dkronpy.model.notification import Outage
from dkronpy.model.told import Absences, Receiver
from dkronpy.model.units import DAY, MINUTE

_SHORT: Final = range(MINUTE, 20 * MINUTE)
"""How long (ns) the absences take from which the usual time of a node is learned."""
_LEARNED: Final = 5
"""How many of them are kept."""
_REMEMBERED: Final = 60 * DAY
LEAST_PATIENCE, MOST_PATIENCE = 5 * MINUTE, 30 * MINUTE
_Knowing = dict[str, dict[str, dict[Receiver, int]]]
"""By cause and team: who knows something, and since when (ns)."""


def node_cause(node: str) -> str:
    return f"node {node}"


def cause_of(outage: Outage) -> str:
    """Return what the outage may share with others; "" if nothing is known."""
    return node_cause(outage.node) if outage.node else outage.cause


class Causes:
    """Which causes last, and who knows of them. Times in ns."""

    def __init__(self, absences: Mapping[str, Absences]) -> None:
        self.absences = dict(absences)
        self.unwritten: set[str] = set()
        """Nodes whose absences have changed, or are deleted."""
        self.present: dict[str, int] = {}
        """The nodes that are in session and not drained, and since when this leader knows that."""
        self._left: dict[str, int] = {}
        """Since when the other nodes are away, as far as this leader knows."""
        self._over: dict[tuple[str, str], int] = {}
        """For other causes than nodes, by cause and team: when a job last worked again."""
        self._failing: _Knowing = {}
        self._recovered: _Knowing = {}

    def tell(self, cause: str, team: str, receiver: Receiver, at: int) -> None:
        """Note that a receiver hears from a team's jobs that a cause lasts."""
        self._failing.setdefault(cause, {}).setdefault(team, {})[receiver] = at

    def told(self, cause: str, team: str, receiver: Receiver) -> int:
        """Return when that was; 0 if the receiver doesn't know."""
        return self._failing.get(cause, {}).get(team, {}).get(receiver, 0)

    def recovered(self, cause: str, team: str) -> dict[Receiver, int]:
        """Return who knows that a team's jobs work again after a cause, and since when."""
        return self._recovered.setdefault(cause, {}).setdefault(team, {})

    def last_told(self, cause: str, receiver: Receiver) -> int:
        """Return when a receiver heard from the jobs of any team that a cause lasts; 0 if it has not."""
        return max((told.get(receiver, 0) for told in self._failing.get(cause, {}).values()), default=0)

    def tell_again(self, cause: str, receiver: Receiver) -> None:
        """Note that a job no longer stands for a cause. This goes for all teams: a deleted job's is unknown."""
        for told in self._failing.get(cause, {}).values():
            told.pop(receiver, None)

    def nodes_changed(self, present: Iterable[str], known: Iterable[str], now: int) -> bool:
        """Note which of the `known` nodes are in session and not drained. Return whether any has returned."""
        before, self.present = self.present, {node: self.present.get(node, now) for node in present}
        returned = self.present.keys() - before.keys()
        for node in returned:
            self._failing.pop(node_cause(node), None)
            self._recovered.pop(node_cause(node), None)
            self._learn(node, now - self._left.get(node, now), now)
        self._left = {node: self._left.get(node, now) for node in {*before, *known} - self.present.keys()}
        return len(returned) > 0

    def _learn(self, node: str, took: int, now: int) -> None:
        if took not in _SHORT:
            return
        for name in [name for name, old in self.absences.items() if old.returned < now - _REMEMBERED]:
            del self.absences[name]
            self.unwritten.add(name)
        earlier = self.absences[node].took if node in self.absences else ()
        self.absences[node] = Absences((*earlier, took)[-_LEARNED:], now)
        self.unwritten.add(node)

    def expected_back(self, node: str, missed: int) -> int:
        """Return until when a node may stay away without a message, if it was first `missed` at this time. 0 if it has
        no usual time."""
        if node not in self.absences:
            return 0
        patience = min(max(2 * median_high(self.absences[node].took), LEAST_PATIENCE), MOST_PATIENCE)
        return min(self._left.get(node, missed), missed) + patience

    def worked(self, cause: str, team: str, at: int) -> None:
        """Note that a job works again whose output had named the cause."""
        self._over[cause, team] = max(at, self._over.get((cause, team), 0))
        _forget(self._failing, cause, team)

    def over(self, outage: Outage, team: str) -> int:
        """Return when the outage's cause ended; 0 if it lasts, or if the job has failed for it since."""
        if outage.node:
            return self.present.get(outage.node, 0)
        ended = self._over.get((outage.cause, team), 0)
        return ended if ended >= outage.noticed else 0

    def forget_old(self, now: int) -> None:
        """Forget the causes that have been over for a long time."""
        for cause, team in [key for key, at in self._over.items() if at < now - _REMEMBERED]:
            del self._over[cause, team]
            _forget(self._recovered, cause, team)


def _forget(knowing: _Knowing, cause: str, team: str) -> None:
    knowing.get(cause, {}).pop(team, None)
    if not knowing.get(cause):
        knowing.pop(cause, None)
