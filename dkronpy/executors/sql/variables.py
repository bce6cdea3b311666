"""Turns each `{{var: NAME}}` in a statement into a parameter, so that no value is ever read as SQL."""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, find_variable_names, placeholder

_OTHER_TOKENS: Final = r"""|"[^"]*+"|`[^`]*+`|--[^\n]*+|/\*.*?(?:\*/|\Z)|\{\{[^{}]*+\}\}"""
_TOKEN_PATTERN: Final = re.compile(
    r"""\b[Ee]'(?:[^'\\]|\\.|'')*+'?|'(?:[^']|'')*+'|\B\$(\w*+)\$.*?(?:\$\1\$|\Z)""" + _OTHER_TOKENS, re.DOTALL
)
_MYSQL_TOKEN_PATTERN: Final = re.compile(r"""'(?:[^'\\]|\\.|'')*+'?|\#[^\n]*+""" + _OTHER_TOKENS, re.DOTALL)


class SqlParameter(NamedTuple):
    name: str
    is_quoted: bool
    """Whether the placeholder was a whole literal: `'{{var: NAME}}'`."""
    value: str = ""
    type: str = ""
    """The type that the job declares, if any."""

    @property
    def typed_value(self) -> str | float:
        """The value for a database that doesn't convert texts. SQLite and MySQL would read the text `true` as 0."""
        if self.is_quoted or self.type not in ("boolean", "integer", "number"):
            return self.value
        if self.type == "boolean":
            return int(self.value == "true")
        if self.type == "integer":
            return number if abs(number := int(self.value)) < 1 << 63 else self.value
        return float(self.value)


class Statement(NamedTuple):
    """A statement that is split at its parameters. `parts` has one item more than `parameters`."""

    parts: Sequence[str]
    parameters: Sequence[SqlParameter]

    def render(self, mark: Callable[[int], str] = lambda _: "?") -> str:
        """Return the SQL, with `mark(index)` for each parameter."""
        return self.parts[0] + "".join(mark(index) + part for index, part in enumerate(self.parts[1:]))

    def bind(self, variables: Mapping[str, str], types: Mapping[str, str]) -> Statement:
        """Raises ValueError."""
        if missing := next((each.name for each in self.parameters if each.name not in variables), ""):
            raise ValueError(f"statement: {placeholder('var', missing)} has no value in this run")
        bound = [each._replace(value=variables[each.name], type=types.get(each.name, "")) for each in self.parameters]
        return self._replace(parameters=bound)


def split_statement(sql: str, *, is_mysql: bool) -> Statement:
    """Raises ValueError for a variable that is only a part of a literal or a name."""
    parts: list[str] = []
    parameters: list[SqlParameter] = []
    end = 0
    for token in (_MYSQL_TOKEN_PATTERN if is_mysql else _TOKEN_PATTERN).finditer(sql) if "{{" in sql else ():
        text = token[0]
        if text.startswith(("--", "/*", "#")) or not (names := find_variable_names(text)):
            continue
        is_quoted = text[0] == "'"
        if not PLACEHOLDER_PATTERN.fullmatch(text[1:-1] if is_quoted else text):
            fix = "move it out of the quotes, and join it to other text with || or concat()"
            raise ValueError(f"statement: {placeholder('var', names[0])} is bound as a whole value: {fix}")
        parts.append(sql[end : token.start()])
        parameters.append(SqlParameter(names[0], is_quoted))
        end = token.end()
    return Statement([*parts, sql[end:]], parameters)
