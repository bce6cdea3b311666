"""Turns each `{{var: NAME}}` in a statement, or the whole literal that has it, into a parameter, so that no value is
ever read as SQL. Refuses the places in which a database would fail or misread it."""

import re
from typing import Final

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, find_variable_names, placeholder, without_placeholders
from dkronpy.executors.sql.mysql_words import joins_with_pipes
from dkronpy.executors.sql.quoting import Dialect, get_token_pattern, is_comment, read_literal
from dkronpy.executors.sql.statement import SqlParameter, Statement, is_json_document

_CONTEXT_CHARS: Final = 60
_UNITS: Final = "(?:micro)?second|minute|hour|day|week|month|quarter|year"

# These patterns match the end of the SQL before a variable.
_TYPE_PATTERN: Final = re.compile(
    r"(?i)\b(date|interval|timestamptz|time(?:stamp)?(?:\s+with(?:out)?\s+time\s+zone)?)\s*\Z"
)
_LIKE_PATTERN: Final = re.compile(r"(?i)\bi?like\s*(?:binary\s*|(?P<call>(?:lower|upper)\s*\(\s*))?\Z")
_TODAY_PATTERN: Final = re.compile(r"(?i)\b(?:current_date(?:\(\))?|curdate\(\)|date\((?:'now')?\))\s*([-+])\s*\Z")
_NAME_PATTERN: Final = re.compile(
    r"(?i)(?:\b(?:insert\s+into|update|join|table|delete\s+from)\s+|\*\)?\s*from\s+|[_.])\Z"
)
_PREFIX_PATTERN: Final = re.compile(r"(?i)\b(?:[bnx]|u&|_\w+)\Z")

# These match the SQL after it.
_UNIT_PATTERN: Final = re.compile(rf"(?i)\s*+({_UNITS})(?:_[a-z]+)?\b")
_ESCAPE_PATTERN: Final = re.compile(r"(?i)\s*+\)?\s*+escape\s*+'(.)")
_END_PATTERN: Final = re.compile(r"(?!\s*+\|\|)")
_CALL_END_PATTERN: Final = re.compile(r"\s*+\)(?!\s*+\|\|)")

_LAST_UNIT_PATTERN: Final = re.compile(rf"(?i)\}} ?({_UNITS})s?$")
_CODE_PATTERN: Final = re.compile(
    r"(?is)\s*+(?:select\s.*\sfrom\s|insert\s+into\s|delete\s+from\s|update\s+\S+\s+set\s|begin\s.*;)"
)
_NO_PARAMETERS_PATTERN: Final = re.compile(
    r"(?i)\s*+(?:alter|comment|copy|do|drop|grant|notify|revoke|set|truncate|create(?!\s[^;]*\bas\b))\b"
)
"""The statements in which PostgreSQL takes no parameters."""


def split_statement(sql: str, dialect: Dialect) -> Statement:
    """Raises ValueError, with the fix."""
    parts: list[str] = []
    parameters: list[SqlParameter] = []
    end = code_start = 0
    for token in get_token_pattern(dialect).finditer(sql) if "{{" in sql else ():
        before = sql[max(code_start, token.start() - _CONTEXT_CHARS) : token.start()]
        code_start = token.end()
        if is_comment(token[0]) or not (names := find_variable_names(token[0])):
            continue
        variable = placeholder("var", names[0])
        if problem := _find_problem(token, before, variable, dialect):
            raise ValueError(f"statement: {variable} {problem}")
        parameter, taken_before, taken_after = _read_parameter(token, before, dialect)
        parts.append(sql[end : token.start() - taken_before])
        parameters.append(parameter)
        end = token.end() + taken_after
    statement = Statement([*parts, sql[end:]], parameters, dialect)
    if parameters and dialect == "mysql" and joins_with_pipes(statement.render()):
        raise ValueError("statement: MySQL reads || as OR: write concat(A, B) for A || B, or OR if that is meant")
    if parameters and dialect == "postgresql" and _NO_PARAMETERS_PATTERN.match(sql):
        variable = placeholder("var", find_variable_names(parameters[0].template)[0])
        raise ValueError(f"statement: PostgreSQL takes no variables in such a statement: {_advise_call(variable)}")
    return statement


def _advise_call(variable: str) -> str:
    return f"move that SQL into a procedure, and write CALL my_procedure({variable})"


def _find_problem(token: re.Match[str], before: str, variable: str, dialect: Dialect) -> str:
    text = token[0]
    if text[0] == "$" or (text[0] == "'" and dialect != "sqlite" and _CODE_PATTERN.match(text, 1)):
        return f"would become a part of the code in these quotes: {_advise_call(variable)}"
    if text[0] in '"`':
        return "is in the quotes of a name, which no variable can be: write the name itself, or '…' around a text"
    if text[0] == "{" and (_NAME_PATTERN.search(before) or token.string.startswith("_", token.end())):
        return "is a value, and can't be a name or a part of one: write the name itself"
    if text[0] in "Ee" or (text[0] == "'" and _PREFIX_PATTERN.search(before)):
        return "is in a text with a prefix: remove the prefix, and write the text's signs without escapes"
    if dialect in ("mysql", "sqlite"):
        return _find_date_problem(token, before, variable, dialect)
    if text.startswith("'{") and text.endswith("}'") and _is_array(text[1:-1]):
        return f"could add items to this array: write ARRAY[{variable}], with any other items"
    return ""


def _is_array(text: str) -> bool:
    return without_placeholders(text, "1").startswith("{") and not is_json_document(text)


def _find_date_problem(token: re.Match[str], before: str, variable: str, dialect: Dialect) -> str:
    """Find PostgreSQL's ways to count days, which the others refuse, or take for a sum of plain numbers."""
    unit_after = _UNIT_PATTERN.match(token.string, token.end())
    if today := _TODAY_PATTERN.search(token.string, max(token.start() - _CONTEXT_CHARS, 0), token.start()):
        problem, sign, unit = "would be counted with the date's digits, not with its days", today[1], "day"
    elif (typed := _TYPE_PATTERN.search(before)) and typed[1].lower() == "interval":
        if dialect == "mysql" and unit_after:
            return ""
        named = unit_after or _LAST_UNIT_PATTERN.search(token[0].removesuffix("'"))
        problem, unit = "is in an interval that this database doesn't know", named[1].lower() if named else ""
        sign = "+" if before[: typed.start()].rstrip().endswith("+") else "-"
    else:
        return ""
    fix = "write the time as in"
    if not unit or (dialect == "sqlite" and unit in ("microsecond", "week", "quarter")):
        fix, unit = f"make it a number of days, and {fix}", "day"
    if dialect == "mysql":
        return f"{problem}: {fix} {'current_date' if today else 'now()'} {sign} INTERVAL {variable} {unit.upper()}"
    return f"{problem}: {fix} {'date' if today else 'datetime'}('now', '{sign}{variable} {unit}s')"


def _read_parameter(token: re.Match[str], before: str, dialect: Dialect) -> tuple[SqlParameter, int, int]:
    """Return the parameter, and how many characters before and after the token it stands for, too."""
    is_quoted = token[0][0] == "'"
    parameter = SqlParameter(read_literal(token[0], dialect) if is_quoted else token[0], is_quoted)
    if typed := _TYPE_PATTERN.search(before):
        cast = " ".join(typed[1].lower().split())
        if cast == "interval" and dialect == "mysql":
            return parameter, 0, 0
        # A cast to `interval day` would read the number as seconds, so the unit becomes a part of the text.
        unit = _UNIT_PATTERN.match(token.string, token.end()) if cast == "interval" else None
        template = f"{parameter.template} {unit[1]}" if unit else parameter.template
        return SqlParameter(template, True, cast), len(typed[0]), len(unit[0]) if unit else 0
    if not (like := _LIKE_PATTERN.search(before)) or PLACEHOLDER_PATTERN.fullmatch(parameter.template):
        return parameter, 0, 0
    if escape := _ESCAPE_PATTERN.match(token.string, token.end()):
        return parameter._replace(like_escape=escape[1]), 0, 0
    if dialect != "sqlite":
        return parameter._replace(like_escape="\\"), 0, 0
    # SQLite has no escape sign unless the pattern is followed by one.
    if not (rest := (_CALL_END_PATTERN if like["call"] else _END_PATTERN).match(token.string, token.end())):
        return parameter, 0, 0
    template = parameter.template.replace("\\", "\\\\")
    return SqlParameter(template, True, like_escape="\\", suffix=f"{rest[0]} ESCAPE '\\'"), 0, len(rest[0])
