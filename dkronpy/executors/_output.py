"""Lets the built-in executors write to standard output, which becomes the output of the job."""

from __future__ import annotations

import sys


def write_output(data: bytes | bytearray) -> None:
    """Write bytes without delay. This blocks while the pipe is full."""
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()
