"""`dkron job try`: runs a job in a file once, without saving it."""

from argparse import Namespace
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from dkronpy.cli.runs.triggers import follow_to_end
from dkronpy.client import Refused
from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.parser import CommandParser, add_pairs
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.features.documents.files import FileObject

_FILE_FIELDS: Final = ("kind", "renamed_from")


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command("try", try_job, "run a job in a file once, without saving it")
    command.details = (
        "The trial does the job's real work on one of its nodes, but has no retries, starts no other jobs and notifies "
        "nobody. This prints its output, and exits with the command's exit code, or 5 if it has none."
    )
    command.examples = ["dkron job try backup.yml", "dkron job try jobs.yml report --param DAY=yesterday"]
    command.add_argument("file", metavar="FILE", help="a file as for dkron apply, or - for standard input")
    command.add_argument("name", metavar="JOB", nargs="?", help="the job or step, if the file has several")
    add_pairs(command, "--param", "a parameter of the job", "NAME=VALUE")


def try_job(context: CommandContext, arguments: Namespace) -> int:
    from dkronpy.client.short_form import has_parent
    from dkronpy.features.documents.files import locate_problem, read_files

    jobs = [each for each in read_files(context, [arguments.file]) if each.written]
    job = _choose(jobs, arguments)
    sent = [job]
    if chain := job.value.get("chain"):  # A step is checked with its chain, which may not be stored yet.
        sent += [each for each in jobs if each != job and chain in (each.value.get("name"), each.value.get("chain"))]
    for child in sent:  # Its parents decide where it runs, and the stored ones may be out of date.
        sent += [each for each in jobs if each not in sent and has_parent(child.value, str(each.value.get("name")))]
    fields, *parents = ({key: each.value[key] for key in each.value if key not in _FILE_FIELDS} for each in sent)
    try:
        trial = context.client.try_job(fields | {"with_jobs": parents} if parents else fields, dict(arguments.param))
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        problems = [
            locate_problem(field.removeprefix("with_"), message, sent[1:])
            if field.startswith("with_jobs.")
            else locate_problem(f"jobs.0.{field}", message, sent)
            for field, message in error.errors
        ]
        raise UsageError("the job was not tried: it has errors", problems) from error
    for warning in trial["warnings"]:
        context.warn(f"warning: {locate_problem(f'jobs.0.{warning["field"]}', warning['message'], [job])}")
    return follow_to_end(context, trial["job_name"], int(trial["run_id"]))


def _choose(jobs: Sequence[FileObject], arguments: Namespace) -> FileObject:
    """Return the job that the user means. A step may be named without its chain. Raises UsageError."""
    chains = {job.value.get("name"): job.value["steps"] for job in jobs if job.value.get("steps")}
    jobs = [job for job in jobs if not job.value.get("steps")]
    if arguments.name in chains:
        raise UsageError(f"a trial runs one step of {arguments.name}: name one of {join_names(chains[arguments.name])}")
    by_name = {str(job.value.get("name")): job for job in jobs}
    steps = [job for job in jobs if job.written and job.value.get("name") == f"{job.written.chain}-{arguments.name}"]
    if arguments.name in by_name:
        return by_name[arguments.name]
    if len(found := jobs if arguments.name is None else steps) == 1:
        return found[0]
    problem = "has several jobs" if arguments.name is None else f"has no job {arguments.name}"
    raise UsageError(f"{arguments.file} {f'{problem}: name one of {join_names([*by_name])}' if jobs else 'has no job'}")
