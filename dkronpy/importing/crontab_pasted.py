"""Turns a pasted crontab into jobs. It comes from another machine, so only its text counts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import asdict

from dkronpy.importing.changes import ChangeKind
from dkronpy.importing.crontab import NO_USER, Crontab, entries, read_crontabs
from dkronpy.importing.crontab_files import ELSEWHERE, LAUNCHER, has_users
from dkronpy.importing.crontab_matching import earlier_jobs
from dkronpy.importing.dump import Json
from dkronpy.importing.mapped import BUILTIN, Mapped, program_name
from dkronpy.model.fields import SpecError
from dkronpy.model.job import Job
from dkronpy.model.names import Names
from dkronpy.model.pasted import PastedCrontab, PastedLine, PastedLines

_SEPARATOR: Final = re.compile(r"&&|\|\||;|\bthen\b")
_REST: Final = re.compile(r"\d?[|<>#].*")
_NO_PROGRAM: Final = re.compile(r"\s(?:-u\s+\S+|-\S+|\d\S*|\S*[./]lock\b\S*)")
"""Options and arguments of a launcher: a user, a time, a lock."""


def read_pasted(pasted: PastedCrontab, stored: Sequence[Job]) -> PastedLines:
    """Return the lines that are neither comments nor variables. Jobs get names that none of the `stored` ones has,
    unless the user has chosen one. Raises SpecError if the text is no crontab, or if it is unclear who runs it."""
    if pasted.text.startswith("#!"):
        raise SpecError([("text", "is a script, not a crontab: paste the crontab that runs it")])
    try:
        system = has_users(pasted.text, ELSEWHERE) if pasted.system is None else pasted.system
    except ValueError as error:
        raise SpecError([("system", f"{error}: say whether the lines name users")]) from None
    jobs = read_crontabs([Crontab("pasted crontab", pasted.text, system, pasted.user)])
    documents = [_document(job, pasted) for job in jobs]
    earlier = earlier_jobs(documents, map(asdict, stored))
    names = Names(pasted.prefix, [*(job.name for job in stored), *pasted.names.values()])
    places = [*entries(pasted.text)]
    for index in sorted(range(len(jobs)), key=lambda index: index in earlier):  # new jobs get the plainest names
        if documents[index]:
            chosen = pasted.names.get(str(places[index].number))
            documents[index]["name"] = names.new(_wish(jobs[index])) if chosen is None else chosen
    lines = [
        PastedLine(
            entry.number,
            entry.line,
            documents[index],
            _notes(job),
            job.problem.removeprefix(f"{job.place}: "),
            earlier.get(index, ""),
        )
        for index, (entry, job) in enumerate(zip(places, jobs, strict=True))
    ]
    return PastedLines(system, lines)


def _document(job: Mapped, pasted: PastedCrontab) -> Json:
    given = {"timezone": pasted.timezone, "tags": pasted.tags, "owner": pasted.owner}
    return {} if job.problem else {**{field: value for field, value in given.items() if value}, **job.document}


def _notes(job: Mapped) -> list[str]:
    """Return what works differently here, except for what the request has fields for."""
    return [change.text for change in job.changes if change.kind is not ChangeKind.ZONE and change != NO_USER]


def _wish(job: Mapped) -> str:
    """Return the name of the program that does the work: `stock` for `cd /srv && php stock.php`."""
    command = job.document["metadata"]["imported_command"]
    if job.wish != program_name(command):  # dkron take or dkron record has written a name into the line
        return job.wish
    for part in _SEPARATOR.split(command):
        words = _NO_PROGRAM.sub("", _REST.sub("", part).lstrip(" ({")).split()
        programs = [word for word in words if "=" not in word and not LAUNCHER.fullmatch(word.rpartition("/")[2])]
        if programs and not BUILTIN.fullmatch(programs[0]) and not programs[0].startswith("["):
            return program_name(programs[0])
    return job.wish
