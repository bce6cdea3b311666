"""Says which types the parameters of a statement may have on PostgreSQL, the most fitting ones first.

A value that has a type gets it, like a literal. Text gets the type that the server expects in its place. Where the
statement is invalid that way, a value may also be what the server expects, and text what it looks like."""

import re
from collections.abc import Iterator, Sequence
from itertools import chain, combinations, islice, product
from typing import Final

from dkronpy.executors.sql.statement import SqlParameter, Statement

INFERRED: Final = ""
_MAX_TRIES: Final = 64
_CAST_PATTERN: Final = re.compile(r"(?i)\s*+(?:::|as\b)")
_DATE: Final = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"
_SHAPE_PATTERN: Final = re.compile(
    rf"""(?P<integer>-?[0-9]{{1,30}}) | (?P<numeric>-?[0-9]*+\.[0-9]+) | (?P<date>{_DATE})
    | (?P<timestamptz>{_DATE}[ T][0-9:.]++(?:Z|[-+][0-9:]+)?) | (?P<jsonb>[\[{{].*)
    | (?P<interval>(?:-?[0-9.]++\ ?(?:sec|min|hour|day|week|mon|year)[a-z]*+\ ?)++)""",
    re.VERBOSE | re.DOTALL,
)


def list_typings(parameters: Sequence[SqlParameter]) -> Iterator[list[str]]:
    """Yield a type for each parameter. The fewer of them differ from their first choice, the earlier it comes."""
    choices = [*map(_list_choices, parameters)]
    first = [each[0] for each in choices]
    open_indexes = [index for index, each in enumerate(choices) if len(each) > 1]
    changes = (
        dict(zip(indexes, types, strict=True))
        for count in range(len(open_indexes) + 1)
        for indexes in combinations(open_indexes, count)
        for types in product(*(choices[index][1:] for index in indexes))
    )
    all_inferred = dict.fromkeys(open_indexes, INFERRED)
    for change in chain(islice(changes, _MAX_TRIES), [all_inferred]):
        yield [change.get(index, type) for index, type in enumerate(first)]


def takes_number_for_interval(statement: Statement, types: Sequence[str]) -> bool:
    """Whether the server would read an integer as seconds without being told to, as in `created + {{var: DAYS}}`."""
    return any(
        (parameter.type, type) == ("integer", "interval") and not _CAST_PATTERN.match(after)
        for parameter, type, after in zip(statement.parameters, types, statement.parts[1:], strict=True)
    )


def _list_choices(parameter: SqlParameter) -> Sequence[str]:
    value = parameter.value
    if parameter.cast:
        return (parameter.cast,)
    if value is None:
        return INFERRED, "integer", "date"
    if parameter.type == "integer":
        return _fit_integer(value), INFERRED
    if parameter.type == "number":
        return ("numeric",)
    if parameter.type in ("boolean", "date"):
        return parameter.type, INFERRED
    if not (shape := _SHAPE_PATTERN.fullmatch(value)):
        return (INFERRED,)
    return INFERRED, _fit_integer(value) if shape["integer"] else str(shape.lastgroup)


def _fit_integer(text: str) -> str:
    """Return the smallest usual type, because dates and many functions take no `bigint`."""
    size = abs(float(text))
    return "integer" if size < 1 << 31 else "bigint" if size < 1 << 63 else "numeric"
