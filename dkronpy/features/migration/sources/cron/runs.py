"""Decides which line of a crontab each logged run belongs to. A log only names the user and the command."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import groupby
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.values.units import MINUTE
from dkronpy.features.migration.model.move import CronKind, OldRun
from dkronpy.features.migration.sources.cron.lines import command_of
from dkronpy.features.migration.sources.cron.log_lines import CronEvent, Told
from dkronpy.features.migration.sources.cron.times import cron_fires

_LATEST: Final = 180 * MINUTE
"""How late cron still starts a fire."""
_CUT_OFF: Final = 120
"""From how many characters on a command may have been cut off. BusyBox's syslogd keeps about 200."""
_UNPRINTABLE: Final = re.compile(rb"[^ -~]|#011")


class CronLine(NamedTuple):
    """A line of a crontab. cron reads `schedule` in `timezone`. `user` is empty if that is unknown."""

    user: str
    command: str
    schedule: str
    timezone: str
    cron: CronKind
    stopped: int | None = None
    """When (ns) it was commented out."""
    resumed: int | None = None
    """When it was restored after that."""

    def next_fire(self, after: int) -> int | None:
        """Return when (ns) cron starts it next, if ever."""
        try:
            fires = cron_fires(self.schedule, self.timezone, after, 1, self.cron)
        except ValueError:  # @reboot, or something that cron refuses
            return None
        if not fires or self.stopped is None or fires[0] <= self.stopped:
            return fires[0] if fires else None
        return None if self.resumed is None else self._replace(stopped=None).next_fire(max(after, self.resumed))


class LoggedRun(NamedTuple):
    """A run, and the pid of its command."""

    run: OldRun
    pid: int


class LoggedRuns:
    """The runs in a machine's log. `lines` are all that its cron may have started."""

    def __init__(self, events: Iterable[CronEvent], lines: Sequence[CronLine]) -> None:
        self._events = events
        self._lines = lines

    def of(self, line: CronLine) -> list[LoggedRun]:
        """Return the runs of one of the lines, oldest first."""
        return sorted(self._shares.get(line, ()), key=lambda logged: logged.run.started)

    @cached_property
    def _shares(self) -> dict[CronLine, list[LoggedRun]]:
        forms: defaultdict[tuple[str, str], list[CronLine]] = defaultdict(list)
        for line in self._lines:
            for form in _forms(line.command):
                forms[line.user, form].append(line)
        shares: defaultdict[CronLine, list[LoggedRun]] = defaultdict(list)
        for (user, text), runs in _runs(self._events).items():
            lines = forms.get((user, text)) or forms.get(("", text), [])
            if not lines and len(text) >= _CUT_OFF:
                lines = [line for line in self._lines if line.user == user and _begins(line.command, text)]
            for line, share in _shared(runs, lines).items():
                shares[line] += share
        return shares


def _begins(command: str, text: str) -> bool:
    return any(form.startswith(text) for form in _forms(command))


def _forms(command: str) -> set[str]:
    """Return how a command can appear in a log. Vixie's crons end it at `%`, and BusyBox at `#`."""
    command = re.sub(r"^-n\s+", "", command)
    return {_plain(command_of(command, cron)[0]) for cron in CronKind}


def _plain(text: str) -> str:
    """Return a command in a form that is the same in crontabs and logs: crons and syslogs escape characters that are
    not printable, and remove different backslashes."""

    def escaped(match: re.Match[bytes]) -> bytes:
        code = 9 if len(match[0]) > 1 else match[0][0]
        return b"^%c" % (code ^ 64) if code < 128 else b"%03o" % code

    plain = _UNPRINTABLE.sub(escaped, text.encode(errors="surrogateescape")).decode().replace("\\", "")
    return re.sub(r"^(?: |\^I)+|(?: |\^[IM])+$", "", plain)


def _runs(events: Iterable[CronEvent]) -> dict[tuple[str, str], list[LoggedRun]]:
    """Return the runs by user and command, with their ends and failures as far as they are logged."""
    runs: defaultdict[tuple[str, str], list[LoggedRun]] = defaultdict(list)
    places: dict[int, tuple[list[LoggedRun], int]] = {}
    for event in events:
        if event.told is Told.FAILURE:
            if event.pid in places:
                same, at = places.pop(event.pid)
                run = replace(same[at].run, finished=event.time, success=False, exit_code=event.exit_code)
                same[at] = same[at]._replace(run=run)
            continue
        same = runs[event.user, _plain(event.command)]
        if event.told is Told.START:
            places[event.pid] = same, len(same)
            same.append(LoggedRun(OldRun(event.time), event.pid))
        elif recent := range(max(len(same) - 100, 0), len(same)):
            # The parent logs the end, and the command got one of the next pids.
            at = min(reversed(recent), key=lambda at: (same[at].pid - event.pid) % (1 << 22))
            if same[at].run.finished is None:
                same[at] = same[at]._replace(run=replace(same[at].run, finished=event.time))
    return runs


def _shared(runs: Sequence[LoggedRun], lines: Sequence[CronLine]) -> dict[CronLine, list[LoggedRun]]:
    """Divide the runs of a command among its lines. Of the runs of equal lines, the line gets one for each fire."""
    if len(lines) < 2:
        return {line: [*runs] for line in lines}
    shares: dict[CronLine, list[LoggedRun]] = {line: [] for line in lines}
    for minute, same in groupby(runs, lambda logged: logged.run.started // MINUTE * MINUTE):
        due = [line for line in lines if line.next_fire(minute - 1) == minute]
        served: set[CronLine] = set()
        for logged in same:
            line = due.pop(0) if due else _overdue(shares, minute)
            if line not in served:
                shares[line].append(logged)
            if lines.count(line) > 1:
                served.add(line)
    return shares


def _overdue(shares: dict[CronLine, list[LoggedRun]], minute: int) -> CronLine:
    """Return the line of a run in a minute in which none is due: that with the newest fire without a run, if any."""

    def rank(line: CronLine) -> tuple[int, bool]:
        after = max(shares[line][-1].run.started if shares[line] else 0, minute - _LATEST)
        owed = 0
        while (fire := line.next_fire(owed or after)) is not None and fire <= minute:
            owed = fire
        return owed, line.stopped is None

    return max(shares, key=rank)
