"""Print results in one of four formats.

`pretty` is for people: fitted to the terminal, in colour unless NO_COLOR is set, with relative or local times.
`tabular` is for `cut` and `awk`: a header and tab-separated values, as the API returns them. `json` and `yaml` are the
API's objects.
"""

from __future__ import annotations

import json
import os
import re
import sys
from contextlib import contextmanager, suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Any, NamedTuple

from dkronpy.cli.base.terminal import Terminal, shortened, width, wrapped

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Mapping, Sequence

_CONTROL = r"[\x00-\x1f\x7f-\x9f\u200e\u200f\u202a-\u202e\u2066-\u2069]"
_GAP = "  "
_MIN_WIDTH = 4
"""Columns are never shortened below this."""


class OutputError(Exception):
    """Standard output can't be written; the cause is the OSError."""


class Format(StrEnum):
    """The format of results."""

    PRETTY = "pretty"
    """For people: fitted to the terminal, in colour."""
    TABULAR = "tabular"
    """A header line and tab-separated values."""
    JSON = "json"
    YAML = "yaml"

    @property
    def structured(self) -> bool:
        """Whether the API's objects themselves are printed."""
        return self in (Format.JSON, Format.YAML)


class Column:
    """A column of pretty output. Columns of rank 0 are always shown. Others are left out if they are empty, and if the
    terminal is too narrow, the highest rank first.

    `style` is the name of a style, or a function that returns it for a text. `whole` columns are never shortened. Those
    with a `least` width are shortened to it before others are left out.
    """

    def __init__(
        self,
        title: str,
        text: Callable[[Any], str],
        rank: int = 0,
        style: str | Callable[[str], str] = "",
        right: bool = False,
        whole: bool = False,
        least: int = 0,
    ) -> None:
        self.title = title
        self.text = text
        self.rank = rank
        self.style = style
        self.right = right
        self.whole = whole
        self.least = least


class Field(NamedTuple):
    """A line in the pretty output of one object. Left out if the text is empty."""

    title: str
    text: str
    style: str = ""


class Listing(NamedTuple):
    """The layout of a list of objects: the columns of pretty output, and the keys of tabular output."""

    columns: tuple[Column, ...]
    keys: tuple[str, ...]


_STYLES = {
    **dict.fromkeys(("success", "alive", "created", "finished", "sent"), "green"),
    **dict.fromkeys(("failed", "timed_out", "lost", "refused", "conflict", "unavailable"), "red"),
    **dict.fromkeys(("partially_failed", "skipped", "missed", "leaving", "changed", "kept", "held"), "yellow"),
    **dict.fromkeys(("running", "dispatched", "queued", "waiting"), "cyan"),
    **dict.fromkeys(("disabled", "shadow", "left", "unchanged"), "dim"),
    "ok": "green",
    "warning": "yellow",
    "critical": "red",
    **dict.fromkeys(("killed", "unknown"), "magenta"),
}


def state_style(text: str) -> str:
    """Return the style of a state, by its first word."""
    return _STYLES.get(text.partition(" ")[0], "")


def plain(text: str) -> str:
    """Escape control and text-direction characters, so that a value from outside fits on one line of a terminal."""
    if text.isprintable():
        return text
    return re.sub(_CONTROL, lambda match: match[0].encode("unicode_escape").decode(), text)


def cell(value: object) -> str:
    """Return the text of a tabular cell: empty for null, JSON for lists and objects."""
    if value is None:
        return ""
    return plain(value if isinstance(value, str) else json.dumps(value, ensure_ascii=False))


def pairs(values: Mapping[str, object] | None) -> str:
    """Return a map on one line: `key=value, key=value`."""
    return ", ".join(f"{key}={value}" for key, value in (values or {}).items())


@contextmanager
def _writing() -> Generator[None]:
    try:
        yield
    except OSError as error:
        raise OutputError(f"cannot write the output: {error.strerror}") from error


class Output:
    """Standard output in one format."""

    def __init__(self, form: Format) -> None:
        self.form = form
        self.terminal = Terminal()

    def rows(self, rows: Iterable[Mapping[str, Any]], listing: Listing, empty: str) -> None:
        """Print a list of objects, or `empty` if pretty output has none. Tabular output is printed as rows arrive."""
        if self.form is Format.TABULAR:
            self.line("\t".join(listing.keys))
            for row in rows:
                self.line("\t".join(cell(row.get(key)) for key in listing.keys))
        elif self.form.structured:
            self.data(list(rows))
        elif listed := list(rows):
            self._show(self.table(listed, listing.columns))
        else:
            self.line(empty)

    def fields(self, data: Mapping[str, Any], fields: Sequence[Field]) -> None:
        """Print one object. `fields` are for pretty output."""
        if self.form.structured:
            self.data(data)
        elif self.form is Format.TABULAR:
            for key, value in data.items():
                self.line(f"{key}\t{cell(value)}")
        else:
            filled = [field for field in fields if field.text]
            margin = max(len(field.title) for field in filled) + len(_GAP)
            for title, text, style in filled:
                head = self.styled(title, "bold") + " " * (margin - len(title))
                for line in map(plain, text.split("\n")):
                    for part in wrapped(line, max(self.terminal.size[0] - margin, _MIN_WIDTH)):
                        self.line(f"{head}{self.styled(part, style)}".rstrip())
                        head = " " * margin

    def done(self, data: object, message: str) -> None:
        """Print the result of a change: the objects for programs, the message for people."""
        if self.form.structured:
            self.data(data)
        else:
            for line in message.splitlines():
                self.line(plain(line))

    def data(self, data: object) -> None:
        """Print an object or a list as JSON or YAML."""
        if self.form is Format.JSON:
            self.write_utf8(json.dumps(data, ensure_ascii=False, indent=2) + "\n")
        else:
            from dkronpy.cli.base.yaml_output import to_yaml

            self.write_utf8(to_yaml(data))

    def line(self, text: str = "", style: str = "") -> None:
        """Print a line of text. The style only shows on terminals."""
        self.write(f"{self.styled(text, style)}\n")

    def write(self, text: str) -> None:
        """Print a text as it is."""
        with _writing():
            sys.stdout.write(text)

    def write_utf8(self, text: str) -> None:
        """Print JSON or YAML, which are UTF-8 in every locale."""
        self.write_bytes(text.encode(errors="backslashreplace"))

    def write_bytes(self, data: bytes) -> None:
        """Print bytes as they are."""
        self.flush()
        with _writing():
            sys.stdout.buffer.write(data)

    def flush(self) -> None:
        with _writing():
            sys.stdout.flush()

    def styled(self, text: str, style: str) -> str:
        """Apply a style to pretty output, if the terminal has colours."""
        return self.terminal.styled(text, style) if self.form is Format.PRETTY else text

    def table(self, rows: Sequence[Any], columns: Sequence[Column]) -> list[str]:
        """Return the lines of a table: a header and the rows, with as many columns as fit."""
        cells = {column: [plain(column.text(row)) for row in rows] for column in columns}
        fitted = fit(
            {column: texts for column, texts in cells.items() if not column.rank or any(texts)}, self.terminal.size[0]
        )
        lines = [_line([self._cell(column.title, size, column, "bold") for column, size in fitted.items()])]
        for row in zip(*(cells[column] for column in fitted), strict=True):
            line = _line(
                [
                    self._cell(text, size, column, column.style(text) if callable(column.style) else column.style)
                    for text, (column, size) in zip(row, fitted.items(), strict=True)
                ]
            )
            lines.append(line)
        return lines

    def _show(self, lines: Sequence[str]) -> None:
        """Print lines, through a pager if they don't fit on the terminal."""
        text = "".join(f"{line}\n" for line in lines)
        if not (sys.stdout.isatty() and len(lines) >= self.terminal.size[1] and page(text)):
            self.write(text)

    def _cell(self, text: str, size: int, column: Column, style: str) -> str:
        """Shorten or pad a text to the width of its column."""
        length = width(text)
        if length > size:
            return self.styled(shortened(text, size), style)
        space = " " * (size - length)
        return space + self.styled(text, style) if column.right else self.styled(text, style) + space


def _line(cells: Sequence[str]) -> str:
    return _GAP.join(cells).rstrip()


def page(text: str) -> bool:
    """Show a text in the pager that PAGER names (default: less; empty or `cat` means none). Returns whether there is
    one."""
    import shlex
    import shutil
    import subprocess

    command = shlex.split(os.environ.get("PAGER", "less"))
    if not command or command == ["cat"] or shutil.which(command[0]) is None:
        return False
    # Keep colours, cut long lines, and exit if everything fits.
    environment = {"LESS": "FRSX", **os.environ}
    with _writing():
        sys.stdout.flush()
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=environment) as pager:
        with suppress(BrokenPipeError):  # the user left the pager before the end
            pager.communicate(text.encode(sys.stdout.encoding, "backslashreplace"))
        while pager.poll() is None:
            try:
                pager.wait()
            except KeyboardInterrupt:  # the pager handles Ctrl-C itself
                continue
    return True


def fit(cells: Mapping[Column, Sequence[str]], size: int) -> dict[Column, int]:
    """Return the columns that fit into `size`, with their widths. If it suffices, shortens those that have a `least`
    width, else leaves out the highest ranks. What is left is shortened, the widest first."""
    shown = {column: max(map(width, (column.title, *texts))) for column, texts in cells.items()}
    while True:
        excess = sum(shown.values()) + len(_GAP) * (len(shown) - 1) - size
        worst = max(column.rank for column in shown)
        least = {column: column.least or _MIN_WIDTH for column in shown if column.least or not (worst or column.whole)}
        if not worst or excess <= sum(max(shown[column] - fewest, 0) for column, fewest in least.items()):
            break
        shown = {column: taken for column, taken in shown.items() if column.rank < worst}
    while excess > 0 and (wide := [column for column, fewest in least.items() if shown[column] > fewest]):
        shown[max(wide, key=lambda column: shown[column])] -= 1
        excess -= 1
    return shown
