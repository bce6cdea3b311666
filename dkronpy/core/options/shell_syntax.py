"""Finds shell syntax in commands that run without a shell.

An *operator* ends a command in a shell. Without one, the next command would become arguments of the first, so that
`rm -r a && cp b c` deletes `b`. An *expansion*, such as `$HOME` or `*`, only stays as it is written."""

import re
from collections.abc import Sequence
from typing import Final

SHELL_FIX: Final = "set executor_config.shell to true, or put plain text in single quotes"
LIST_FIX: Final = f"write the command as one text instead of a list. Then {SHELL_FIX}"
_LINE_BREAKS: Final = "line breaks"
_EXPANSIONS: Final = frozenset("$`*~")
_SPECIAL_CHAR_PATTERN: Final = re.compile(r"[|&;<>$`*~#\n]")
_QUOTED_PATTERN: Final = re.compile(r"""\\(?:.|$)|'[^']*'|"(?:[^"\\]|\\.)*\"""", re.DOTALL)
_NOT_EXPANDED_PATTERN: Final = re.compile(r"\\.|[^$`{(\w]", re.DOTALL)
"""The characters within double quotes that can't be part of an expansion."""
_EXPANDER_PATTERN: Final = re.compile(
    r"(?a)(?:\S*/)?(?:(?:ba|da|z|k|a|fi|s|r)?sh|su|runuser|\w*awk|perl|php|sed|jq|envsubst)"
)
"""Programs that interpret `$` themselves."""
_GLOB_FLAG_PATTERN: Final = re.compile(r"-i?(?:name|path)|--(?:exclude|include)")
_SYNTAX_PATTERN: Final = re.compile(
    r"""(?P<operator>
        \|\|? | && | ;
        | (?:^[0-9&]|(?<![-=<>]))(?:>>?|<<?)(?!=)
        | (?<![<>])&
    )
    | (?P<expansion>\$[A-Za-z_{(] | ` | \* | ^~(?=\w*(?:/|$)))
    | (?P<comment>^\#$)""",
    re.VERBOSE | re.ASCII,
)
"""Matches within one word."""
_OPERATOR_ITEM_PATTERN: Final = re.compile(r"\|\|?|&&?|;|<|[0-9&]?>(?!=)\S*")
_SEPARATOR_FLAG_PATTERN: Final = re.compile(r"-[A-Za-z]{0,3}[dFst]|--?[\w-]{0,30}(?:delim|sep|terminated)[\w-]{0,30}")
_PATTERN_OPERANDS: Final = {"grep": 1, "egrep": 1, "fgrep": 1, "tr": 2, "expr": 2, "test": 2}
"""By program, how many of its first operands may be any sign."""
_FIND_ACTIONS: Final = frozenset({"-exec", "-execdir", "-ok", "-okdir"})
"""The options of `find` whose command ends with the argument `;`."""
_LOOKALIKE_PATTERN: Final = re.compile(r"(?<![^\s=])(?:[“”„‘‚]|[–—](?=\w))|[\u00a0\u202f\u200b\ufeff]")
"""Quotes, hyphens and blanks of web pages and word processors, where programs need plain ones."""


def mask_quoted_text(command: str) -> str:
    """Return a command of the same length, with letters in the place of quoted and escaped text."""
    return _QUOTED_PATTERN.sub(lambda quoted: "x" * len(quoted[0]), command)


def has_expander(words: Sequence[str]) -> bool:
    """Whether a command starts a program that may give `$NAME` a meaning."""
    return any(map(_EXPANDER_PATTERN.fullmatch, words))


def find_lookalike_char(command: str) -> str:
    """Return the first unquoted character that only looks like a quote, a hyphen or a blank, or else ""."""
    match = None if command.isascii() else _LOOKALIKE_PATTERN.search(mask_quoted_text(command))
    return match[0] if match else ""


def find_shell_syntax(command: str) -> tuple[str, ...]:
    """Return the operators and expansions in a command. Comments and `line breaks` count as operators.

    Quoted and escaped text is plain, except for `$` and backticks in double quotes."""
    if not _SPECIAL_CHAR_PATTERN.search(command):
        return ()
    words = mask_quoted_text(command).split()
    expanding = not has_expander(words)
    is_find = not _FIND_ACTIONS.isdisjoint(words)
    masked = _QUOTED_PATTERN.sub(lambda quoted: _keep_expansions(quoted[0], expanding=expanding), command)
    syntax: dict[str, None] = {}
    previous_word = ""
    for word in masked.split():
        # `_is_literal` searches the word, so it must not be asked again for each repetition.
        for operator, expansion, comment in dict.fromkeys(_SYNTAX_PATTERN.findall(word)):
            text = operator or comment or expansion[0]
            if not (_is_literal(text, word, previous_word) or (is_find and word == ";")):
                syntax[text] = None
        previous_word = word
    # A line that begins with `-` just continues the arguments, which works without a shell.
    later_lines = [line.strip() for line in masked.strip().split("\n")[1:]]
    if "\\" in masked or any(line and line[0] != "-" for line in later_lines):
        syntax[_LINE_BREAKS] = None
    return tuple(syntax)


def find_operators(command: str) -> tuple[str, ...]:
    return tuple(part for part in find_shell_syntax(command) if part not in _EXPANSIONS)


def find_operator_items(arguments: Sequence[str]) -> tuple[str, ...]:
    """Return the operators in a command that is written as a list. Only a whole item can be one."""
    kept = [
        word
        if word in _FIND_ACTIONS or (_OPERATOR_ITEM_PATTERN.fullmatch(word) and not _is_data(arguments, n))
        else "x"
        for n, word in enumerate(arguments)
    ]
    return find_operators(" ".join(kept))


def _is_data(arguments: Sequence[str], index: int) -> bool:
    """Whether an item that looks like an operator is a separator or a pattern, as in `[cut, -d, ";"]`."""
    word, program = arguments[index], arguments[0].rpartition("/")[2]
    operands = [each for each in arguments[1:index] if each[:1] != "-"] if index < 6 else arguments
    if index and len(operands) < _PATTERN_OPERANDS.get(program, 0):
        return True
    if not index or word not in (";", "|"):
        return False
    following = arguments[index + 1] if index + 1 < len(arguments) else "-"
    return following[:1] == "-" or _SEPARATOR_FLAG_PATTERN.fullmatch(arguments[index - 1]) is not None


def describe_shell_syntax(syntax: Sequence[str], fix: str = SHELL_FIX) -> str:
    """Return the message about what one of the functions above has found."""
    *others, last = (part if part == _LINE_BREAKS else f"'{part}'" for part in syntax)
    return f"contains {', '.join(others)}{' and ' * bool(others)}{last}, which only a shell understands: {fix}"


def _keep_expansions(quoted: str, *, expanding: bool) -> str:
    """Replace quoted text by letters, except for what a shell would expand in it. Keep the mark of a continued line."""
    if quoted == "\\\n":
        return "\\\n"
    return "x" + _NOT_EXPANDED_PATTERN.sub(".", quoted) if expanding and quoted[0] == '"' else "x"


def _is_literal(syntax: str, word: str, previous_word: str) -> bool:
    """Return whether the syntax is probably plain text in an argument, although a shell would interpret it."""
    if syntax == "*":
        return word.startswith("-") or _GLOB_FLAG_PATTERN.fullmatch(previous_word) is not None
    if syntax not in ("&", ";") or word.endswith(syntax):
        return False
    return "://" in word or (syntax == "&" and "=" in word.rpartition("&")[2])  # a URL, or the fields of a form
