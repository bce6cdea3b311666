"""When the lines of an output were written: a short list of marks that is thinned as it grows."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate
from typing import Final

import msgspec

MOST_MARKS: Final = 240


class OutputMarks:
    """Each mark says in which second (since the epoch) a line began. The lines up to the next mark began less than
    `step` seconds later. Lines count from 1."""

    __slots__ = ("lines", "marks", "step")

    def __init__(self) -> None:
        self.lines = 0
        """How many lines have begun."""
        self.step = 1
        self.marks: list[tuple[int, int]] = []
        """(line, second), in ascending order."""

    def add(self, lines: int, second: int) -> None:
        """Note that more lines began in this second."""
        if lines:
            self._mark(self.lines + 1, second)
            self.lines += lines
        while len(self.marks) > MOST_MARKS:
            self.step *= 2
            marks, self.marks = self.marks[1:], self.marks[:1]
            for mark in marks:
                self._mark(*mark)

    def _mark(self, line: int, second: int) -> None:
        if not self.marks or second // self.step > self.marks[-1][1] // self.step:
            self.marks.append((line, second))

    def encode(self) -> bytes:
        """Return the stored form, in which most marks take two bytes. It is empty if there are no lines."""
        return msgspec.msgpack.encode([self.lines, self.step, *self._differences()]) if self.lines else b""

    def _differences(self) -> Iterator[int]:
        for (line, second), (last_line, last_second) in zip(self.marks, [(0, 0), *self.marks], strict=False):
            yield line - last_line
            yield second - last_second

    @classmethod
    def decode(cls, data: bytes) -> OutputMarks:
        """Read what `encode` has returned for at least one line."""
        decoded = cls()
        decoded.lines, decoded.step, *differences = msgspec.msgpack.decode(data, type=list[int])
        decoded.marks = list(zip(accumulate(differences[::2]), accumulate(differences[1::2]), strict=True))
        return decoded
