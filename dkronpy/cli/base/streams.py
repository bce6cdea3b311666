"""Makes the standard streams usable, however the caller has left them."""

from __future__ import annotations

import io
import os
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


class _Messages(io.FileIO):
    """Standard error. If it can't be written, there is nowhere to say so, and the command goes on."""

    def write(self, data: ReadableBuffer, /) -> int:
        try:
            return os.write(self.fileno(), data)
        except OSError:
            return len(memoryview(data))


def prepare_streams() -> None:
    """Open closed streams on /dev/null, so that no socket or file gets their numbers. Escape what the locale's encoding
    lacks."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            lowest = os.open(os.devnull, os.O_RDWR)
            os.set_inheritable(lowest, True)
            setattr(sys, name, open(lowest, mode, encoding="utf-8", closefd=False))  # noqa: SIM115
    if (errors := sys.__stderr__) is not None and errors is sys.stderr:
        raw = io.BufferedWriter(_Messages(errors.fileno(), "w", closefd=False))
        sys.stderr = io.TextIOWrapper(raw, errors.encoding, line_buffering=True)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def discard_output() -> None:
    """Discard what standard output could not take, or the interpreter fails on it again at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
