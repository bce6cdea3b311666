"""`dkron job create`: create a job from options."""

import re
import shlex
from argparse import Namespace
from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.jobs.apply.changes import print_changes
from dkronpy.cli.jobs.apply.command import InvalidJobError, check_job
from dkronpy.cli.jobs.details import describe_placement
from dkronpy.cli.jobs.secret_files import SecretFiles
from dkronpy.client import Conflict, NotFound
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.files import refuse_repeats, refuse_unread_files
from dkronpy.console.job_fields import nest_fields
from dkronpy.console.parser import CommandParser, add_escalation_options, add_flag, add_pairs, add_repeatable
from dkronpy.console.scripts import find_local_file, read_script
from dkronpy.console.terminal import format_relative

if TYPE_CHECKING:
    from dkronpy.client import Applied, Executor, Job

_OPTIONS_BY_FIELD: Final = {
    "name": "NAME",
    "schedule": "--schedule",
    "depends_on": "--after",
    "timezone": "--timezone",
    "executor_config.command": "--command",
    "executor_config.script": "--script",
    "executor_config.env": "--env",
    "executor_config.env_file": "--env-file",
    "executor_config.timeout": "--timeout",
    "executor_config.fail_if": "--fail-if",
    "executor": "--executor",
    "tags": "--tag",
    "retries": "--retries",
    "owner": "--owner",
    "notify.to": "--notify",
    "notify.after": "--notify-after",
    "notify.level": "--level",
    "notify.escalate.after": "--escalate-after",
    "notify.escalate": "--escalate-to",
    "shadow": "--shadow",
}
"""Translates the fields in the server's errors back to options. The first matching prefix counts."""
_PASTED_SCRIPT_PATTERN: Final = re.compile(r"#!(?!.*\bsh\b).+\n")
"""The first line of a text that asks for another interpreter than the one of commands."""
_HELP_DETAILS: Final = """\
The command runs in a shell until a part fails. A script is stored with the
job, and runs with the interpreter in its #! line. Without --schedule or
--after, the job only runs when you start it. Without --tag, it runs on one
node, which with --after is one that the parent may use. An existing job is
never replaced.

Executors run other things, such as HTTP requests or containers. See
`dkron executor list`, and `dkron executor show NAME` for the options.

For a key, a password, a token or a URL, write @FILE, as in
`--option key=@id_rsa` or `--env DB_PASSWORD=@password.txt`. The file's content
becomes a secret of the job. @- reads standard input.

--set sets any field in docs/reference/job-fields.md, as in
`--set retry.initial=5s`. To keep jobs in files, use `dkron apply`."""


def add_commands_to(group: CommandParser) -> None:
    create = group.add_command("create", create_job, "create a job")
    create.details = _HELP_DETAILS
    create.examples = [
        "dkron job create backup --schedule '0 2 * * *' --command 'tar -czf /backup/$(date +%a).tgz /home'",
        "dkron job create export --schedule '0 3 * * *' --script export.py --tag role=db:1",
        "dkron job create report --after backup --command /opt/report --tag role=db:1 --retries 2",
        "dkron job create poll --schedule '@every 5m' --command ./poll --option cwd=/srv",
        "dkron job create mail --executor docker --option image=alpine --command 'nc -z mail 25'",
        "dkron job create load --executor ssh --option host=db1 --option key=@id_ed25519 --command uptime",
        "dkron job create check --executor http --option method=GET --option url=https://example.com/health",
    ]
    create.add_argument("name", metavar="NAME")
    work = create.add_mutually_exclusive_group()
    work.add_argument("--command", metavar="COMMAND", help="the shell command to run")
    work.add_argument("--script", metavar="FILE", help="a script on this machine to run; - reads standard input")
    create.add_argument("--executor", default="shell", metavar="EXECUTOR", help="the executor (default: shell)")
    add_pairs(create, "--option", "an option of the executor", "NAME=VALUE")
    starts = create.add_mutually_exclusive_group()
    starts.add_argument("--schedule", metavar="SCHEDULE", help="a cron expression, or an interval like '@every 5m'")
    add_repeatable(starts, "--after", "JOB", "run it after each success of this job")
    create.add_argument("--timezone", metavar="ZONE", help="the schedule's time zone (default: the cluster's)")
    where = create.add_mutually_exclusive_group()
    add_pairs(where, "--tag", "run it on every node with this tag; role=web:1 means on one of them")
    add_flag(where, "--every-node", "run it on every node", default=None)
    add_pairs(create, "--env", "an environment variable")
    create.add_argument("--env-file", metavar="PATH", help="a file on the node with more variables, as NAME=VALUE")
    create.add_argument("--timeout", metavar="DURATION", help="kill a run after this time, such as 10m")
    create.add_argument(
        "--fail-if", metavar="CONDITION", help="with --executor sql: the condition for failure, such as 'rows > 0'"
    )
    create.add_argument("--retries", metavar="NUMBER", help="how many times to retry a failed run (default: 0)")
    create.add_argument("--owner", metavar="TEXT", help="the person or team responsible for the job")
    add_repeatable(create, "--notify", "CHANNEL", "the channel to notify when the job fails or recovers")
    create.add_argument(
        "--notify-after",
        metavar="NUMBER|DURATION",
        help="notify only after this many failures in a row, or this duration",
    )
    create.add_argument("--level", choices=["normal", "urgent"], help="urgent jobs notify even in quiet hours")
    add_escalation_options(create)
    add_flag(create, "--disabled", "create the job disabled", default=None)
    add_flag(create, "--shadow", "only record when and where it would run, and start nothing", default=None)
    add_pairs(create, "--set", "any other field; a list gets one item", "FIELD=VALUE")
    add_flag(create, "--dry-run", "only validate the job, and show its next run times")


def create_job(context: CommandContext, arguments: Namespace) -> None:
    name = arguments.name
    arguments.executor = dict(arguments.set).get("executor", arguments.executor)
    executor = _fetch_executor(context, arguments.executor)
    files = SecretFiles(context, name)
    options = files.resolve("--option", arguments.option, _get_option_types(executor))
    job = _build_definition(arguments, options, files.resolve("--env", arguments.env, {}))
    edit = shlex.join(["dkron", "job", "edit", name, *(["--script", arguments.script] if arguments.script else [])])
    exists_error = CommandError(f"job {name} already exists: change it with `{edit}`")
    try:
        preview = check_job(context, job, [*files.secrets])
    except InvalidJobError as error:
        problems = tuple(f"{_find_option(field)}: {message}" for field, message in error.errors)
        raise UsageError(f"job {name} was not created", problems) from error
    if "problem" in preview:
        raise CommandError(f"job {name} was not created: {preview['problem']}")
    if preview["action"] != "created":
        raise exists_error
    if file := find_local_file(job, ""):
        fix = f"--script {file}" if arguments.dry_run else f"dkron job edit {name} --script {file}"
        context.warn(f"warning: --command: {file} is a file here, which nodes won't find. To send it along: {fix}")
    elif (arguments.command or "").startswith("@"):
        raise UsageError("--command reads no file: --script FILE sends a script")
    refuse_unread_files(set=arguments.set)
    refuse_repeats(set=arguments.set, option=arguments.option)
    if arguments.dry_run:
        print_changes(context, [preview], detailed=True)
        for secret, new in files.secrets.items():
            context.note(f"dkron: {new.option} would be in the secret {secret}")
        return
    parents = _fetch_parents(context, arguments.after or ())
    try:
        with files.store_with_rollback():
            created = context.client.put_job(job, create=True)
    except Conflict as error:
        raise exists_error from error
    next_run = _describe_next_run(created, arguments.after, preview, context.now)
    if executor is not None and not executor["nodes"]:
        context.note(f"dkron: warning: no node can run {executor['name']} now: see docs/reference/executors.md")
    shadow = created.get("shadow")
    hint = f"Let it run: dkron job shadow {name} --off" if shadow else _describe_how_to_run(name, parents)
    if created["executor"] == "external":
        hint = f"Report its runs: dkron record {name} -- COMMAND"
    secrets = "".join(f"{new.option} is in the secret {secret}.\n" for secret, new in files.secrets.items())
    message = f"Created job {name}{' as a shadow' if shadow else ''}. {next_run}\n{secrets}{hint}"
    context.output.print_result(created, message)
    for warning in preview.get("warnings", ()):
        context.warn(f"warning: {_find_option(warning['field'])}: {warning['message']}")


def _fetch_parents(context: CommandContext, names: Sequence[str]) -> list[Job]:
    try:
        return [context.client.job(name) for name in names]
    except NotFound:  # They are only needed for hints.
        return []


def _describe_how_to_run(name: str, parents: Sequence[Job]) -> str:
    if not parents:
        return f"Run it now: dkron job run {name} --follow"
    first, *others = parents
    start = "FIRST-STEP" if others or first["parent_job"] or first.get("depends_on") else first["name"]
    return f"Run its chain now: dkron job run {start} --follow --chain"


def _fetch_executor(context: CommandContext, name: str) -> Executor | None:
    """Return the description of an executor, the plug-in that runs a job; None for `shell`, which every node has."""
    try:
        return None if name == "shell" else context.client.executor(name)
    except NotFound:  # validating the job gives a better error
        return None


def _get_option_types(executor: Executor | None) -> dict[str, str]:
    """Return the type of each of an executor's options."""
    if executor is None:
        return {}
    return {option["name"]: option["type"] for option in executor["options"]}


def _build_definition(arguments: Namespace, options: dict[str, str], env: dict[str, str]) -> dict[str, Any]:
    """Build the job from the arguments. `options` and `env` are --option and --env, with each @FILE resolved."""
    script = None if arguments.script is None else read_script(arguments.script)
    if arguments.executor == "shell" and _PASTED_SCRIPT_PATTERN.match(arguments.command or ""):
        script = arguments.command
    given = {
        "name": arguments.name,
        "schedule": arguments.schedule or (None if arguments.after else "@manually"),
        "depends_on": arguments.after,
        "timezone": arguments.timezone,
        "executor": arguments.executor,
        "executor_config.command": None if script else arguments.command,
        "executor_config.script": script,
        "executor_config.shell": "true" if arguments.executor == "shell" and not script else None,
        "executor_config.env_file": arguments.env_file,
        "executor_config.env": env or None,
        "executor_config.timeout": arguments.timeout,
        "executor_config.fail_if": arguments.fail_if,
        "tags": dict(arguments.tag) or None,
        "every_node": arguments.every_node,
        "retries": arguments.retries,
        "owner": arguments.owner,
        "notify.to": arguments.notify,
        "notify.after": arguments.notify_after,
        "notify.level": arguments.level,
        "notify.escalate.to": arguments.escalate_to,
        "notify.escalate.after": arguments.escalate_after,
        "disabled": arguments.disabled,
        "shadow": arguments.shadow,
    }
    return nest_fields(
        *((path.split("."), value) for path, value in given.items()),
        *((("executor_config", name), value) for name, value in options.items()),
        *((path.split("."), value) for path, value in arguments.set),
    )


def _find_option(field: str) -> str:
    """Return the option that sets a field."""
    for path, option in _OPTIONS_BY_FIELD.items():
        if f"{field}.".startswith(f"{path}."):
            return option
    section, _, name = field.partition(".")
    if section == "executor_config" and name:
        return f"--option {name}"
    return f"--set {field}" if field else "the job"


def _describe_next_run(job: Job, parents: Sequence[str] | None, preview: Applied, now: datetime) -> str:
    """Say when a new job will run and where."""
    if job["disabled"]:
        return f"It is disabled: `dkron job enable {job['name']}` enables it."
    everywhere = "on every node" if job["executor"] == "shell" else f"on every node that can run {job['executor']}"
    where = f" {everywhere}" if not job["tags"] and job.get("every_node", True) else ""
    runs = "would run" if job.get("shadow") else "runs"
    if placement := preview.get("placement"):
        if not placement["nodes"]:
            return f"It {runs} {describe_placement(placement)}."
        if job["tags"] or placement["total"] > 1:
            where = f" {placement['summary']}"
    if parents:
        return f"It {runs}{where} after {' and '.join(parents)}."
    if fires := preview.get("fires", {}).get("new"):
        return f"It {runs}{where} at {fires[0]['local'].replace('T', ' ')}, {format_relative(fires[0]['time'], now)}."
    if job.get("shadow"):
        return "It has no fires."
    return f"It only runs when you start it,{where}." if where else "It only runs when you start it."
