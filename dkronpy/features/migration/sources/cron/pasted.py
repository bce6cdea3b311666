"""Converts a crontab that a user has pasted into jobs. It comes from another machine, so only its text is used."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import asdict

from dkronpy.core.model.job import Job
from dkronpy.core.model.names import UniqueNameGenerator
from dkronpy.core.values.fields import SpecError
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.model.migration import CronKind
from dkronpy.features.migration.model.pasted import PastedCrontab, PastedLine, PastedLines
from dkronpy.features.migration.sources.cron.files import UNKNOWN_MACHINE, has_user_column, is_script
from dkronpy.features.migration.sources.cron.importer import NO_USER_CHANGE, Crontab, read_crontabs
from dkronpy.features.migration.sources.cron.kinds import describe_ambiguous_line, detect_cron_from_text
from dkronpy.features.migration.sources.cron.lines import parse_entries
from dkronpy.features.migration.sources.cron.matching import find_earlier_jobs


def read_pasted(pasted: PastedCrontab, stored: Sequence[Job]) -> PastedLines:
    """Return the lines that are neither comments nor variables. Jobs get names that none of the `stored` ones has,
    unless the user has chosen one. Raises SpecError if the text is no crontab, or if it is unclear who runs it."""
    if is_script(pasted.text):
        raise SpecError([("text", "is a script, not a crontab: paste the crontab that runs it")])
    try:
        system = pasted.system
        if system is None:
            system = pasted.cron is not CronKind.BUSYBOX and has_user_column(pasted.text, UNKNOWN_MACHINE)
    except ValueError as error:
        raise SpecError([("system", f"{error}: say whether the lines name users")]) from None
    known_cron = (None if system else pasted.cron) or detect_cron_from_text(pasted.text, system=system)
    cron = known_cron or CronKind.VIXIE
    cron_hint = "" if known_cron else "say which cron reads the crontab"
    jobs = read_crontabs([Crontab("pasted crontab", pasted.text, system, pasted.user, cron=cron, cron_hint=cron_hint)])
    options = {"timezone": pasted.timezone, "tags": pasted.tags, "owner": pasted.owner}
    defaults = {field: value for field, value in options.items() if value}
    documents: list[Json] = [{} if job.problem else {**defaults, **job.document} for job in jobs]
    earlier = find_earlier_jobs(documents, map(asdict, stored))
    names = UniqueNameGenerator(pasted.prefix, [*(job.name for job in stored), *pasted.names.values()])
    crontab_entries = [*parse_entries(pasted.text, cron)]
    # Lines that were not imported before are named first, so that they get the names without a number.
    for index in sorted(range(len(jobs)), key=lambda index: (index in earlier, not jobs[index].is_name_chosen)):
        if documents[index]:
            chosen = pasted.names.get(str(crontab_entries[index].number))
            documents[index]["name"] = names.generate(jobs[index].base_name) if chosen is None else chosen
    lines: list[PastedLine] = []
    for index, (entry, job) in enumerate(zip(crontab_entries, jobs, strict=True)):
        # The request has fields for the time zone and the user, so notes about them would be needless.
        notes = [each.text for each in job.changes if each.kind is not ChangeKind.ZONE and each != NO_USER_CHANGE]
        problem = job.problem.removeprefix(f"{job.location}: ")
        lines.append(PastedLine(entry.number, entry.line, documents[index], notes, problem, earlier.get(index, "")))
    return PastedLines(system, cron, "" if known_cron else describe_ambiguous_line(pasted.text), lines)
