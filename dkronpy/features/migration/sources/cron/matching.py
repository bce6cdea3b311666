"""Matches the lines of a crontab with the jobs of an earlier import, so that each line keeps its job.

A crontab has no names. Without this, a new line or a new release could give its jobs other ones."""

from __future__ import annotations

import base64
import dataclasses
import re
import shlex
from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Any, Final, NamedTuple

from dkronpy.core.model.names import Names, is_made_from, name_for, spelled
from dkronpy.core.values.fields import MAX_TEXT
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.mapped import Mapped, program_name, renamed
from dkronpy.features.migration.sources.cron.names import work_of
from dkronpy.util.files.text import STANDARD_INPUT

_PLACE: Final = re.compile(r"(.+), line \d+", re.DOTALL)
_START: Final = re.compile(r"cd (?:[^\n]* \|\| exit 1|/)\n")
"""The line that an import puts before a command, to start it in the user's home."""


class Origin(NamedTuple):
    """What an import reads: crontabs, or directories with them, by their names in messages. Its jobs run on nodes with
    `tags`, and their names begin with `prefix`."""

    files: Sequence[str]
    tags: Mapping[str, str]
    prefix: str = ""

    def has(self, file: str) -> bool:
        """Whether the file is or was one of them."""
        return any(file == name or file.startswith(f"{name.rstrip('/')}/") for name in self.files)


class _Line(NamedTuple):
    """A line of a crontab, as its job describes it."""

    name: str
    place: str
    command: str
    stdin: bytes
    user: str
    when: tuple[str, str]
    tags: frozenset[tuple[str, str]]
    cron: str

    @property
    def file(self) -> str:
        return self.place.rpartition(", line ")[0]

    @property
    def start(self) -> str:
        """The start of its command, which every cron reads alike."""
        return re.split(r"[\\%#]", self.command)[0].rstrip()

    def may_be(self, old: _Line) -> bool:
        """Whether this can be an earlier line after a change. Two users' crontabs can have equal lines."""
        same_file = self.file == old.file != STANDARD_INPUT  # each user's crontab can come by standard input
        return same_file or not self.user or not old.user or self.user == old.user


class _Sign(NamedTuple):
    """The fields that a line and its job have in common, and what else must be true of the line's index and the job."""

    common: str
    holds: Callable[[int, _Line], bool] | None = None


def _recut(lines: Mapping[int, _Line], common: str) -> _Sign:
    """Return the sign of a line that was imported as that of another kind of cron, which cuts commands elsewhere."""

    def holds(index: int, old: _Line) -> bool:
        return lines[index].cron != old.cron

    return _Sign(f"start {common}", holds)


def _signs(jobs: Sequence[Mapped], lines: Mapping[int, _Line], prefix: str) -> tuple[_Sign, ...]:
    """Return the signs from the surest to the weakest: everything; all but the time; the start of the command; the
    chosen name; only the command, for another user or on other nodes; only the place."""

    def chosen(index: int, _old: _Line) -> bool:
        return jobs[index].chosen

    def named(index: int, old: _Line) -> bool:
        return _may_be_named(jobs[index], old, prefix)

    return (
        _Sign("command stdin user tags when"),
        _Sign("command stdin user tags"),
        _recut(lines, "file tags when"),
        _recut(lines, "file tags"),
        _Sign("name file tags", chosen),
        _Sign("command stdin", named),
        _Sign("place tags", named),
    )


def _may_be_named(job: Mapped, old: _Line, prefix: str) -> bool:
    """Whether an import of this line may have given a job its name. Up to release 0.2, that was its first word."""
    wishes = [job.wish, *([] if job.chosen else [program_name(job.command)])]
    if any(is_made_from(old.name, name_for(prefix + wish)) for wish in wishes):
        return True
    work = work_of(job.command).name
    return f"{old.name}-".startswith(f"{spelled(prefix)}{work}-") and work_of(old.command).name == work


def match_jobs(
    jobs: Sequence[Mapped], stored: Iterable[Mapping[str, Any]], origin: Origin
) -> tuple[list[Mapped], list[Mapped]]:
    """Return the jobs of crontabs under the names that they have on the server, and the server's jobs that the crontabs
    no longer have. `stored` are all jobs on the server."""
    prefix = spelled(origin.prefix)
    known = [line for job in stored if job["name"].startswith(prefix) and (line := _line(job, job["name"]))]
    if not known:
        return [*jobs], []
    lines = {index: line for index, job in enumerate(jobs) if (line := _line(job.document, job.name))}
    names, known = _paired(lines, known, _signs(jobs, lines, origin.prefix))
    new = Names(origin.prefix, [*names.values(), *(line.name for line in known)])
    for index in sorted(set(range(len(jobs))) - set(names), key=lambda index: (not jobs[index].chosen, index)):
        names[index] = new.new(jobs[index].wish)
    unread = [job for job in jobs if job.problem]
    users = {line.user for line in lines.values()}
    gone = [
        Mapped(line.name, {}, "cron", line.place)
        for line in known
        if origin.has(line.file)
        and line.tags == frozenset(origin.tags.items())
        and (line.file != STANDARD_INPUT or line.user in users)
        and not any(_may_be_named(job, line, origin.prefix) for job in unread)
    ]
    return [_with_name(job, names[index]) for index, job in enumerate(jobs)], gone


def _with_name(job: Mapped, name: str) -> Mapped:
    if job.chosen and name != job.name and not job.problem:
        text = f"it is not called {job.name}, because an import renames no job: delete the old one first"
        job = dataclasses.replace(job, changes=(*job.changes, ImportChange(ChangeKind.NAME, text)))
    return renamed(job, name)


def earlier_jobs(documents: Sequence[Mapping[str, Any]], stored: Iterable[Mapping[str, Any]]) -> dict[int, str]:
    """Return the names of the imported jobs that have the commands of these, by their index. Names and places don't
    count, because they say nothing about a pasted crontab."""
    lines = {number: line for number, job in enumerate(documents) if (line := _line(job, ""))}
    known = [line for job in stored if (line := _line(job, job["name"]))]
    signs = map(_Sign, ("command stdin user tags when", "command stdin when", "command stdin"))
    return _paired(lines, known, [*signs, _recut(lines, "when")])[0]


def _paired(
    lines: Mapping[int, _Line], known: list[_Line], signs: Iterable[_Sign]
) -> tuple[dict[int, str], list[_Line]]:
    """Return the name of the known job for each line that has one, and the jobs that are left."""
    names: dict[int, str] = {}
    for fields, holds in signs:
        common = attrgetter(*fields.split())
        jobs: defaultdict[Hashable, deque[_Line]] = defaultdict(deque)
        for line in known:
            jobs[common(line)].append(line)
        for index, line in lines.items():
            same = jobs.get(common(line), ()) if index not in names else ()
            if old := next((old for old in same if line.may_be(old) and (not holds or holds(index, old))), None):
                jobs[common(line)].remove(old)
                names[index] = old.name
        taken = set(names.values())
        known = [line for line in known if line.name not in taken]
    return names, known


def _line(job: Mapping[str, Any], name: str) -> _Line | None:
    """Return the line that a job was imported from; None if it comes from elsewhere."""
    metadata = job.get("metadata") or {}
    place = metadata.get("imported_from", "")
    config = job.get("executor_config") or {}
    if not _PLACE.fullmatch(place) or "nrpe_command" in metadata or "command" not in config:
        return None
    return _Line(
        name,
        place,
        metadata.get("imported_command") or _command(config["command"])[:MAX_TEXT],
        base64.b64decode(config.get("payload", "")).rstrip(b"\n"),
        config.get("su", ""),
        (job["schedule"], job.get("timezone", "")),
        frozenset((job.get("tags") or {}).items()),
        metadata.get("imported_cron", ""),
    )


def _command(script: str) -> str:
    """Return the command as the crontab had it. Jobs that release 0.1 imported only have the script."""
    script = _START.sub("", script, count=1)
    if script.startswith("exec "):
        try:
            words = shlex.split(script)
        except ValueError:  # somebody has changed it
            return script
        if len(words) == 4 and words[2] == "-c":
            return words[3]
    return script
