"""Finds the place of each placeholder in a text, such as the login of a URL or a string in JSON. Only the text that the
job's author wrote decides that, never a value."""

import re
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple
from urllib.parse import unquote_plus

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, without_placeholders
from dkronpy.core.values.places import Place, is_json


class Layout(NamedTuple):
    """The places in one kind of text. Each pattern gives a place to its group, or else to all that it matches, and the
    later ones win. The patterns see each placeholder as a row of NUL characters."""

    rest: Place
    parts: tuple[tuple[re.Pattern[str], Place], ...] = ()
    fields: tuple[re.Pattern[str], Callable[[str], str]] | None = None
    """Finds and decodes the parts that may hold JSON of their own, as in `payload={"text": "…"}`."""

    def find_places(self, text: str) -> Iterator[tuple[re.Match[str], Place]]:
        matches = [*PLACEHOLDER_PATTERN.finditer(text)]
        if not (matches and self.parts):
            return ((match, self.rest) for match in matches)
        places = self._paint(_outline(text))
        return ((match, places[match.start()]) for match in matches)

    def find_inner_places(self, text: str) -> dict[int, Place]:
        """Return, by their positions, the places that placeholders have in the JSON of a field. Such a value is written
        for that place first."""
        if self.fields is None:
            return {}
        (pattern, decode), outline = self.fields, _outline(text)
        found: dict[int, Place] = {}
        for field in pattern.finditer(outline):
            if "\0" not in field[0]:
                continue
            inner = decode(field[0])
            is_graphql = outline.endswith(_GRAPHQL_KEYS, 0, field.start()) and _GRAPHQL_PATTERN.match(inner)
            if is_graphql or _INNER_JSON_PATTERN.match(inner):
                places = (_GRAPHQL if is_graphql else _JSON)._paint(inner)
                outer = (field.start() + index for index, char in enumerate(field[0]) if char == "\0")
                found |= zip(outer, (places[index] for index, char in enumerate(inner) if char == "\0"), strict=False)
        return found

    def _paint(self, outline: str) -> list[Place]:
        places = [self.rest] * len(outline)
        for pattern, place in self.parts:
            for part in pattern.finditer(outline):
                start, end = part.span(part.lastindex or 0)
                places[start:end] = [place] * (end - start)
        return places


def _outline(text: str) -> str:
    return PLACEHOLDER_PATTERN.sub(lambda match: "\0" * len(match[0]), text)


def _decode_string(literal: str) -> str:
    """Return enough of a JSON string's text to find the places in it."""
    return re.sub(r"\\(.)", lambda match: " " if match[1] in "nrt" else match[1], literal[1:-1])


_SERVER_PATTERN: Final = re.compile(r"\A(?:[^/?#]*://)?(?:[^/?#]*@)?[^/?#&]*")
_LOGIN_PATTERN: Final = re.compile(r"""://([^\s/?#"';,=]*)@""")
"""The punctuation keeps out the properties of a JDBC URL, as in `//db;password=a;user=b@c`."""
_QUERY_VALUE_PATTERN: Final = re.compile(r"""[?&][\w.\[\]-]++=([^\s&#"']*)""")
_JSON_START_PATTERN: Final = re.compile(r'[\s\[]*+\{\s*+"')
_INNER_JSON_PATTERN: Final = re.compile(r'[\s\[]*+[{\[]?(?<=[{\[])\s*+"')
_STRING_PATTERN: Final = re.compile(r'"(?:[^"\\]|\\.)*+"?')
_GRAPHQL_KEYS: Final = ('"query":', '"query": ')
_GRAPHQL_PATTERN: Final = re.compile(r"\s*+(?:\{|query\b|mutation\b)")
_FORM_FIELDS: Final = (re.compile(r"(?<==)[^&]++"), unquote_plus)
_URL_START_PATTERN: Final = re.compile(r"://|\A\0++[^\s?&]*+[?&]")
"""A URL may begin with a placeholder for its server."""
FORM_TYPE: Final = "application/x-www-form-urlencoded"


def _url_values(place: Place) -> tuple[tuple[re.Pattern[str], Place], ...]:
    return (_LOGIN_PATTERN, place), (_QUERY_VALUE_PATTERN, place)


CALL_URL: Final = Layout(
    Place.URL_PATH,
    (
        (_SERVER_PATTERN, Place.ADDRESS),
        (re.compile(r"\A[^/?#]*://([^/?#]*)@"), Place.URL_VALUE),
        (re.compile(r"[?&][^=&?]*+=([^&]*)|=\0+"), Place.URL_VALUE),
    ),
    _FORM_FIELDS,
)
SERVICE_URL: Final = Layout(
    Place.NAME,
    (
        (_SERVER_PATTERN, Place.ADDRESS),
        (re.compile(r"://[^/?#]*"), Place.ADDRESS),  # The option may list several servers.
        *_url_values(Place.TEXT_URL_VALUE),
    ),
)
"""The URL of a database or a broker. Its driver may not decode the path."""
ADDRESS: Final = Layout(Place.ADDRESS, ((_LOGIN_PATTERN, Place.TEXT_URL_VALUE),))
_JSON: Final = Layout(
    Place.JSON_ITEM,
    ((re.compile(r":\s*+\0+"), Place.JSON_VALUE), (_STRING_PATTERN, Place.JSON_STRING)),
    (_STRING_PATTERN, _decode_string),
)
_GRAPHQL: Final = Layout(Place.TEXT, ((_STRING_PATTERN, Place.JSON_STRING),))
_FORM: Final = Layout(Place.URL_PATH, ((re.compile(r"=[^&]*"), Place.FORM_VALUE),), _FORM_FIELDS)
_XML: Final = Layout(Place.XML, ((re.compile(r"<!\[CDATA\[.*?(?:\]\]>|\Z)", re.DOTALL), Place.CDATA),))
_TEXT: Final = Layout(Place.TEXT)


def of_header(name: str) -> Layout:
    return Layout(Place.ADDRESS if name.lower() == "host" else Place.HEADER)


def of_body(text: str, content_type: str = "", otherwise: Layout = _TEXT) -> Layout:
    """Return the layout of a body or a message. One that is only a placeholder is that value, whatever its type."""
    if "{{" not in text or PLACEHOLDER_PATTERN.fullmatch(text.strip()):
        return otherwise
    sample = without_placeholders(text, "1").strip()
    if (sample[:1] in '{["' and is_json(sample)) or _JSON_START_PATTERN.match(sample):  # also one object per line
        return _JSON
    if FORM_TYPE in content_type.lower():
        return _FORM
    return _XML if "xml" in content_type.lower() or sample.startswith("<?xml") else otherwise


def _has_url(text: str) -> bool:
    return _URL_START_PATTERN.search(_outline(text)) is not None


def of_variable(text: str) -> Layout:
    """Return the layout of a value in a shell job's `env`."""
    return Layout(Place.ENV, _url_values(Place.ENV_URL_VALUE) if _has_url(text) else ())


def of_word(text: str) -> Layout:
    """Return the layout of a word of a command that no shell reads, or of a value in a hosted executor's `env`."""
    return of_body(text, otherwise=Layout(Place.TEXT, _url_values(Place.TEXT_URL_VALUE) if _has_url(text) else ()))
