"""The scripts that complete command lines in shells."""

from __future__ import annotations

import argparse
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from dkronpy.cli.base.parser import Parser

# ---- What shells need to know about the command line: all commands, their options and their values.


class Listed(NamedTuple):
    """Values that a command of `dkron` lists in one of its columns. `of_job`: only those of the job that the first
    argument names."""

    command: str
    column: int = 1
    of_job: bool = False


Values = tuple[str, ...] | Listed | None
"""What an option or an argument can be: choices, files (`FILES`), what a command lists, or None for anything."""
FILES: Final = ("<file>",)
_NAMES: Final = {
    "JOB": Listed("job list"),
    "NODE": Listed("node list"),
    "GROUP": Listed("group list"),
    "CALENDAR": Listed("calendar list"),
    "CHANNEL": Listed("channel list"),
    "EXECUTOR": Listed("executor list"),
    **dict.fromkeys(("FILE", "FILE.timer", "URL|FILE", "DIR"), FILES),
}
"""The possible values by an argument's placeholder."""
_IDS: Final = {
    "execution": Listed("execution list --limit 50 --job", 2, of_job=True),
    "trigger": Listed("trigger list --job", 2, of_job=True),
    "link": Listed("link list --job", 2, of_job=True),
    "notification": Listed("notification list"),
    "silence": Listed("silence list"),
}
"""The possible values of the placeholders ID and RUN, by the command that they belong to."""


class Option(NamedTuple):
    names: tuple[str, ...]
    about: str
    takes: bool
    """Whether it takes a value."""
    values: Values


class Node(NamedTuple):
    """A command: its words after `dkron`, its subcommands with their help, its options, and the values of each
    argument. `repeats`: there can be more arguments like the last one."""

    path: tuple[str, ...]
    commands: tuple[tuple[str, str], ...]
    options: tuple[Option, ...]
    arguments: tuple[Values, ...]
    repeats: bool


def grammar(parser: Parser, path: tuple[str, ...] = ()) -> Iterator[Node]:
    """Yield every command with its options, from the top down."""
    actions = (parser.described() if parser.described else parser)._actions  # argparse has no public way to read them
    below = parser.commands.choices if parser.commands else {}
    about = {choice.dest: choice.help or "" for choice in parser.commands._get_subactions()} if parser.commands else {}
    arguments = [action for action in actions if not action.option_strings and action.nargs != argparse.PARSER]
    yield Node(
        path,
        tuple((name, about.get(name) or about[_words(command)[-1]]) for name, command in below.items()),
        tuple(
            Option(tuple(action.option_strings), _help(action), action.nargs != 0, _values(parser, action))
            for action in actions
            if action.option_strings
        ),
        tuple(_values(parser, action) for action in arguments),
        any(action.nargs in ("*", "+") for action in arguments),
    )
    for name, command in below.items():
        yield from grammar(command, (*path, name))


def _words(parser: Parser) -> list[str]:
    """Return the words of a command after `dkron`, also if it is called by an alias."""
    return parser.prog.split()[1:]


def _help(action: argparse.Action) -> str:
    return "" if action.help in (None, argparse.SUPPRESS) else action.help.replace("%%", "%")


def _values(parser: Parser, action: argparse.Action) -> Values:
    if action.choices is not None:
        return tuple(map(str, action.choices))
    name = action.metavar if isinstance(action.metavar, str) else ""
    return _IDS.get(_words(parser)[0]) if name in ("ID", "RUN") else _NAMES.get(name)


# ---- The completion scripts, each a function with the shell's name.


def bash(nodes: Sequence[Node]) -> str:
    lines = [
        "# bash completion of dkron",
        "_dkron_column() {  # COLUMN COMMAND...",
        '    dkron "${@:2}" --format tabular 2>/dev/null | tail -n +2 | cut -f "$1"',
        "}",
        "_dkron() {",
        '    local cur="${COMP_WORDS[COMP_CWORD]}" prev="${COMP_WORDS[COMP_CWORD-1]}" at="" word="" skip="" i',
        "    local -a given=()",
        "    COMPREPLY=()",
        "    for ((i = 1; i < COMP_CWORD; i++)); do",
        '        word="${COMP_WORDS[i]}"',
        '        if [[ -n $skip ]]; then skip=""; continue; fi',
        "        if [[ $word == -- ]]; then",  # a command to record follows
        '            COMPREPLY=($(compgen $([[ $prev == -- ]] && echo -c) -f -- "$cur")); return',
        "        fi",
        '        case "$word" in',
        f"            {'|'.join(_taking(nodes))}) skip=1 ;;",
        "            -*) ;;",
        '            *) case " $_dkron_paths " in *" $at/$word "*) at="$at/$word" ;; *) given+=("$word") ;; esac ;;',
        "        esac",
        "    done",
        '    case "$at $prev" in',
    ]
    for node in nodes:
        for option in node.options:
            if option.takes:
                where = "|".join(f'"{_path(node)} {name}"' for name in option.names)
                lines.append(f"        {where}) {_bash_words(option.values)}; return ;;")
    lines += ["    esac", '    if [[ $cur == -* ]]; then case "$at" in']
    for node in nodes:
        options = tuple(name for option in node.options for name in option.names)
        lines.append(f'        "{_path(node)}") {_bash_words(options)} ;;')
    lines += ["    esac; return; fi", '    case "$at ${#given[@]}" in']
    for node in nodes:
        if node.commands:
            lines.append(f'        "{_path(node)} 0") {_bash_words(tuple(name for name, _ in node.commands))} ;;')
        for number, values in enumerate(node.arguments):
            last = node.repeats and number == len(node.arguments) - 1
            lines.append(f'        "{_path(node)} "{"*" if last else number}) {_bash_words(values)} ;;')
    paths = " ".join(_path(node) for node in nodes if node.path)
    lines += ["    esac", "}", f'_dkron_paths="{paths}"', "complete -F _dkron dkron"]
    return "\n".join(lines) + "\n"


def zsh(nodes: Sequence[Node]) -> str:
    """Return the bash script with a prelude: zsh can load bash completions."""
    return "autoload -Uz +X bashcompinit && bashcompinit\n" + bash(nodes)


def fish(nodes: Sequence[Node]) -> str:
    lines = [
        "# fish completion of dkron",
        "function __dkron_column  # COLUMN COMMAND...",
        "    dkron $argv[2..] --format tabular 2>/dev/null | tail -n +2 | cut -f $argv[1]",
        "end",
        "function __dkron_words",
        f"    set -l takes {' '.join(_taking(nodes))}",
        "    set -l skip",
        "    for word in (commandline -opc)[2..-1]",
        '        if test -n "$skip"',
        "            set skip",
        "        else if contains -- $word $takes",
        "            set skip 1",
        "        else if not string match -q -- '-*' $word",
        "            echo $word",
        "        end",
        "    end",
        "end",
        "function __dkron_in  # the words begin with these",
        "    set -l found (__dkron_words)",
        '    string match -q -- "$argv *" "$found "',
        "end",
        "function __dkron_at  # after these words come COUNT others",
        "    set -l found (__dkron_words)",
        "    __dkron_in $argv[2..]; and test (count $found) -eq (math $argv[1] + (count $argv) - 1)",
        "end",
        "complete -c dkron -f",
        "complete -c dkron -n 'contains -- -- (commandline -opc)' -F  # a command to record",
    ]
    for node in nodes:
        path = " ".join(node.path)
        within = f" -n {_quoted(f'__dkron_in {path}')}" if path else ""
        for name, about in node.commands:
            at = _quoted(f"__dkron_at 0 {path}".rstrip())
            lines.append(f"complete -c dkron -n {at} -a {_quoted(name)} -d {_quoted(about)}")
        for number, values in enumerate(node.arguments):
            last = node.repeats and number == len(node.arguments) - 1
            at = within if last else f" -n {_quoted(f'__dkron_at {number} {path}')}"
            if values is not None:
                lines.append(f"complete -c dkron{at} {_fish_words(values, len(node.path))}")
        for option in node.options:
            names = " ".join(f"-l {name[2:]}" if name.startswith("--") else f"-s {name[1:]}" for name in option.names)
            words = _fish_words(option.values, len(node.path))
            values = f" {'-r' if option.values == FILES else '-x'} {words}".rstrip() if option.takes else ""
            lines.append(f"complete -c dkron{within} {names}{values} -d {_quoted(option.about)}")
    return "\n".join(lines) + "\n"


def _path(node: Node) -> str:
    return "".join(f"/{name}" for name in node.path)


def _taking(nodes: Iterable[Node]) -> list[str]:
    """Return the options that take a value."""
    return sorted({name for node in nodes for option in node.options if option.takes for name in option.names})


def _bash_words(values: Values) -> str:
    """Return the code that sets the possible words."""
    if values is None:
        return "COMPREPLY=()"
    if values == FILES:
        return 'COMPREPLY=($(compgen -f -- "$cur"))'
    if isinstance(values, Listed):
        job = ' "${given[0]}"' if values.of_job else ""
        return f'COMPREPLY=($(compgen -W "$(_dkron_column {values.column} {values.command}{job})" -- "$cur"))'
    return f'COMPREPLY=($(compgen -W "{" ".join(values)}" -- "$cur"))'


def _fish_words(values: Values, depth: int) -> str:
    """Return the arguments of `complete` for the possible words. The command that they belong to has `depth` words."""
    if values is None:
        return ""
    if values == FILES:
        return "-F"
    if isinstance(values, Listed):
        job = f" (__dkron_words)[{depth + 1}]" if values.of_job else ""
        return f"-a {_quoted(f'(__dkron_column {values.column} {values.command}{job})')}"
    return f"-a {_quoted(' '.join(values))}"


def _quoted(text: str) -> str:
    """Quote a text for fish."""
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"
