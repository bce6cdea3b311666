"""Does the work that all `dkron import` commands share: it writes converted jobs to the server and reports on them.

With --shadow, jobs are created as shadows, which record when they are due but start nothing until their cutover."""

import time
from argparse import Namespace
from collections.abc import Callable, Container, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.console.output import Listing, OutputFormat, sanitize, state_style
from dkronpy.console.terminal import ProgressLine
from dkronpy.core.values.units import TimeNs

if TYPE_CHECKING:
    from dkronpy.client import Job
    from dkronpy.features.migration.importer.changes import ImportChange
    from dkronpy.features.migration.importer.imported_job import ImportedJob
    from dkronpy.features.migration.importer.plan import ImportPlan

    MatchJobs = Callable[[Sequence[ImportedJob], Iterable[Job]], tuple[list[ImportedJob], list[ImportedJob]]]
    """Matches the source's jobs with the server's. Returns the source's jobs under their names on the server, and the
    jobs from an earlier import that the source no longer has."""
    CheckPlans = Callable[[Sequence[ImportPlan], Mapping[str, Job]], None]
    """Raises CommandError if the plans, together with the server's jobs, must not be carried out."""

IMPORT_HELP_DETAILS: Final = """\
Reads and checks everything before it writes anything. For each job, reports
what works differently here, what is not imported, and the next run times in
both schedulers. Keeps existing jobs that differ, unless --replace is given.
Importing again is safe, and never turns shadow mode on or off for an existing
job."""


@contextmanager
def translate_read_errors() -> Generator[None]:
    """Turn the errors from reading an import's source into a CommandError."""
    try:
        yield
    except ValueError as error:
        raise UsageError(f"nothing was changed: {error}") from error
    except OSError as error:
        raise UsageError(f"cannot read {error.filename}: {error.strerror}") from error


def import_jobs(
    context: CommandContext,
    arguments: Namespace,
    read: Callable[[TimeNs], list[ImportedJob]],
    match: MatchJobs | None = None,
    check: CheckPlans | None = None,
    stored: Sequence[Job] | None = None,
) -> ExitCode:
    """Import the jobs that `read` returns for the current time, or with --dry-run only report them. Calls `check`
    before it writes anything. `stored` are the server's jobs, if the caller has read them."""
    from dkronpy.features.migration.importer.plan import ImportAction, ImportPlan, execute_import, plan_import
    from dkronpy.features.migration.importer.shadows import ShadowAssigner

    if arguments.old_nodes and not arguments.shadow:
        raise UsageError("--old-node says where shadows are compared: add --shadow")
    now = time.time_ns()
    with translate_read_errors():
        imported = read(now)
    stored_by_name = {job["name"]: job for job in (context.client.jobs() if stored is None else stored)}
    imported, gone = match(imported, stored_by_name.values()) if match else (imported, [])
    shadows = ShadowAssigner(context.client, stored_by_name, shadow=arguments.shadow, old_nodes=arguments.old_nodes)
    assigned = map(shadows.assign, imported)
    job_plans = plan_import(context.client, assigned, stored_by_name, replace=arguments.replace, now=now)
    # Jobs that were cut over are expected to be missing at the source.
    job_plans += [ImportPlan(job, ImportAction.GONE) for job in gone if job.name not in shadows.cut_over_jobs]
    if check is not None:
        check(job_plans, stored_by_name)
    if not arguments.dry_run:
        with ProgressLine("writing execution") as progress:
            execute_import(context.client, job_plans, progress.update)
    _print_report(context, job_plans, commands=arguments.dry_run)
    _print_advice(context, arguments, job_plans)
    if arguments.shadow:
        _print_shadow_advice(context, arguments, job_plans, shadows.cut_over_jobs)
    is_complete = all(plan.action.is_successful and not (plan.problem or plan.left_out) for plan in job_plans)
    return ExitCode.OK if is_complete else ExitCode.FAILED


def _print_advice(context: CommandContext, arguments: Namespace, plans: Sequence[ImportPlan]) -> None:
    """Print what the user has to do."""
    new = [plan.job.document for plan in plans if plan.action in ("created", "changed")]
    if users := {str(job["executor_config"]["su"]) for job in new if "su" in (job.get("executor_config") or ())}:
        text = f"jobs run as {', '.join(sorted(users))}, which fails unless their nodes allow that"
        context.warn(f"{text}: see docs/guides/systemd.md#run-jobs-as-other-users")
    if "prefix" in arguments and any(plan.action == "kept" and "tags" in plan.differs for plan in plans):
        others = not arguments.dry_run and any(plan.action == "created" for plan in plans)
        fix = "import only these again, with --prefix, or the others run twice" if others else "use --prefix"
        context.note(f"dkron: if jobs that differ in tags belong to another machine, {fix}")
    if gone := [plan.job.name for plan in plans if plan.action == "gone"]:
        context.note("dkron: the source no longer has these jobs, but they still run here. To delete them:")
        context.note(f"  dkron job delete {' '.join(gone)}")


def _print_shadow_advice(
    context: CommandContext, arguments: Namespace, plans: Sequence[ImportPlan], cut_over: Container[str]
) -> None:
    """Print which jobs --shadow has left running, which nodes are unknown, and the next step."""
    existing = [plan for plan in plans if plan.action in ("changed", "unchanged", "kept")]
    if running := [plan.job.name for plan in existing if not plan.shadow and plan.job.name not in cut_over]:
        context.note("dkron: these jobs exist here and are no shadows. To compare them, enter this, and import again:")
        context.note(f"  dkron job shadow {' '.join(running)}")
    if arguments.old_nodes:
        members = {member["Name"] for member in context.client.members()}
        if unknown := [name for name in arguments.old_nodes if name not in members]:
            context.warn(f"--old-node: start an agent on {', '.join(unknown)}: there is no such node yet")
    if not arguments.dry_run and any(plan.needs_counterpart and not plan.problem for plan in plans):
        context.warn("the shadows start nothing. Once they have been due, see if both sides agree: dkron compare")


def _print_report(context: CommandContext, plans: Sequence[ImportPlan], *, commands: bool) -> None:
    output = context.output
    if output.format.is_structured:
        output.print_data([_serialize_plan(plan) for plan in plans])
    elif output.format is OutputFormat.TABULAR:
        keys = "name action executions schedule" + (" command" if commands else "")
        output.print_rows(map(_summarize, plans), Listing(keys=keys), "")
        _warn_of_differences(context, plans)
    else:
        shared = _find_common_changes(plans)
        for change in shared:
            output.print_line(f"! all jobs: {sanitize(change.text)}", "yellow")
        for plan in plans:
            count = f"  {plan.execution_count} executions" if plan.execution_count else ""
            shadow = "  (shadow)" if plan.shadow and plan.action.is_successful else ""
            output.print_line(sanitize(f"{plan.action:9} {plan.job.name}{shadow}{count}"), state_style(plan.action))
            if commands:
                for line in _describe_command(plan.job.document):
                    output.print_line(f"    {sanitize(line)}", "bold")
            for text, style in _describe_differences(plan, shared):
                output.print_line(f"    {sanitize(text)}", style)
    for plan in plans:
        for message in (plan.problem, *plan.left_out):
            if message:
                context.warn(f"{plan.job.name}: {message}")


def _warn_of_differences(context: CommandContext, plans: Sequence[ImportPlan]) -> None:
    """Print what works differently to standard error, because the table has no column for it."""
    context.output.flush()
    shared = _find_common_changes(plans)
    for change in shared:
        context.warn(f"warning: all jobs: {change.text}")
    for plan in plans:
        texts = [change.text for change in plan.job.changes if change not in shared]
        if plan.fires is not None and plan.job.source_fires is not None:
            before, after = (", ".join(fire["local"] for fire in fires) or "none" for fires in plan.fires)
            if before != after:
                texts.append(f"its next fires differ. In {plan.job.origin}: {before}. Here: {after}")
        for text in texts:
            context.warn(f"warning: {plan.job.name}: {text}")


def _summarize(plan: ImportPlan) -> dict[str, Any]:
    """Return the fields of a job's row in tabular output."""
    document = plan.job.document
    return {
        "name": plan.job.name,
        "action": plan.action.value,
        "executions": plan.execution_count,
        "schedule": document.get("schedule", ""),
        "command": "\n".join(_describe_command(document)),
    }


def _serialize_plan(plan: ImportPlan) -> dict[str, Any]:
    """Return the plan as an object for JSON and YAML."""
    job = plan.job
    fires = plan.fires
    return {
        **_summarize(plan),
        "shadow": plan.shadow,
        "problem": plan.problem,
        "differs": plan.differs,
        "left_out": plan.left_out,
        "changes": [{"kind": change.kind.value, "text": change.text} for change in job.changes],
        "source": job.origin,
        "place": job.location,
        "source_schedule": job.schedule,
        "source_fires": [*fires.source] if fires else [],
        "fires": [*fires.here] if fires else [],
    }


def _describe_command(document: dict[str, Any]) -> list[str]:
    """Return the lines of the command that a job runs, its HTTP request, or else its executor."""
    config = document.get("executor_config") or {}
    match document.get("executor"):
        case "shell":
            return str(config.get("script") or config.get("command", "")).splitlines()
        case "http":
            return [f"{config.get('method', 'GET')} {config.get('url', '')}"]
        case None | "external":
            return []
        case executor:
            return [executor]


def _find_common_changes(plans: Sequence[ImportPlan]) -> list[ImportChange]:
    """Return the changes in behaviour that all enabled jobs share, so that the report can list them only once."""
    changed = [plan.job.changes for plan in plans if plan.job.document and not plan.job.document.get("disabled")]
    return [change for change in changed[0] if all(change in others for others in changed)] if len(changed) > 1 else []


def _describe_differences(plan: ImportPlan, shared: Sequence[ImportChange]) -> Iterator[tuple[str, str]]:
    """Yield (line, style) pairs: the job's changes in behaviour that aren't `shared`, and when it is next due."""
    yield from ((f"! {change.text}", "yellow") for change in plan.job.changes if change not in shared)
    if plan.fires is None or not (plan.fires.source or plan.fires.here):
        return
    origin = plan.job.origin
    before, after = ([fire["local"] for fire in fires] for fires in (plan.fires.source, plan.fires.here))
    if before == after:
        yield f"next fires, in {origin} and here: {'  '.join(after)}", "dim"
        return
    if plan.job.source_fires is not None:
        yield f"next fires, in {origin}: {'  '.join(before) or 'none'}", "red"
    yield f"next fires, here:{' ' * (len(origin) - 1)}{'  '.join(after) or 'none'}", "green"
