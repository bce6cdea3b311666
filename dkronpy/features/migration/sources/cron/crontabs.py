"""Finds the lines of jobs in this machine's crontabs."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.schedule.zone_names import host_zone, known_zone
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.migration.importer.mapped import program_name
from dkronpy.features.migration.model.move import Counterpart, CronKind, Subject
from dkronpy.features.migration.sources.cron.files import SPOOLS, SYSTEM, is_dropped, own_name
from dkronpy.features.migration.sources.cron.kinds import machine_cron
from dkronpy.features.migration.sources.cron.lines import (
    TAKEN,
    Entry,
    account_of,
    entries,
    legible,
    unwrapped,
    words_of,
)
from dkronpy.features.migration.sources.cron.runs import CronLine
from dkronpy.features.migration.sources.cron.writing import (
    AnyCrontab,
    CrontabFile,
    CrontabUnreadable,
    UserCrontab,
    under,
)

GIVEN_BACK: Final = re.compile(
    r"^# dkronpy had job (?P<job>\S+) from (?P<stopped>[\dT:-]+Z) to (?P<resumed>[\dT:-]+Z)\n", re.MULTILINE
)
"""What stays at the end of a crontab if a fire has come while its line was being given back."""


class PlacedLine(NamedTuple):
    """A line in its crontab."""

    crontab: AnyCrontab
    entry: Entry
    line: CronLine

    @property
    def place(self) -> str:
        return f"{self.crontab}, line {self.entry.number}"

    def runs(self, counterpart: Counterpart) -> bool:
        """Whether it has the counterpart's user and command."""
        return legible(self.line.command) == counterpart.name and counterpart.user in ("", self.line.user)

    def is_(self, counterpart: Counterpart) -> bool:
        """Whether it also has its schedule."""
        return self.runs(counterpart) and counterpart.schedule.split() in ([], self.line.schedule.split())

    def resembles(self, counterpart: Counterpart) -> bool:
        """Whether it can be the counterpart after a change."""
        programs = {program_name(unwrapped(command)) for command in (self.line.command, counterpart.name)}
        return self.runs(counterpart) or (len(programs) == 1 and self.line.schedule == counterpart.schedule)


class MachineCrontabs:
    """The crontabs of a machine, each as it was when it was first needed. Its files are under `root`, and
    `subjects` are jobs from there."""

    def __init__(self, root: Path, subjects: Sequence[Subject]) -> None:
        self._root = root
        told = CronKind.BUSYBOX in map(cron_of, subjects)
        self._cron = CronKind.BUSYBOX if told else machine_cron(root) or CronKind.VIXIE
        """The kind that reads the crontabs of users. BusyBox's crond has no others."""
        self._debian = (root / "etc/debian_version").exists()
        self._cronie = not self._debian and not (root / "etc/alpine-release").exists()
        self._read: dict[AnyCrontab, tuple[str, list[PlacedLine]] | CrontabUnreadable] = {}
        try:
            self.timezone = host_zone(None, root / "etc/localtime", root / "etc/timezone")
        except ScheduleError:  # it has no name, so TZ names it for the agent
            self.timezone = local_zone()
        table, directory = (under(root, path) for path in SYSTEM)
        files = [file for file in sorted(directory.glob("*")) if not is_dropped(file.name, debian=self._debian)]
        self._system = [CrontabFile(file) for file in (table, *files)]

    def text(self, crontab: AnyCrontab) -> str:
        """Return a crontab's text. Raises CrontabUnreadable."""
        return self._content(crontab)[0]

    def given_back(self, job: str, placed: PlacedLine) -> CronLine:
        """Return a job's active line with the time in which it was taken, if the crontab says."""
        for note in GIVEN_BACK.finditer(self.text(placed.crontab)):
            if note["job"] == job and not placed.entry.taken:
                stopped, resumed = map(parse_rfc3339, note.group("stopped", "resumed"))
                return placed.line._replace(stopped=stopped, resumed=resumed)
        return placed.line

    def known(self) -> list[PlacedLine]:
        """Return the lines of all crontabs that were read."""
        return [line for content in self._read.values() if isinstance(content, tuple) for line in content[1]]

    def around(self, counterpart: Counterpart) -> list[PlacedLine]:
        """Return the lines of the system's and the user's crontabs, as far as they can be read."""
        lines: list[PlacedLine] = []
        for crontab in (*self._system, UserCrontab(self._root, counterpart.user or own_name())):
            with suppress(CrontabUnreadable):  # `home` says so if it matters
                lines += self._content(crontab)[1]
        return lines

    def home(self, subject: Subject) -> list[PlacedLine]:
        """Return the lines of the crontab in which a job's line is or was. Raises CrontabUnreadable.

        If the job was imported from a copy, it is the crontab from which cron runs that line."""
        counterpart = subject.counterpart
        own = UserCrontab(self._root, counterpart.user or own_name())
        path = under(self._root, counterpart.place)
        around = self.around(counterpart)
        if taken := [line for line in around if line.entry.taken == subject.job.name]:
            return self._content(taken[0].crontab)[1]
        if not counterpart.place or Path(counterpart.place).parent in SPOOLS:
            return self._content(own)[1]
        for crontab in self._system:
            if os.path.realpath(crontab.path) == os.path.realpath(path):
                return self._content(crontab)[1]
        if similar := [line for line in around if line.resembles(counterpart)]:
            return self._content(min(similar, key=lambda line: not line.is_(counterpart)).crontab)[1]
        self._content(own)  # if it can't be read, cron may run the line from there
        lines = self._content(CrontabFile(path))[1]
        return lines if any(line.runs(counterpart) for line in lines) else self._content(CrontabFile(path, own.user))[1]

    def _content(self, crontab: AnyCrontab) -> tuple[str, list[PlacedLine]]:
        if crontab not in self._read:
            try:
                text = crontab.read()
                self._read[crontab] = text, [*self._lines(crontab, text)]
            except CrontabUnreadable as error:
                self._read[crontab] = error
            except ValueError as error:
                self._read[crontab] = CrontabUnreadable(f"{crontab}: mend the time in dkronpy's comment: {error}")
        if isinstance(content := self._read[crontab], CrontabUnreadable):
            raise content
        return content

    def _lines(self, crontab: AnyCrontab, text: str) -> Iterator[PlacedLine]:
        written = text.split("\n")
        columns, cron = (0, self._cron) if crontab.user else (1, CronKind.VIXIE)
        for entry in entries(text, cron):
            schedule, *words = words_of(entry.line, columns)
            if len(words) > columns:
                named = entry.env.get("CRON_TZ", "")
                zone = named if self._cronie and named and known_zone(named) else self.timezone
                mark = TAKEN.match(written[entry.number - 1])
                stopped = parse_rfc3339(mark["time"]) if mark else None
                line = CronLine(crontab.user or account_of(words[0]), words[-1], schedule, zone, cron, stopped)
                yield PlacedLine(crontab, entry, line)


def cron_of(subject: Subject) -> CronKind:
    """Return the kind of cron as whose line a job was imported."""
    return CronKind.BUSYBOX if subject.job.metadata.get("imported_cron") == CronKind.BUSYBOX else CronKind.VIXIE


def line_of(subject: Subject, lines: Sequence[PlacedLine]) -> PlacedLine | None:
    """Return the line that a job has taken, or else its active line: of equal ones, that at its old place."""
    if taken := [line for line in lines if line.entry.taken == subject.job.name]:
        return taken[0]
    place = subject.job.metadata.get("imported_from", "")
    equal = (line for line in lines if line.is_(subject.counterpart) and not line.entry.taken)
    return min(equal, key=lambda line: not place.endswith(f", line {line.entry.number}"), default=None)
