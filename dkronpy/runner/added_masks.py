"""Reads the lines of a job's output with `::add-mask::`, which name a value that must be masked."""

from collections.abc import Callable
from typing import Final

from dkronpy.core.values.passwords import ADD_MASK_COMMAND
from dkronpy.runner.secret_values import SecretMask

_MARK: Final = ADD_MASK_COMMAND.encode()
_MAX_VALUE_BYTES: Final = 64_000


def has_mark(before: bytes, data: bytes) -> bool:
    """Whether the command ends in `data`. `before` is the output up to there."""
    return _MARK in data or _MARK in before[1 - len(_MARK) :] + data[: len(_MARK) - 1]


class AddedMasks:
    """Replaces the rest of each such line by `***`. The command counts anywhere in a line, so that the trace of
    `set -x` is masked, too. `on_first` is called before the first value is used."""

    def __init__(self, before: bytes, on_first: Callable[[], None]) -> None:
        self._before = before[1 - len(_MARK) :]
        self._on_first = on_first
        self._value: bytes | None = None
        """The rest of the current line, if it has the command."""
        self._has_values = False

    def feed(self, data: bytes, mask: SecretMask) -> bytes:
        """Return the masked output, and add the values in it to the mask."""
        parts: list[bytes] = []
        while data:
            if self._value is not None:
                rest, newline, data = data.partition(b"\n")
                self._value = (self._value + rest)[:_MAX_VALUE_BYTES]
                if newline:
                    self.end_line(mask)
                    parts.append(newline)
            elif (start := (text := self._before + data).find(_MARK)) >= 0:
                end = start + len(_MARK) - len(self._before)
                parts += mask.feed(data[:end], last=True), b"***"
                self._before, self._value, data = b"", b"", data[end:]
            else:
                parts.append(mask.feed(data))
                self._before, data = text[1 - len(_MARK) :], b""
        return b"".join(parts)

    def end_line(self, mask: SecretMask) -> None:
        value, self._value = (self._value or b"").strip(), None
        if value:
            if not self._has_values:
                self._has_values = True
                self._on_first()
            mask.add(value.decode(errors="replace"))
