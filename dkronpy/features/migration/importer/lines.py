"""Reads files that consist of lines. Odd bytes only spoil the line that has them, and mean nothing in a comment."""

from __future__ import annotations

import codecs
import re
from pathlib import Path
from typing import Final

from dkronpy.util.files.text import FormatError, decoded, read_bytes

ODD: Final = re.compile("[\0\ud800-\udfff]")
"""What stands for a byte that is not text in UTF-8."""
_WIDE: Final = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE)
_MARKS: Final = re.compile("^\ufeff+", re.MULTILINE)
"""Byte-order marks, also those of files that were joined."""


def read_lines(path: Path) -> str:
    """Return a file's text, as `text_of` does. Raises OSError and FormatError."""
    with path.open("rb") as file:
        return text_of(read_bytes(file))


def text_of(data: bytes) -> str:
    """Return the text of a file, with `\\n` as its line ends and with its odd bytes. Raises FormatError if it is no
    text at all."""
    if data.startswith(_WIDE):
        return decoded(data)
    text = re.sub("\r+\n", "\n", data.decode(errors="surrogateescape"))
    if "\n" not in text.rstrip():
        text = text.replace("\r", "\n")
    if "\0" in text:
        lines = [line for line in text.split("\n") if line.strip() and line.lstrip()[0] not in "#;"]
        if 2 * sum("\0" in line for line in lines) > len(lines):
            raise FormatError("contains NUL characters: save the file as text in UTF-8")
    return _MARKS.sub("", text)


def check_text(text: str, what: str = "the line") -> None:
    """Raise ValueError if a part of a file has odd bytes."""
    if odd := ODD.search(text):
        fault = "contains a NUL character" if odd[0] == "\0" else "is not UTF-8"
        raise ValueError(f"{what} {fault}: save the file as text in UTF-8")
