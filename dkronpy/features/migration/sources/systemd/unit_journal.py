"""Finds the runs of a systemd timer in the journal.

The journal doesn't say who has started a service. So a start counts as the timer's if a fire was due at that time.

Source: systemd.timer(5), systemd.journal-fields(7), and the journal of systemd 252."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.move import OUTPUT_TAIL, OldRun
from dkronpy.features.migration.sources.journal import JournalEntry
from dkronpy.features.migration.sources.systemd.oncalendar import Calendar

_STARTING: Final = "7d4958e842da4a758f6c1cdc7b36dcc5"
_STARTED: Final = "39f53479d3a045ac8e11786248231fbf"
"""Also says that a service of the type `oneshot` has finished, or that a condition has kept one from starting."""
_STOPPED: Final = "9d1aaa27d60140bd96365438aad20286"
_SUCCEEDED: Final = "7ad2d189f7e94e70a38c781354912448"
_FAILED: Final = "d9b373ed55a64feb8242e02dbe79a49c"
_EXITED: Final = "98e322203f7a4ed290d09fe03c09fe15"
_RESTARTS: Final = "5eb03494b6584870a536b337290809b3"

_SLACK: Final = 30 * SECOND
"""How long a service may take to start after its timer has triggered it."""
_LOGGED_LATE: Final = SECOND
"""A start that a timer has triggered just before its stop can be logged this much later."""


class Timing(NamedTuple):
    """When a timer triggers its service. `zone` is the machine's."""

    service: str
    calendars: tuple[Calendar, ...]
    zone: str
    delay: int
    """How late (ns) it may trigger: its accuracy and its random delay."""
    relative: bool
    """Whether it also counts from events, such as the last run. Then any start may be the timer's."""
    persistent: bool

    @property
    def reach(self) -> int:
        """How long (ns) after a fire its run may start."""
        return self.delay + _SLACK

    def fires(self, after: int) -> Iterator[int]:
        """Yield the fires after a time (ns)."""
        return heapq.merge(*(self._fires(calendar, after) for calendar in self.calendars))

    def _fires(self, calendar: Calendar, after: int) -> Iterator[int]:
        while fires := calendar.fires(after, 200, self.zone):
            yield from fires
            after = fires[-1]


def unit_of(entry: JournalEntry, *, user: bool) -> str:
    """Return the unit that an entry is about: one of a user's systemd, or one of the system's."""
    about, writer = ("USER_UNIT", "_SYSTEMD_USER_UNIT") if user else ("UNIT", "_SYSTEMD_UNIT")
    return entry.fields.get(about) or entry.fields.get(writer, "")


@dataclass
class TimerLog:
    """What the journal says about a timer and its service. Times in ns."""

    runs: list[OldRun] = field(default_factory=list[OldRun])
    """The service's runs, whoever has started them. `started` is 0 if that was before the first entry."""
    starts: list[int] = field(default_factory=list[int])
    """When the timer was started."""
    stops: list[int] = field(default_factory=list[int])
    _invocation: str = ""
    _restarts: bool = False
    _places: dict[str, int] = field(default_factory=dict[str, int])
    """For each invocation of the service, the place of its run in `runs`."""
    _outputs: dict[tuple[str, ...], str] = field(default_factory=dict[tuple[str, ...], str])
    """The output by the invocations that may have written it, the likelier first."""

    @classmethod
    def of(cls, entries: Iterable[JournalEntry], timer: str, *, user: bool) -> TimerLog:
        """Read the entries of both units, oldest first."""
        log = cls()
        for entry in entries:
            if unit_of(entry, user=user) == timer:
                log._add_of_timer(entry)
            elif entry.fields.get("_TRANSPORT") == "stdout":
                log._add_output(entry, user=user)
            elif invocation := entry.fields.get("USER_INVOCATION_ID" if user else "INVOCATION_ID"):
                log._add_of_service(entry, invocation)
        log._assign_outputs()
        return log

    def _add_of_timer(self, entry: JournalEntry) -> None:
        if entry.fields.get("MESSAGE_ID") == _STARTED:
            self.starts.append(entry.time)
        elif entry.fields.get("MESSAGE_ID") == _STOPPED:
            self.stops.append(entry.time)

    def _add_output(self, entry: JournalEntry, *, user: bool) -> None:
        """The journal gets a service's lines and systemd's messages by different ways, so a line can stand before the
        start of its run, or after the start of the next. The order only counts if the line doesn't name its invocation,
        or names that of a user's systemd, as old versions do."""
        named = entry.fields.get("_SYSTEMD_INVOCATION_ID", "")
        writers = (named,) if named and not user else (named, self._invocation)
        self._outputs[writers] = f"{self._outputs.get(writers, '')}{entry.fields.get('MESSAGE', '')}\n"[-OUTPUT_TAIL:]

    def _assign_outputs(self) -> None:
        for writers, text in self._outputs.items():
            place = next((self._places[each] for each in writers if each in self._places), None)
            if place is not None:
                run = self.runs[place]
                self.runs[place] = replace(run, output=f"{run.output or ''}{text}"[-OUTPUT_TAIL:])

    def _add_of_service(self, entry: JournalEntry, invocation: str) -> None:
        kind, message = entry.fields.get("MESSAGE_ID"), entry.fields.get("MESSAGE", "")
        if kind == _STARTED and message.startswith("Finished "):  # all that a user's systemd says about a success
            kind = _SUCCEEDED
        if invocation != self._invocation:
            if " was skipped because " in message or message.startswith("Condition check "):
                return
            begun = entry.time if kind in (_STARTING, _STARTED) else 0
            if self._restarts:  # the run keeps only the output of its last try
                del self._places[self._invocation]
            self.runs.append(OldRun(self.runs.pop().started if self._restarts else begun))
            self._invocation, self._restarts = invocation, False
            self._places[invocation] = len(self.runs) - 1
        run = self.runs[-1]
        if kind == _RESTARTS:
            self._restarts = True
        elif kind == _EXITED and entry.fields.get("EXIT_CODE") == "exited" and run.exit_code is None:
            self._change(exit_code=int(entry.fields.get("EXIT_STATUS", 0)))
        elif kind == _FAILED:
            self._change(finished=entry.time, success=False)
        elif kind == _SUCCEEDED and run.finished is None:
            self._change(finished=entry.time, success=True, exit_code=run.exit_code or 0)

    def _change(self, **fields: object) -> None:
        self.runs[-1] = replace(self.runs[-1], **fields)

    def last_trigger(self, booted: int) -> int:
        """Return when a timer that is stopped now has last started its service; 0 if it did not. Unless its stop is
        logged, it has ended with a crash before systemd has `booted`."""
        stop = self.stops[-1] if self.stops and self.stops[-1] > max(self.starts, default=0) else booted
        return min(max((run.started for run in self.runs if run.started <= stop + _LOGGED_LATE), default=0), stop)

    def scheduled(self, timing: Timing, after: int, *, active: bool) -> Iterator[OldRun]:
        """Yield the runs that the timer has started, with their fires. The entries begin at `after`, and `active` says
        whether the timer is active now."""
        fires = timing.fires(after)
        coming = next(fires, None)
        previous = OldRun(0)
        for run in self.runs:
            fire = None
            while coming is not None and coming <= run.started:
                fire, coming = coming, next(fires, None)
            if run.started and self._active_at(run.started, otherwise=active):
                recently = run.started - timing.reach
                catches_up = timing.persistent and any(
                    max(recently, previous.started) < start <= run.started for start in self.starts
                )
                # A fire during a run is triggered when that ends.
                if fire is not None and (catches_up or max(fire, previous.finished or 0) >= recently):
                    yield replace(run, fire=fire)
                elif catches_up or timing.relative:
                    yield run
            previous = run

    def _active_at(self, time: int, *, otherwise: bool) -> bool:
        """A timer is taken to be active before its first entry, because a machine that crashes logs no stop."""
        if not self.starts and not self.stops:
            return otherwise
        started = max((start for start in self.starts if start <= time), default=0)
        return not any(started < stop < time - _LOGGED_LATE for stop in self.stops)
