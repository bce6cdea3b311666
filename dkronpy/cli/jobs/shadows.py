"""`dkron job shadow`: make jobs shadows, or let them run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.parser import add_command

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Job

_MORE: Final = """\
The fires of a shadow are recorded with the nodes on which they would have run.
Nothing starts, and nobody is told. Runs that have begun, or wait, go on.

This only changes the job here. `dkron take` and `dkron give-back` also stop and
resume it in its old scheduler, so that no fire runs twice or is missed."""


def add_commands_to(group: Subcommands) -> None:
    command = add_command(
        group,
        "shadow",
        set_shadows,
        "make jobs shadows, which start nothing, or let them run",
        more=_MORE,
        examples=["dkron job shadow backup", "dkron job shadow backup --off"],
    )
    command.add_argument("names", metavar="JOB", nargs="+")
    command.add_argument("--off", action="store_true", help="let them run from their next fire on")


def set_shadows(context: Context, arguments: Namespace) -> Exit:
    client, shadow = context.client, not arguments.off
    if shadow:
        require_shadows(context)
    changed: list[Job] = []
    try:
        for name in arguments.names:
            changed.append(client.set_shadow(name, shadow))  # noqa: PERF401  # report those changed before an error
    finally:
        state = "a shadow: nothing starts" if shadow else "no shadow: it runs here"
        context.output.done(changed, "\n".join(f"Job {job['name']} is {state}." for job in changed))
    names = {job["name"] for job in changed if "shadow" in job}
    if moving := [job["name"] for job in client.jobs({"counterpart": "true"}) if job["name"] in names]:
        risk = "runs nowhere unless it is active" if shadow else "runs twice unless it is stopped"
        context.note(f"dkron: warning: {', '.join(moving)}: the job {risk} in its old scheduler, which was not told")
    return Exit.OK


def require_shadows(context: Context) -> None:
    """Raise CommandError unless all servers know shadows. Those of earlier releases would run such a job."""
    if context.client.index()["agent"].get("shadows") != "true":
        raise CommandError(
            f"nothing was changed: the cluster at {context.client.url} has a server of an earlier release, which would "
            "run a shadow: upgrade all servers first"
        )
