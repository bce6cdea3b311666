"""The table that says how a value from each source is put into each place. A cell either writes the value so that the
receiver reads exactly that value, or refuses the job when it is saved. The manual's table is generated from it.

`layouts.py` finds the places in a text, and `filling.py` the values."""

import html
import re
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final, NamedTuple
from urllib.parse import quote, quote_plus, unquote
from xml.parsers import expat

import msgspec

NULL_TYPE: Final = "null"
"""The type of JSON's null, and of a value that a run may lack."""

_NUMBER_PATTERN: Final = re.compile(r"(?:\+|(-))?([0-9]*)(\.[0-9]*)?([eE][+-]?[0-9]+)?")
"""A parameter may be `08` or `.5`, which JSON doesn't allow."""
_WORD_PATTERN: Final = re.compile(r"\w[\w.+-]*")
_ENCODED_PATTERN: Final = re.compile(r"(?:[^%/?#@\s]|%[0-9A-Fa-f]{2})*+")
_NOT_IN_HEADER_PATTERN: Final = re.compile(r"\A[ \t]|[ \t]\Z|[\0-\x08\n-\x1f\x7f]")
_NOT_IN_XML_PATTERN: Final = re.compile(r"[\0-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
_XML_BLANKS: Final = {ord(char): f"&#{ord(char)};" for char in "\t\n\r"}
"""A parser turns these into spaces in an attribute, and drops a carriage return anywhere."""


class Source(Enum):
    INPUT = "An input"
    """A value that comes with the run: from a parameter, a schedule, the run itself or a parent. It is always one
    value, because whoever decides it may not be allowed to edit the job."""
    CLUSTER = "A variable of the cluster"
    SECRET = "A secret"
    FILE = "A file"


class Value(NamedTuple):
    text: str
    type: str = ""
    """`string`, `integer`, `number`, `boolean`, `date`, `null`, `json` for a list or an object, or "" if unknown."""
    source: Source = Source.INPUT


class Place(Enum):
    ADDRESS = "A host, an address or the name of a key file"
    URL_VALUE = "A call's URL: the login, or a value after `=`"
    URL_PATH = "The rest of a call's URL, or a name in a form"
    HEADER = "A header"
    JSON_STRING = "A string in JSON"
    JSON_VALUE = "A field's value in JSON, without quotes"
    JSON_ITEM = "A list's item in JSON, without quotes"
    FORM_VALUE = "A value in a form"
    XML = "XML"
    CDATA = "CDATA in XML"
    SQL = "An SQL statement"
    ENV = "A shell job's `env`"
    ENV_URL_VALUE = "A URL's login or query value in a shell job's `env`"
    TEXT = "A whole or plain body, another executor's `env`, or a word of a command that no shell reads"
    TEXT_URL_VALUE = "A URL's login or query value in another executor's `url` or `env`, or in such a word"
    SHELL_CODE = "A command that a shell reads"
    NAME = "Any other option, such as an image or a topic"


class Rule(NamedTuple):
    """A cell of the table."""

    summary: str
    write: Callable[[Value], str] | None
    """Raises ValueError for a value that the place can't hold."""
    refusal: str = ""
    """Why a job is refused, with the fix. `{name}` is the value's name. If the cell can also `write`, a stored job
    keeps running, and `intended` lets a new one through."""


def put(value: Value, place: Place, name: str = "NAME") -> str:
    """Return the text that stands for the value in that place. Raises ValueError."""
    rule = TABLE[place][value.source]
    if rule.write is None:
        raise ValueError(rule.refusal.format(name=name))
    return rule.write(value)


def list_escaped_forms(secret: str) -> set[str]:
    """Return the other texts that a secret may become, also in the reader of a URL. Masks hide them too."""
    if secret.isascii() and secret.isalnum():
        return set()
    value = Value(secret, source=Source.SECRET)
    places = (Place.URL_VALUE, Place.FORM_VALUE, Place.JSON_STRING)
    forms = {*(put(value, place) for place in places), html.escape(secret)}
    in_json = value._replace(text=put(value, Place.JSON_STRING))
    forms |= {put(in_json, place) for place in places}  # in the JSON of a field
    forms |= {secret.replace("'", "'\\''"), secret.replace('"', '""')}  # after `set -x`, and in CSV
    forms |= {text.replace("'", "''") for text in (secret, secret.replace("\\", "\\\\"))}  # in SQL
    return (forms | {unquote(secret)} if _is_percent_encoded(secret) else forms) - {secret}


def is_json(text: str) -> bool:
    try:
        msgspec.json.decode(text, type=msgspec.Raw)
    except msgspec.DecodeError, RecursionError:
        return False
    return True


# ---- How values are written.


def _as_it_is(value: Value) -> str:
    return value.text


def _write_address(value: Value) -> str:
    """The option may also hold a whole private key, whose last line break is a part of it."""
    return value.text if "\n" in (stripped := value.text.strip()) else stripped


def _encode(value: Value) -> str:
    return quote(value.text, safe="")


def _encode_for_form(value: Value) -> str:
    return quote_plus(value.text)


def _encode_parts(value: Value) -> str:
    return quote(value.text.strip(), safe="%/?:@!$&'()*+,;=")


def _encode_login(value: Value) -> str:
    """A stored value may be the whole login, `user:password`."""
    return quote(value.text.strip(), safe=":")


def _encode_once(value: Value) -> str:
    return value.text.strip() if _is_percent_encoded(value.text.strip()) else _encode_login(value)


def _is_percent_encoded(text: str) -> bool:
    return "%" in text and _ENCODED_PATTERN.fullmatch(text) is not None and "\ufffd" not in unquote(text)


def _write_header(value: Value) -> str:
    text = value.text if value.source is Source.INPUT else value.text.strip()
    if _NOT_IN_HEADER_PATTERN.search(text):
        raise ValueError("has a line break, a control character or a blank at its end, which no header can carry")
    return text


def _write_json_string(value: Value) -> str:
    return msgspec.json.encode(value.text).decode()[1:-1]


def _write_json_value(value: Value) -> str:
    text, type, source = value
    if type == NULL_TYPE:
        return "null"
    if type in ("integer", "number") and (number := _NUMBER_PATTERN.fullmatch(text)):
        sign, whole, fraction, exponent = number.groups("")
        return f"{sign}{whole.lstrip('0') or 0}{fraction.removesuffix('.')}{exponent}"
    if source is Source.INPUT and not type:  # It may be a number, true, false or null, but adds no fields.
        is_text = text != text.strip() or text[:1] in '"[{'
    else:
        is_text = type in ("string", "date")
    return f'"{_write_json_string(value)}"' if is_text or not is_json(text) else text


def _write_json_items(value: Value) -> str:
    is_several = value.text.strip() and (is_json(f"[{value.text}]") or is_json(f"{{{value.text}}}"))
    return value.text if is_several else _write_json_value(value)


def _require_xml_text(text: str) -> str:
    if _NOT_IN_XML_PATTERN.search(text):
        raise ValueError("has a control character, which XML can't carry")
    return text


def _escape_xml(value: Value) -> str:
    return html.escape(_require_xml_text(value.text)).translate(_XML_BLANKS)


def _escape_xml_once(value: Value) -> str:
    if "<" not in value.text and "&" not in value.text:
        return _escape_xml(value)
    try:
        expat.ParserCreate().Parse(f"<a>{value.text}</a>", True)
    except expat.ExpatError:
        return _escape_xml(value)
    return value.text


def _write_cdata(value: Value) -> str:
    return _require_xml_text(value.text).replace("]]>", "]]]]><![CDATA[>").replace("\r", "]]>&#13;<![CDATA[")


def _require_word(value: Value) -> str:
    if not _WORD_PATTERN.fullmatch(value.text):
        raise ValueError("must be one word of letters, digits and . _ + - in this option")
    return value.text


# ---- The table.

_AS_IT_IS: Final = Rule("as it is", _as_it_is)
_ENCODED: Final = Rule("percent-encoded", _encode)
_ENCODED_ONCE: Final = Rule("percent-encoded, unless it already is", _encode_once)
_HEADER: Final = Rule("as it is", _write_header)
_JSON_STRING: Final = Rule("escaped", _write_json_string)
_JSON_TYPED: Final = Rule("with its type", _write_json_value)
_FORM_VALUE: Final = Rule("percent-encoded", _encode_for_form)
_CDATA: Final = Rule("escaped", _write_cdata)
_NO_FILE: Final = Rule(
    "refused",
    _as_it_is,
    'is only read in the env of the executor shell: store it as a secret, and write "{{{{secret: NAME}}}}"',
)
_CODE_PROBLEM: Final = "would become a part of a shell's code"
_USE_VARIABLE: Final = 'write "${name}", which the shell must see outside single quotes'
_USE_ENV: Final = "add SECRET: {{secret: {name}}} to env, and " + _USE_VARIABLE.format(name="SECRET")


def _row(of_input: Rule, stored: Rule, *, secret: Rule | None = None, file: Rule = _NO_FILE) -> Mapping[Source, Rule]:
    """`stored` is for the cluster's variables and secrets. Those who set them may make them several parts of a text."""
    return {Source.INPUT: of_input, Source.CLUSTER: stored, Source.SECRET: secret or stored, Source.FILE: file}


TABLE: Final[Mapping[Place, Mapping[Source, Rule]]] = {
    Place.ADDRESS: _row(
        Rule("refused", None, "can't choose a host or a file: use a secret, or a cluster's variable that no run sets"),
        Rule("as it is", _write_address),
    ),
    Place.URL_VALUE: _row(_ENCODED, Rule("percent-encoded", _encode_login)),
    Place.URL_PATH: _row(_ENCODED, Rule("as it is, also several parts", _encode_parts)),
    Place.HEADER: _row(_HEADER, _HEADER),
    Place.JSON_STRING: _row(_JSON_STRING, _JSON_STRING),
    Place.JSON_VALUE: _row(_JSON_TYPED, Rule("as it is if it is JSON, or else a string", _write_json_value)),
    Place.JSON_ITEM: _row(_JSON_TYPED, Rule("as it is if it is JSON items, or else a string", _write_json_items)),
    Place.FORM_VALUE: _row(_FORM_VALUE, _FORM_VALUE),
    Place.XML: _row(Rule("escaped", _escape_xml), Rule("escaped, unless it is XML", _escape_xml_once)),
    Place.CDATA: _row(_CDATA, _CDATA),
    # The executor gets the statement with its placeholders, and the values beside it.
    Place.SQL: _row(Rule("bound", _as_it_is), Rule("bound", _as_it_is), secret=Rule("escaped in quotes", _as_it_is)),
    Place.ENV: _row(_AS_IT_IS, _AS_IT_IS, file=_AS_IT_IS),
    Place.ENV_URL_VALUE: _row(_ENCODED, _ENCODED_ONCE, file=_ENCODED_ONCE),
    Place.TEXT: _row(_AS_IT_IS, _AS_IT_IS),
    Place.TEXT_URL_VALUE: _row(_ENCODED, _ENCODED_ONCE),
    Place.SHELL_CODE: _row(
        Rule("refused", None, f"{_CODE_PROBLEM}: {_USE_VARIABLE}"),
        Rule("refused", _as_it_is, f"{_CODE_PROBLEM}: {_USE_VARIABLE}"),
        secret=Rule("refused", _as_it_is, f"{_CODE_PROBLEM}: {_USE_ENV}"),
    ),
    Place.NAME: _row(Rule("one word of letters, digits and `._+-`", _require_word), _AS_IT_IS),
}
