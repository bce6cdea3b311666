"""Reads and writes the quoted parts of SQL, as each database has them."""

import re
from collections.abc import Mapping
from typing import Final, Literal

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN

type Dialect = Literal["postgresql", "mysql", "sqlite", ""]
"""It is unknown until a run starts if a secret or a variable holds the URL."""

_OTHER_TOKENS: Final = r"""|`[^`]*+`|--[^\n]*+|/\*.*?(?:\*/|\Z)|\{\{[^{}]*+\}\}"""
_TOKEN_PATTERN: Final = re.compile(
    r"""\b[Ee]'(?:[^'\\]|\\.|'')*+'?|'(?:[^']|'')*+'|"[^"]*+"|\B\$(\w*+)\$.*?(?:\$\1\$|\Z)""" + _OTHER_TOKENS, re.DOTALL
)
_MYSQL_TOKEN_PATTERN: Final = re.compile(
    r"""'(?:[^'\\]|\\.|'')*+'?|"(?:[^"\\]|\\.)*+"?|\#[^\n]*+""" + _OTHER_TOKENS, re.DOTALL
)
_MYSQL_ESCAPE_PATTERN: Final = re.compile(r"''|\\(.)", re.DOTALL)
_MYSQL_ESCAPES: Final = {"0": "\0", "b": "\b", "n": "\n", "r": "\r", "t": "\t", "Z": "\x1a", "%": r"\%", "_": r"\_"}


def get_token_pattern(dialect: Dialect) -> re.Pattern[str]:
    """Return the pattern for literals, quoted names, comments and placeholders."""
    return _MYSQL_TOKEN_PATTERN if dialect == "mysql" else _TOKEN_PATTERN


def is_comment(token: str) -> bool:
    return token.startswith(("--", "/*", "#"))


def read_literal(token: str, dialect: Dialect) -> str:
    """Return the text that a literal in single quotes stands for."""
    if dialect != "mysql":
        return token[1:-1].replace("''", "'")
    return _MYSQL_ESCAPE_PATTERN.sub(lambda match: _MYSQL_ESCAPES.get(match[1], match[1] or "'"), token[1:-1])


def fill_secrets(sql: str, secrets: Mapping[str, str], dialect: Dialect) -> str:
    """Return the SQL with its secrets. They are not bound, because statements that set a password take no parameters.
    Outside quotes, a secret is SQL."""

    def fill(match: re.Match[str]) -> str:
        token = match[0]
        if "{{" not in token or is_comment(token):
            return token
        if token[0] == "$":  # Dollar quotes have no escapes. What they enclose is nearly always code.
            start = token.index("$", 1) + 1
            return token[:start] + fill_secrets(token[start:], secrets, dialect)
        return PLACEHOLDER_PATTERN.sub(
            lambda each: _escape(secrets[each["secret"]], token[0], dialect) if each["secret"] else each[0], token
        )

    return get_token_pattern(dialect).sub(fill, sql) if "{{" in sql else sql


def _escape(text: str, opening: str, dialect: Dialect) -> str:
    if opening == "{":
        return text
    quote = "'" if opening in "Ee" else opening
    if opening in "Ee" or (dialect == "mysql" and opening != "`"):
        text = text.replace("\\", "\\\\")
    return text.replace(quote, quote * 2)
