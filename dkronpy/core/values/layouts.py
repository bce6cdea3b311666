"""Finds the place of each placeholder in a text, such as the login of a URL or a string in JSON. Only the text that the
job's author wrote decides that, never a value."""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, without_placeholders
from dkronpy.core.values.places import Place, is_json


class Layout(NamedTuple):
    """The places in one kind of text. Each pattern gives a place to its group, or else to all that it matches, and the
    later ones win. The patterns see each placeholder as a row of NUL characters."""

    rest: Place
    parts: tuple[tuple[re.Pattern[str], Place], ...] = ()

    def find_places(self, text: str) -> Iterator[tuple[re.Match[str], Place]]:
        matches = [*PLACEHOLDER_PATTERN.finditer(text)]
        if not (matches and self.parts):
            return ((match, self.rest) for match in matches)
        outline = PLACEHOLDER_PATTERN.sub(lambda match: "\0" * len(match[0]), text)
        places = [self.rest] * len(text)
        for pattern, place in self.parts:
            for part in pattern.finditer(outline):
                start, end = part.span(part.lastindex or 0)
                places[start:end] = [place] * (end - start)
        return ((match, places[match.start()]) for match in matches)


_SERVER_PATTERN: Final = re.compile(r"\A(?:[^/?#]*://)?(?:[^/?#]*@)?[^/?#&]*")
_LOGIN_PATTERN: Final = re.compile(r"""://([^\s/?#"';,=]*)@""")
"""The punctuation keeps out the properties of a JDBC URL, as in `//db;password=a;user=b@c`."""
_QUERY_VALUE_PATTERN: Final = re.compile(r"""[?&][\w.\[\]-]++=([^\s&#"']*)""")
_JSON_START_PATTERN: Final = re.compile(r'[\s\[]*+\{\s*+"')
_FORM_TYPE: Final = "application/x-www-form-urlencoded"


def _url_values(place: Place) -> tuple[tuple[re.Pattern[str], Place], ...]:
    return (_LOGIN_PATTERN, place), (_QUERY_VALUE_PATTERN, place)


CALL_URL: Final = Layout(
    Place.URL_PATH,
    (
        (_SERVER_PATTERN, Place.ADDRESS),
        (re.compile(r"\A[^/?#]*://([^/?#]*)@"), Place.URL_VALUE),
        (re.compile(r"[?&][^=&?]*+=([^&]*)|=\0+"), Place.URL_VALUE),
    ),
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
    ((re.compile(r":\s*+\0+"), Place.JSON_VALUE), (re.compile(r'"(?:[^"\\]|\\.)*+"?'), Place.JSON_STRING)),
)
_FORM: Final = Layout(Place.URL_PATH, ((re.compile(r"=[^&]*"), Place.FORM_VALUE),))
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
    if _FORM_TYPE in content_type.lower():
        return _FORM
    return _XML if "xml" in content_type.lower() or sample.startswith("<?xml") else otherwise


def of_variable(text: str) -> Layout:
    """Return the layout of a value in a shell job's `env`."""
    return Layout(Place.ENV, _url_values(Place.ENV_URL_VALUE) if "://" in text else ())


def of_word(text: str) -> Layout:
    """Return the layout of a word of a command that no shell reads, or of a value in a hosted executor's `env`."""
    return of_body(text, otherwise=Layout(Place.TEXT, _url_values(Place.TEXT_URL_VALUE) if "://" in text else ()))
