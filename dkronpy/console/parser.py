"""Extends argparse with the helpers by which all `dkron` commands declare themselves and their options."""

import argparse
import textwrap
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from functools import cache
from typing import Any, Final

from dkronpy.console.context import CommandContext
from dkronpy.console.output import Output, OutputFormat
from dkronpy.console.terminal import parse_user_time

type CommandHandler = Callable[[CommandContext, argparse.Namespace], int | None]
"""The function that carries out a command. It returns an exit code, or None for success."""


EXIT_CODES_HELP: Final = """exit codes:
  0  success
  1  the server rejected the request, or failed
  2  the command line or a file is invalid
  3  no such job, execution or member
  4  no server responds, or the cluster has no leader or store
  5  job run, job trigger with --wait or --follow: the run did not succeed;
     with --follow, a command that failed gives its own exit code"""


class CommandParser(argparse.ArgumentParser):
    """An argument parser that accepts options between positional arguments, lists subcommands in sections, and suggests
    corrections for typos. An error shows the usage of the subcommand that it concerns.

    argparse has no public way to list a parser's arguments or to explain an unknown command, so this class uses
    `_actions`, `_option_string_actions` and `_check_value`. No other code may."""

    commands: argparse._SubParsersAction[CommandParser] | None = None
    details = ""
    """The text that follows the summary in the command's help. Long lines are wrapped."""
    examples: Sequence[str] = ()
    footer = ""
    build_help_parser: Callable[[], CommandParser] | None = None
    """For a command that takes its arguments unparsed: builds a parser that describes them for help and completion."""
    sections: Mapping[str, Iterable[str]] | None = None
    """The names of the subcommands under each heading of the help; None for a single section."""
    _is_intermixing = False
    """Prevents endless recursion: `parse_known_intermixed_args` itself calls `parse_known_args`."""

    def __init__(self, prog: str | None = None, summary: str = "", **options: Any) -> None:
        super().__init__(prog, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False, **options)
        self.summary = summary
        self.set_defaults(parser=self)  # tells the caller which subcommand was chosen

    def add_command(self, name: str, run: CommandHandler, summary: str, **options: Any) -> CommandParser:
        """Add a subcommand, and return its parser. `options` go to argparse's `add_parser`; `aliases` are hidden."""
        if self.commands is None:
            self.commands = self.add_subparsers(metavar="COMMAND", prog=self.prog, help=argparse.SUPPRESS)
            self.usage = "%(prog)s [-h] [OPTIONS] COMMAND ..."
        options.setdefault("parents", [global_options()])
        command = self.commands.add_parser(name, summary=summary, **options)
        command.set_defaults(run=run)
        return command

    def add_group(self, name: str, summary: str, aliases: Sequence[str] = ()) -> CommandParser:
        """Add a command that only has subcommands, such as `dkron job`. Called without one, it prints its help."""
        return self.add_command(name, print_help, summary, aliases=aliases)

    @property
    def name(self) -> str:
        return self.prog.rpartition(" ")[2]

    @property
    def command_names(self) -> list[str]:
        """The subcommands without their aliases."""
        return [name for name, command in self.subcommands.items() if name == command.name]

    @property
    def subcommands(self) -> Mapping[str, CommandParser]:
        return self.commands.choices if self.commands else {}

    def print_help(self, file: object = None) -> None:
        """Print the help. Raises StdoutError if it can't be written."""
        output = Output(OutputFormat.PRETTY)
        output.write(self.format_help())
        output.flush()

    def parse_args(  # pyrefly: ignore
        self, args: Sequence[str] | None = None, namespace: argparse.Namespace | None = None
    ) -> argparse.Namespace:
        parsed, unparsed = self.parse_known_args(args, namespace)
        if unparsed:
            command: CommandParser = parsed.parser
            command.error(command.explain_unknown_word(unparsed[0]))
        return parsed

    def parse_known_args(  # pyrefly: ignore
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[argparse.Namespace, list[str]]:
        parsed, unparsed = super().parse_known_args(args, namespace)
        # argparse can't intermix options with subcommands or with a remainder.
        order_matters = any(action.nargs in (argparse.PARSER, argparse.REMAINDER) for action in self._actions)
        if not unparsed or order_matters or self._is_intermixing:
            return parsed, unparsed
        self._is_intermixing = True
        try:
            return self.parse_known_intermixed_args(args, namespace)
        finally:
            self._is_intermixing = False

    def format_help(self) -> str:
        from dkronpy.console import hints

        lines = [f"{self.summary[:1].upper()}{self.summary[1:]}.", "", *self.details.splitlines()]
        text = "\n".join(textwrap.fill(line, 80) if len(line) > 80 else line for line in lines).strip()
        self.description = "\n\n".join([text, *self._format_commands()])
        page = hints.find_page(self.prog)
        examples = "\n  ".join(["examples:", *self.examples]) if self.examples else ""
        self.epilog = "\n\n".join(filter(None, [examples, page and f"See `dkron help {page}`.", self.footer]))
        return super().format_help()

    def _format_commands(self) -> Iterator[str]:
        """Yield each section of subcommands. argparse would list them in a single one, and with their aliases."""
        known = self.command_names
        for title, names in (self.sections or {"commands": known}).items():
            if listed := [name for name in names if name in known]:
                yield "\n".join([f"{title}:", *(f"  {name:<21} {self.subcommands[name].summary}" for name in listed)])

    @property
    def option_names(self) -> Collection[str]:
        return self._option_string_actions.keys()

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if action.nargs == argparse.PARSER and value not in (action.choices or ()):
            self.error(self.explain_unknown_word(value))
        super()._check_value(action, value)

    def explain_unknown_word(self, word: str) -> str:
        """Return the error message for an unknown option or command, with a suggestion if there is a similar one."""
        from dkronpy.console import hints

        if word.startswith("-"):
            word = word.partition("=")[0]
            problem = f"unknown option {word}"
            options = self.option_names
            similar = hints.find_synonyms(word, options) or hints.find_typo(word, options)
        elif self.commands is None:
            advice = f"did you mean --job {word}?" if "--job" in self.option_names else ""
            return ": ".join(filter(None, (f"unexpected argument {word!r}", hints.find_advice(self.prog) or advice)))
        else:
            problem = f"unknown command {word!r}"
            known = {each.name: each.command_names for each in self.subcommands.values()}
            similar = [f"`{self.prog} {words}`" for words in hints.find_commands(word, known)]
        suggestion = f"did you mean {' or '.join(similar)}?" if similar else hints.find_advice(self.prog)
        fallback = "see dkron help --all" if self.prog == "dkron" else f"see {self.prog} --help"
        return f"{problem}: {hints.find_advice(f'{self.prog} {word}') or suggestion or fallback}"


@cache
def global_options() -> CommandParser:
    """Return the options that are allowed both before and after the command. They have no defaults, because a
    subcommand's default would overwrite a value that was given before it."""
    options = CommandParser(add_help=False, argument_default=argparse.SUPPRESS)
    group = options.add_argument_group("global options")
    for option, metavar, summary, default in (
        ("--api", "URL", "the server's address, or several with commas", "$DKRON_API_URL, or http://127.0.0.1:8080"),
        ("--ca-file", "FILE", "the CA to trust for https", "$DKRON_API_CA_FILE, or the system's"),
        ("--cert-file", "FILE", "your client certificate, for mutual TLS", "$DKRON_API_CERT_FILE"),
        ("--key-file", "FILE", "the private key, if it is not in --cert-file", "$DKRON_API_KEY_FILE"),
    ):
        group.add_argument(option, metavar=metavar, help=f"{summary} (default: {default})")
    format_help = "the output format (default: pretty on a terminal, else tabular)"
    group.add_argument("--format", choices=[form.value for form in OutputFormat], help=format_help)
    return options


def print_help(_context: CommandContext, arguments: argparse.Namespace) -> None:
    arguments.parser.print_help()


# ---- Common options. `command` is a parser or a group of its options, and `settings` go to `add_argument`.


def add_flag(command: argparse._ActionsContainer, option: str, help: str, **settings: Any) -> None:
    command.add_argument(option, action="store_true", help=help, **settings)


def add_time(command: argparse._ActionsContainer, option: str, help: str, **settings: Any) -> None:
    """Add an option that takes a time. A date in `--to` or `--until` includes that day."""
    settings.setdefault("type", _parse_end_time if option in ("--to", "--until") else parse_time)
    command.add_argument(option, metavar="TIME", help=help, **settings)


def add_count(command: argparse._ActionsContainer, option: str, metavar: str, help: str, **settings: Any) -> None:
    """Add an option that takes a whole number. Its default, if it has one, is appended to `help`."""
    if "default" in settings:
        help += f" (default: {settings['default']})"
    command.add_argument(option, metavar=metavar, type=parse_count, help=help, **settings)


def add_repeatable(
    command: argparse._ActionsContainer, option: str, metavar: str | None, help: str, **settings: Any
) -> None:
    command.add_argument(option, metavar=metavar, action="append", help=f"{help}; repeatable", **settings)


def add_pairs(command: argparse._ActionsContainer, option: str, help: str, metavar: str = "KEY=VALUE") -> None:
    """Add a repeatable option that takes a key and a value."""
    add_repeatable(command, option, metavar, help, type=parse_pair, default=[])


def add_escalation_options(command: argparse._ActionsContainer) -> None:
    """Add the options that say which channels are notified if nobody acknowledges a failure."""
    add_repeatable(command, "--escalate-to", "CHANNEL", "the channel to notify if nobody acknowledges a failure")
    command.add_argument("--escalate-after", metavar="DURATION", help="the delay before escalating (default: 30m)")


def argument_type[T](parse: Callable[[str], T]) -> Callable[[str], T]:
    """Decorate a parsing function, so that argparse prints the message of its ValueError instead of a generic one."""

    def parse_argument(text: str) -> T:
        try:
            return parse(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from error

    return parse_argument


@argument_type
def parse_time(text: str) -> str:
    """Convert a time such as `2026-11-21T07:30`, `2h` (ago) or `+2h` to RFC 3339."""
    return parse_user_time(text, datetime.now(UTC))


@argument_type
def _parse_end_time(text: str) -> str:
    return parse_user_time(text, datetime.now(UTC), end=True)


def parse_pair(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not key or not equals:
        raise argparse.ArgumentTypeError(f"{text!r} is not KEY=VALUE")
    return key, value


def parse_count(text: str) -> int:
    """Parse a whole number, at least 0 and of at most 63 bits."""
    if not (text.isascii() and text.isdigit() and len(text) < 20 and int(text) < 2**63):
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of at least 0")
    return int(text)
