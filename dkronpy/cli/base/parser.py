"""Helpers to declare commands, their common options and the types of their arguments."""

from __future__ import annotations

import argparse
import textwrap
from datetime import UTC, datetime
from functools import cache
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.output import Format, Output
from dkronpy.cli.base.terminal import parse_when

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from dkronpy.cli.base.context import Context

    Subcommands: TypeAlias = "argparse._SubParsersAction[Parser]"
    Run = Callable[[Context, argparse.Namespace], int]


def _untranslated(text: str | None) -> str | None:
    return text


vars(argparse)["_"] = _untranslated
"""Python has no translations of argparse's texts, but looks for them 350 times while it builds the parser."""
EXITS: Final = """exit codes:
  0  success
  1  the server rejected the request, or failed
  2  the command line or a file is invalid
  3  no such job, execution or member
  4  no server answers, or the cluster has no leader or store
  5  job run, job trigger with --wait or --follow: the run did not succeed;
     with --follow, a command that failed gives its own exit code"""
_ELSEWHERE: Final = {
    "dkron acl": """roles and tokens take its place (docs/security.md):
  acl policy apply              dkron import acl FILE, or dkron role create
  acl policy list|info|delete   dkron role list|show|delete
  acl token create              dkron token create NAME --role ROLE
  acl token list|info           dkron token list
  acl bootstrap                 dkron agent --http-token-file FILE, with a write token in it""",
}
"""What to use instead of Dkron Pro's commands."""


class Parser(argparse.ArgumentParser):
    """Takes the options of a command in any place among its arguments, lists commands in sections, and suggests what a
    misspelt word could mean. Errors show the usage of the command that they are about."""

    commands: Subcommands | None = None
    described: Callable[[], Parser] | None = None
    """Returns a parser that has the options of the command, if this one takes them unparsed."""
    sections: Mapping[str, Iterable[str]] | None = None
    """The names of the subcommands by the title above them in the help; None for a single section."""
    _mixed = False
    """Whether `parse_known_intermixed_args` is at work, which calls `parse_known_args` twice."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.set_defaults(parser=self)  # the result has the parser of its command

    def print_help(self, file: object = None) -> None:
        """Raises OutputError."""
        output = Output(Format.PRETTY)
        output.write(self.format_help())
        output.flush()

    def parse_args(  # pyrefly: ignore
        self, args: Sequence[str] | None = None, namespace: argparse.Namespace | None = None
    ) -> argparse.Namespace:
        parsed, left = self.parse_known_args(args, namespace)
        if left:
            parsed.parser.error(parsed.parser.unknown(left[0]))
        return parsed

    def parse_known_args(  # pyrefly: ignore
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[argparse.Namespace, list[str]]:
        parsed, left = super().parse_known_args(args, namespace)
        ordered = any(action.nargs in (argparse.PARSER, argparse.REMAINDER) for action in self._actions)
        if not left or ordered or self._mixed:
            return parsed, left
        self._mixed = True
        try:
            return self.parse_known_intermixed_args(args, namespace)
        finally:
            self._mixed = False

    def format_help(self) -> str:
        formatter = self._get_formatter()
        formatter.add_usage(self.usage, self._actions, self._mutually_exclusive_groups)
        formatter.add_text(self.description)
        listed = {action.dest: action for action in self.commands._get_subactions()} if self.commands else {}
        for title, names in (self.sections or {"commands": listed}).items():
            formatter.start_section(title)
            formatter.add_arguments([listed[name] for name in names if name in listed])
            formatter.end_section()
        for group in self._action_groups:
            formatter.start_section(group.title)
            formatter.add_text(group.description)
            formatter.add_arguments([action for action in group._group_actions if action.nargs != argparse.PARSER])
            formatter.end_section()
        formatter.add_text(self.epilog)
        return formatter.format_help()

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if action.nargs == argparse.PARSER and value not in (action.choices or ()):
            self.error(self.unknown(value))
        super()._check_value(action, value)

    def unknown(self, word: str) -> str:
        """Say that a word is not known here, and what it could mean."""
        from difflib import get_close_matches

        if word.startswith("-"):
            name = word.partition("=")[0]
            close = get_close_matches(name, self._option_string_actions, 1)
            return f"unknown option {name}" + (f": did you mean {close[0]}?" if close else "")
        if self.commands is None:
            return f"unexpected argument {word!r}"
        if instead := _ELSEWHERE.get(f"{self.prog} {word}"):
            return f"unknown command {word!r}: {instead}"
        known = self.commands.choices
        below = [parser for parser in known.values() if parser.commands and word in parser.commands.choices]
        meant = [f"{parser.prog} {word}" for parser in below] or [
            known[name].prog for name in get_close_matches(word, known, 1)
        ]
        return f"unknown command {word!r}: " + (f"did you mean `{meant[0]}`?" if meant else f"see {self.prog} --help")


def make_parser(
    prog: str,
    about: str,
    more: str = "",
    examples: Sequence[str] = (),
    parents: Sequence[argparse.ArgumentParser] = (),
) -> Parser:
    """Return a parser for a command that is not added with `add_command`."""
    return Parser(prog=prog, parents=parents, **_settings(about, more, examples))


def _settings(about: str, more: str, examples: Sequence[str]) -> dict[str, Any]:
    """Return argparse's settings for a command: its help, and no abbreviated options."""
    lines = [f"{about[:1].upper()}{about[1:]}.", *([""] if more else []), *more.splitlines()]
    return {
        "description": "\n".join(textwrap.fill(line, 80) if len(line) > 80 else line for line in lines),
        "epilog": "\n  ".join(["examples:", *examples]) if examples else None,
        "formatter_class": argparse.RawDescriptionHelpFormatter,
        "allow_abbrev": False,
    }


@cache
def global_options() -> Parser:
    """Return the options that can be given before or after the command. They have no defaults, so one place does not
    override the other."""
    options = Parser(add_help=False, argument_default=argparse.SUPPRESS, allow_abbrev=False)
    group = options.add_argument_group("global options")
    group.add_argument(
        "--api", metavar="URL", help="the server's address (default: $DKRON_API_URL, or http://127.0.0.1:8080)"
    )
    for option, about, variable in (
        ("--ca-file", "the CA to trust for https", "DKRON_API_CA_FILE, or the system's"),
        ("--cert-file", "your certificate, if the server wants one", "DKRON_API_CERT_FILE"),
        ("--key-file", "its private key, unless it is in the same file", "DKRON_API_KEY_FILE"),
    ):
        group.add_argument(option, metavar="FILE", help=f"{about} (default: ${variable})")
    group.add_argument(
        "--format",
        choices=[form.value for form in Format],
        help="the output format (default: pretty on a terminal, else tabular)",
    )
    return options


def add_group(
    commands: Subcommands,
    name: str,
    about: str,
    *,
    aliases: Sequence[str] = (),
    sections: Mapping[str, Iterable[str]] | None = None,
) -> Subcommands:
    """Add a command that only has subcommands, such as `dkron job`."""
    group = commands.add_parser(
        name, aliases=aliases, help=about, parents=[global_options()], **_settings(about, "", ())
    )
    group.sections = sections
    return add_subcommands(group)


def print_help(_context: Context, arguments: argparse.Namespace) -> int:
    arguments.parser.print_help()
    return Exit.OK


def add_subcommands(parser: Parser) -> Subcommands:
    """Return the subcommands of a command. Without one, it prints its help."""
    parser.set_defaults(run=print_help)
    parser.commands = parser.add_subparsers(metavar="COMMAND", prog=parser.prog)
    return parser.commands


def add_command(
    commands: Subcommands, name: str, run: Run, about: str, *, more: str = "", examples: Sequence[str] = ()
) -> argparse.ArgumentParser:
    """Add a command. `about` is its summary in lists of commands; its own help continues with `more`."""
    command = commands.add_parser(name, help=about, parents=[global_options()], **_settings(about, more, examples))
    command.set_defaults(run=run)
    return command


def add_pairs(command: argparse._ActionsContainer, option: str, about: str, metavar: str = "KEY=VALUE") -> None:
    """Add a repeatable option that takes a key and a value."""
    command.add_argument(option, metavar=metavar, type=pair, action="append", default=[], help=f"{about}; repeatable")


def add_escalation(command: argparse._ActionsContainer) -> None:
    """Add the options that say who is told next."""
    command.add_argument(
        "--escalate-to", action="append", metavar="CHANNEL", help="who is told if nobody takes a failure; repeatable"
    )
    command.add_argument("--escalate-after", metavar="DURATION", help="how long after the message (default: 30m)")


def when(text: str) -> str:
    """Parse a time argument."""
    try:
        return parse_when(text, datetime.now(UTC))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def pair(text: str) -> tuple[str, str]:
    """Parse a KEY=VALUE argument."""
    key, equals, value = text.partition("=")
    if not key or not equals:
        raise argparse.ArgumentTypeError(f"{text!r} is not KEY=VALUE")
    return key, value


def count(text: str) -> int:
    """Parse a whole number, at least 0 and of at most 63 bits."""
    if not (text.isascii() and text.isdigit() and len(text) < 20 and int(text) < 2**63):
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of at least 0")
    return int(text)
