"""Reads systemd's journal with `journalctl`."""

from __future__ import annotations

import subprocess
import tempfile
import threading
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.values.units import SECOND

_TIME_LIMIT: Final = 15
"""How many seconds `journalctl` may take."""

_Value = str | list[int | str | list[int] | None] | None
"""A field in JSON: a text, the bytes of one that is not printable, or several of these."""
_DECODER: Final = msgspec.json.Decoder(dict[str, _Value])


class JournalError(Exception):
    """The journal can't be read. The message says what helps."""


class JournalEntry(NamedTuple):
    """An entry of the journal, written at `time` (ns). `fields` are named as there, such as `MESSAGE`."""

    time: int
    fields: Mapping[str, str]


def parse_journal(lines: Iterable[bytes]) -> Iterator[JournalEntry]:
    """Yield the entries in the output of `journalctl -o json`. Raises ValueError if a line is something else."""
    for number, line in enumerate(lines, 1):
        line = line.strip(b"\x1e \t\r\n")  # json-seq begins each line with a separator
        if not line or line.startswith(b"-- "):
            continue
        try:
            fields = {name: _text(value) for name, value in _DECODER.decode(line).items()}
            time = int(fields.get("_SOURCE_REALTIME_TIMESTAMP") or fields["__REALTIME_TIMESTAMP"])
        except (ValueError, KeyError, msgspec.DecodeError):
            raise ValueError(f"line {number} is not an entry from `journalctl -o json`") from None
        yield JournalEntry(time * 1000, fields)


def _text(value: _Value) -> str:
    if not isinstance(value, list):
        return value or ""
    if value and not isinstance(value[0], int):
        return _text([*value[0]] if isinstance(value[0], list) else value[0])
    return bytes(byte for byte in value if isinstance(byte, int)).decode(errors="replace")


def read_journal(arguments: Sequence[str], since: int) -> Generator[JournalEntry, None, None]:
    """Yield the entries that `journalctl` selects with these options and matches, from the second of `since` (ns) on.
    Raises JournalError. What this user may not see is left out silently: `journal_start` finds that out."""
    return _entries([f"--since=@{max(since // SECOND, 1)}", *arguments])


def journal_start(*, system: bool = True) -> int:
    """Return the time (ns) of the oldest entry of the system's journal, or of any that this user may see. Raises
    JournalError if there is none."""
    with closing(_entries(["--system"] if system else [])) as entries:
        if first := next(entries, None):
            return first.time
    raise JournalError("the journal is empty, or systemd-journald doesn't run")


def _entries(arguments: Sequence[str]) -> Generator[JournalEntry, None, None]:
    command = ["journalctl", "--no-pager", "--all", "--output=json", *arguments]
    with tempfile.TemporaryFile() as errors:
        try:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors)
        except OSError as error:
            raise JournalError(f"cannot run journalctl: {error.strerror}") from error
        timer = threading.Timer(_TIME_LIMIT, process.kill)
        with process:
            timer.start()
            try:
                yield from parse_journal(line for line in process.stdout or () if line.endswith(b"\n"))
                process.wait()
            except ValueError as error:
                raise JournalError(f"journalctl's output is unexpected: {error}") from error
            finally:
                timer.cancel()
                process.kill()
        errors.seek(0)
        if process.returncode:
            raise JournalError(_failure(process.returncode, errors.read().decode(errors="replace")))


def _failure(code: int, errors: str) -> str:
    if code < 0:
        return f"journalctl did not finish within {_TIME_LIMIT}s"
    if "permission" in errors.lower():
        return "the agent may not read the journal: add its user to the group systemd-journal, and restart it"
    return f"journalctl failed: {errors.strip().rpartition(chr(10))[2] or f'exit code {code}'}"
