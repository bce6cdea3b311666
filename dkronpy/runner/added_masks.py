"""Reads the lines of a job's output with `::add-mask::`, which name a value that must be masked."""

import re
from collections.abc import Callable
from typing import Final

from dkronpy.core.values.passwords import ADD_MASK_COMMAND
from dkronpy.runner.secret_values import SecretMask

_MARK: Final = ADD_MASK_COMMAND.encode()
_MAX_VALUE_BYTES: Final = 64_000

# Nothing marks the end of a value with several lines, so its format has to. These patterns match its next line.
_ANY_LINE: Final = re.compile(b"")
_ARMOR_START: Final = re.compile(rb"\s*-----BEGIN ")
_BASE64_LINE: Final = re.compile(rb"(?=.*=|(?=.+[A-Z]).*[a-z])(?:[A-Za-z0-9+/=]{4}){1,19}\s*$")
"""A word such as `done` or `Finished` is no base64."""
_SETTING_LINE: Final = re.compile(rb"\s|$|- |#|\[[^]]+\]\s*$|[\w.-]+(?::\s|:$| ?=)")

_FULL_BASE64_PATTERN: Final = re.compile(rb"[A-Za-z0-9+/]{64}(?:[A-Za-z0-9+/]{12})?")
_FIRST_SETTING_PATTERN: Final = re.compile(rb"\[[^]]+\]$|[\w.-]+(?::\s|:$| = )|[A-Z][A-Z0-9_]*=[^=]")


def has_mark(before: bytes, data: bytes) -> bool:
    """Whether the command ends in `data`. `before` is the output up to there."""
    return _MARK in data or _MARK in before[1 - len(_MARK) :] + data[: len(_MARK) - 1]


class _OpenValue:
    """The lines of a value so far, and what a further line of it looks like."""

    def __init__(self) -> None:
        self.lines: list[bytes] = []
        self.next_line: re.Pattern[bytes] | None = None
        self._size = 0
        self._is_in_armor = False

    def add(self, line: bytes) -> None:
        self.lines.append(line)
        self._size += len(line) + 1
        if b"-----BEGIN " in line or b"-----END " in line:
            self._is_in_armor = line.rfind(b"-----BEGIN ") > line.rfind(b"-----END ")
        self.next_line = self._expect(line) if self._size < _MAX_VALUE_BYTES else None

    def _expect(self, line: bytes) -> re.Pattern[bytes] | None:
        first = self.lines[0].strip()
        if self._is_in_armor:  # PEM, OpenSSH or PGP
            return _ANY_LINE
        if first in (b"{", b"["):  # indented JSON
            return None if line.startswith((b"}", b"]")) else _ANY_LINE
        if _FIRST_SETTING_PATTERN.match(first):  # YAML, or an INI or environment file
            return _SETTING_LINE
        if b"-----END " in line:  # A key may follow its certificate.
            return _ARMOR_START
        return _BASE64_LINE if _FULL_BASE64_PATTERN.fullmatch(line.strip()) else None


class AddedMasks:
    """Replaces the rest of each such line by `***`, and so the further lines of a key or a document. The command counts
    anywhere in a line, so that the trace of `set -x` is masked, too. `on_first` is called before the first value is
    used."""

    def __init__(self, before: bytes, on_first: Callable[[], None]) -> None:
        self._before = before[1 - len(_MARK) :]
        self._on_first = on_first
        self._value: _OpenValue | None = None
        self._line = b""
        """The beginning of a line that belongs to the value, or may."""
        self._has_values = False

    def feed(self, data: bytes, mask: SecretMask) -> bytes:
        """Return the masked output, and add the values in it to the mask."""
        parts: list[bytes] = []
        while data:
            if (value := self._value) is not None:
                rest, newline, data = data.partition(b"\n")
                self._line += rest
                if newline or (value.lines and len(self._line) > _MAX_VALUE_BYTES):
                    shown, other = self._end_line(value, newline, mask)
                    parts.append(shown)
                    data = other + data
                self._line = self._line[:_MAX_VALUE_BYTES]
            elif (start := (text := self._before + data).find(_MARK)) >= 0:
                end = start + len(_MARK) - len(self._before)
                parts += mask.feed(data[:end], last=True), b"***"
                self._before, self._value, data = b"", _OpenValue(), data[end:]
            else:
                parts.append(mask.feed(data))
                self._before, data = text[1 - len(_MARK) :], b""
        return b"".join(parts)

    def close(self, mask: SecretMask) -> bytes:
        """Return what was held back of the last line."""
        shown = b""
        while (value := self._value) is not None:
            if self._line:
                hidden, other = self._end_line(value, b"", mask)
                shown += hidden + self.feed(other, mask)
            else:
                self._end_value(value, mask)
        return shown

    def _end_line(self, value: _OpenValue, ending: bytes, mask: SecretMask) -> tuple[bytes, bytes]:
        """Return what stands for the line if it belongs to the value, and the line itself if it doesn't."""
        line, self._line = self._line, b""
        if value.next_line is not None and (_MARK in line or not value.next_line.match(line)):
            self._end_value(value, mask)
            return b"", line + ending
        shown = b"***" if value.lines and line.strip() else b""
        if line.strip() and not self._has_values:
            self._has_values = True
            self._on_first()
        value.add(line[:_MAX_VALUE_BYTES])
        if value.next_line is None:
            self._end_value(value, mask)
        return shown + ending, b""

    def _end_value(self, value: _OpenValue, mask: SecretMask) -> None:
        self._value = None
        mask.add(b"\n".join(value.lines).strip().decode(errors="replace"))
