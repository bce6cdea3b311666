"""`dkron job edit` for a chain, which is written together with its steps."""

from collections.abc import Sequence
from typing import Any, Final

from dkronpy.cli.jobs.apply.changes import print_changes
from dkronpy.cli.jobs.apply.command import InvalidJobError, apply_jobs
from dkronpy.cli.jobs.details import note_set
from dkronpy.client import Job
from dkronpy.client.short_form import Fields, Part, expand_in_file
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.scripts import embed_script
from dkronpy.console.unfinished_runs import note_disabled_by_changes
from dkronpy.features.documents.files import JOB_INDEX_PATTERN

_CONFLICT_REMARKS: Final = (
    "Someone else has changed the chain in the meantime: dkron activity shows how.",
    "The text below lacks their changes. To write it anyway, delete these lines, and save.",
)


def edit_chain(context: CommandContext, chain: Job, remarks: Sequence[str]) -> None:
    """Open the chain with its steps in the editor."""
    from dkronpy.cli.jobs.apply.exported import export_chain
    from dkronpy.console.editor import EditedFile
    from dkronpy.console.yaml_output import to_yaml

    name = chain["name"]
    stored = export_chain(context, name)
    with EditedFile(context, name, to_yaml(stored[0] if len(stored) == 1 else stored)) as draft:
        while draft.edit(remarks):
            before, stored = stored, export_chain(context, name)
            if stored != before:
                remarks = _CONFLICT_REMARKS
                continue
            try:
                write_chain(context, chain, _parse_chain(name, draft.text))
            except InvalidJobError as error:
                remarks = ("The chain was not changed:", *(f"  {line}" for line in str(error).splitlines()))
            else:
                return
        if draft.has_changes:
            raise CommandError(f"chain {name} was not changed")
    context.output.print_result(chain, f"Chain {name} is unchanged.")


def _parse_chain(name: str, text: str) -> list[Fields]:
    """Return the chain and its steps in the long form. Raises InvalidJobError."""
    from dkronpy.util.files.documents import parse_single_document

    try:
        value: Any = parse_single_document(text, has_jobs=True)
        documents: list[Any] = value if isinstance(value, list) else [value]
        if not all(isinstance(each, dict) and name in (each.get("name"), each.get("chain")) for each in documents):
            raise InvalidJobError([("name", f"must be {name}: chains are renamed with `dkron job rename`")])
        jobs = [embed_script(job.fields, "") for each in documents for job in expand_in_file(Part((), each))]
    except (ValueError, UsageError) as error:
        raise InvalidJobError([("", str(error))]) from error
    return [dict.fromkeys(("approval", "rollout")) | job for job in jobs]  # Else these are kept.


def write_chain(context: CommandContext, chain: Job, jobs: Sequence[Fields]) -> None:
    """Write a new version, and print what has changed. Raises InvalidJobError or CommandError."""
    try:
        rows = apply_jobs(context, jobs)
    except InvalidJobError as error:
        named = [
            (JOB_INDEX_PATTERN.sub(lambda match: f"{jobs[int(match[1])].get('name')}: ", field), message)
            for field, message in error.errors
        ]
        raise InvalidJobError(named) from error
    print_changes(context, rows, detailed=True)
    note_disabled_by_changes(context, rows)
    if any("problem" in row for row in rows):
        raise CommandError(f"chain {chain['name']} keeps its version")
    if any(row["action"] != "unchanged" for row in rows):
        note_set(context, chain)
