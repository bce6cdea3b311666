"""Describes every command of `dkron`, from the parsers that also print its --help."""

import argparse
import re
from collections.abc import Iterator, Sequence

from markup import code_list, escape, link_pages, table

from dkronpy.cli.commands import build_parser, list_commands_by_section
from dkronpy.cluster.config import add_agent_arguments
from dkronpy.console.hints import find_page
from dkronpy.console.parser import CommandParser, global_options


def render(part: str = "commands") -> str:
    if part == "global":
        return _options_table(global_options(), global_options()._actions)
    commands = build_parser().subcommands
    names = [name for section in list_commands_by_section().values() for name in section if commands[name].name == name]
    index = table(["Command", "Purpose"], ([f"[`{n}`](#dkron-{n})", _inline(commands[n].summary)] for n in names))
    blocks = [index, *(block for name in names for block in _describe(commands[name], "##"))]
    return "\n\n".join(block.strip() for block in blocks if block)


def _describe(command: CommandParser, heading: str) -> Iterator[str]:
    settings = CommandParser(add_help=False)
    if command.build_help_parser:
        command = command.build_help_parser()
        add_agent_arguments(settings)
    own = [
        action
        for action in command._actions
        if action.dest != "help" and action.help != argparse.SUPPRESS and action not in global_options()._actions
    ]
    listed = [action for action in own if settings._option_string_actions.keys().isdisjoint(action.option_strings)]
    page = find_page(command.prog)
    yield f"{heading} {command.prog}"
    yield _inline(f"{command.summary[0].upper()}{command.summary[1:]}." + (f" See {page}." if page else ""))
    if not command.subcommands:
        words = [_syntax(action) for action in listed if action.required or not action.option_strings]
        if any(action.option_strings and not action.required for action in own):
            words.append("[OPTIONS]")
        yield f"Usage: `{' '.join([command.prog, *words])}`"
    yield from _paragraphs(command.details)
    if listed != own:
        yield "[Settings](settings.md) lists the options of `dkron agent`."
    yield _options_table(command, listed)
    if command.examples:
        yield "\n".join(["```text", *command.examples, "```"])
    for name in command.command_names:
        yield from _describe(command.subcommands[name], f"{heading}#")


def _paragraphs(details: str) -> Iterator[str]:
    """Indented lines are aligned in columns, so they become a block of code."""
    for part in re.split(r"((?:^  .*\n?)+)", details, flags=re.MULTILINE):
        yield f"```text\n{part.rstrip()}\n```" if part.startswith("  ") else escape(_inline(part))


def _options_table(command: CommandParser, listed: Sequence[argparse.Action]) -> str:
    rows: list[list[str]] = []
    for group in command._action_groups:
        actions = [action for action in group._group_actions if action in listed and action.nargs != argparse.PARSER]
        if actions and group.title not in ("positional arguments", "options", "global options"):
            rows.append([f"__{_inline(group.title or '')}__", ""])
        rows += [
            [f"`{_syntax(action)}`".replace("|", "` or `"), _meaning(action)]
            for action in actions
            if action.option_strings or action.help or (action.choices and "|" not in _syntax(action))
        ]
    return table(["Option", "Meaning"], rows) if rows else ""


def _syntax(action: argparse.Action) -> str:
    value = str(action.metavar or action.dest.rpartition(".")[2].upper())
    if flags := ", ".join(action.option_strings):
        return flags if action.nargs == 0 else f"{flags} {value}"
    return {"?": f"[{value}]", "*": f"[{value}...]", "+": f"{value}..."}.get(str(action.nargs), value)


def _meaning(action: argparse.Action) -> str:
    text = (action.help or "") % vars(action)
    choices = [str(choice) for choice in action.choices or ()]
    if all(choice in text for choice in choices):
        return _inline(text)
    listing = "one of " + code_list(choices)
    return _inline(f"{text}; {listing}" if text else listing)


def _inline(text: str) -> str:
    """Format options, variables and URLs as code, and turn the paths of pages into links."""
    code = r"`[^`]*`|((?<![\w-])--[a-z][\w-]*|\$[A-Z_]+|\w+://[^\s,;)]*|#!)"
    text = re.sub(code, lambda match: f"`{match[1]}`" if match[1] else match[0], text)
    return link_pages(text)
