"""Prepares the standard streams at the start of `dkron`, which may inherit them closed or unwritable."""

import io
import os
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


class _BestEffortStderr(io.FileIO):
    """Standard error that ignores write errors, because there is nowhere left to report them."""

    def write(self, data: ReadableBuffer, /) -> int:
        try:
            return os.write(self.fileno(), data)
        except OSError:
            return len(memoryview(data))


def prepare_streams() -> None:
    """Reopen closed standard streams on /dev/null, so that no socket or file gets their descriptors. Make the output
    streams escape the characters that the locale can't encode."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            # `open` returns the lowest free descriptor, which in this order is that of the closed stream.
            descriptor = os.open(os.devnull, os.O_RDWR)
            os.set_inheritable(descriptor, True)
            setattr(sys, name, open(descriptor, mode, encoding="utf-8", closefd=False))  # noqa: SIM115
    if (stderr := sys.__stderr__) is not None and stderr is sys.stderr:
        raw = io.BufferedWriter(_BestEffortStderr(stderr.fileno(), "w", closefd=False))
        sys.stderr = io.TextIOWrapper(raw, stderr.encoding, line_buffering=True)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def discard_output() -> None:
    """Redirect standard output to /dev/null after a write error, so that Python's flush at exit doesn't fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
