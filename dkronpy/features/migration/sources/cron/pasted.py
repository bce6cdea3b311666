"""Converts a crontab that a user has pasted into jobs. It comes from another machine, so only its text is used."""

from collections.abc import Sequence
from typing import Annotated, Any, Final, NamedTuple

from msgspec.structs import asdict
from pydantic import AfterValidator, Field

from dkronpy.core.model.job import Job
from dkronpy.core.model.names import UniqueNameGenerator
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MapKey, SpecError, Text, TextMap, Value
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.model.migration import Counterpart, CronKind
from dkronpy.features.migration.sources.cron.files import (
    UNKNOWN_MACHINE,
    describe_other_file,
    find_misread_lines,
    has_user_column,
)
from dkronpy.features.migration.sources.cron.importer import KEEP_MAIL_HINT, NO_USER_CHANGE, Crontab, read_crontabs
from dkronpy.features.migration.sources.cron.kinds import describe_ambiguous_line, detect_cron_from_text
from dkronpy.features.migration.sources.cron.lines import parse_entries
from dkronpy.features.migration.sources.cron.matching import find_earlier_jobs

MAX_LINES: Final = 1000
MAX_LINE_CHARS: Final = 4000
_MAX_VARIABLE_CHARS: Final = 1_000_000
"""How long the variables of all jobs may be together. Each job repeats those above its line."""


def _normalize_text(text: str) -> str:
    """Return the text without a byte-order mark, with `\\n` at the end of every line. Raises ValueError."""
    lines = text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n").removesuffix("\n").split("\n")
    if len(lines) > MAX_LINES:
        raise ValueError(f"has more than {MAX_LINES} lines: paste it in parts, or use dkron import crontab")
    for number, line in enumerate(lines, 1):
        if len(line) > MAX_LINE_CHARS:
            raise ValueError(f"line {number} has more than {MAX_LINE_CHARS} characters: put its command into a script")
    return "".join(f"{line}\n" for line in lines)


class PastedCrontab(Document, frozen=True, gc=False, omit_defaults=True):
    """A crontab's text, and what it doesn't say about its jobs. `system` is whether its lines name users, and `cron`
    which kind reads it; None leaves that to the text. `names` are those that the user has chosen, by the number of
    the line."""

    text: Annotated[Value, AfterValidator(_normalize_text)]
    system: bool | None = None
    cron: Annotated[CronKind, CHOICE] | None = None
    user: Text = ""
    timezone: Text = ""
    tags: TextMap = {}  # noqa: RUF012
    owner: Text = ""
    prefix: Text = ""
    keep_mail: bool = False
    names: Annotated[dict[MapKey, Text], Field(max_length=MAX_LINES)] = {}  # noqa: RUF012


class PastedLine(NamedTuple):
    """A line with its `job`, or with the `problem` that prevents the conversion. `existing` names the job that an
    earlier import has created for the same command."""

    number: int
    text: str
    job: dict[str, Any]
    notes: list[str]
    problem: str
    existing: str
    counterpart: Counterpart | None


class PastedLines(NamedTuple):
    """The converted lines. `system` says whether they were read with a user column, and `cron` by which cron's rules.
    If `cron` is a guess that affects the result, `cron_question` explains the doubt."""

    system: bool
    cron: CronKind
    cron_question: str
    lines: list[PastedLine]


def read_pasted(pasted: PastedCrontab, stored: Sequence[Job]) -> PastedLines:
    """Return the lines that are neither comments nor variables. Jobs get names that none of the `stored` ones has,
    unless the user has chosen one. Raises SpecError if the text is no crontab, or if it is unclear who runs it."""
    if other := describe_other_file(pasted.text):
        raise SpecError([("text", other)])
    try:
        system = pasted.system
        if system is None:
            system = pasted.cron is not CronKind.BUSYBOX and has_user_column(pasted.text, UNKNOWN_MACHINE)
    except ValueError as error:
        raise SpecError([("system", f"{error}: say whether the lines name users")]) from None
    known_cron = (None if system else pasted.cron) or detect_cron_from_text(pasted.text, system=system)
    cron = known_cron or CronKind.VIXIE
    cron_hint = "" if known_cron else "say which cron reads the crontab"
    crontab_entries = [*parse_entries(pasted.text, cron)]
    if sum(len(repr(entry.env)) for entry in crontab_entries) > _MAX_VARIABLE_CHARS:
        fix = "paste it in parts, or use dkron import crontab"
        raise SpecError([("text", f"has too many variables for so many lines: {fix}")])
    crontab = Crontab("pasted crontab", pasted.text, system, pasted.user, cron=cron, cron_hint=cron_hint)
    misread = find_misread_lines(crontab, UNKNOWN_MACHINE)
    jobs = read_crontabs([crontab._replace(problems=misread, keep_mail=pasted.keep_mail)])
    options = {"timezone": pasted.timezone, "tags": pasted.tags, "owner": pasted.owner}
    defaults = {field: value for field, value in options.items() if value}
    documents: list[Json] = [{} if job.problem else {**defaults, **job.document} for job in jobs]
    earlier = find_earlier_jobs(documents, map(asdict, stored))
    names = UniqueNameGenerator(pasted.prefix, [*(job.name for job in stored), *pasted.names.values()])
    # Lines that were not imported before are named first, so that they get the names without a number.
    for index in sorted(range(len(jobs)), key=lambda index: (index in earlier, not jobs[index].is_name_chosen)):
        if documents[index]:
            chosen = pasted.names.get(str(crontab_entries[index].number))
            documents[index]["name"] = names.generate(jobs[index].base_name) if chosen is None else chosen
    lines: list[PastedLine] = []
    for index, (entry, job) in enumerate(zip(crontab_entries, jobs, strict=True)):
        # The request has fields for the time zone and the user, so notes about them would be needless.
        notes = [each.text for each in job.changes if each.kind is not ChangeKind.ZONE and each != NO_USER_CHANGE]
        notes = [note.replace(KEEP_MAIL_HINT, "To have the output mailed, keep cron's mails") for note in notes]
        problem = job.problem.removeprefix(f"{job.location}: ")
        existing = earlier.get(index, "")
        lines.append(PastedLine(entry.number, entry.line, documents[index], notes, problem, existing, job.counterpart))
    return PastedLines(system, cron, "" if known_cron else describe_ambiguous_line(pasted.text), lines)
