"""Files named on the command line; `-` is standard input."""

from __future__ import annotations

import sys
from pathlib import Path

from dkronpy.cli.context import CommandError, Exit
from dkronpy.files.text import STANDARD_INPUT, decoded, read_bytes


def display_name(name: str) -> str:
    """Return what messages call the file."""
    return STANDARD_INPUT if name == "-" else name


def read_data(name: str) -> bytes:
    """Return the file's content. Raises OSError and ValueError."""
    if name == "-":
        return read_bytes(sys.stdin.buffer)
    with Path(name).open("rb") as file:
        return read_bytes(file)


def read_text(name: str) -> str:
    """Return the file's text. Raises OSError, or ValueError with the file's name."""
    try:
        return decoded(read_data(name))
    except ValueError as error:
        raise ValueError(f"{display_name(name)}: {error}") from None


def read_argument(name: str) -> str:
    """Return the file's text. Raises CommandError if it can't be read."""
    try:
        return read_text(name)
    except OSError as error:
        raise CommandError(f"cannot read {display_name(name)}: {error.strerror}", Exit.USAGE) from error
    except ValueError as error:
        raise CommandError(str(error), Exit.USAGE) from error
