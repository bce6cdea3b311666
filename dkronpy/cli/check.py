"""Implements `dkron check` and the program `check_dkron`, a Nagios plugin that reports on one job or on the cluster.

A job can itself run a Nagios plugin (`exit_codes: nagios`). Its field `check` then holds that plugin's last status."""

import argparse
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from dkronpy.client import ClientError, Execution, Job
from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.output import StdoutError, sanitize
from dkronpy.console.parser import CommandParser, argument_type, global_options
from dkronpy.console.streams import discard_output, prepare_streams
from dkronpy.core.options.checks import CheckStatus, worst_status
from dkronpy.core.values.units import SECOND, format_approximate_duration, parse_duration
from dkronpy.util.plain_text import join_names

_HELP_SUMMARY: Final = "check a job's last result and its age, or the cluster, as a Nagios plugin"
_HELP_DETAILS: Final = """\
Exit codes are those of Nagios plugins:
  0 ok        the newest run succeeded
  1 warning   it failed on some of its nodes, or a run is late or takes too long
  2 critical  it failed, a run was missed, or a broken parent blocks the job
  3 unknown   the job has not run, or the server does not respond
A job with exit_codes: nagios reports its own result, or unknown if a run has
been missed since. Ages count from the end of the newest run. A shadow is ok.

Without JOB, check the cluster:
  0 ok        it has no alarm, and every job works
  1 warning   it has alarms, or jobs that have failed and not worked since
  2 critical  there is no leader, or the server is unhealthy
  3 unknown   the server does not respond"""
_MAX_NAMED_ALARMS: Final = 20
"""NRPE truncates long output, which would drop the performance data at the end of the first line."""
_CHECK_STATUS_BY_JOB_STATUS: Final = {
    "success": CheckStatus.OK,
    "failed": CheckStatus.CRITICAL,
    "partially_failed": CheckStatus.WARNING,
}
_VERDICT_BY_OUTAGE_PROBLEM: Final = {
    "failed": (CheckStatus.CRITICAL, "a run has failed"),
    "missed": (CheckStatus.CRITICAL, "a fire did not run"),
    "late": (CheckStatus.WARNING, "a run is late"),
    "long": (CheckStatus.WARNING, "a run takes too long"),
    "unusual": (CheckStatus.OK, "a run looks unusual"),
}
_ENDED_STATES: Final = "success,failed,timed_out,killed,lost"
_CLUSTER_LABEL: Final = "cluster"
_MAX_OUTPUT_BYTES: Final = 3000


def add_commands(commands: CommandParser) -> None:
    check = commands.add_command("check", run_check, _HELP_SUMMARY)
    check.examples = ["dkron check backup --warning 26h --critical 50h", "dkron check"]
    _describe_command(check)


def main(argv: Sequence[str] | None = None) -> int:
    """Run `check_dkron`, and return its Nagios exit code."""
    prepare_streams()
    parser = CommandParser("check_dkron", _HELP_SUMMARY, parents=[global_options()])
    _describe_command(parser)
    try:
        arguments = parser.parse_args(argv)
        with CommandContext(arguments) as context:
            return run_check(context, arguments)
    except SystemExit as end:
        # argparse exits with 2 for invalid options, which Nagios would read as critical.
        return CheckStatus.UNKNOWN.code if end.code else 0
    except StdoutError:
        discard_output()
        return CheckStatus.UNKNOWN.code


def _describe_command(parser: CommandParser) -> None:
    parser.details = _HELP_DETAILS
    parser.add_argument("job", metavar="JOB", nargs="?")
    for option, name, about in (("-w", "--warning", "warning"), ("-c", "--critical", "critical")):
        help = f"{about} if the result is older than this, such as 26h"
        parser.add_argument(option, name, metavar="AGE", type=_parse_age_seconds, help=help)


@argument_type
def _parse_age_seconds(text: str) -> float:
    return parse_duration(text) / SECOND


def run_check(context: CommandContext, arguments: argparse.Namespace) -> int:
    if arguments.job is not None:
        return _check_job(context, arguments)
    if (arguments.warning, arguments.critical) != (None, None):
        return _report(context, CheckStatus.UNKNOWN, _CLUSTER_LABEL, "--warning and --critical need a JOB")
    return _check_cluster(context)


def _check_cluster(context: CommandContext) -> int:
    try:
        overview = context.client.overview()
    except (ClientError, CommandError) as error:
        return _report(context, CheckStatus.UNKNOWN, _CLUSTER_LABEL, sanitize(str(error)))
    leader = overview["leader"]
    issues = overview["issues"]
    alarms: list[dict[str, str]] = overview.get("alarms", [])
    broken: int = overview["jobs"].get("in_outage", 0)
    remarks = [f"{leader} leads" if leader else "no server leads", *map(sanitize, issues)]
    if alarms:
        remarks.append(f"alarms: {sanitize(join_names([alarm['name'] for alarm in alarms], _MAX_NAMED_ALARMS))}")
    if broken:
        remarks.append(f"{broken} {'job does' if broken == 1 else 'jobs do'} not work")
    status = CheckStatus.WARNING if alarms or broken else CheckStatus.OK
    if issues or not leader:
        status = CheckStatus.CRITICAL
    data = f"alarms={len(alarms)};;;0 jobs_in_outage={broken};;;0"
    alarm_texts = "\n".join(alarm["text"] for alarm in alarms)
    return _report(context, status, _CLUSTER_LABEL, "; ".join(remarks), data, alarm_texts)


def _check_job(context: CommandContext, arguments: argparse.Namespace) -> int:
    try:
        job = context.client.job(arguments.job)
        query = {"status": _ENDED_STATES, "output_size_limit": str(_MAX_OUTPUT_BYTES)}
        runs = context.client.executions(arguments.job, query, limit=50)
        # Attempt 0 is a record of a run that never started, such as a skipped one.
        newest = next((run for run in runs if run["attempt"]), None)
        alarms: list[str] = context.client.health()[1].get("alarms", [])
    except (ClientError, CommandError) as error:
        return _report(context, CheckStatus.UNKNOWN, arguments.job, sanitize(str(error)))
    alarm_remark = f"; alarms of the cluster: {sanitize(join_names(alarms, _MAX_NAMED_ALARMS))}" if alarms else ""
    # A shadow job only records when it would have run, so it has no result.
    if job.get("shadow"):
        return _report(context, CheckStatus.OK, job["name"], f"is a shadow, so it does not run here{alarm_remark}")
    if newest is None:
        status, remark = _find_ongoing_problem(job)
        if missed := job.get("missed_count"):
            status = CheckStatus.CRITICAL
            remark = f": {missed} runs missed"
        elif not remark:
            status = CheckStatus.UNKNOWN
        return _report(context, status, job["name"], f"has not run{remark}{alarm_remark}")
    return _report_run(context, job, newest, arguments, alarm_remark)


def _find_ongoing_problem(job: Job) -> tuple[CheckStatus, str]:
    """Return the status that a broken parent job or an ongoing outage implies, and a remark for the message."""
    if blockers := job.get("blocked_by"):
        return CheckStatus.CRITICAL, f", blocked by {sanitize(', '.join(blockers))}"
    if outage := job.get("outage"):
        status, description = _VERDICT_BY_OUTAGE_PROBLEM.get(outage["problem"], (CheckStatus.WARNING, "it is broken"))
        return status, f", {description}"
    return CheckStatus.OK, ""


def _report_run(
    context: CommandContext, job: Job, newest: Execution, arguments: argparse.Namespace, alarm_remark: str
) -> int:
    finished = datetime.fromisoformat(newest["finished_at"]) if newest["finished_at"] else context.now
    age = max((context.now - finished).total_seconds(), 0.0)
    result = CheckStatus(job.get("check") or _CHECK_STATUS_BY_JOB_STATUS.get(job["status"], CheckStatus.UNKNOWN))
    missed = job.get("last_missed")
    overdue = missed is not None and datetime.fromisoformat(missed) > finished
    if overdue and job.get("check"):  # the stored status dates from before the missed run
        result = worst_status((result, CheckStatus.UNKNOWN))
    remark = ", a run was missed since" if overdue else ""
    problem_status, problem_remark = _find_ongoing_problem(job)
    is_outlived = newest["state"] == "success" and job["status"] == "failed" and not overdue
    # A failed run already explains the outage, so it is only mentioned after a success or if a parent blocks the job.
    if problem_remark and (result is CheckStatus.OK or is_outlived or job.get("blocked_by")):
        outdated = job.get("check") and problem_status is CheckStatus.CRITICAL
        result = worst_status((result, CheckStatus.UNKNOWN if outdated else problem_status))
        remark = problem_remark
    age_limits = {CheckStatus.WARNING: arguments.warning, CheckStatus.CRITICAL: arguments.critical}
    age_statuses = [status for status, limit in age_limits.items() if limit is not None and age > limit]
    late = ", too long ago" if age_statuses else ""
    disabled = ", job is disabled" if job["disabled"] else ""
    first, _, rest = newest["output"].replace("\r", "").partition("\n")
    text, _, plugin_data = first.partition("|")
    plugin_text = f": {sanitize(text.strip())}" if job.get("check") and text.strip() else ""
    if job.get("steps") and newest["error"]:  # It names the steps that have failed.
        plugin_text = f": {sanitize(newest['error'])}"
    ago = format_approximate_duration(age)
    message = f"{newest['state']} {ago} ago{late}{remark}{disabled}{plugin_text}{alarm_remark}"
    data = _format_performance_data(newest, age, arguments, plugin_data)
    return _report(context, worst_status((result, *age_statuses)), job["name"], message, data, rest)


def _format_performance_data(newest: Execution, age: float, arguments: argparse.Namespace, plugin_data: str) -> str:
    """Return the run's metrics as Nagios performance data, followed by the data that the job's own plugin printed."""
    limits = ";".join("" if limit is None else f"{limit:g}" for limit in (arguments.warning, arguments.critical))
    data = [f"age={age:.0f}s;{limits};0"]
    if newest["started_at"] and newest["finished_at"]:
        took = datetime.fromisoformat(newest["finished_at"]) - datetime.fromisoformat(newest["started_at"])
        data.append(f"duration={took.total_seconds():.3f}s;;;0")
    if newest["exit_code"] is not None:
        data.append(f"exit_code={newest['exit_code']}")
    if newest.get("check") and plugin_data.strip():
        data.append(sanitize(plugin_data.strip()))
    return " ".join(data)


def _report(
    context: CommandContext, status: CheckStatus, job: str, message: str, data: str = "", details: str = ""
) -> int:
    suffix = f" | {data}" if data else ""
    # Nagios reads everything after the first | as performance data.
    context.output.print_line(f"{status.upper()} - {sanitize(job)}: {message.replace('|', '/')}{suffix}")
    for line in details.splitlines():
        context.output.print_line(sanitize(line))
    context.output.flush()
    return status.code
