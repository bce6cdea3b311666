"""A statement with its parameters, and how they get the values of a run."""

import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Final, NamedTuple

from dkronpy.core.values import layouts
from dkronpy.core.values.filling import Values
from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, without_placeholders
from dkronpy.core.values.places import NULL_TYPE, is_json
from dkronpy.executors.sql.lists import is_list_item, read_items
from dkronpy.executors.sql.quoting import Dialect, fill_secrets

_VALUES_PATTERN: Final = re.compile(r"(?i)\bvalues\s*+\(")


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

    def bind_items(self, values: Values) -> list[SqlParameter]:
        """Return a parameter for each item that this one stands for in `IN (…)`. Raises ValueError."""
        match = PLACEHOLDER_PATTERN.fullmatch(self.template)
        if match and (items := read_items(values.find(match), match[0], is_quoted=self.is_quoted)):
            return [self._replace(value=item.text, type=item.type, is_quoted=item.type == "string") for item in items]
        return [self.bind(values)]

    @property
    def is_doubtful_truth(self) -> bool:
        """Whether the value could be meant as a boolean or as a text."""
        return not self.is_quoted and self.type != "boolean" and (self.value or "").lower() in ("true", "false")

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
        parts, parameters, before = [self.parts[0]], list[SqlParameter](), self.parts[0]
        for parameter, after in zip(self.parameters, self.parts[1:], strict=True):
            try:
                bound = parameter.bind_items(values) if is_list_item(before, after) else [parameter.bind(values)]
                self._require_clear_truth(bound[0], before)
            except ValueError as error:
                raise ValueError(f"statement: {error}") from None
            parameters += bound
            parts += [", "] * (len(bound) - 1) + [after]
            before += f"?{after}"
        return Statement([fill_secrets(part, values.secrets, self.dialect) for part in parts], parameters, self.dialect)

    def _require_clear_truth(self, parameter: SqlParameter, before: str) -> None:
        """MySQL and SQLite compare the text `true` as 0. As 1 or 0, it would be just as wrong beside a text."""
        if self.dialect != "postgresql" and parameter.is_doubtful_truth and not _VALUES_PATTERN.search(before):
            name = parameter.template
            fix = f"write (lower('{name}') = 'true') for a boolean, or '{name}' for a text"
            raise ValueError(f"{name} is true or false, but as a text, which this database would take for 0: {fix}")
