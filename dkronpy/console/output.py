"""Prints the results of `dkron` commands in one of four formats.

`pretty` is for people: fitted to the terminal, in colour unless NO_COLOR is set, with relative or local times.
`tabular` is for `cut` and `awk`: a header and tab-separated values, as the API returns them. `json` and `yaml` are the
API's objects.
"""

import codecs
import json
import os
import re
import sys
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import contextmanager, suppress
from enum import StrEnum
from typing import Any, NamedTuple

from dkronpy.console.terminal import Terminal, measure_width, shorten_text, wrap_text
from dkronpy.util.plain_text import describe_node_choice, keep_only_colours

_CONTROL_CHARACTER_PATTERN = r"[\x00-\x1f\x7f-\x9f\u200e\u200f\u202a-\u202e\u2066-\u2069]"
_UNFINISHED_CODE_PATTERN = r"(\x1b(?:\[[0-?]{0,64})?\Z|\Z)"
"""Matches the start of an escape code whose rest is in the next piece of output, or else the end of the text."""
_COLUMN_GAP = "  "
_MIN_COLUMN_CHARS = 4


class StdoutError(Exception):
    """Standard output can't be written; the cause is the OSError."""


class OutputFormat(StrEnum):
    PRETTY = "pretty"
    TABULAR = "tabular"
    JSON = "json"
    YAML = "yaml"

    @property
    def is_structured(self) -> bool:
        """Whether the API's objects themselves are printed."""
        return self in (OutputFormat.JSON, OutputFormat.YAML)


class Column:
    """A column of a table in the `pretty` format.

    `value` is a row's key for a text or a list, or a function of the row. `style` is the name of a style, or a
    function of the cell's text. A column with a `drop_rank` is left out if it is empty or space is short, the highest
    rank first. Columns with a `min_width` shrink to it before any column is left out."""

    # This is no dataclass, because importing `dataclasses` would slow down every command. In a NamedTuple,
    # pyrefly can't infer the types of the lambdas that callers pass.
    def __init__(
        self,
        title: str,
        value: str | Callable[[Any], str],
        drop_rank: int = 0,
        style: str | Callable[[str], str] = "",
        align_right: bool = False,
        keep_whole: bool = False,
        min_width: int = 0,
    ) -> None:
        self.title = title
        self.value = value
        self.drop_rank = drop_rank
        self.style = style
        self.align_right = align_right
        self.keep_whole = keep_whole
        self.min_width = min_width

    def get_text(self, row: Any) -> str:
        value: str | list[str] = row[self.value] if isinstance(self.value, str) else self.value(row)
        return ", ".join(value) if isinstance(value, list) else value


class Detail(NamedTuple):
    """A labelled line in the pretty output of one object. It is left out if its text is empty."""

    title: str
    text: str
    style: str = ""


class Listing:
    """The layout of a list of objects: the columns of pretty output, and the space-separated keys of tabular output."""

    def __init__(self, *columns: Column, keys: str) -> None:
        self.columns = columns
        self.keys = keys.split()


_STYLES_BY_STATE = {
    **dict.fromkeys(("success", "alive", "created", "finished", "sent", "ok"), "green"),
    **dict.fromkeys(
        ("failed", "timed_out", "lost", "deleted", "refused", "conflict", "unavailable", "critical"), "red"
    ),
    **dict.fromkeys(
        ("partially_failed", "skipped", "missed", "leaving", "changed", "renamed", "pruned", "kept", "held", "warning"),
        "yellow",
    ),
    **dict.fromkeys(("running", "dispatched", "queued", "waiting"), "cyan"),
    **dict.fromkeys(("disabled", "shadow", "left", "unchanged"), "dim"),
    **dict.fromkeys(("killed", "unknown"), "magenta"),
}


def state_style(text: str) -> str:
    """Return the style of a state, by its first word."""
    return _STYLES_BY_STATE.get(text.partition(" ")[0], "")


def sanitize(text: str) -> str:
    """Escape control and text-direction characters, so that a value from outside fits on one line of a terminal."""
    if text.isprintable():
        return text
    return re.sub(_CONTROL_CHARACTER_PATTERN, lambda match: match[0].encode("unicode_escape").decode(), text)


def format_cell(value: object) -> str:
    """Return the text of a tabular cell: empty for null, JSON for lists and objects."""
    if value is None:
        return ""
    if type(value) in (int, float):  # The JSON encoder would take most of the time of a long list.
        return str(value)
    return sanitize(value if isinstance(value, str) else json.dumps(value, ensure_ascii=False))


def format_node_filter(only: Mapping[str, Any] | None) -> str:
    return describe_node_choice(only["nodes"], only["tags"]) if only else ""


def format_pairs(values: Mapping[str, object] | None) -> str:
    """Return a map on one line: `key=value, key=value`."""
    return ", ".join(f"{key}={value}" for key, value in (values or {}).items())


@contextmanager
def _translate_write_errors() -> Generator[None]:
    try:
        yield
    except OSError as error:
        raise StdoutError(f"cannot write the output: {error.strerror}") from error


class Output:
    """Standard output in one format."""

    def __init__(self, form: OutputFormat) -> None:
        self.format = form
        self.terminal = Terminal()

    def print_rows(self, rows: Iterable[Mapping[str, Any]], listing: Listing, empty: str) -> None:
        """Print a list of objects. The pretty format prints the message `empty` instead of an empty table."""
        if self.format is OutputFormat.TABULAR:
            self.print_line("\t".join(listing.keys))
            for row in rows:
                self.print_line("\t".join(format_cell(row.get(key)) for key in listing.keys))
        elif self.format.is_structured:
            self.print_data(list(rows))
        elif listed := list(rows):
            self._print_or_page(self.render_table(listed, listing.columns))
        else:
            self.print_line(empty)

    def print_details(self, data: Mapping[str, Any], *fields: Detail) -> None:
        """Print one object: `fields` in the pretty format, and `data` in all other formats."""
        if self.format.is_structured:
            self.print_data(data)
        elif self.format is OutputFormat.TABULAR:
            for key, value in data.items():
                self.print_line(f"{key}\t{format_cell(value)}")
        else:
            filled = [field for field in fields if field.text]
            margin = max(len(field.title) for field in filled) + len(_COLUMN_GAP)
            for title, text, style in filled:
                head = self.apply_style(title, "bold") + " " * (margin - len(title))
                for line in map(sanitize, text.split("\n")):
                    for part in wrap_text(line, max(self.terminal.size[0] - margin, _MIN_COLUMN_CHARS)):
                        self.print_line(f"{head}{self.apply_style(part, style)}".rstrip())
                        head = " " * margin

    def print_result(self, data: object, message: str) -> None:
        """Print the result of a change: `data` in JSON and YAML, and `message` in the other formats."""
        if self.format.is_structured:
            self.print_data(data)
        else:
            for line in message.splitlines():
                self.print_line(sanitize(line))

    def print_each[T](self, results: Iterable[T], describe: Callable[[T], str]) -> list[T]:
        """Print and return the results of several changes, which are made as `results` is iterated."""
        completed: list[T] = []
        try:
            completed.extend(results)
        finally:
            # If one change fails, the user must still learn which ones were made before it.
            self.print_result(completed, "\n".join(map(describe, completed)))
        return completed

    def print_data(self, data: object) -> None:
        """Print an object or a list as JSON or YAML."""
        if self.format is OutputFormat.JSON:
            text = json.dumps(data, ensure_ascii=False, indent=2)
            # JSON allows these control characters as they are, but terminals obey them.
            self.write_utf8(re.sub(r"[\x7f-\x9f]", lambda match: f"\\u{ord(match[0]):04x}", text) + "\n")
        else:
            from dkronpy.console.yaml_output import to_yaml

            self.write_utf8(to_yaml(data))

    def print_line(self, text: str = "", style: str = "") -> None:
        """Print a line of text. The style only shows on terminals."""
        self.write(f"{self.apply_style(keep_only_colours(text) if sys.stdout.isatty() else text, style)}\n")

    def print_run_output(self, pieces: Iterable[bytes]) -> None:
        """Print what a job has written, as it arrives. Files and pipes get every byte. A terminal gets no escape codes
        but colours, because a job must not control the terminal of whoever reads its output."""
        if not sys.stdout.isatty():
            for piece in pieces:
                self.write_bytes(piece)
                self.flush()
            return
        unfinished = ""
        has_colours = False
        try:
            for text in codecs.iterdecode(pieces, "utf-8", "replace"):
                text, unfinished, *_ = re.split(_UNFINISHED_CODE_PATTERN, unfinished + text, maxsplit=1)
                shown = keep_only_colours(text)
                has_colours = has_colours or "\x1b" in shown
                self.write(shown)
                self.flush()
        finally:
            self.write("\x1b[0m" if has_colours else "")

    def write(self, text: str) -> None:
        with _translate_write_errors():
            sys.stdout.write(text)

    def write_utf8(self, text: str) -> None:
        """Print JSON or YAML, which are UTF-8 in every locale."""
        self.write_bytes(text.encode(errors="backslashreplace"))

    def write_bytes(self, data: bytes) -> None:
        # The bytes bypass the text layer, and would otherwise overtake the text that it has buffered.
        self.flush()
        with _translate_write_errors():
            sys.stdout.buffer.write(data)

    def flush(self) -> None:
        with _translate_write_errors():
            sys.stdout.flush()

    def apply_style(self, text: str, style: str) -> str:
        """Apply a style to pretty output, if the terminal has colours."""
        return self.terminal.apply_style(text, style) if self.format is OutputFormat.PRETTY else text

    def render_table(self, rows: Sequence[Any], columns: Sequence[Column]) -> list[str]:
        """Return the lines of a table: a header and the rows, with as many columns as fit."""
        cells = {column: [sanitize(column.get_text(row)) for row in rows] for column in columns}
        shown = {column: texts for column, texts in cells.items() if not column.drop_rank or any(texts)}
        widths = fit_columns(shown, self.terminal.size[0])
        lines = [[self._render_cell(column.title, size, column, "bold") for column, size in widths.items()]]
        for row in zip(*(cells[column] for column in widths), strict=True):
            rendered: list[str] = []
            for text, (column, size) in zip(row, widths.items(), strict=True):
                style = column.style(text) if callable(column.style) else column.style
                rendered.append(self._render_cell(text, size, column, style))
            lines.append(rendered)
        return [_COLUMN_GAP.join(line).rstrip() for line in lines]

    def _print_or_page(self, lines: Sequence[str]) -> None:
        """Print lines, through a pager if they don't fit on the terminal."""
        text = "".join(f"{line}\n" for line in lines)
        if not (sys.stdout.isatty() and len(lines) >= self.terminal.size[1] and show_in_pager(text)):
            self.write(text)

    def _render_cell(self, text: str, size: int, column: Column, style: str) -> str:
        """Shorten or pad a text to the width of its column."""
        length = measure_width(text)
        if length > size:
            return self.apply_style(shorten_text(text, size), style)
        space = " " * (size - length)
        return space + self.apply_style(text, style) if column.align_right else self.apply_style(text, style) + space


def show_in_pager(text: str) -> bool:
    """Show a text in $PAGER, by default `less`. Return False, and print nothing, if there is no pager."""
    import shlex
    import shutil
    import subprocess

    command = shlex.split(os.environ.get("PAGER", "less"))
    if not command or command == ["cat"] or shutil.which(command[0]) is None:
        return False
    # Keep colours, cut long lines, and exit if everything fits.
    environment = {"LESS": "FRSX", **os.environ}
    with _translate_write_errors():
        sys.stdout.flush()
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=environment) as pager:
        with suppress(BrokenPipeError):  # the user left the pager before the end
            pager.communicate(text.encode(sys.stdout.encoding, "backslashreplace"))
        while pager.poll() is None:
            with suppress(KeyboardInterrupt):  # the pager handles Ctrl-C itself
                pager.wait()
    return True


def fit_columns(cells: Mapping[Column, Sequence[str]], size: int) -> dict[Column, int]:
    """Choose the columns that fit into `size` characters, and return their widths. Columns are dropped, the highest
    rank first, until shrinking can make the rest fit. Then the widest columns are shrunk."""
    widths = {column: max(map(measure_width, (column.title, *texts))) for column, texts in cells.items()}
    while True:
        excess = sum(widths.values()) + len(_COLUMN_GAP) * (len(widths) - 1) - size
        highest_rank = max(column.drop_rank for column in widths)
        # Columns without `min_width` only shrink once nothing is left to drop.
        minimums = {
            column: column.min_width or _MIN_COLUMN_CHARS
            for column in widths
            if column.min_width or not (highest_rank or column.keep_whole)
        }
        if not highest_rank or excess <= sum(max(widths[column] - minimum, 0) for column, minimum in minimums.items()):
            break
        widths = {column: chars for column, chars in widths.items() if column.drop_rank < highest_rank}
    while excess > 0 and (shrinkable := [column for column, minimum in minimums.items() if widths[column] > minimum]):
        widths[max(shrinkable, key=lambda column: widths[column])] -= 1
        excess -= 1
    return widths
