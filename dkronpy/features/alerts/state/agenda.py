"""What the leader has to look at, and when: jobs in trouble, alarms and silences."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from dkronpy.core.model.alert_state import Receiver
from dkronpy.core.model.job import JobState
from dkronpy.core.model.outage import Outage
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.model.notification import Alarm, Notification, Subject, node_of_alarm
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.outbox import LastWords
from dkronpy.features.alerts.state.silences import silencing

_FIRST_LOOK: Final = 10 * SECOND
"""How long (ns) a new leader gives the nodes to connect before it judges who is away."""


@dataclass(slots=True)
class Round:
    """Everything that is told together. It ends when `Cursor.notified` reaches its `id`."""

    id: int
    began: int
    jobs: list[str]
    """Those that are still to be reviewed, the next one last."""
    last_words: Mapping[str, LastWords] = field(default_factory=dict[str, LastWords])
    """By job, as they were when it began."""
    news: dict[Receiver, list[Subject]] = field(default_factory=dict[Receiver, list[Subject]])


class Agenda:
    """Times in ns. `after` is how long the first failure waits for others, and `notified` the newest round that has
    become notifications, although some may not be written yet."""

    def __init__(
        self,
        alarms: Mapping[str, Alarm],
        silences: Mapping[str, Silence],
        *,
        notified: int,
        after: int,
    ) -> None:
        self.alarms = dict(alarms)
        self.silences = dict(silences)
        self.notified = notified
        self.after = after
        self.round: Round | None = None
        self.pending: dict[str, None] = {}
        """Jobs for the next round."""
        self._at: int | None = None
        """When that round begins at the latest."""
        self.open: set[str] = set()
        """Jobs that are in trouble, or that somebody believes to be."""
        self.watched: set[str] = set()
        """Those of them whose next failure may be news."""
        self.awaited: set[str] = set()
        """Jobs whose next success may end a silence."""
        self._of_job: dict[str, list[Silence]] = {}
        """The silences by their one job, or by ""; taken failures first."""
        self._index_silences()
        self._looks: dict[str, int] = {}
        """When to look at a job again; "" stands for alarms and silences."""
        self._heap: list[tuple[int, str]] = []
        """The same as a heap. Some entries are out of date."""
        self.finished: list[tuple[str, str]] = []
        """Alarms and silences to delete once the round is written, as (kind, id)."""

    def load(self, states: Mapping[str, JobState], now: int) -> None:
        """Find what is open when a server becomes the leader."""
        for name, state in states.items():
            if self._is_open(state) or name in self.awaited:
                self.pending[name] = None
        if self.pending or self.alarms or self.silences:
            self._wait(now + min(self.after, _FIRST_LOOK))

    def _is_open(self, state: JobState) -> bool:
        outage, told = state.outage, state.told
        return (
            state.in_trouble
            or (outage is not None and self.is_pending(outage))
            or (told is not None and (told.round > self.notified or len(told.after.heard) > 0))
            or (state.pace is not None and state.pace.noticed > (0 if told is None else told.after.trend))
        )

    # ---- inputs

    def due(self, now: int) -> int:
        """Return the time to record for news that becomes pending now. It is after every round that has begun."""
        return max(now + self.after, (self.notified if self.round is None else self.round.id) + 1)

    def is_pending(self, outage: Outage) -> bool:
        """Whether no round has seen the outage yet, or its end."""
        return max(outage.due, outage.recovery_due) > self.notified

    def add(self, jobs: Iterable[str], now: int) -> None:
        """Look at these jobs in the next round."""
        self.pending.update(dict.fromkeys(jobs))
        if self.pending:
            self._wait(now + self.after)

    def set_alarm(self, name: str, alarm: Alarm | None, now: int) -> None:
        """Note that an alarm has changed."""
        if alarm is None:
            self.alarms.pop(name, None)
        else:
            self.alarms[name] = alarm
            self._wait(min(alarm.since, now) + self.after)

    def set_silence(self, id: str, silence: Silence | None, now: int) -> None:
        """Note that a silence was made or has ended. What follows from that is told at once."""
        if self.silences.get(id) == silence:
            return
        changed = self.silences.pop(id) if silence is None else self.silences.setdefault(id, silence)
        self._index_silences()
        self.pending.update(dict.fromkeys((changed.job,) if changed.job else self.open))
        self._wait(now)

    def channels_changed(self, now: int) -> None:
        """Note that other receivers may have to hear of what is broken."""
        self.add(self.open, now)
        if self.alarms:
            self._wait(now + self.after)

    def _wait(self, until: int) -> None:
        self._at = until if self._at is None else min(until, self._at)

    # ---- rounds

    @property
    def is_busy(self) -> bool:
        """Whether a round goes on, or records have to be written."""
        return self.round is not None or len(self.finished) > 0

    def look_again(self, name: str, at: int | None) -> None:
        """Set when to look at a job again, or with "" at alarms and silences."""
        if at is None:
            self._looks.pop(name, None)
        elif self._looks.get(name) != at:
            self._looks[name] = at
            heapq.heappush(self._heap, (at, name))

    @property
    def next_round(self) -> int | None:
        """When the next round begins, unless something happens."""
        while self._heap and self._looks.get(self._heap[0][1]) != self._heap[0][0]:
            heapq.heappop(self._heap)
        times = [self._heap[0][0]] if self._heap else []
        return min(times if self._at is None else [*times, self._at], default=None)

    def begin_round(self, states: Mapping[str, JobState], now: int) -> Round:
        """Begin a round with everything that is pending or due."""
        while self._heap and self._heap[0][0] <= now:
            at, name = heapq.heappop(self._heap)
            if self._looks.get(name) == at:
                del self._looks[name]
                self.pending[name] = None
        jobs = [name for name in reversed(self.pending) if name]
        self.pending.clear()
        self._at = None
        outages = (states[name].outage for name in jobs if name in states)
        dues = (max(outage.due, outage.recovery_due) for outage in outages if outage is not None)
        self.round = Round(max(now, self.notified + 1, max(dues, default=0)), now, jobs)
        return self.round

    # ---- silences

    def _index_silences(self) -> None:
        self.awaited = {silence.job for silence in self.silences.values() if silence.until_success}
        self._of_job.clear()
        for silence in sorted(self.silences.values(), key=lambda silence: not silence.taken):
            self._of_job.setdefault(silence.job, []).append(silence)

    def silence_of(self, subject: Subject, channel: str, now: int) -> Silence | None:
        """Return the silence that holds back a subject now; if somebody has taken it, that one."""
        outage = subject.outage
        if outage.of_job:
            job, nodes = subject.name, outage.where
        else:
            node = node_of_alarm(subject.name)
            job, nodes = "", (node,) if node else ()
        return silencing(chain(self._of_job.get(subject.name, ()), self._of_job.get("", ())), job, nodes, channel, now)

    def holds_back(self, notification: Notification, now: int) -> bool:
        """Whether a notification is only about trouble that has been silenced since it was made."""
        return not any(
            subject.calms or self.silence_of(subject, notification.channel, now) is None
            for subject in notification.subjects
        )
