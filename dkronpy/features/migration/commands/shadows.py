"""Implements `dkron job shadow`. A shadow is a job that records when it is due but starts nothing, so that it can be
compared with its counterpart, the same job in the scheduler that the user migrates from."""

from argparse import Namespace
from typing import Final

from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser, add_flag

_HELP_DETAILS: Final = """\
A shadow job only records when and where it would have run. It starts nothing
and notifies nobody. Runs that are already running or queued continue.

This only changes the job here. `dkron cut-over` and `dkron give-back` also stop
and resume it in its old scheduler, so that no run is duplicated or missed."""


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command("shadow", set_shadows, "turn shadow mode on or off for jobs")
    command.details = _HELP_DETAILS
    command.examples = ["dkron job shadow backup", "dkron job shadow backup --off"]
    command.add_argument("names", metavar="JOB", nargs="+")
    add_flag(command, "--off", "run the jobs normally from their next scheduled time")


def set_shadows(context: CommandContext, arguments: Namespace) -> None:
    client = context.client
    shadow = not arguments.off
    state = "a shadow: nothing starts" if shadow else "no shadow: it runs here"
    results = (client.set_shadow(name, shadow) for name in arguments.names)
    changed = context.output.print_each(results, lambda job: f"Job {job['name']} is {state}.")
    names = {job["name"] for job in changed if "shadow" in job}
    if migrating := [job["name"] for job in client.jobs({"counterpart": "true"}) if job["name"] in names]:
        risk = "runs nowhere unless it is active" if shadow else "runs twice unless it is stopped"
        context.note(f"dkron: warning: {', '.join(migrating)}: the job {risk} in its old scheduler, which is unchanged")
