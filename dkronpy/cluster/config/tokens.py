"""Reads the file of HTTP tokens. Each line is `read TOKEN [NAME]` or `write TOKEN [NAME]`. A `#` at the beginning of a
word starts a comment. The token and its name can be in quotes.

Only digests are kept in memory, so the settings can be shown without revealing a token."""

import hashlib
import os
import re
import stat
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.cluster.config.keys import did_you_mean
from dkronpy.util.files.text import FormatError, decode_text, read_bytes

_MIN_TOKEN_CHARS: Final = 16
_FORMAT_HINT: Final = "write one token per line: read|write TOKEN [NAME]"
_WORD_PATTERN: Final = re.compile(r"""#.*|"[^"]*"(?!\S)|'[^']*'(?!\S)|\S+""")
_QUOTES: Final = ('"', "'")


class TokenScope(StrEnum):
    """The requests that a token allows."""

    READ = "read"
    """Requests that change nothing."""
    WRITE = "write"
    """All requests."""


@dataclass(frozen=True, slots=True)
class FileToken:
    """A token's scope, the name under which its changes are recorded, and the SHA-256 of its text."""

    scope: TokenScope
    name: str
    digest: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class TokenFile:
    tokens: tuple[FileToken, ...]
    problems: tuple[str, ...]
    warnings: tuple[str, ...]


def read_tokens(path: Path) -> TokenFile:
    """Read a token file. Never raises: the result lists every problem with its line, without the tokens."""
    try:
        with path.open("rb") as file:
            status = os.fstat(file.fileno())
            text = decode_text(read_bytes(file))
    except FormatError as error:
        return TokenFile((), (f"{path}: {error}",), ())
    except OSError as error:
        return TokenFile((), (f"{path}: can't be read: {error.strerror}",), ())
    tokens: dict[bytes, FileToken] = {}
    problems: list[str] = []
    warnings: list[str] = []
    mode = stat.S_IMODE(status.st_mode)
    # A file of root that is meant for the agent's group, as Kubernetes mounts a secret, needs the group's permission.
    needs_group = status.st_uid != os.geteuid() and status.st_gid in (os.getegid(), *os.getgroups())
    if mode & (0o007 if needs_group else 0o077):
        fix = f"run chmod {640 if needs_group else 600} {path}"
        warnings.append(f"{path}: other users can read the tokens (mode {mode:o}): {fix}")
    lines: dict[bytes, int] = {}
    for number, text_line in enumerate(text.split("\n"), 1):
        where = f"{path}, line {number}"
        try:
            line = _parse_line(text_line)
        except ValueError as error:
            problems.append(f"{where}: {error}: {_FORMAT_HINT}")
            continue
        if line is None:
            continue
        token = FileToken(line.scope, line.name or f"token-{number}", hashlib.sha256(line.token.encode()).digest())
        if token.digest in lines:
            problems.append(f"{where}: same token as in line {lines[token.digest]}: remove one")
            continue
        lines[token.digest] = number
        tokens[token.digest] = token
        if len(line.token) < _MIN_TOKEN_CHARS:
            fix = f"the token is easy to guess: use at least {_MIN_TOKEN_CHARS} characters; dkron keygen makes one"
            if len(line.name) >= _MIN_TOKEN_CHARS:
                fix = "the token is shorter than its name, which logs contain: write the token first"
            warnings.append(f"{where}: {fix}")
    if not tokens and not problems:
        problems.append(f"{path}: contains no tokens: {_FORMAT_HINT}")
    return TokenFile(tuple(tokens.values()), tuple(problems), tuple(warnings))


def find_write_token(text: str) -> str:
    """Return the first token with the scope `write` in a valid file's text; "" if there is none."""
    lines = filter(None, map(_parse_line, text.split("\n")))
    return next((line.token for line in lines if line.scope is TokenScope.WRITE), "")


class _TokenLine(NamedTuple):
    scope: TokenScope
    token: str
    name: str


def _parse_line(text: str) -> _TokenLine | None:
    """Parse a line; return None if it is empty. Raises ValueError, which never shows the token."""
    words = [word for word in _WORD_PATTERN.findall(text) if not word.startswith("#")]
    if not words:
        return None
    if words[0].lower() not in tuple(TokenScope):
        # Don't show the word: if the scope is missing, it is the token.
        raise ValueError(f"the first word must be read or write{did_you_mean(words[0], TokenScope)}")
    token, name, *rest = *map(_unquote, words[1:]), "", ""
    if not token or not (token.isascii() and token.isprintable()) or " " in token or any(rest):
        raise ValueError("after the scope, write a token of ASCII characters and at most one name")
    return _TokenLine(TokenScope(words[0].lower()), token, name)


def _unquote(word: str) -> str:
    return word[1:-1] if len(word) > 1 and word[0] == word[-1] and word[0] in _QUOTES else word
