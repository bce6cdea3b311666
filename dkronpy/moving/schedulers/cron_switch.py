"""Comments lines of crontabs out, and restores them.

Every cron rereads its crontabs at the start of a minute, just before it starts that minute's jobs. So a change in the
middle of a minute applies from the next one on, and its time is the cut. The same write puts that time into the
crontab, where a later question finds it."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.importing.crontab import TAKEN, taken_mark
from dkronpy.importing.crontab_times import REBOOT
from dkronpy.model.moving import Subject, Switched
from dkronpy.model.times import parse_rfc3339, rfc3339
from dkronpy.model.units import SECOND
from dkronpy.moving.schedulers.cron_runs import MINUTE
from dkronpy.moving.schedulers.crontabs import (
    WRITE_LIMIT,
    AnyCrontab,
    CrontabBusy,
    CrontabError,
    MachineCrontabs,
    PlacedLine,
    line_of,
    locked,
    replace_crontab,
)
from dkronpy.schedule.zones import zone

_FIRST: Final = 10
"""The second of a minute by which cron has read its crontabs, also on a busy machine."""
_LAST: Final = 48
"""The last second in which to begin a change. It is in place twice WRITE_LIMIT later, or never."""
_LAST_CHECKED: Final = 40
"""The last second in which a check passes: the switch follows it."""
_CATCHING_UP: Final = 15 * 60
"""For how many seconds cron may be starting the jobs of an hour that the clock has skipped."""
_GIVEN_BACK: Final = re.compile(r"^# dkronpy gave job (\S+) back at (\d{4}-[\d-]+T[\d:.]+Z)\n", re.MULTILINE)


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
        results = {subject.job.name: self._planned(subject, _LAST_CHECKED) for subject in subjects}
        for crontab, changes in self._changes.items():
            try:
                with locked(crontab):
                    pass
            except (CrontabError, CrontabBusy) as error:
                results |= {subject.job.name: _failed(subject, error) for subject, _ in changes.values()}
        return [replace(results[subject.job.name], cut=0) for subject in subjects]

    def switch(self, subjects: Sequence[Subject]) -> list[Switched]:
        results = {subject.job.name: self._planned(subject, _LAST) for subject in subjects}
        for crontab, changes in self._changes.items():
            old = self._crontabs.text(crontab)
            due = [(subject, line) for subject, line in changes.values() if results[subject.job.name].cut]
            try:
                if due:
                    replace_crontab(crontab, old, self._changed(old, due), self._in_time)
            except (CrontabError, CrontabBusy) as error:
                results |= {subject.job.name: _failed(subject, error) for subject, _ in due}
        return [results[subject.job.name] for subject in subjects]

    def _in_time(self) -> bool:
        return 0 <= self._clock() - self._now <= (WRITE_LIMIT + 1) * SECOND

    def _planned(self, subject: Subject, last: int) -> Switched:
        """Return the result if the change of its line succeeds, and note that change."""
        name = subject.job.name
        try:
            line = self._line(subject)
        except CrontabError as error:
            return _failed(subject, error)
        if line is None:
            return Switched(name, absent=True)
        if self._active == bool(line.entry.taken):
            self._changes.setdefault(line.crontab, {})[line.entry.number] = subject, line
            if waiting := self._unsafe(subject, line, last):
                return Switched(name, waiting=waiting)
            cut = self._now if not self._active or self._has_fired(subject, line) else subject.since
        elif self._active:
            notes = _GIVEN_BACK.findall(self._crontabs.text(line.crontab))
            cut = max((parse_rfc3339(time) for job, time in notes if job == name), default=0)
        else:
            cut = line.line.stopped or 0
        if not self._active and (waiting := self._in_flight(subject, line)):
            return Switched(name, waiting=waiting)
        return Switched(name, cut=max(cut, subject.since, 1))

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
            place = f"{line.crontab}, line {line.entry.number}"
            if line.is_(counterpart) and line in lines:
                raise CrontabError(f"{place} belongs to another job{line.entry.taken and f', {line.entry.taken}'}")
            if line.is_(counterpart) and not line.entry.taken:
                raise CrontabError(f"its line has moved to {place}: import that crontab again")
            if line.resembles(counterpart) and line in lines and not line.entry.taken:
                raise CrontabError(f"its line is gone, or has become {place}: import the crontab again")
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
                lines.insert(-1, f"# dkronpy gave job {subject.job.name} back at {rfc3339(self._now)}")
        names = set() if self._active else {subject.job.name for subject, _ in changes}
        return _GIVEN_BACK.sub(lambda note: "" if note[1] in names else note[0], "\n".join(lines))


def _failed(subject: Subject, error: Exception) -> Switched:
    if isinstance(error, CrontabBusy):
        return Switched(subject.job.name, waiting=str(error))
    return Switched(subject.job.name, refused=str(error))
