"""Finds the lines of migrated jobs in this machine's crontabs, for the cron driver.

A job's counterpart describes the line from which the job was imported. A cutover comments that line out, and a rollback
restores it."""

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
"""Matches the comment that a rollback appends to a crontab if the job came due during the rollback."""


class PlacedLine(NamedTuple):
    """A parsed line, with the crontab that contains it."""

    crontab: AnyCrontab
    entry: Entry
    line: CronLine

    @property
    def place(self) -> str:
        return f"{self.crontab}, line {self.entry.number}"

    def runs(self, counterpart: Counterpart) -> bool:
        """Whether the line has the counterpart's user and command."""
        return legible(self.line.command) == counterpart.name and counterpart.user in ("", self.line.user)

    def is_(self, counterpart: Counterpart) -> bool:
        """Whether the line has the counterpart's user, command and schedule."""
        return self.runs(counterpart) and counterpart.schedule.split() in ([], self.line.schedule.split())

    def resembles(self, counterpart: Counterpart) -> bool:
        """Whether the line may be an edited version of the counterpart."""
        programs = {program_name(unwrapped(command)) for command in (self.line.command, counterpart.name)}
        return self.runs(counterpart) or (len(programs) == 1 and self.line.schedule == counterpart.schedule)


class MachineCrontabs:
    """Reads and caches the crontabs of the machine whose files are under `root`."""

    def __init__(self, root: Path, subjects: Sequence[Subject]) -> None:
        self._root = root
        is_busybox = CronKind.BUSYBOX in map(cron_of, subjects)
        self._cron = CronKind.BUSYBOX if is_busybox else machine_cron(root) or CronKind.VIXIE
        """The kind of cron that reads the users' crontabs. System crontabs are always Vixie's: BusyBox has none."""
        self._debian = (root / "etc/debian_version").exists()
        self._cronie = not self._debian and not (root / "etc/alpine-release").exists()
        self._cache: dict[AnyCrontab, tuple[str, list[PlacedLine]] | CrontabUnreadable] = {}
        try:
            self.timezone = host_zone(None, root / "etc/localtime", root / "etc/timezone")
        except ScheduleError:  # the zone's name is unknown, so rely on the agent's TZ variable
            self.timezone = local_zone()
        table, directory = (under(root, path) for path in SYSTEM)
        files = [file for file in sorted(directory.glob("*")) if not is_dropped(file.name, debian=self._debian)]
        self._system = [CrontabFile(file) for file in (table, *files)]

    def text(self, crontab: AnyCrontab) -> str:
        """Return a crontab's text. Raises CrontabUnreadableError."""
        return self._load(crontab)[0]

    def given_back(self, job: str, located: PlacedLine) -> CronLine:
        """Return a job's active line, with the period in which it was commented out if a rollback has noted that."""
        for note in GIVEN_BACK.finditer(self.text(located.crontab)):
            if note["job"] == job and not located.entry.taken:
                stopped, resumed = map(parse_rfc3339, note.group("stopped", "resumed"))
                return located.line._replace(stopped=stopped, resumed=resumed)
        return located.line

    def known(self) -> list[PlacedLine]:
        """Return the lines of all crontabs that were read."""
        return [line for content in self._cache.values() if isinstance(content, tuple) for line in content[1]]

    def around(self, counterpart: Counterpart) -> list[PlacedLine]:
        """Return the lines of the system's and the user's crontabs, as far as they can be read."""
        lines: list[PlacedLine] = []
        for crontab in (*self._system, UserCrontab(self._root, counterpart.user or own_name())):
            with suppress(CrontabUnreadable):  # `read_source_crontab` reports this if it matters
                lines += self._load(crontab)[1]
        return lines

    def home(self, subject: Subject) -> list[PlacedLine]:
        """Return the lines of the crontab in which a job's line is or was. Raises CrontabUnreadableError.

        If the job was imported from a copy, use the crontab from which cron really runs the line."""
        counterpart = subject.counterpart
        user_crontab = UserCrontab(self._root, counterpart.user or own_name())
        path = under(self._root, counterpart.place)
        readable = self.around(counterpart)
        if commented_out := [line for line in readable if line.entry.taken == subject.job.name]:
            return self._load(commented_out[0].crontab)[1]
        if not counterpart.place or Path(counterpart.place).parent in SPOOLS:
            return self._load(user_crontab)[1]
        for crontab in self._system:
            if os.path.realpath(crontab.path) == os.path.realpath(path):
                return self._load(crontab)[1]
        if similar := [line for line in readable if line.resembles(counterpart)]:
            return self._load(min(similar, key=lambda line: not line.is_(counterpart)).crontab)[1]
        self._load(user_crontab)  # raises if unreadable, because cron may be running the line from there
        lines = self._load(CrontabFile(path))[1]
        if any(line.runs(counterpart) for line in lines):
            return lines
        return self._load(CrontabFile(path, user_crontab.user))[1]  # read the file again without a user column

    def _load(self, crontab: AnyCrontab) -> tuple[str, list[PlacedLine]]:
        if crontab not in self._cache:
            try:
                text = crontab.read()
                self._cache[crontab] = text, [*self._parse_lines(crontab, text)]
            except CrontabUnreadable as error:
                self._cache[crontab] = error
            except ValueError as error:
                self._cache[crontab] = CrontabUnreadable(f"{crontab}: mend the time in dkronpy's comment: {error}")
        if isinstance(content := self._cache[crontab], CrontabUnreadable):
            raise content
        return content

    def _parse_lines(self, crontab: AnyCrontab, text: str) -> Iterator[PlacedLine]:
        raw_lines = text.split("\n")
        columns, cron = (0, self._cron) if crontab.user else (1, CronKind.VIXIE)
        for entry in entries(text, cron):
            schedule, *words = words_of(entry.line, columns)
            if len(words) > columns:
                cron_tz = entry.env.get("CRON_TZ", "")
                zone = cron_tz if self._cronie and cron_tz and known_zone(cron_tz) else self.timezone
                mark = TAKEN.match(raw_lines[entry.number - 1])
                stopped = parse_rfc3339(mark["time"]) if mark else None
                line = CronLine(crontab.user or account_of(words[0]), words[-1], schedule, zone, cron, stopped)
                yield PlacedLine(crontab, entry, line)


def cron_of(subject: Subject) -> CronKind:
    """Return the kind of cron by whose rules a job was imported."""
    return CronKind.BUSYBOX if subject.job.metadata.get("imported_cron") == CronKind.BUSYBOX else CronKind.VIXIE


def line_of(subject: Subject, lines: Sequence[PlacedLine]) -> PlacedLine | None:
    """Return the line that was commented out for a job, or else its active line. Among identical lines, prefer the line
    number from which the job was imported."""
    if commented_out := [line for line in lines if line.entry.taken == subject.job.name]:
        return commented_out[0]
    place = subject.job.metadata.get("imported_from", "")
    equal = (line for line in lines if line.is_(subject.counterpart) and not line.entry.taken)
    return min(equal, key=lambda line: not place.endswith(f", line {line.entry.number}"), default=None)
