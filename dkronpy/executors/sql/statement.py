"""A statement with its parameters, and how they get the values of a run."""

import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import NamedTuple

from dkronpy.core.values import layouts
from dkronpy.core.values.filling import Values
from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, without_placeholders
from dkronpy.core.values.places import NULL_TYPE, is_json
from dkronpy.executors.sql.quoting import Dialect, fill_secrets


class SqlParameter(NamedTuple):
    template: str
    """A placeholder, or the text of a literal that has placeholders."""
    is_quoted: bool
    cast: str = ""
    """The type before a literal, as in `date '…'`, in lower case."""
    like_escape: str = ""
    """In a pattern of LIKE, the sign that makes `%` and `_` plain text."""
    suffix: str = ""
    """SQL that must follow the parameter on SQLite."""
    value: str | None = ""
    type: str = ""
    """The value's type, if it is known and the statement has no quotes around it."""

    @property
    def typed_value(self) -> str | int | Decimal | None:
        """The value for a database that doesn't convert texts. SQLite and MySQL would read the text `true` as 0."""
        if self.value is None or self.type not in ("boolean", "integer", "number"):
            return self.value
        if self.type == "boolean":
            return int(self.value == "true")
        number = Decimal(self.value)
        return int(number) if self.type == "integer" and abs(number) < 1 << 63 else number

    def bind(self, values: Values) -> SqlParameter:
        """Raises ValueError."""
        if match := PLACEHOLDER_PATTERN.fullmatch(self.template):
            text, type, _ = values.find(match)
            if type == NULL_TYPE:
                return self._replace(value=None)
            # KEY=VALUE lines can't say that a value is a number, so a parent's string may be one.
            is_open = type == "string" and match["var"].startswith("PARENT_")
            return self._replace(value=text, type="" if self.is_quoted or is_open else type)
        found = [values.find(match) for match in PLACEHOLDER_PATTERN.finditer(self.template)]
        if (self.like_escape or self.cast) and any(each.type == NULL_TYPE for each in found):
            return self._replace(value=None)  # An empty text would make a pattern match every row.
        if is_json_document(self.template):
            return self._replace(value=values.fill(self.template, layouts.of_body(self.template)))
        texts = (self._escape(each.text) for each in found)
        return self._replace(value=PLACEHOLDER_PATTERN.sub(lambda _: next(texts), self.template))

    def _escape(self, text: str) -> str:
        sign = self.like_escape
        return re.sub(f"[%_{re.escape(sign)}]", lambda match: sign + match[0], text) if sign else text


def is_json_document(template: str) -> bool:
    sample = without_placeholders(template, "1").strip()
    return sample.startswith(("[", "{")) and is_json(sample)


class Statement(NamedTuple):
    """A statement that is split at its parameters. `parts` has one item more than `parameters`."""

    parts: Sequence[str]
    parameters: Sequence[SqlParameter]
    dialect: Dialect

    def render(self, mark: Callable[[int], str] = lambda _: "?") -> str:
        """Return the SQL, with `mark(index)` for each parameter."""
        return self.parts[0] + "".join(mark(index) + part for index, part in enumerate(self.parts[1:]))

    def bind(self, values: Values) -> Statement:
        """Raises ValueError."""
        try:
            parameters = [parameter.bind(values) for parameter in self.parameters]
        except ValueError as error:
            raise ValueError(f"statement: {error}") from None
        parts = [fill_secrets(part, values.secrets, self.dialect) for part in self.parts]
        return Statement(parts, parameters, self.dialect)
