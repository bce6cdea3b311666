"""Defines `dkron job`, and implements its subcommands that list, show, change and explain jobs.

A shadow is a job whose fires are recorded but start nothing."""

from argparse import Namespace
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, cast

from dkronpy.cli.jobs.chains import describe_chain, fold_steps, without_steps
from dkronpy.cli.jobs.details import describe_job, describe_job_state, describe_parents, describe_placement, note_set
from dkronpy.cli.jobs.schedules import build_fire_listing
from dkronpy.client import ClientError, NotFound, Refused
from dkronpy.console.context import CommandContext
from dkronpy.console.job_words import describe_script
from dkronpy.console.output import Column, Detail, Listing, OutputFormat, format_pairs, state_style
from dkronpy.console.parser import CommandParser, add_count, add_flag, add_pairs, add_time
from dkronpy.console.terminal import format_relative, format_time

if TYPE_CHECKING:
    from dkronpy.client import Chain, DeletedJob, Explanation, Job, NearbyFire

_VERDICT_STYLES = {
    **dict.fromkeys(("ran", "will_run"), "green"),
    **dict.fromkeys(("skipped", "will_not_run", "undecided"), "yellow"),
    **dict.fromkeys(("missed", "no_job"), "red"),
    "in_flight": "cyan",
}
_NEARBY_FIRE_COUNT: Final = 2
"""How many fires `explain` describes before and after the time."""
_HELP_SECTIONS: Final = {
    "to define jobs": (
        "create",
        "edit",
        "rename",
        "delete",
        "undelete",
        "enable",
        "disable",
        "toggle",
        "shadow",
        "detach",
    ),
    "to keep them in files": ("apply", "export", "schema"),
    "to run them": ("run", "try", "rerun", "kill", "trigger", "backfill", "ping"),
    "to approve their runs": ("approvals", "approve", "reject"),
    "to watch them": ("list", "show", "logs", "next", "explain", "graph"),
    "to hear less of them": ("silence", "unsilence", "ack", "unack"),
}


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("job", "define, run and watch jobs")
    group.sections = _HELP_SECTIONS
    _add_list_command(group)

    show = group.add_command("show", show_job, "show a job, its state and its results")
    show.examples = ["dkron job show backup --format yaml > backup.yml"]
    show.add_argument("name", metavar="JOB")

    delete = group.add_command("delete", delete_jobs, "delete jobs, which can be brought back for 7 days")
    delete.examples = ["dkron job delete old-report"]
    delete.add_argument("names", metavar="JOB", nargs="+")
    add_flag(delete, "--purge", "delete them for good, and also deleted jobs with these names")
    add_flag(delete, "--force", "delete a chain even if a run has yet to clean up")

    undelete = group.add_command("undelete", undelete_jobs, "bring back deleted jobs with their versions and history")
    undelete.details = "Without JOB, lists the jobs that can be brought back. Name parents before their dependent jobs."
    undelete.examples = ["dkron job undelete", "dkron job undelete old-report"]
    undelete.add_argument("names", metavar="JOB", nargs="*")

    detach = group.add_command("detach", detach_job, "detach a job from the job directory")
    detach.details = "You can then change or delete the job. The server reports a conflict while --job-dir defines it."
    detach.add_argument("name", metavar="JOB")

    for verb, summary in (("enable", "let jobs run on their schedules"), ("disable", "stop scheduling jobs")):
        switch = group.add_command(verb, set_disabled, summary)
        switch.set_defaults(disabled=verb == "disable")
        switch.add_argument("names", metavar="JOB", nargs="+")

    kill = group.add_command("kill", kill_job, "kill a job's running and queued executions, but keep its schedule")
    kill.details = "A chain starts no further steps, except those with `on`, which clean up."
    kill.add_argument("name", metavar="JOB")

    toggle = group.add_command("toggle", toggle_job, "disable an enabled job, or enable a disabled one")
    toggle.add_argument("name", metavar="JOB")

    upcoming = group.add_command("next", list_next_fires, "show the next run times of a job, in its time zone")
    upcoming.examples = ["dkron job next backup --count 20"]
    upcoming.add_argument("name", metavar="JOB")
    add_count(upcoming, "--count", "N", "how many", default=5)

    explain = group.add_command(
        "explain",
        explain_job,
        "explain why a job ran, did not run, ran late or will run, and who was notified",
    )
    explain.examples = ["dkron job explain backup", "dkron job explain backup --at 2026-11-20T02:30"]
    explain.add_argument("name", metavar="JOB")
    add_time(
        explain,
        "--at",
        "RFC 3339, local time, 2h for two hours ago, +2h for in two hours (default: the next run, and who was "
        "notified of the last failure)",
    )


def _add_list_command(group: CommandParser) -> None:
    listing = group.add_command("list", list_jobs, "list jobs")
    listing.examples = [
        "dkron job list --status failed",
        "dkron job list -q backup --format json",
        "dkron job list --tag role=web:1",
    ]
    listing.add_argument("-q", "--search", metavar="TEXT", help="only jobs with this in their name or display name")
    listing.add_argument(
        "--status",
        choices=["success", "failed", "partially_failed", "untriggered"],
        help="only jobs whose newest run had this result",
    )
    listing.add_argument("--disabled", choices=["true", "false"], help="only disabled, or only enabled jobs")
    listing.add_argument("--shadow", choices=["true", "false"], help="only shadow jobs, or only normal jobs")
    add_pairs(listing, "--tag", "only jobs with this tag")
    add_pairs(listing, "--metadata", "only jobs with this metadata")
    add_flag(listing, "--steps", "also list the steps of chains, as JSON and YAML always do")
    listing.add_argument("--sort", metavar="FIELD", help="sort by name, next, last_error, error_count, …")
    add_flag(listing, "--reverse", "reverse the order")


def _get_last_result_time(job: Job) -> str | None:
    ends = (job["last_success"], job["last_error"], job.get("last_missed"))
    return max(filter(None, ends), key=datetime.fromisoformat, default=None)


def build_job_listing(now: datetime) -> Listing:
    return Listing(
        Column("NAME", "name", keep_whole=True),
        Column("STATE", describe_job_state, style=state_style),
        Column("SCHEDULE", lambda job: _format_schedules(job) or describe_parents(job), drop_rank=1, min_width=12),
        Column("NEXT", lambda job: format_relative(None if job["disabled"] else job["next"], now), drop_rank=2),
        Column("LAST", lambda job: format_relative(_get_last_result_time(job), now), drop_rank=3),
        Column("CHECK", lambda job: job.get("check", ""), drop_rank=4, style=state_style),
        Column("OK", lambda job: str(job["success_count"]), drop_rank=4, align_right=True),
        Column(
            "FAILED",
            lambda job: str(job["error_count"] + job.get("missed_count", 0)),
            drop_rank=4,
            align_right=True,
            style=lambda text: "red" if text != "0" else "",
        ),
        Column("ZONE", "timezone", drop_rank=5),
        Column("TAGS", lambda job: format_pairs(job["tags"]), drop_rank=6),
        Column("EXECUTOR", "executor", drop_rank=7),
        Column("OWNER", "owner", drop_rank=8),
        Column("COMMAND", _get_command, drop_rank=9, min_width=20),
        Column("DISPLAY NAME", "displayname", drop_rank=10),
        Column("METADATA", lambda job: format_pairs(job["metadata"]), drop_rank=11, min_width=20),
        keys="name status disabled running schedule timezone next last_success last_error success_count error_count "
        "executor check waiting missed_count last_missed shadow",
    )


def _format_schedules(job: Job) -> str:
    more = [entry["schedule"] for entry in job.get("schedules", ())]
    return ", ".join(filter(None, (job["schedule"], *more)))


def _get_command(job: Job) -> str:
    """Return what the job runs: a command, a script, a request's URL, or steps."""
    if steps := job.get("steps"):
        return f"steps: {', '.join(step.removeprefix(f'{job["name"]}-') for step in steps)}"
    config = job["executor_config"] or {}
    return config.get("command") or describe_script(job) or config.get("url", "")


def list_jobs(context: CommandContext, arguments: Namespace) -> None:
    query = {
        **({"q": arguments.search} if arguments.search else {}),
        **{name: value for name in ("status", "disabled", "shadow") if (value := getattr(arguments, name))},
        **{f"tags[{key}]": value for key, value in arguments.tag},
        **{f"metadata[{key}]": value for key, value in arguments.metadata},
        **({"_sort": arguments.sort} if arguments.sort else {}),
        **({"_order": "DESC"} if arguments.reverse else {}),
    }
    empty = "No jobs match." if query else "No jobs yet. To create some: dkron apply FILE"
    jobs = context.client.jobs(query)
    if not (arguments.steps or context.output.format.is_structured):
        jobs = fold_steps(jobs)
        if arguments.disabled == "false" and any(job.get("chain") for job in jobs):
            disabled = context.client.jobs({"disabled": "true", "scripts": "false"})
            jobs = fold_steps(jobs, [job["name"] for job in disabled])
    context.output.print_rows(jobs, build_job_listing(context.now), empty)


@contextmanager
def _pointing_to_kept_runs(context: CommandContext, name: str) -> Generator[None]:
    """Add a hint to the error about a missing job whose runs are still kept, so that it doesn't seem to be lost."""
    try:
        yield
    except NotFound as error:
        with suppress(Refused):  # The hint must not replace the error.
            if name and any(context.client.executions(query={"job": name}, limit=1)):
                error.add_note("It was deleted, or it was ephemeral and has succeeded.")
                error.add_note(f"Its runs are still kept: dkron execution list --job {name}")
        raise


def show_job(context: CommandContext, arguments: Namespace) -> None:
    with _pointing_to_kept_runs(context, arguments.name):
        job = context.client.job(arguments.name)
    shows_silences = context.output.format is OutputFormat.PRETTY and "silenced" in job
    silences = context.client.silences(job["name"]) if shows_silences else ()
    where = ""
    steps: Sequence[Detail] = ()
    if not context.output.format.is_structured:
        with suppress(NotFound):  # A one-time job may have deleted itself meanwhile.
            if not job.get("steps"):
                where = describe_placement(context.client.placement(job["name"]))
            elif context.output.format is OutputFormat.PRETTY:
                steps = [*describe_chain(context, job)]
    context.output.print_details(
        {**job, "runs": where} if where else job, *describe_job(job, context.now, silences, where), *steps
    )


def delete_jobs(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.console.unfinished_runs import note_deleted
    from dkronpy.util.plain_text import join_names

    deleted: list[Job | DeletedJob] = []

    remaining = deque[str](arguments.names)

    def delete_each() -> Iterator[Job | DeletedJob]:
        while remaining:
            name = remaining.popleft()
            try:
                deleted.append(context.client.delete_job(name, force=arguments.force))
            except NotFound:
                if not arguments.purge:
                    raise
                deleted.append(context.client.purge_job(name)[0])
            else:
                if arguments.purge:
                    context.client.purge_job(deleted[-1]["name"])
            yield deleted[-1]

    def describe(job: Job | DeletedJob) -> str:
        name = job["name"]
        way_back = " for good." if arguments.purge else f". To bring it back: dkron job undelete {name}"
        return f"Deleted {_name_with_kind(job)}{way_back}"

    try:
        context.output.print_each(delete_each(), describe)
    except ClientError as error:
        if remaining:
            error.add_note(f"The later jobs were not deleted: {join_names([*remaining])}")
        raise
    finally:
        for job in deleted:
            if job.get("running"):
                note_deleted(context, *cast("Job", job).get("steps") or [job["name"]])


def _name_with_kind(job: Mapping[str, Any]) -> str:
    return f"{'chain' if job.get('steps') else 'job'} {job['name']}"


_DELETED_JOB_LISTING: Final = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("DELETED", lambda job: format_time(job["deleted_at"])),
    Column("BY", "deleted_by", drop_rank=2),
    Column("KEPT UNTIL", lambda job: format_time(job["expires_at"]), drop_rank=1),
    keys="name deleted_at deleted_by expires_at",
)


def undelete_jobs(context: CommandContext, arguments: Namespace) -> None:
    if arguments.names:
        jobs = map(context.client.undelete_job, arguments.names)
        context.output.print_each(jobs, lambda job: f"Brought back {_name_with_kind(job)}.")
    else:
        deleted = context.client.deleted_jobs()
        shown = deleted if context.output.format.is_structured else without_steps(deleted)
        context.output.print_rows(shown, _DELETED_JOB_LISTING, "No deleted jobs.")


def detach_job(context: CommandContext, arguments: Namespace) -> None:
    """Detach a job from the directory of files on the servers that defines it, so that the API may change it."""
    before = context.client.job(arguments.name)
    job = context.client.take_job(arguments.name)
    state = "no longer follows the" if before["source"] or before.get("removed_from") else "does not come from a"
    context.output.print_result(job, f"Job {job['name']} {state} job directory.")


def toggle_job(context: CommandContext, arguments: Namespace) -> None:
    job = context.client.toggle_job(arguments.name)
    context.output.print_result(job, f"{'Disabled' if job['disabled'] else 'Enabled'} job {job['name']}.")
    _note_consequences(context, job)


def set_disabled(context: CommandContext, arguments: Namespace) -> None:
    state = "disabled" if arguments.disabled else "enabled"
    # Reading all jobs first means that a mistyped name changes nothing.
    was_disabled = {job["name"]: job["disabled"] for job in map(context.client.job, arguments.names)}

    def describe(job: Job) -> str:
        if was_disabled[job["name"]] == job["disabled"]:
            return f"Job {job['name']} is already {state}."
        return f"{state.title()} {_name_with_kind(job)}."

    results = (context.client.set_disabled(name, arguments.disabled) for name in was_disabled)
    for job in context.output.print_each(results, describe):
        _note_consequences(context, job)


def _note_consequences(context: CommandContext, job: Job) -> None:
    from dkronpy.console.unfinished_runs import note_disabled

    note_set(context, job)
    if not job["disabled"]:
        for warning in cast("list[dict[str, str]]", job.get("warnings", [])):  # Only a write returns them.
            context.warn(f"warning: {job['name']}: {warning['field']}: {warning['message']}")
    elif job.get("running") and job["executor"] != "external":
        if job.get("waiting"):
            context.note("Its queued runs are skipped, except those that somebody has asked for.")
        note_disabled(context, job["name"])


def kill_job(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.console.unfinished_runs import kill_unfinished

    kill_unfinished(context, arguments.name)


def list_next_fires(context: CommandContext, arguments: Namespace) -> None:
    fires = context.client.next_fires(arguments.name, arguments.count)
    context.output.print_rows(fires, build_fire_listing(context.now), f"{arguments.name} has no upcoming fires.")


def _format_nearby_fires(fires: Iterable[NearbyFire]) -> str:
    return "\n".join(f"{format_time(fire['at'])}  {fire['explanation']}" for fire in fires)


def _describe_recipients(explanation: Explanation) -> Iterable[Detail]:
    if notified := explanation.get("told"):
        yield Detail("Who was told", notified["about"])
        for recipient in notified["receivers"]:
            label = recipient["channel"] or ("not known" if recipient["state"] == "unknown" else "nobody")
            yield Detail(f"  {label}", recipient["explanation"], "red" if recipient["state"] == "undelivered" else "")


def _fetch_explained_run(context: CommandContext, explanation: Explanation) -> Chain | None:
    from dkronpy.cli.runs.chains import fetch_newest_run

    if executions := explanation["executions"]:
        return context.client.chain(explanation["job"], executions[0]["group"])
    return fetch_newest_run(context, explanation["job"])


def explain_job(context: CommandContext, arguments: Namespace) -> None:
    with _pointing_to_kept_runs(context, arguments.name):
        explanation = context.client.explain(arguments.name, arguments.at, minute=True, around=_NEARBY_FIRE_COUNT)
    definition = explanation["definition"] or {}
    defined_at = explanation["definition_since"]
    since = f"since {format_time(defined_at)}, by {explanation['definition_by']}" if defined_at else ""
    verdict = explanation["verdict"].replace("_", " ")
    data: Mapping[str, object] = explanation
    steps: Iterable[Detail] = ()
    if definition.get("steps") and (chain := _fetch_explained_run(context, explanation)):
        from dkronpy.cli.runs.chain_parts import find_outcome, list_own_steps
        from dkronpy.cli.runs.chains import describe_run

        name = explanation["job"]
        states = {step["job_name"]: step["state"] for step in list_own_steps(chain, name)}
        data = {**explanation, "chain_state": find_outcome(chain, name), "steps": states}
        steps = describe_run(chain, name, "The chain" if explanation["executions"] else "Newest run")
    context.output.print_details(
        data,
        Detail("Job", explanation["job"]),
        Detail("At", format_time(explanation["at"])),
        Detail("Verdict", verdict, _VERDICT_STYLES.get(explanation["verdict"], "")),
        Detail("Because", explanation["explanation"]),
        *steps,
        *_describe_recipients(explanation),
        Detail("Before", _format_nearby_fires(explanation["before"])),
        Detail("After", _format_nearby_fires(explanation.get("after", ()))),
        Detail("Due", format_time(explanation["fire_time"])),
        Detail("Next after", format_time(explanation["next"])),
        Detail("Definition", since),
        Detail("  Schedule", definition.get("schedule", "")),
        Detail("  Time zone", definition.get("timezone", "")),
        Detail("Executions", "\n".join(f"{each['id']}  {each['state']}" for each in explanation["executions"])),
    )
