"""`dkron shell`: an interactive Python with a client of the server."""

import sys
from argparse import Namespace
from typing import Any

from dkronpy import __version__
from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser

_BANNER = """\
dkronpy {version}, Python {python}, server {url}
  client           a dkronpy.client.Client: client.jobs(), client.run_job("backup"), …
  jobs()           all jobs by name
  executions(job)  the newest executions of a job, or of all
For more, type help(client). To exit, press Ctrl-D."""


def add_commands(commands: CommandParser) -> None:
    shell = commands.add_command("shell", open_shell, "start a Python shell with an API client")
    shell.examples = ["dkron shell", "dkron shell -c 'print(len(client.jobs()))'"]
    shell.add_argument("-c", dest="code", metavar="CODE", help="run this code and exit")


def open_shell(context: CommandContext, arguments: Namespace) -> None:
    namespace = _build_namespace(context)
    if arguments.code is not None:
        exec(compile(arguments.code, "<command line>", "exec"), namespace)  # like `python -c`
        return
    import code

    _enable_completion(namespace)
    python = ".".join(map(str, sys.version_info[:3]))
    banner = _BANNER.format(version=__version__, python=python, url=context.client.url)
    code.interact(banner, local=namespace, exitmsg="")


def _build_namespace(context: CommandContext) -> dict[str, Any]:
    import dkronpy.client
    from dkronpy.client import Execution, Job

    client = context.client

    def jobs() -> dict[str, Job]:
        """All jobs by name."""
        return {job["name"]: job for job in client.jobs()}

    def executions(job: str = "", limit: int = 20) -> list[Execution]:
        """The newest executions of a job, or of all."""
        return list(client.executions(job, limit=limit))

    errors = {name: getattr(dkronpy.client, name) for name in ("ClientError", "NotFound", "Conflict", "Unavailable")}
    return {"client": client, "jobs": jobs, "executions": executions, **errors}


def _enable_completion(namespace: dict[str, Any]) -> None:
    """Complete names with the tab key, if Python has readline."""
    try:
        import readline
        import rlcompleter
    except ImportError:
        return
    readline.set_completer(rlcompleter.Completer(namespace).complete)
    readline.parse_and_bind("tab: complete")
