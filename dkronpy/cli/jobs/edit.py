"""`dkron job edit` and `rename`: change a job in an editor or by options, or give it another name."""

from argparse import Namespace
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.jobs.apply.changes import format_diff, print_changes
from dkronpy.cli.jobs.apply.command import InvalidJobError, check_job
from dkronpy.cli.jobs.details import note_set
from dkronpy.cli.jobs.edit_chain import edit_chain, write_chain
from dkronpy.client import Conflict, Job, NotFound
from dkronpy.client.short_form import HEAD_FIELDS, SHARED_FIELDS, ShortFormError, expand_job
from dkronpy.console.chain_names import fetch_steps
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.files import refuse_repeats, refuse_unread_files
from dkronpy.console.parser import CommandParser, add_pairs
from dkronpy.console.scripts import embed_script, read_script
from dkronpy.console.terminal import format_time
from dkronpy.console.unfinished_runs import note_disabled_by_changes
from dkronpy.features.documents.files import get_editable_fields
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Applied

_HELP_DETAILS: Final = """\
Opens the job as YAML in $VISUAL or $EDITOR, else in vi or nano. When you save
and close the file, the server checks the job. If it has errors, or if someone
else has changed it in the meantime, the editor opens again and says so. An
empty file cancels the edit.

With options, no editor opens, and all other fields stay as they are.

A chain opens with its steps. An option that is not about the chain as a whole,
such as --tag or --set retries=2, changes each of its steps."""
_EDITOR_INSTRUCTIONS: Final = (
    "Save and close this file to change the job. If you leave it unchanged or empty, nothing happens.",
    "Fields that are not here have their defaults; docs/reference/job-fields.md lists them all.",
)
_SHADOW_REMARK: Final = "The job stays a shadow unless you write `shadow: false`."


def add_commands_to(group: CommandParser) -> None:
    edit = group.add_command("edit", edit_job, "change a job in an editor, or with options", aliases=["update"])
    edit.details = _HELP_DETAILS
    edit.examples = [
        "dkron job edit backup",
        "EDITOR='code --wait' dkron job edit backup",
        "dkron job edit backup --script backup.sh",
        "dkron job edit backup --schedule '0 3 * * *' --set retries=2",
    ]
    edit.add_argument("name", metavar="JOB")
    work = edit.add_mutually_exclusive_group()
    work.add_argument("--command", metavar="COMMAND", help="run this command from now on")
    work.add_argument("--script", metavar="FILE", help="run this script from now on; - reads standard input")
    edit.add_argument("--schedule", metavar="SCHEDULE", help="replace all schedules and parents of the job")
    add_pairs(edit, "--tag", "replace all tags of the job")
    add_pairs(edit, "--set", "any other field, such as timezone, timeout or headers.Accept", "FIELD=VALUE")

    rename = group.add_command("rename", rename_job, "rename a job, with its history, dependents and silences")
    rename.examples = ["dkron job rename backup db-backup"]
    rename.add_argument("name", metavar="JOB")
    rename.add_argument("new_name", metavar="NEW")


def rename_job(context: CommandContext, arguments: Namespace) -> None:
    renamed = context.client.rename_job(arguments.name, arguments.new_name)
    context.output.print_result(renamed, f"Renamed job {renamed['previous_name']} to {renamed['name']}.")
    for notice in renamed["notices"]:
        context.note(f"Note: {notice}.")


def edit_job(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.console.editor import EditedFile
    from dkronpy.console.yaml_output import to_yaml

    job, etag = context.client.read_job(arguments.name)
    name = job["name"]  # the argument may be the former name of an imported job
    if job["source"]:
        fix = f"Change it there, or detach it: dkron job detach {name}"
        raise CommandError(f"job {name} comes from the directory {job['source']} on the servers", notes=(fix,))
    if arguments.tag or arguments.set or {arguments.command, arguments.script, arguments.schedule} != {None}:
        _edit_by_options(context, job, etag, arguments)
        return
    remarks = (*_EDITOR_INSTRUCTIONS, _SHADOW_REMARK) if job.get("shadow") else _EDITOR_INSTRUCTIONS
    if job.get("steps"):
        edit_chain(context, job, remarks)
        return
    with EditedFile(context, name, to_yaml(get_editable_fields(job))) as draft:
        while draft.edit(remarks):
            try:
                removed = dict.fromkeys(filter(job.get, ("approval", "rollout", "chain")))  # Else they are kept.
                change = _write_job(context, removed | _parse_job(name, draft.text), etag)
            except InvalidJobError as error:
                remarks = ("The job was not changed:", *(f"  {line}" for line in str(error).splitlines()))
            except Conflict:
                before = job
                try:
                    job, etag = context.client.read_job(name)
                except NotFound as error:
                    raise CommandError(f"job {name} was deleted while you were editing it") from error
                draft.text, clashes = _merge_text(before, draft.text, job)
                remarks = tuple(_describe_conflict(before, job, context.client.changes(name), clashes))
            else:
                _print_change(context, job, change)
                return
        if draft.has_changes:
            raise CommandError(f"job {name} was not changed")
    context.output.print_result(job, f"Job {name} is unchanged.")


def _edit_by_options(context: CommandContext, job: Job, etag: str, arguments: Namespace) -> None:
    if (arguments.command or "").startswith("@"):
        raise UsageError("--command reads no file: --script FILE sends a script")
    refuse_unread_files(set=arguments.set)
    refuse_repeats(set=arguments.set)
    try:
        if job.get("steps") and (jobs := _apply_options_to_chain(context, job, arguments)):
            write_chain(context, job, jobs)
            return
        changed = _apply_options(job, arguments)
        _require_name(changed, job["name"])
        change = _write_job(context, changed, etag)
    except InvalidJobError as error:
        raise UsageError(f"job {job['name']} was not changed", str(error).splitlines()) from error
    except Conflict as error:
        raise CommandError(f"someone else has just changed job {job['name']}: try again") from error
    _print_change(context, job, change)


def _apply_options_to_chain(context: CommandContext, chain: Job, arguments: Namespace) -> list[dict[str, Any]]:
    """Return a chain and its steps with the changes, or nothing if the options leave the steps alone."""
    name = chain["name"]
    if (arguments.command, arguments.script) != (None, None):
        raise UsageError(f"{name} is a chain, which has no command: edit one of {join_names(chain['steps'])}")
    own = (*HEAD_FIELDS, "expected", "name")
    for_chain = [each for each in arguments.set if each[0].partition(".")[0] in (*own, *SHARED_FIELDS)]
    for_steps = [each for each in arguments.set if each[0].partition(".")[0] not in own]
    if not (for_steps or arguments.tag):
        return []
    head = _apply_options(chain, Namespace(**vars(arguments) | {"set": for_chain, "tag": []}))
    _require_name(head, name)
    options = Namespace(**vars(arguments) | {"set": for_steps, "schedule": None})
    return [head, *(_apply_options(step, options) for step in fetch_steps(context.client, name) if not step["retired"])]


def _apply_options(job: Job, arguments: Namespace) -> dict[str, Any]:
    """Return the job's definition with the changes that the options ask for. Raises UsageError or InvalidJobError."""
    config = {**(job["executor_config"] or {})}
    if arguments.script is not None:
        if job["executor"] not in ("shell", ""):
            raise UsageError(f"--script: job {job['name']} has the executor {job['executor']}, not shell")
        config = {option: text for option, text in config.items() if option not in ("command", "shell")}
        config["script"] = read_script(arguments.script)
    elif arguments.command is not None:
        config["command"] = arguments.command
        if job["executor"] == "shell" and config.pop("script", None):
            config["shell"] = "true"
    fields = {**get_editable_fields(job), "executor_config": config}
    if arguments.schedule is not None:
        fields |= {"schedule": arguments.schedule, "schedules": [], "parent_job": "", "depends_on": None}
    if arguments.tag:
        fields["tags"] = dict(arguments.tag)
    return _set_fields(fields, arguments.set) if arguments.set else fields


def _set_fields(job: dict[str, Any], settings: Sequence[tuple[str, str]]) -> dict[str, Any]:
    """The settings are a merge patch, so the other entries of a map stay. Raises InvalidJobError."""
    from dkronpy.api.jobs.merge_patch import apply_job_patch
    from dkronpy.cli.jobs.apply.check import load_plugins, needs_plugins
    from dkronpy.core.values.fields import SpecError

    if needs_plugins(job):
        load_plugins()  # They say which of their options are maps.
    patch: dict[str, Any] = {}
    for path, value in settings:
        *outer_keys, field = path.split(".")
        target: Any = patch
        for key in outer_keys:
            if not isinstance(target := target.setdefault(key, {}), dict) or isinstance(job.get(outer_keys[0]), list):
                raise InvalidJobError([(path, f"{key} can only be set as a whole, or changed in the editor")])
        target[field] = None if value == "null" or (path, value) == ("approval", "") else value
    try:
        return apply_job_patch(job, patch)
    except SpecError as error:
        raise InvalidJobError(error.errors) from None


def _print_change(context: CommandContext, job: Job, change: Applied) -> None:
    print_changes(context, [change], detailed=True)
    note_disabled_by_changes(context, [change])
    if change["action"] != "unchanged":
        note_set(context, job)


def _parse_job(name: str, text: str) -> dict[str, Any]:
    """Return the job in the user's text, with the script that it names. Raises InvalidJobError."""
    from dkronpy.util.files.documents import parse_single_document

    try:
        job = parse_single_document(text, has_jobs=True)
    except ValueError as error:
        raise InvalidJobError([("", str(error))]) from error
    if not isinstance(job, dict):
        raise InvalidJobError([("", "must be the fields of the job, each with a name and a value")])
    _require_name(job, name)
    try:
        return embed_script(expand_job(job), "")
    except (ShortFormError, UsageError) as error:
        raise InvalidJobError([("", str(error))]) from error


def _require_name(job: dict[str, Any], name: str) -> None:
    if job.get("name") != name:
        raise InvalidJobError([("name", f"must be {name}: jobs are renamed with `dkron job rename`")])


def _write_job(context: CommandContext, job: dict[str, Any], etag: str) -> Applied:
    """Raises InvalidJobError, or Conflict if the stored job no longer has this `etag`."""
    change = check_job(context, job)
    if "problem" in change:
        raise InvalidJobError([("", change["problem"])])
    if change["action"] != "unchanged":
        context.client.put_job(job, etag=etag, verbatim=True)
    return change


# ---- Someone else has changed the job in the meantime.


def _merge_text(before: Job, text: str, current: Job) -> tuple[str, list[str]]:
    """Return the user's YAML text with the changes from `before` to `current`, and the fields that both have changed.
    These keep the user's value."""
    from dkronpy.console.yaml_output import to_yaml

    clashes: list[str] = []

    def merge(path: tuple[str, ...], base: Any, mine: Any, theirs: Any) -> Any:
        if theirs in (base, mine):
            return mine
        if mine == base:
            return theirs
        sides: list[Any] = [{} if side is None else side for side in (base, mine, theirs)]
        # Tags choose nodes together, so a mixture would choose nodes that nobody meant.
        if path == ("tags",) or not all(isinstance(side, dict) for side in sides):
            clashes.append(".".join(path))
            return mine
        merged = {key: merge((*path, str(key)), *(side.get(key) for side in sides)) for key in sides[1] | sides[2]}
        return {key: value for key, value in merged.items() if value is not None}

    edited = _parse_job(before["name"], text)
    return to_yaml(merge((), get_editable_fields(before), edited, get_editable_fields(current))), clashes


def _describe_conflict(before: Job, current: Job, edits: Sequence[Any], clashes: Sequence[str]) -> Iterator[str]:
    """Yield who has changed what, and what to do. `edits` are all of the job's, newest first."""
    from dkronpy.core.values.document import diff_documents

    yield "Someone else has changed the job in the meantime:"
    for edit in reversed(edits):
        if (since := before["updated_at"]) and datetime.fromisoformat(edit["at"]) > datetime.fromisoformat(since):
            author = "" if edit["by"] == "api" else f" by {edit['by']}"
            yield f"  {edit['action']}{author} at {format_time(edit['at'])}"
    changes = diff_documents(get_editable_fields(before), get_editable_fields(current), {})
    yield from (line for line, _ in format_diff({"changes": changes}))
    yield "The text below has their changes and yours, and is not written yet."
    if clashes:
        yield f"You both changed {', '.join(clashes)}. There it has only yours: add what you want to keep of theirs."
    yield "Delete these lines, and save."
