"""Implements `dkron drill`, a failover test that kills or freezes the leader and reports the effect on jobs.

The servers carry out the drill. They measure it with the probe, a temporary job that runs every second."""

import time
from argparse import Namespace
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from dkronpy.client import ClientError, NotFound, Refused, Unavailable, Unreachable
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import Detail, sanitize
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import format_time

if TYPE_CHECKING:
    from dkronpy.client import Drill, DrillFinding, DrillResult

_POLL_INTERVAL_SECONDS: Final = 0.5
_UNREACHABLE_TIMEOUT_SECONDS: Final = 90.0
"""The timeout is long, because the server that is polled may be the one that is killed or frozen."""
_MAX_LISTED_JOBS: Final = 5
_RECOVERY_HINT: Final = "A frozen or killed agent comes back by itself."
_HELP_DETAILS: Final = """\
Asks for confirmation first. Only the leader's agent process is affected, and it
comes back automatically. A temporary job runs every second during the test.
If no supervisor restarts the agent, the drill starts it in the background.

Prints how long the failover took, and which runs were late, missed or
duplicated. Exits with 1 if a run was missed or duplicated, or if the agent is
not back after a minute."""


def add_commands(commands: CommandParser) -> None:
    drill = commands.add_command("drill", run_drill, "test failover by killing or freezing the leader")
    drill.details = _HELP_DETAILS
    drill.examples = ["dkron drill", "dkron drill freeze --for 20s", "dkron drill kill --yes --format json"]
    drill.add_argument("fault", nargs="?", choices=("kill", "freeze"), default="kill", help="kill (default) or freeze")
    drill.add_argument(
        "--for", dest="duration", metavar="DURATION", help="how long to freeze it, up to 30s (default: 10s)"
    )
    add_flag(drill, "--yes", "skip the confirmation")


def run_drill(context: CommandContext, arguments: Namespace) -> ExitCode:
    client = context.client
    try:
        drill = client.drill(arguments.fault, duration=arguments.duration, dry_run=True)
    except Refused as error:
        if error.status != 400:
            raise
        raise UsageError("; ".join(f"--for: {field.message}" for field in error.errors)) from error
    context.note_lines(_describe_plan(drill))
    if not arguments.yes:
        context.confirm(f"{drill['fault'].capitalize()} {sanitize(drill['node'])}?")
    # If the response is lost, the drill may have begun, so the probe must be removed. After a clear refusal, a probe
    # may belong to somebody else's drill, and must stay.
    may_own_probe = True
    try:
        try:
            drill = client.drill(arguments.fault, duration=arguments.duration, node=drill["node"])
        except Refused as error:
            may_own_probe = isinstance(error, Unavailable)
            raise
        context.note(f"The drill has begun. Waiting until {sanitize(drill['node'])} is back …")
        result = _await_result(context)
    except KeyboardInterrupt:
        context.note(f"\nInterrupted. {_RECOVERY_HINT}")
        raise
    finally:
        if may_own_probe:
            _remove_probe(context, drill["probe"])
    context.output.print_details(result, *_describe_result(drill, result))
    return ExitCode.OK if result["passed"] else ExitCode.FAILED


def _describe_plan(drill: Drill) -> list[str]:
    agent = f"the agent of the leader, {drill['node']} (process {drill['pid']})"
    if drill["fault"] == "freeze":
        lines = [f"This will freeze {agent}, with SIGSTOP. It continues after {drill['duration']}."]
    elif drill["supervisor"]:
        lines = [f"This will kill {agent}, with SIGKILL.", f"It relies on {drill['supervisor']} to start it again."]
    else:
        lines = [
            f"This will kill {agent}, with SIGKILL.",
            "It has no supervisor, so the drill starts it again as it was started, but in the background.",
        ]
    if drill["fault"] == "kill" and "container" in drill["supervisor"]:
        lines.append("The container ends with it, and so do the runs in flight there.")
    else:
        lines.append("Runs in flight continue.")
    lines[-1] += f" {' or '.join(drill['others'])} should take over."
    lines.append(f"Your jobs may start late. Those that must run on {drill['node']} may miss fires, and notify you.")
    if drill["no_probe"]:
        return [*lines, f"Only your own jobs can show what happens, because no probe can run: {drill['no_probe']}."]
    return [*lines, f"A temporary job, {drill['probe']}, will fire every second and notify nobody."]


def _await_result(context: CommandContext) -> DrillResult:
    last_response = time.monotonic()
    while True:
        time.sleep(_POLL_INTERVAL_SECONDS)
        try:
            if (result := context.client.drill_result()) is not None:
                return result
            last_response = time.monotonic()
        except NotFound as error:
            # Behind a load balancer, the next server may not have seen the probe yet.
            if time.monotonic() - last_response > 4 * _POLL_INTERVAL_SECONDS:
                raise CommandError(f"the drill has no result, because its job was deleted. {_RECOVERY_HINT}") from error
        except Unreachable, Unavailable:
            if time.monotonic() - last_response > _UNREACHABLE_TIMEOUT_SECONDS:
                raise


def _remove_probe(context: CommandContext, name: str) -> None:
    try:
        context.client.delete_job(name)
    except NotFound:
        return
    except ClientError as error:
        context.warn(f"the job {name} is still there ({error}); the servers delete it within 3 minutes")


def _describe_result(drill: Drill, result: DrillResult) -> list[Detail]:
    node = result["node"]
    changes = result["leader_changes"]
    back_seconds = result["back_seconds"]
    fault = "killed" if result["fault"] == "kill" else f"frozen for {drill['duration']}"
    lead = f"{result['leader']} kept the lead"
    if result["takeover_seconds"] is not None:
        lead = f"{result['leader']} took over after {result['takeover_seconds']:.2f} s"
        lead += f", the last of {changes} changes" if changes > 1 else ""
    returned = f"{node} is not back, or not healthy: check it now"
    if back_seconds is not None:
        returned = f"{node} after {back_seconds:.1f} s, as process {result['pid']}"
    gap = f"for {result['silence_seconds']:.2f} s at most"
    fires = f"{result['fires']} of {result['jobs']} jobs"
    if not drill["no_probe"]:
        gap += " (1 s is normal: the probe fires every second)"
        fires += f"; {result['witnessed']} runs of the probe also noted their own start"
    verdict = Detail("Verdict", "passed: nothing was missed or run twice", "green")
    return [
        Detail("Fault", f"{node} was {fault} at {format_time(result['at'])}"),
        Detail("Leader", lead),
        Detail("Back", returned, "red" if back_seconds is None else ""),
        Detail("No start", gap),
        Detail("Fires", fires),
        Detail("Late", _format_findings(result["late"]) or "none", "yellow" if result["late"] else ""),
        Detail("Skipped", _format_findings(result["skipped"]), "yellow"),
        Detail("Lost", _format_findings(result["lost"]), "yellow"),
        Detail("Missed", _format_findings(result["missed"]) or "none", "red" if result["missed"] else ""),
        Detail("Run twice", _format_findings(result["twice"]) or "none", "red" if result["twice"] else ""),
        verdict if result["passed"] else Detail("Verdict", "failed", "red"),
    ]


def _format_findings(findings: Sequence[DrillFinding]) -> str:
    """Return a line for each of the first few affected jobs, and a count of the rest."""
    lines = [
        f"{finding['job']} at {format_time(finding['first'])[-8:]}: {finding['detail']}"
        + (f" (and {finding['count'] - 1} more)" if finding["count"] > 1 else "")
        for finding in findings[:_MAX_LISTED_JOBS]
    ]
    if rest := findings[_MAX_LISTED_JOBS:]:
        lines.append(f"and {sum(finding['count'] for finding in rest)} of other jobs: --format json lists them")
    return "\n".join(lines)
