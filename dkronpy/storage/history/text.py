"""A text to search for in outputs, in the same case or in any."""

from __future__ import annotations

from itertools import groupby

import msgspec


def folded(data: bytes) -> bytes:
    """Return UTF-8 in lower case. Other bytes stay as they are."""
    # Which of the two sigmas `lower` chooses depends on the next letter.
    return data.decode(errors="surrogateescape").lower().replace("ς", "σ").encode(errors="surrogateescape")


def contains_any_case(data: bytes, text: bytes) -> bool:
    """Whether `data` contains a text that is `folded`."""
    return text in (data.lower() if text.isascii() or data.isascii() else folded(data))  # the first is much faster


class Needle(msgspec.Struct, frozen=True):
    """The bytes to find. With `any_case`, they are `folded`."""

    data: bytes
    any_case: bool = False

    @classmethod
    def of(cls, text: str, *, any_case: bool) -> Needle:
        return cls(folded(text.encode()) if any_case else text.encode(), any_case)

    def is_in(self, output: bytes) -> bool:
        return contains_any_case(output, self.data) if self.any_case else self.data in output

    @property
    def longest(self) -> int:
        """The most bytes that a match has. A capital can have three times as many as its small letter."""
        return len(self.data) * (3 if self.any_case else 1)

    @property
    def clue(self) -> bytes:
        """The longest part that a database can find if it only knows the capitals of ASCII. It may be empty."""
        if not self.any_case:
            return self.data
        parts = groupby(self.data.decode(), lambda letter: letter.isascii() or letter == letter.upper())
        return max(("".join(letters).encode() for known, letters in parts if known), key=len, default=b"")
