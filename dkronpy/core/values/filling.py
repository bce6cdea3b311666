"""Replaces the placeholders in a text by the values of one execution, as the table in `places.py` says."""

import re
from collections.abc import Container, Mapping
from typing import NamedTuple

from dkronpy.core.values import layouts
from dkronpy.core.values.layouts import Layout
from dkronpy.core.values.placeholders import placeholder_name
from dkronpy.core.values.places import NULL_TYPE, Place, Source, Value, put


class Values(NamedTuple):
    """What the placeholders of one execution stand for. `settings` names the `variables` that are no inputs."""

    secrets: Mapping[str, str]
    variables: Mapping[str, str] = {}
    settings: Container[str] = ()
    files: Mapping[str, str] = {}
    types: Mapping[str, str] = {}
    """The types of the variables that have one. A variable of the type `null` may be absent."""

    def find(self, match: re.Match[str]) -> Value:
        """Return the value for a match of `PLACEHOLDER_PATTERN`. Raises ValueError."""
        if name := match["secret"]:
            return Value(self.secrets[name], source=Source.SECRET)
        if path := match["file"]:
            return Value(self.files.get(path, match[0]), source=Source.FILE)
        name = match["var"]
        type = self.types.get(name, "")
        if name not in self.variables and type != NULL_TYPE:
            raise ValueError(f"{match[0]} has no value in this run: set it, or remove it from the job")
        text = self.variables.get(name, "")
        if (type, text) == (NULL_TYPE, "null"):  # A parent has returned that there is no value.
            text = ""
        return Value(text, type, Source.CLUSTER if name in self.settings else Source.INPUT)

    def fill(self, text: str, layout: Layout, *, only_secrets: bool = False) -> str:
        """Return the text with its values, in one pass, so that a placeholder in a value stays text. Raises
        ValueError."""
        if "{{" not in text:
            return text
        parts: list[str] = []
        end = 0
        inner_places = layout.find_inner_places(text)
        for match, place in layout.find_places(text):
            if match["secret"] or not only_secrets:
                parts += text[end : match.start()], self._write(match, place, inner_places.get(match.start()))
                end = match.end()
        return "".join(parts) + text[end:]

    def _write(self, match: re.Match[str], place: Place, inner_place: Place | None) -> str:
        value = self.find(match)
        try:
            if inner_place is not None:
                value = value._replace(text=put(value, inner_place))
            return put(value, place, placeholder_name(match))
        except ValueError as error:
            raise ValueError(f"{match[0]} {error}") from None


def fill_secrets(text: str, secrets: Mapping[str, str]) -> str:
    """Return the value of a variable with its secrets. Other placeholders stay."""
    return Values(secrets).fill(text, layouts.of_variable(text), only_secrets=True) if "{{" in text else text


def fill_url(template: str, values: Values) -> str:
    """Return a call's URL with its values. Raises ValueError."""
    url = values.fill(template, layouts.CALL_URL)
    for segment in template.partition("?")[0].split("/")[1:]:
        places = layouts.CALL_URL.find_places(segment)
        has_input = any(values.find(match).source is Source.INPUT for match, _ in places)
        # Servers drop these segments, or the one before them, even if they are escaped.
        if has_input and values.fill(segment, Layout(Place.TEXT)) in ("", ".", ".."):
            raise ValueError(f"{segment} is empty, . or .., which would change the path: give it another value")
    return url
