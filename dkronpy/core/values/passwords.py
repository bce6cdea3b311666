"""Recognises passwords, tokens and keys by their names and formats, so that they can be hidden or warned of."""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Final

from dkronpy.core.values.placeholders import without_placeholders

ADD_MASK_COMMAND: Final = "::add-mask::"
"""A job prints this before a value to have the value masked, as in GitHub Actions."""
PASSWORD_HINT_PATTERN: Final = re.compile(
    r"pass|pw|secret|token|key|cred|auth|cookie|sig|@|hooks|_live_|gh._|pat[-_]|xox|dkron_|curl|mysql|eyj"
)
"""A fast pre-check: the lower-case name or text of every secret that this module recognises matches it."""

_WORD_BREAK_PATTERN: Final = re.compile(r"[\W_]+|(?<=[a-z0-9])(?=[A-Z])")
_SECRET_NAME_PATTERN: Final = re.compile(
    r"(?:passw(?:or)?d|passphrase|secret|(?<!page )token|\b(?:ssh|db)?pass|\w pwd|\bpw"
    r"|\b(?:credentials?|authorization|cookie)"
    r"|\b(?:api|secret|private|access|auth|account|license|signing|encryption|master|subscription) ?key(?: base)?)$"
)
"""Matches the end of a name whose words were separated by spaces."""
_HARMLESS_VALUE_PATTERN: Final = re.compile(
    r"(?:(?:bearer|basic|token)\s*)?(?:[$`<%{*].*)?"  # nothing, or what a shell or a template fills in
    r"|true|false|yes|no|on|off|none|null|[0-9]{1,3}|\?|:\w+"
    r"|(?:~|\.\.?)?/[\w./@-]*|[\w./-]+\.(?:json|pem|key|txt)|(?:\w+://|arn:).*",  # the location of the secret
    re.IGNORECASE | re.DOTALL,
)
_PRIVATE_KEY_PATTERN: Final = re.compile(r"PRIVATE KEY(?: BLOCK)?-----\s*[\w\\]")
_KEY_BLOCK_PATTERN: Final = re.compile(r"-----BEGIN [A-Z ]{0,30}PRIVATE KEY(?s:.*?)(?:-----END[A-Z -]*|\Z)")
_KEY_LINE_PATTERN: Final = re.compile(
    r"^[ +-]*+(?=.*[A-Z])(?=.*[a-z])[A-Za-z0-9+/]{64}(?:[A-Za-z0-9+/]{6})?$", re.MULTILINE
)
"""A line in the middle of a key, as PEM and OpenSSH wrap it. A part of an output may lack the key's first line."""
_KNOWN_TOKEN_PATTERN: Final = re.compile(
    r"\b(?:gh[pousr]_|github_pat_|glpat-|xox[abps]-|[sr]k_live_)[\w-]{20}|\bdkron_[\w-]{43}(?![\w-])"
    r"|hooks\.slack\.com/services/\w+/\w+/\w{20}|[?&](?:sig|X-Amz-Signature)=[\w%]{20}|\beyJ[\w-]{10,200}+\.eyJ"
)
_LOGIN_PATTERN: Final = re.compile(
    r"://[^\s/:@]{0,200}:([^\s/@]{1,200})@|\w:([^\s/@:]{1,200})@(?:tcp|unix)\("
    r"""|\bcurl [^|;\n]{0,200}?(?:-u|--user) ["']?[\w.@-]{1,80}:["']?([^\s"'])"""
    r"""|\bmysql\w{0,9} (?:[^|;&\n]{0,200}? )?-p["']?([^\s"'])"""
)
"""The password in a URL, in a DSN of Go, or in the arguments of curl and MySQL's programs."""
_ASSIGNMENT_PATTERN: Final = re.compile(
    r"""(?<![\w.-])(?P<name>[\w.-]{1,80}+)(?=
        =(?![=>])\\?["']?(?P<argument>[^\s"'&;,)\\]{0,200})
        | \\?["']?\]?[ \t]{0,40}+(?::=?|=>?)\s{0,40}+b?\\?(?P<quote>["'])(?P<quoted>(?:(?!\\?(?P=quote)).){0,200})
        | (?::|[ \t]{1,40}+=)[ \t]{1,40}+(?P<bare>[^"'\n]{1,200})
        | >(?P<element>[^<\n]{1,200})</
    )""",
    re.VERBOSE,
)
"""A name and its value, as in a shell, a URL, JSON, a program's text, a header, YAML, an INI file or XML. The value is
not consumed, because it may have further names, as in `Env: "A=1 TOKEN=abc"`."""
_NO_VALUE_PATTERN: Final = re.compile(
    r"(?!(?i:bearer|basic|token)\b)[^\W\d_]++,? [^\W\d_]"  # a sentence, as in `token: could not be renewed`
    r"|(?i:ok|(?:un)?set|empty|(?:in)?valid|expired|missing|required|hidden|redacted|str|string)\b(?![-@!])"
    r"|[A-Za-z_][A-Za-z_.]*+[(\[]|[a-z_]++\.[A-Za-z_.]++(?!\S)"  # code, as in `token = response.text`
    r"|[\[(|>#]"
)
"""What follows a name and a colon without being its value."""
_HEADER_NAME_PATTERN: Final = re.compile(r"(?i:authorization|cookie)|\w+-[\w-]+")
_LABEL_PATTERN: Final = re.compile(r" *+[\w .]{1,60}?  +")
_SWITCH_PATTERN: Final = re.compile(r"true|false|none|null", re.IGNORECASE)
_KEY_NAME_PATTERN: Final = re.compile(
    r"(?<!public)(?<!publishable)(?<!sort)(?<!cache)(?:^|_)(?:keys?|salt|pepper)(?:_[0-9]+|_base64)?$"
    r"|(?:secret|password|token)_(?:v?[0-9]+|base64|old|new)$",
    re.IGNORECASE,
)
_KEY_VALUE_PATTERN: Final = re.compile(r"(?![~.]*/[\w./@-]*$).{12,}", re.DOTALL)
"""Shorter values are names, such as that of a column. A path says where the key is."""
_WEBHOOK_PATTERN: Final = re.compile(
    r"(?i)https?://(?:hooks?\.|hc-ping\.|[\w.-]*webhook|\S*/(?:web)?hooks?/\S|[\w-]+@)"
)
"""A URL that lets anybody post, or has a key as its login."""


def is_secret_name(name: str) -> bool:
    """Return whether the name of a variable, a header or an option says that its value is a secret."""
    return _ends_like_secret_name(name[-80:])


@lru_cache(1024)  # The pattern is slow, and all jobs have the same few options.
def _ends_like_secret_name(end: str) -> bool:
    return _SECRET_NAME_PATTERN.search(_WORD_BREAK_PATTERN.sub(" ", end).strip().lower()) is not None


def has_private_key(text: str) -> bool:
    return _PRIVATE_KEY_PATTERN.search(text) is not None


def is_password(name: str, text: str) -> bool:
    """Return whether a value as a whole is probably a password, a token or a key in plain text."""
    text = without_placeholders(text, "$").strip()
    if has_private_key(text):
        return True
    return is_secret_name(name) and not _HARMLESS_VALUE_PATTERN.fullmatch(text) and "=$" not in text


def list_passwords(variables: Mapping[str, str]) -> list[str]:
    """Return what must be masked in the final values of variables. Of a URL with a login, that is only its password."""
    passwords: list[str] = []
    for name, value in variables.items():
        logins = [password for url, dsn, *_ in _LOGIN_PATTERN.findall(value) if (password := url or dsn)]
        is_named = is_secret_name(name) and not _SWITCH_PATTERN.fullmatch(value)
        is_key = has_private_key(value) or (_KEY_NAME_PATTERN.search(name) and _KEY_VALUE_PATTERN.fullmatch(value))
        is_webhook = _WEBHOOK_PATTERN.match(value) or ("hook" in name.lower() and value.startswith("http"))
        if value.startswith(("Bearer ", "Basic ")):
            passwords.append(value.partition(" ")[2])
        elif is_named or is_key or is_webhook or (not logins and contains_password(value)):
            passwords.append(value)
        passwords += logins
    return [password for password in passwords if password]


def contains_password(text: str) -> bool:
    """Return whether a text, such as a URL or a command, probably contains a password, a token or a key."""
    text = without_placeholders(text, "$")
    if _KNOWN_TOKEN_PATTERN.search(text):
        return True
    # The other patterns are slow, and most lines of output lack what they need.
    logins = _LOGIN_PATTERN.finditer(text) if "@" in text or "curl " in text or "mysql" in text else ()
    if any(login[login.lastindex or 0][0] not in "$`<{*" for login in logins):
        return True
    if "=" not in text and ":" not in text and "</" not in text:
        return False
    # Inside a text, a bare `pwd` is taken for a database password. As a variable's name, it is the working directory.
    pairs = _list_assignments(text) if PASSWORD_HINT_PATTERN.search(text.lower()) else ()
    return any(is_password(f"db {name}" if name.lower() == "pwd" else name, value) for name, value in pairs)


def _list_assignments(text: str) -> Iterator[tuple[str, str]]:
    for match in _ASSIGNMENT_PATTERN.finditer(text.replace("\\n", "\n")):  # JSON may hold a document.
        name, bare = match["name"], match["bare"]
        if bare is None:
            yield name, match["argument"] or match["quoted"] or match["element"] or ""
        elif _HEADER_NAME_PATTERN.fullmatch(name) or not _NO_VALUE_PATTERN.match(bare):
            scheme, _, rest = bare.partition(" ")
            value = rest if scheme.lower() in ("bearer", "basic", "token") else bare
            yield name, value.lstrip().partition(" ")[0].rstrip(",;)]}\\")


def hide_password_lines(text: str, notice: str) -> str:
    """Replace private keys and the lines that seem to hold a password, for a reader who must see none. Known secrets
    are masked already, but a job's author or the job itself may have written others."""
    text = _KEY_LINE_PATTERN.sub(notice, _KEY_BLOCK_PATTERN.sub(notice, text))
    has_hint = PASSWORD_HINT_PATTERN.search
    if not has_hint(text.lower()):
        return text
    lines = text.split("\n")
    return "\n".join(_hide_line(line, notice) if has_hint(line.lower()) else line for line in lines)


def _hide_line(line: str, notice: str) -> str:
    """A row of a table keeps its label, which may be the name of the value."""
    label = match[0] if (match := _LABEL_PATTERN.match(line)) else ""
    is_hidden = contains_password(line) or is_password(label, line.removeprefix(label))
    return ("" if contains_password(label) else label) + notice if is_hidden else line
