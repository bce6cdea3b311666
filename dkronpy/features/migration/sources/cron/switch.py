"""Comments lines of crontabs out, and restores them.

Every cron rereads its crontabs at the start of a minute, just before it starts that minute's jobs. So a change in the
middle of a minute applies from the next one on, and its time is the cut. The same write puts that time into the
crontab, where a later question finds it. A line that is given back needs no such note unless a fire has waited."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.schedule.zones import zone
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.features.migration.model.move import Subject, Switched
from dkronpy.features.migration.sources.cron.crontabs import GIVEN_BACK, MachineCrontabs, PlacedLine, line_of
from dkronpy.features.migration.sources.cron.lines import TAKEN, taken_mark
from dkronpy.features.migration.sources.cron.times import REBOOT
from dkronpy.features.migration.sources.cron.writing import (
    AnyCrontab,
    CrontabBusy,
    CrontabError,
    CrontabUnreadable,
    locked,
    replace_crontab,
)

_FIRST: Final = 10
"""The second of a minute by which cron has read its crontabs, also on a busy machine."""
_DEADLINE: Final = 57
"""The second by which a change is in place, or is given up."""
_LAST: Final = 50
"""The last second in which to begin one."""
_LAST_CHECKED: Final = 40
"""The last second in which a check passes: the switch follows it."""
_CATCHING_UP: Final = 15 * 60
"""For how many seconds cron may be starting the jobs of an hour that the clock has skipped."""


class CronSwitch:
    """One attempt to stop lines, or with `active` to restore them. `in_flight` says why a line may be running."""

    def __init__(
        self,
        crontabs: MachineCrontabs,
        clock: Callable[[], int],
        in_flight: Callable[[Subject, PlacedLine], str],
        *,
        active: bool,
    ) -> None:
        self._crontabs = crontabs
        self._clock = clock
        self._in_flight = in_flight
        self._active = active
        self._now = clock() // SECOND * SECOND
        self._changes: dict[AnyCrontab, dict[int, tuple[Subject, PlacedLine]]] = {}
        """The lines to change, by their numbers."""

    def check(self, subjects: Sequence[Subject]) -> list[Switched]:
        """Return what keeps each line from being changed now."""
        results = {subject.job.name: self._planned(subject, begun=False) for subject in subjects}
        for crontab, changes in self._changes.items():
            try:
                with locked(crontab):
                    pass
            except (CrontabError, CrontabBusy) as error:
                results |= {subject.job.name: _failed(subject, error, begun=False) for subject, _ in changes.values()}
        return [replace(results[subject.job.name], cut=0) for subject in subjects]

    def switch(self, subjects: Sequence[Subject]) -> list[Switched]:
        """Change the lines that are not changed yet, with one write for each crontab."""
        results = {subject.job.name: self._planned(subject, begun=True) for subject in subjects}
        deadline = self._now // MINUTE * MINUTE + _DEADLINE * SECOND
        for crontab, changes in self._changes.items():
            old = self._crontabs.text(crontab)
            ready = [(subject, line) for subject, line in changes.values() if results[subject.job.name].cut]
            try:
                if ready:
                    replace_crontab(crontab, old, self._changed(old, ready), self._clock, deadline)
            except (CrontabError, CrontabBusy) as error:
                results |= {subject.job.name: _failed(subject, error, begun=True) for subject, _ in ready}
        return [results[subject.job.name] for subject in subjects]

    def _planned(self, subject: Subject, *, begun: bool) -> Switched:
        """Return the result if the change of its line succeeds, and note that change."""
        name = subject.job.name
        try:
            line = self._line(subject)
        except CrontabError as error:
            return _failed(subject, error, begun=begun)
        if line is None:
            return Switched(name, absent=True)
        if self._active == bool(line.entry.taken):
            self._changes.setdefault(line.crontab, {})[line.entry.number] = subject, line
            if waiting := self._unsafe(subject, line, _LAST if begun else _LAST_CHECKED):
                return Switched(name, waiting=waiting)
            cut = self._now if not self._active or self._has_fired(subject, line) else None
        else:
            cut = self._crontabs.given_back(name, line).resumed if self._active else line.line.stopped
        if not self._active and (waiting := self._in_flight(subject, line)):
            return Switched(name, waiting=waiting)
        return Switched(name, cut=max(cut or 1, subject.since))

    def _line(self, subject: Subject) -> PlacedLine | None:
        """Return the job's line. Raises CrontabError if it is unclear what has become of it."""
        counterpart = subject.counterpart
        if counterpart.schedule == REBOOT:
            raise CrontabError("@reboot has no equivalent here: leave this line to cron")
        lines = self._crontabs.home(subject)
        free = [line for line in lines if line.entry.number not in self._changes.get(line.crontab, ())]
        if line := line_of(subject, free):
            return line
        for line in (*lines, *self._crontabs.around(counterpart)):
            if line.is_(counterpart) and line in lines:
                raise CrontabError(f"{line.place} belongs to another job{line.entry.taken and f', {line.entry.taken}'}")
            if line.is_(counterpart) and not line.entry.taken:
                raise CrontabError(f"its line has moved to {line.place}: import that crontab again")
            if line.resembles(counterpart) and line in lines and not line.entry.taken:
                raise CrontabError(f"its line is gone, or has become {line.place}: import the crontab again")
        return None

    def _unsafe(self, subject: Subject, line: PlacedLine, last: int) -> str:
        """Say why a change of this line would not apply exactly from the next minute on."""
        second = self._now // SECOND
        if not _FIRST <= second % 60 <= last:
            return f"cron reads its crontabs as a minute begins: switching from second {_FIRST} to {last}"
        if self._now // MINUTE < subject.since // MINUTE:
            return "this machine's clock is behind the leader's"
        where = zone(self._crontabs.timezone)
        if where.span(second).offset > where.span(second - _CATCHING_UP).offset:
            return "the clock has just skipped an hour, and cron may still be starting its jobs"
        delay = line.entry.env.get("RANDOM_DELAY", "")
        if delay.isdecimal() and int(delay):
            fire = line.line._replace(stopped=None).next_fire(self._now - (int(delay) + 1) * MINUTE)
            if fire is not None and fire <= self._now:
                return f"cron may still start its last fire, because of RANDOM_DELAY={delay}"
        return ""

    def _has_fired(self, subject: Subject, line: PlacedLine) -> bool:
        """Whether a fire of the line has waited. If not, the time since when they wait is as good a cut as now."""
        fire = line.line._replace(stopped=None).next_fire(subject.since)
        return fire is not None and fire <= self._now

    def _changed(self, text: str, changes: Sequence[tuple[Subject, PlacedLine]]) -> str:
        lines = text.split("\n")
        for subject, line in changes:
            at = line.entry.number - 1
            mark = TAKEN.match(lines[at])
            lines[at] = lines[at][mark.end() :] if mark else taken_mark(subject.job.name, self._now) + lines[at]
        for subject, line in changes:
            if self._active and self._has_fired(subject, line):
                span = f"from {rfc3339(line.line.stopped or 0)} to {rfc3339(self._now)}"
                end = len(lines) - 1
                while end and lines[end - 1].endswith("\\"):  # BusyBox joins that line with the next
                    end -= 1
                lines.insert(end, f"# dkronpy had job {subject.job.name} {span}")
        names = set() if self._active else {subject.job.name for subject, _ in changes}
        return GIVEN_BACK.sub(lambda note: "" if note["job"] in names else note[0], "\n".join(lines))


def _failed(subject: Subject, error: Exception, *, begun: bool) -> Switched:
    """Once a switch has `begun`, a crontab that can't be read may have been changed already."""
    if isinstance(error, CrontabBusy) or (begun and isinstance(error, CrontabUnreadable)):
        return Switched(subject.job.name, waiting=str(error))
    return Switched(subject.job.name, refused=str(error))
