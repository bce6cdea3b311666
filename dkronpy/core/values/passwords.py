"""Recognises passwords, tokens and keys by their names and formats, so that they can be hidden or warned of."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from dkronpy.core.values.placeholders import without_placeholders

ADD_MASK_COMMAND: Final = "::add-mask::"
"""A job prints this before a value to have the value masked, as in GitHub Actions."""
PASSWORD_HINT_PATTERN: Final = re.compile(
    r"pass|pw|secret|token|key|cred|auth|cookie|sig|@|hooks|_live_|gh._|pat[-_]|xox|dkron_|curl|mysql"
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
_KNOWN_TOKEN_PATTERN: Final = re.compile(
    r"\b(?:gh[pousr]_|github_pat_|glpat-|xox[abps]-|[sr]k_live_)[\w-]{20}|\bdkron_[\w-]{43}(?![\w-])"
    r"|hooks\.slack\.com/services/\w+/\w+/\w{20}|[?&](?:sig|X-Amz-Signature)=[\w%]{20}"
)
_LOGIN_PATTERN: Final = re.compile(
    r"://[^\s/:@]{0,200}:([^\s/@]{1,200})@|\w:([^\s/@:]{1,200})@(?:tcp|unix)\("
    r"""|\bcurl [^|;\n]{0,200}?(?:-u|--user) ["']?[\w.@-]{1,80}:["']?([^\s"'])"""
    r"""|\bmysql\w{0,9} (?:[^|;&\n]{0,200}? )?-p["']?([^\s"'])"""
)
"""The password in a URL, in a DSN of Go, or in the arguments of curl and MySQL's programs."""
_ASSIGNMENT_PATTERN: Final = re.compile(
    r"""(?<![\w.-])([\w.-]{1,80}+)(?:=["']?([^\s"'&;,)]{0,200})|"\s{0,9}:\s{0,9}"([^"]{0,200}))"""
    r"""|(?<![\w-])((?i:authorization|x-[\w-]{1,40}|private-token)): ([^"'\n]{0,200})"""
)
"""NAME=VALUE, a field in JSON, or a header."""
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
    if "=" not in text and '"' not in text and ": " not in text:
        return False
    # Inside a text, a bare `pwd` is taken for a database password. As a variable's name, it is the working directory.
    return any(
        is_password(f"db {name}" if name.lower() == "pwd" else name or header, value or field or line)
        for name, value, field, header, line in _ASSIGNMENT_PATTERN.findall(text)
    )
