"""Replaces placeholders so that the receiver of a request or a message reads each value as it is.

Administrators and authors set secrets and the cluster's variables, so these may be whole parts of a URL or a body. All
other variables are *inputs*: whoever starts a run, or a parent's output, decides them. An input is always one value."""

import html
import re
from collections.abc import Callable, Container, Mapping
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import quote, quote_plus

import msgspec

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, has_placeholders, without_placeholders

type Escape = Callable[[str], str]

_JSON_STRING_PATTERN: Final = re.compile(r'("(?:[^"\\]|\\.)*+"?)')
_JSON_START_PATTERN: Final = re.compile(r'[\s\[]*+\{\s*+"')
_JSON_LITERAL_PATTERN: Final = re.compile(r"true|false|null|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?")
_NUMBER_PATTERN: Final = re.compile(r"(?:\+|(-))?([0-9]*)(\.[0-9]*)?([eE][+-]?[0-9]+)?")
"""A parameter may be `08` or `.5`, which JSON doesn't allow."""
_FORM_VALUE_PATTERN: Final = re.compile(r"(=[^&]*)")
_FORM_TYPE: Final = "application/x-www-form-urlencoded"
_SERVER_PATTERN: Final = re.compile(r"(?:[^/?#]*://)?(?:[^/?#]*@)?(?P<host>[^/?#&]*)")
_WORD_PATTERN: Final = re.compile(r"\w[\w.+-]*")


class Values(NamedTuple):
    """What the placeholders of one execution stand for. `settings` names the `variables` that are no inputs."""

    secrets: Mapping[str, str]
    variables: Mapping[str, str] = {}
    settings: Container[str] = ()
    files: Mapping[str, str] = {}
    types: Mapping[str, str] = {}
    """The declared types of parameters, such as `integer`."""

    def fill(self, text: str, escape: Escape = str, escape_input: Escape | None = None) -> str:
        """Return the text with its values, in one pass, so that a placeholder in a value stays text. `escape_input`
        replaces `escape` for inputs. Raises ValueError."""
        if "{{" not in text:
            return text
        return PLACEHOLDER_PATTERN.sub(lambda match: self.resolve(match, escape, escape_input or escape), text)

    def resolve(self, match: re.Match[str], escape: Escape, escape_input: Escape) -> str:
        if match["secret"]:
            return escape(self.secrets[match["secret"]])
        if match["file"]:
            return self.files.get(match["file"], match[0])
        if (value := self.variables.get(match["var"])) is None:
            raise ValueError(f"{match[0]} has no value in this run: set it, or remove it from the job")
        try:
            return escape(value) if match["var"] in self.settings else escape_input(value)
        except ValueError as error:
            raise ValueError(f"{match[0]} {error}") from None


def fill_secrets(text: str, secrets: Mapping[str, str]) -> str:
    """Return the text with the values of its secrets. Other placeholders stay."""
    if "{{" not in text:
        return text
    return PLACEHOLDER_PATTERN.sub(lambda match: secrets[match["secret"]] if match["secret"] else match[0], text)


def fill_body(text: str, values: Values, content_type: str = "") -> str:
    """Return a body with its values. They are escaped in the strings of JSON and in the values of a form, and inputs
    also in the rest of these and in XML. Raises ValueError."""
    if not has_placeholders(text) or PLACEHOLDER_PATTERN.fullmatch(text.strip()):
        return values.fill(text)
    sample = without_placeholders(text, "1").strip()
    if (sample[:1] in '{["' and _is_json(sample)) or _JSON_START_PATTERN.match(sample):  # also one object per line
        pattern, escape, fill_rest = _JSON_STRING_PATTERN, escape_for_json, partial(_fill_outside_strings, values)
    elif is_form(content_type):
        pattern, escape, fill_rest = _FORM_VALUE_PATTERN, quote_plus, partial(values.fill, escape_input=quote_plus)
    else:
        is_xml = "xml" in content_type.lower() or sample.startswith("<?xml")
        return values.fill(text, escape_input=html.escape if is_xml else str)
    parts = enumerate(pattern.split(text))  # The pattern's matches are at the odd indexes.
    return "".join(values.fill(part, escape) if n % 2 else fill_rest(part) for n, part in parts)


def is_form(content_type: str) -> bool:
    return _FORM_TYPE in content_type.lower()


def fill_url(template: str, values: Values, escape_input: Escape = lambda text: quote(text, safe="")) -> str:
    """Return a URL with its values. A secret or a setting is escaped in the login and after `=`. Elsewhere, it may be
    several parts of the URL. Raises ValueError."""
    server = _SERVER_PATTERN.match(template)
    assert server is not None  # The match may be empty.

    def resolve(match: re.Match[str]) -> str:
        start = match.start()
        is_part = (start < server.start("host") and "://" in template[:start]) or template[start - 1 : start] == "="
        escape = escape_url_part if is_part else str.strip
        return values.resolve(match, escape, escape_input if is_part or start >= server.end() else refuse_as_address)

    url = PLACEHOLDER_PATTERN.sub(resolve, template)
    for segment in template[server.end() :].partition("?")[0].split("/"):
        names = (match["var"] for match in PLACEHOLDER_PATTERN.finditer(segment))
        # Servers drop these segments, or the one before them, even if they are escaped.
        if any(name and name not in values.settings for name in names) and values.fill(segment) in ("", ".", ".."):
            raise ValueError(f"{segment} is empty, . or .., which would change the path: give it another value")
    return url


def escape_url_part(text: str) -> str:
    return quote(text.strip(), safe=":")


def fill_header(name: str, text: str, values: Values) -> str:
    """Return a header's value. Raises ValueError."""
    return values.fill(text, escape_input=refuse_as_address if name.lower() == "host" else _require_header_text)


def _require_header_text(text: str) -> str:
    if text != text.strip(" \t") or any(char < " " and char != "\t" for char in text):
        raise ValueError("has a line break, a control character or a blank at its end, which no header can carry")
    return text


def refuse_as_address(_value: str) -> str:
    raise ValueError("can't choose a host or a file: only a secret or an unchanged variable of the cluster can")


def require_word(text: str) -> str:
    if not _WORD_PATTERN.fullmatch(text):
        raise ValueError("must be one word of letters, digits and . _ + - in this option")
    return text


def escape_for_json(text: str) -> str:
    """Return the text as it appears between the quotes of a JSON string."""
    return msgspec.json.encode(text).decode()[1:-1]


def _fill_outside_strings(values: Values, text: str) -> str:
    def resolve(match: re.Match[str]) -> str:
        return values.resolve(match, str, partial(_as_json_value, values.types.get(match["var"], "")))

    return PLACEHOLDER_PATTERN.sub(resolve, text)


def _as_json_value(type: str, text: str) -> str:
    if type in ("integer", "number") and (number := _NUMBER_PATTERN.fullmatch(text)):
        sign, whole, fraction, exponent = number.groups("")
        return f"{sign}{whole.lstrip('0') or 0}{fraction.removesuffix('.')}{exponent}"
    is_literal = type != "string" and _JSON_LITERAL_PATTERN.fullmatch(text)
    return text if is_literal else f'"{escape_for_json(text)}"'


def _is_json(text: str) -> bool:
    try:
        msgspec.json.decode(text, type=msgspec.Raw)
    except msgspec.DecodeError, RecursionError:
        return False
    return True
