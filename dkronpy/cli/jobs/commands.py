"""Defines `dkron job`, and implements its subcommands that list, show, change and explain jobs.

A shadow is a job whose fires are recorded but start nothing."""

from argparse import Namespace
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import TYPE_CHECKING, Final, cast

from dkronpy.cli.jobs.chains import list_deletions, list_undeletions, show_chain
from dkronpy.cli.jobs.details import describe_job, describe_job_state, describe_parents, describe_placement, note_set
from dkronpy.cli.jobs.schedules import build_fire_listing
from dkronpy.client import ClientError, Conflict, NotFound, Refused
from dkronpy.console.chain_names import fetch_job_or_steps, fetch_steps, or_chain
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.job_words import describe_script
from dkronpy.console.output import Column, Detail, Listing, OutputFormat, format_pairs, state_style
from dkronpy.console.parser import CommandParser, add_count, add_flag, add_pairs, add_time
from dkronpy.console.terminal import format_relative, format_time

if TYPE_CHECKING:
    from dkronpy.client import Chain, DeletedJob, Execution, Explanation, Job, NearbyFire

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

    show = group.add_command("show", or_chain(show_job, show_chain), "show a job, its state and its results")
    show.examples = ["dkron job show backup --format yaml > backup.yml"]
    show.add_argument("name", metavar="JOB")

    delete = group.add_command("delete", delete_jobs, "delete jobs, which can be brought back for 7 days")
    delete.examples = ["dkron job delete old-report"]
    delete.add_argument("names", metavar="JOB", nargs="+")
    add_flag(delete, "--purge", "delete them for good, and also deleted jobs with these names")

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

    kill = group.add_command(
        "kill", or_chain(kill_job, _kill_chain), "kill a job's running and queued executions, but keep its schedule"
    )
    kill.add_argument("name", metavar="JOB")

    toggle = group.add_command("toggle", or_chain(toggle_job), "disable an enabled job, or enable a disabled one")
    toggle.add_argument("name", metavar="JOB")

    upcoming = group.add_command(
        "next", or_chain(list_next_fires), "show the next run times of a job, in its time zone"
    )
    upcoming.examples = ["dkron job next backup --count 20"]
    upcoming.add_argument("name", metavar="JOB")
    add_count(upcoming, "--count", "N", "how many", default=5)

    explain = group.add_command(
        "explain",
        or_chain(explain_job, _explain_chain),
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
    """Return what the job runs: a command, a script, or a request's URL."""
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
    context.output.print_rows(context.client.jobs(query), build_job_listing(context.now), empty)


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
    if not context.output.format.is_structured:
        with suppress(NotFound):  # A one-time job may have deleted itself meanwhile.
            where = describe_placement(context.client.placement(job["name"]))
    context.output.print_details(
        {**job, "runs": where} if where else job, *describe_job(job, context.now, silences, where)
    )


def delete_jobs(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.console.unfinished_runs import note_deleted
    from dkronpy.util.plain_text import join_names

    deleted: list[Job | DeletedJob] = []

    remaining = deque[str](arguments.names)
    chains: dict[str, str] = {}

    def delete_each() -> Iterator[Job | DeletedJob]:
        while remaining:
            name = remaining.popleft()
            try:
                deleted.append(context.client.delete_job(name))
            except NotFound:
                if steps := fetch_steps(context.client, name):
                    remaining.extendleft(reversed([*list_deletions(steps)]))
                    chains.update((job["name"], name) for job in steps)
                    continue
                if not arguments.purge:
                    raise
                deleted.append(context.client.purge_job(name)[0])
            else:
                if arguments.purge:
                    context.client.purge_job(deleted[-1]["name"])
            yield deleted[-1]

    def describe(job: Job | DeletedJob) -> str:
        name = chains.get(job["name"], job["name"])
        way_back = " for good." if arguments.purge else f". To bring it back: dkron job undelete {name}"
        return f"Deleted job {job['name']}{way_back}"

    try:
        context.output.print_each(delete_each(), describe)
    except ClientError as error:
        if remaining:
            error.add_note(f"The later jobs were not deleted: {join_names([*remaining])}")
        raise
    finally:
        for job in deleted:
            if job.get("running"):
                note_deleted(context, job["name"])


_DELETED_JOB_LISTING: Final = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("DELETED", lambda job: format_time(job["deleted_at"])),
    Column("BY", "deleted_by", drop_rank=2),
    Column("KEPT UNTIL", lambda job: format_time(job["expires_at"]), drop_rank=1),
    keys="name deleted_at deleted_by expires_at",
)


def undelete_jobs(context: CommandContext, arguments: Namespace) -> None:
    if arguments.names:
        jobs = (job for name in arguments.names for job in _undelete(context, name))
        context.output.print_each(jobs, lambda job: f"Brought back job {job['name']}.")
    else:
        context.output.print_rows(context.client.deleted_jobs(), _DELETED_JOB_LISTING, "No deleted jobs.")


def _undelete(context: CommandContext, name: str) -> Iterator[Job]:
    """Bring back a job, or else the steps of a chain."""
    try:
        yield context.client.undelete_job(name)
    except NotFound:
        if not (steps := list_undeletions(context.client.deleted_jobs(), name)):
            raise
        yield from map(context.client.undelete_job, steps)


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
    firsts = [fetch_job_or_steps(context.client, name)[0] for name in arguments.names]
    was_disabled = {job["name"]: job["disabled"] for job in firsts}

    def describe(job: Job) -> str:
        if was_disabled[job["name"]] == job["disabled"]:
            return f"Job {job['name']} is already {state}."
        return f"{state.title()} job {job['name']}."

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


def _kill_chain(context: CommandContext, arguments: Namespace, steps: Sequence[Job]) -> None:
    """Handlers are spared, because they clean up after the others."""
    kill_job(context, arguments, [job["name"] for job in steps if job["on"] == "success"])


def kill_job(context: CommandContext, arguments: Namespace, steps: Sequence[str] = ()) -> None:
    from dkronpy.console.unfinished_runs import list_unfinished

    name = arguments.name
    unfinished = [(job, execution) for job in steps or (name,) for execution in list_unfinished(context, job)]

    def kill_each() -> Iterator[Execution]:
        for job, execution in unfinished:
            try:
                yield context.client.kill(job, execution["id"])
            except Conflict as error:  # It has just ended, or runs outside the cluster.
                context.warn(f"{execution['id']}: {error}")

    if not context.output.print_each(kill_each(), lambda execution: f"Killing {execution['id']}."):
        raise CommandError(f"job {name} has no execution to kill", ExitCode.NOT_FOUND)
    if any(execution["trigger"] == "backfill" for _, execution in unfinished):
        context.note(f"To end the rest of its backfill: dkron backfill cancel {name}")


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


def _explain_chain(context: CommandContext, arguments: Namespace, _steps: Sequence[Job]) -> None:
    explain_job(context, arguments, with_steps=True)


def _fetch_explained_run(context: CommandContext, explanation: Explanation) -> Chain | None:
    from dkronpy.cli.runs.chains import fetch_newest_run

    if executions := explanation["executions"]:
        return context.client.chain(explanation["job"], executions[0]["group"])
    return fetch_newest_run(context, explanation["job"])


def explain_job(context: CommandContext, arguments: Namespace, *, with_steps: bool = False) -> None:
    with _pointing_to_kept_runs(context, arguments.name):
        explanation = context.client.explain(arguments.name, arguments.at, minute=True, around=_NEARBY_FIRE_COUNT)
    definition = explanation["definition"] or {}
    defined_at = explanation["definition_since"]
    since = f"since {format_time(defined_at)}, by {explanation['definition_by']}" if defined_at else ""
    verdict = explanation["verdict"].replace("_", " ")
    data: Mapping[str, object] = explanation
    steps: Iterable[Detail] = ()
    if with_steps and (chain := _fetch_explained_run(context, explanation)):
        from dkronpy.cli.runs.chains import describe_run

        states = {step["job_name"]: step["state"] for step in chain["steps"]}
        data = {**explanation, "chain_state": chain["state"], "steps": states}
        steps = describe_run(chain, "The chain" if explanation["executions"] else "Newest run")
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
