"""Implements `dkron executor`. An executor runs one type of job, such as a shell command or an HTTP request."""

from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Detail, Listing
from dkronpy.console.parser import CommandParser
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Executor, ExecutorOption


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("executor", "show what jobs can run: commands, requests, containers, …")
    group.add_command("list", list_executors, "list the executors, and the nodes that can run them")
    show = group.add_command("show", show_executor, "show an executor and its options")
    show.examples = ["dkron executor show http"]
    show.add_argument("executor", metavar="EXECUTOR")


_LISTING = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("NODES", lambda executor: join_names(executor["nodes"], 5) or "none"),
    Column("PACKAGE", "package", drop_rank=1),
    Column("DESCRIPTION", lambda executor: executor["description"].partition("\n")[0], drop_rank=2, min_width=20),
    keys="name nodes package description",
)


def list_executors(context: CommandContext, _arguments: Namespace) -> None:
    context.output.print_rows(context.client.executors(), _LISTING, "No executors.")


def show_executor(context: CommandContext, arguments: Namespace) -> None:
    executor = context.client.executor(arguments.executor)
    context.output.print_details(
        executor,
        Detail("Executor", executor["name"]),
        Detail("Description", executor["description"]),
        Detail("Package", executor["package"]),
        Detail("Nodes", ", ".join(executor["nodes"]) or "none"),
        Detail("Options", "" if executor["options"] else "none"),
        *(Detail(f"  {option['name']}", _describe_option(option)) for option in executor["options"]),
        Detail("Create a job", _build_example_command(executor)),
    )


def _describe_option(option: ExecutorOption) -> str:
    """Return an option's type, default and meaning."""
    default = f", default {option['default']}" if option["default"] else ""
    if option["required"]:
        default = ", required"
    return f"{' or '.join(option['choices']) or option['type']}{default}. {option['description']}".rstrip()


def _build_example_command(executor: Executor) -> str:
    """Return a command that creates a job."""
    required = [option["name"] for option in executor["options"] if option["required"]]
    words = [
        f"--executor {executor['name']}" if executor["name"] != "shell" else "--command COMMAND",
        *("--command COMMAND" if name == "command" else f"--option {name}={name.upper()}" for name in required),
    ]
    return " ".join(["dkron job create NAME", *filter(None, words)])
