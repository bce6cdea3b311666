"""Recognises passwords, tokens and keys by their names and their looks."""

from __future__ import annotations

import re
from typing import Final

from dkronpy.core.values.environment import without_placeholders

HINT: Final = re.compile(
    r"pass|pwd|secret|token|key|cred|auth|cookie|sig|@|hooks|_live_|gh._|pat[-_]|xox|dkron_|curl|mysql"
)
"""Whatever this module recognises has one of these in its name or its text, in lower case."""

_WORD_BREAK: Final = re.compile(r"[\W_]+|(?<=[a-z0-9])(?=[A-Z])")
_NAME: Final = re.compile(
    r"(?:passw(?:or)?d|passphrase|secret|(?<!page )token|\b(?:ssh|db)?pass|\w pwd"
    r"|\b(?:credentials?|authorization|cookie)"
    r"|\b(?:api|secret|private|access|auth|account|license|signing|encryption|master|subscription) ?key(?: base)?)$"
)
"""The end of a name, with blanks between its words."""
_HARMLESS: Final = re.compile(
    r"(?:(?:bearer|basic|token)\s*)?(?:[$`<%{*].*)?"  # nothing, or what a shell or a template fills in
    r"|true|false|yes|no|on|off|none|null|[0-9]{1,3}|\?|:\w+"
    r"|(?:~|\.\.?)?/[\w./@-]*|[\w./-]+\.(?:json|pem|key|txt)|(?:\w+://|arn:).*",  # where the secret is
    re.IGNORECASE | re.DOTALL,
)
_PRIVATE_KEY: Final = re.compile(r"PRIVATE KEY(?: BLOCK)?-----\s*[\w\\]")
_KNOWN_TOKEN: Final = re.compile(
    r"\b(?:gh[pousr]_|github_pat_|glpat-|xox[abps]-|[sr]k_live_)[\w-]{20}|\bdkron_[\w-]{43}(?![\w-])"
    r"|hooks\.slack\.com/services/\w+/\w+/\w{20}|[?&](?:sig|X-Amz-Signature)=[\w%]{20}"
)
_LOGIN: Final = re.compile(
    r"://[^\s/:@]{0,200}:([^\s/@]{1,200})@|\w:([^\s/@:]{1,200})@(?:tcp|unix)\("
    r"""|\bcurl [^|;\n]{0,200}?(?:-u|--user) ["']?[\w.@-]{1,80}:["']?([^\s"'])"""
    r"""|\bmysql\w{0,9} (?:[^|;&\n]{0,200}? )?-p["']?([^\s"'])"""
)
"""The password in a URL, in a DSN of Go, or in the arguments of curl and MySQL's programs."""
_ASSIGNED: Final = re.compile(
    r"""(?<![\w.-])([\w.-]{1,80}+)(?:=["']?([^\s"'&;,)]{0,200})|"\s{0,9}:\s{0,9}"([^"]{0,200}))"""
    r"""|(?<![\w-])((?i:authorization|x-[\w-]{1,40}|private-token)): ([^"'\n]{0,200})"""
)
"""NAME=VALUE, a field in JSON, or a header."""


def is_secret_name(name: str) -> bool:
    """Whether the name of a variable, a header or an option says that its value is a secret."""
    return _NAME.search(_WORD_BREAK.sub(" ", name[-80:]).strip().lower()) is not None


def has_private_key(text: str) -> bool:
    return _PRIVATE_KEY.search(text) is not None


def is_password(name: str, text: str) -> bool:
    """Whether a value as a whole is probably a password, a token or a key in plain text."""
    text = without_placeholders(text, "$").strip()
    return has_private_key(text) or (is_secret_name(name) and not _HARMLESS.fullmatch(text) and "=$" not in text)


def contains_password(text: str) -> bool:
    """Whether a text, such as a URL or a command, probably has one inside."""
    text = without_placeholders(text, "$")
    if _KNOWN_TOKEN.search(text):
        return True
    if any(login[login.lastindex or 0][0] not in "$`<{*" for login in _LOGIN.finditer(text)):
        return True
    return any(
        is_password(f"db {name}" if name.lower() == "pwd" else name or header, value or field or line)
        for name, value, field, header, line in _ASSIGNED.findall(text)
    )
