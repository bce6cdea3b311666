"""`dkron check` and the program `check_dkron`: report a job's last result and its age, or the state of the cluster, as
a Nagios plugin."""

from __future__ import annotations

import argparse
from datetime import datetime
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Context
from dkronpy.cli.base.output import OutputError, plain
from dkronpy.cli.base.parser import add_command, global_options, make_parser
from dkronpy.cli.base.streams import discard_output, prepare_streams
from dkronpy.client import ClientError, Execution, Job
from dkronpy.core.options.checks import CheckStatus, worst
from dkronpy.core.values.units import SECOND, parse_duration, show_span

if TYPE_CHECKING:
    from collections.abc import Sequence

    from dkronpy.cli.base.parser import Subcommands

_ABOUT: Final = "check a job's last result and its age, or the cluster, as a Nagios plugin"
_MORE: Final = """\
Exit codes are those of Nagios plugins:
  0 ok        the newest run succeeded
  1 warning   it failed on some of its nodes, or a run is late or takes too long
  2 critical  it failed, a fire did not run, or the job waits for a broken one
  3 unknown   the job has not run, or the server does not answer
A job with exit_codes: nagios reports its own result, or unknown if a run has
been missed since. Ages count from the end of the newest run. A shadow is ok.

Without JOB, check the cluster:
  0 ok        it has no alarm, and every job works
  1 warning   it has alarms, or jobs that have failed and not worked since
  2 critical  no server leads, or the server is unhealthy
  3 unknown   the server does not answer"""
_BY_STATUS: Final = {
    "success": CheckStatus.OK,
    "failed": CheckStatus.CRITICAL,
    "partially_failed": CheckStatus.WARNING,
}
_BY_PROBLEM: Final = {
    "failed": (CheckStatus.CRITICAL, "a run has failed"),
    "missed": (CheckStatus.CRITICAL, "a fire did not run"),
    "late": (CheckStatus.WARNING, "a run is late"),
    "long": (CheckStatus.WARNING, "a run takes too long"),
    "unusual": (CheckStatus.OK, "a run looks unusual"),
}
_ENDED: Final = "success,failed,timed_out,killed,lost"
_CLUSTER: Final = "cluster"
_TEXT: Final = 3000
"""The most bytes of the newest run's output that the check prints."""


def add_commands(commands: Subcommands) -> None:
    example = "dkron check backup --warning 26h --critical 50h"
    _add_options(add_command(commands, "check", check, _ABOUT, more=_MORE, examples=[example, "dkron check"]))


def main(argv: Sequence[str] | None = None) -> int:
    """Run `check_dkron`. Returns a plugin's exit code: for invalid options 3 (unknown), not argparse's 2 (critical)."""
    prepare_streams()
    parser = make_parser("check_dkron", _ABOUT, _MORE, parents=[global_options()])
    _add_options(parser)
    try:
        arguments = parser.parse_args(argv)
        with Context.of(arguments) as context:
            return check(context, arguments)
    except SystemExit as end:
        return CheckStatus.UNKNOWN.code if end.code else 0
    except OutputError:
        discard_output()
        return CheckStatus.UNKNOWN.code


def _add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("job", metavar="JOB", nargs="?")
    for option, name, about in (("-w", "--warning", "warning"), ("-c", "--critical", "critical")):
        help = f"{about} if the result is older than this, such as 26h"
        parser.add_argument(option, name, metavar="AGE", type=_age, help=help)


def _age(text: str) -> float:
    """Parse a duration argument into seconds."""
    try:
        return parse_duration(text) / SECOND
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def check(context: Context, arguments: argparse.Namespace) -> int:
    if arguments.job is not None:
        return _check_job(context, arguments)
    if (arguments.warning, arguments.critical) != (None, None):
        return _report(context, CheckStatus.UNKNOWN, _CLUSTER, "--warning and --critical need a JOB")
    return _check_cluster(context)


def _check_cluster(context: Context) -> int:
    try:
        overview = context.client.overview()
    except (ClientError, CommandError) as error:
        return _report(context, CheckStatus.UNKNOWN, _CLUSTER, plain(str(error)))
    leader, issues = overview["leader"], overview["issues"]
    alarms: list[dict[str, str]] = overview.get("alarms", [])
    broken: int = overview["jobs"].get("in_outage", 0)
    remarks = [f"{leader} leads" if leader else "no server leads", *map(plain, issues)]
    if alarms:
        remarks.append(f"alarms: {', '.join(plain(alarm['name']) for alarm in alarms)}")
    if broken:
        remarks.append(f"{broken} {'job does' if broken == 1 else 'jobs do'} not work")
    status = CheckStatus.WARNING if alarms or broken else CheckStatus.OK
    if issues or not leader:
        status = CheckStatus.CRITICAL
    data = f"alarms={len(alarms)};;;0 jobs_in_outage={broken};;;0"
    return _report(context, status, _CLUSTER, "; ".join(remarks), data, "\n".join(alarm["text"] for alarm in alarms))


def _check_job(context: Context, arguments: argparse.Namespace) -> int:
    try:
        job = context.client.job(arguments.job)
        query = {"status": _ENDED, "output_size_limit": str(_TEXT)}
        newest = next(
            (run for run in context.client.executions(arguments.job, query, limit=50) if run["attempt"]), None
        )
        alarms: list[str] = context.client.health()[1].get("alarms", [])
    except (ClientError, CommandError) as error:
        return _report(context, CheckStatus.UNKNOWN, arguments.job, plain(str(error)))
    cluster = f"; alarms of the cluster: {plain(', '.join(alarms))}" if alarms else ""
    if job.get("shadow"):
        return _report(context, CheckStatus.OK, job["name"], f"is a shadow, so it does not run here{cluster}")
    if newest is None:
        missed = job.get("missed_count", 0)
        trouble, why = (CheckStatus.CRITICAL, f": {missed} runs missed") if missed else _trouble(job)
        status, message = trouble if why else CheckStatus.UNKNOWN, f"has not run{why}{cluster}"
        return _report(context, status, job["name"], message)
    return _report_run(context, job, newest, arguments, cluster)


def _trouble(job: Job) -> tuple[CheckStatus, str]:
    """Return what is wrong with the job whatever its newest run says, and a remark that follows other words."""
    if blockers := job.get("blocked_by"):
        return CheckStatus.CRITICAL, f", blocked by {plain(', '.join(blockers))}"
    if outage := job.get("outage"):
        status, words = _BY_PROBLEM.get(outage["problem"], (CheckStatus.WARNING, "it is broken"))
        return status, f", {words}"
    return CheckStatus.OK, ""


def _report_run(context: Context, job: Job, newest: Execution, arguments: argparse.Namespace, cluster: str) -> int:
    now = context.now
    finished = datetime.fromisoformat(newest["finished_at"]) if newest["finished_at"] else now
    age = max((now - finished).total_seconds(), 0.0)
    found = CheckStatus(job["check"]) if job.get("check") else _BY_STATUS.get(job["status"], CheckStatus.UNKNOWN)
    missed = job.get("last_missed")
    overdue = missed is not None and datetime.fromisoformat(missed) > finished
    if overdue and job.get("check"):  # the job keeps the result of its last run
        found = worst((found, CheckStatus.UNKNOWN))
    since = ", a run was missed since" if overdue else ""
    trouble, why = _trouble(job)
    if why and (found is CheckStatus.OK or job.get("blocked_by")):  # otherwise the result says more than the outage
        outdated = job.get("check") and trouble is CheckStatus.CRITICAL
        found, since = worst((found, CheckStatus.UNKNOWN if outdated else trouble)), why
    ages = [
        status
        for status, limit in ((CheckStatus.WARNING, arguments.warning), (CheckStatus.CRITICAL, arguments.critical))
        if limit is not None and age > limit
    ]
    late = ", too long ago" if ages else ""
    off = ", job is disabled" if job["disabled"] else ""
    first, _, rest = newest["output"].replace("\r", "").partition("\n")
    text, _, figures = first.partition("|")
    shown = f": {plain(text.strip())}" if job.get("check") and text.strip() else ""
    message = f"{newest['state']} {show_span(age)} ago{late}{since}{off}{shown}{cluster}"
    data = _performance_data(newest, age, arguments, figures)
    return _report(context, worst((found, *ages)), job["name"], message, data, rest)


def _performance_data(newest: Execution, age: float, arguments: argparse.Namespace, own: str) -> str:
    """Return the performance data of the run, followed by what the check itself printed."""
    limits = ";".join("" if limit is None else f"{limit:g}" for limit in (arguments.warning, arguments.critical))
    data = [f"age={age:.0f}s;{limits};0"]
    started, finished = newest["started_at"], newest["finished_at"]
    if started and finished:
        took = datetime.fromisoformat(finished) - datetime.fromisoformat(started)
        data.append(f"duration={took.total_seconds():.3f}s;;;0")
    if newest["exit_code"] is not None:
        data.append(f"exit_code={newest['exit_code']}")
    return " ".join([*data, *([plain(own.strip())] if newest.get("check") and own.strip() else [])])


def _report(context: Context, status: CheckStatus, job: str, message: str, data: str = "", more: str = "") -> int:
    suffix = f" | {data}" if data else ""
    context.output.line(f"{status.upper()} - {plain(job)}: {message.replace('|', '/')}{suffix}")
    for line in more.splitlines():
        context.output.line(plain(line))
    context.output.flush()
    return status.code
