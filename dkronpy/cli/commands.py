"""Maps each `dkron` command to the module that implements it, and builds the parser of the command line.

To start quickly, `dkron` imports only the module of the given command. Help and typos need all modules."""

import argparse
from collections.abc import Iterator, Sequence
from importlib import import_module
from itertools import pairwise
from types import ModuleType
from typing import Final

from dkronpy.cli.tools import format_version
from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.parser import EXIT_CODES_HELP, CommandParser, global_options, print_help

_MODULES_BY_SECTION: Final[dict[str, dict[str, str]]] = {
    "jobs": {
        "job": "jobs.commands",
        "apply": "jobs.apply",
        "schedule": "jobs.schedules",
        "group": "jobs.groups",
        "calendar": "jobs.calendars",
        "secret": "jobs.secrets",
        "executor": "jobs.executors",
    },
    "runs": {
        "execution": "runs.executions",
        "run": "runs.executions",
        "exec": "runs.fleet",
        "trigger": "runs.triggers",
        "backfill": "runs.backfills",
        "link": "runs.links",
        "record": "record.help",
    },
    "notifications": {},
    "access": {"role": "auth.roles", "token": "auth.tokens", "session": "auth.sessions", "whoami": "auth.sessions"},
    "the cluster": {
        "service": "service.commands",
        "agent": "cluster.agent",
        "status": "cluster.commands",
        "watch": "cluster.watch",
        "activity": "cluster.activity",
        "members": "cluster.commands",
        "cluster": "cluster.servers",
        "node": "cluster.nodes",
        "leave": "cluster.commands",
        "pause": "cluster.commands",
        "unpause": "cluster.commands",
        "settings": "cluster.settings",
        "raft": "cluster.commands",
        "keyring": "cluster.keyring",
        "keygen": "tools",
    },
    "data": {
        "backup": "cluster.backup",
        "restore": "cluster.backup",
        "report": "runs.report",
        "exporter": "cluster.exporter",
    },
    "tools": {
        "check": "check",
        "shell": "shell",
        "mcp": "mcp",
        "completion": "completion",
        "version": "tools",
        "help": "",
    },
}
"""The module of each command, below `dkronpy.cli`, grouped as in `dkron help --all`. Each defines `add_commands`.
The features add their own commands to these sections."""
_FIRST_COMMANDS_BY_SECTION: Final = {
    "jobs": ("job", "apply", "execution", "secret", "channel", "import"),
    "machines": ("service", "agent", "status", "members", "cluster", "backup"),
}
"""What `dkron --help` lists."""
_JOB_SUBCOMMAND_MODULES: Final = (
    "jobs.create",
    "jobs.edit",
    "runs.triggers",
    "runs.trials",
    "runs.reruns",
    "runs.logs",
    "jobs.apply",
    "jobs.apply.export",
    "runs.backfills",
    "jobs.graph",
    "jobs.pings",
)
"""The modules that add further subcommands to `dkron job`. Each defines `add_commands_to`."""


def build_parser(name: str = "", subcommand: str = "", *_: str) -> CommandParser:
    """Build a parser for the command `name`. If there is no such command, build the parser for all commands."""
    parser = CommandParser("dkron", "a cluster-wide cron that never loses a run", parents=[global_options()])
    parser.details = "If the server requires a token, set DKRON_API_TOKEN."
    parser.examples = ["dkron job create hello --schedule @hourly --command 'echo hello'", "dkron run hello --follow"]
    parser.footer = "`dkron help --all` lists all commands, and `dkron help COMMAND` explains one."
    parser.sections = _FIRST_COMMANDS_BY_SECTION
    parser.add_argument(
        "-v", "--version", action="version", version=format_version(), help="print the version and exit"
    )
    parser.set_defaults(run=print_help)
    for module in _find_modules(name):
        import_module(module).add_commands(parser)
    job = parser.subcommands.get("job")
    if job and subcommand not in job.subcommands:
        for module in _find_job_modules():
            import_module(module).add_commands_to(job)
    command = parser.add_command("help", show_help, "show the help of a command, or a page of the manual")
    command.examples = ["dkron help job run", "dkron help docs/README.md", "dkron help docs/guides/alerts.md | less"]
    command.add_argument("words", metavar="COMMAND", nargs="*", help="a command, or the path of a page")
    command.add_argument("-a", "--all", action="store_true", help="list all commands by subject, and the exit codes")
    return parser


def list_commands_by_section() -> dict[str, list[str]]:
    sections: dict[str, list[str]] = {section: [] for section in _MODULES_BY_SECTION}
    for section, command, _ in _list_commands():
        sections[section].append(command)
    return sections


def _find_modules(name: str) -> list[str]:
    """Return the module of this command. If there is no such command, return the modules of all."""
    modules: dict[str, None] = {}
    for _, command, module in _list_commands():
        if module and command == name:
            return [module]
        if module:
            modules[module] = None
    return [*modules]


def _list_commands() -> Iterator[tuple[str, str, str]]:
    """Yield each command's section, name and module. The features come last, so that other commands don't load them."""
    for section, modules in _MODULES_BY_SECTION.items():
        yield from ((section, name, module and f"dkronpy.cli.{module}") for name, module in modules.items())
    for feature in _import_features():
        for section, modules in getattr(feature, "COMMANDS", {}).items():
            yield from ((section, name, f"{feature.__name__}.{module}") for name, module in modules.items())


def _find_job_modules() -> Iterator[str]:
    yield from (f"dkronpy.cli.{module}" for module in _JOB_SUBCOMMAND_MODULES)
    for feature in _import_features():
        yield from (f"{feature.__name__}.{module}" for module in getattr(feature, "JOB_COMMANDS", ()))


def _import_features() -> Iterator[ModuleType]:
    from dkronpy.features import FEATURE_NAMES

    return (import_module(f"dkronpy.features.{name}") for name in FEATURE_NAMES)


def find_positional_words(argv: Sequence[str]) -> list[str]:
    """Return the arguments without options and the values of global options. The first names the command."""
    global_flags = global_options().option_names  # all of them take a value
    return [word for before, word in pairwise(["", *argv]) if before not in global_flags and not word.startswith("-")]


def show_help(context: CommandContext, arguments: argparse.Namespace) -> int | None:
    if arguments.words and arguments.words[0].startswith(("docs/", "deploy/")):
        from dkronpy.util.manual import read_shipped_file

        if (text := read_shipped_file(arguments.words[0].partition("#")[0])) is None:
            raise UsageError(f"the manual has no page {arguments.words[0]}: `dkron help docs/README.md` lists them")
        context.output.write(text)
        return None
    parser = build_parser()
    if arguments.all:
        parser.sections = list_commands_by_section()
        parser.footer = EXIT_CODES_HELP
    # argparse prints the help and exits here, except for commands that parse their own options, such as `agent`.
    parsed = parser.parse_args([*arguments.words, "--help"])
    return parsed.run(context, parsed)
