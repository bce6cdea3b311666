"""Reads the files that are named on the command line. The name `-` means standard input."""

import os
import re
import sys
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Final

from dkronpy.console.context import UsageError
from dkronpy.util.files.text import STANDARD_INPUT, decode_text, read_bytes

_DOCUMENT_SUFFIXES: Final = (".yml", ".yaml", ".json")
_MAY_READ_FILES: Final = ContextVar("may_read_files", default=True)
_FILE_NAME_PATTERN: Final = r"-|(~|\.\.?)?/.*|\S+\.(txt|json|ya?ml|xml|csv|conf|env|pem|key|sql|sh|py)"


def list_document_files(name: str) -> list[str]:
    """Expand a directory to the YAML and JSON files below it. Return any other name as it is. Raises CommandError."""
    path = Path(name)
    if name == "-" or not path.is_dir():
        return [name]
    paths = sorted(
        file
        for file in path.rglob("*")
        if file.suffix.lower() in _DOCUMENT_SUFFIXES
        and (file.is_file() or not file.exists())  # keep broken links, so that reading them reports an error
        and not any(part.startswith(".") for part in file.relative_to(path).parts)
    )
    if not paths:
        raise UsageError(f"{name} has no .yml, .yaml or .json files")
    return [str(file) for file in paths]


def display_name(name: str) -> str:
    """Return the name of a file as error messages show it."""
    return STANDARD_INPUT if name == "-" else name


@contextmanager
def refusing_files() -> Generator[None]:
    """Let only standard input be read in the block, for input from somebody who must not see this machine's files."""
    with _MAY_READ_FILES.set(False):
        yield


def read_data(name: str) -> bytes:
    """Return the file's content. Raises OSError and ValueError."""
    if name == "-":
        return read_bytes(sys.stdin.buffer)
    if not _MAY_READ_FILES.get():
        raise UsageError(f"{name} is not read for an assistant: write the text itself, as `script: |` does")
    with Path(name).open("rb") as file:
        return read_bytes(file)


def read_text(name: str, decode: Callable[[bytes], str] = decode_text) -> str:
    """Return the file's text. Raises OSError, or ValueError with the file's name."""
    try:
        return decode(read_data(name))
    except ValueError as error:
        raise ValueError(f"{display_name(name)}: {error}") from None


def read_input_file(name: str, decode: Callable[[bytes], str] = decode_text) -> str:
    """Return the file's text. Raises CommandError if it can't be read."""
    try:
        return read_text(name, decode)
    except OSError as error:
        raise UsageError(f"cannot read {display_name(name)}: {error.strerror}") from error
    except ValueError as error:
        raise UsageError(str(error)) from error


def refuse_unread_files(**pairs_by_option: Iterable[tuple[str, str]]) -> None:
    """Raise UsageError for `NAME=@FILE` in options that read no files. Values such as `@ops` are meant as they are."""
    for option, pairs in pairs_by_option.items():
        for name, file in ((name, text[1:]) for name, text in pairs if text.startswith("@") and name != "schedule"):
            if re.fullmatch(_FILE_NAME_PATTERN, file) or os.path.isfile(file) or _is_password_name(name):
                fix = f'write {name}="$(cat FILE)", or keep the value in a secret: dkron secret set --help'
                raise UsageError(f"--{option} {name}: reads no file, so the value would keep its @: {fix}")


def refuse_repeats(**pairs_by_option: Sequence[tuple[str, str]]) -> None:
    """Raise UsageError if a later `NAME=VALUE` would replace another. Users of curl expect the values to add up."""
    for option, pairs in pairs_by_option.items():
        last_values = dict(pairs)
        if name := next((name for name, value in pairs if value != last_values[name]), ""):
            fix = 'one JSON list, such as ["a", "b"]' if option == "option" else "a list in a job file"
            raise UsageError(f"--{option} {name}: is given twice: for several values, write {fix}")


def _is_password_name(name: str) -> bool:
    from dkronpy.core.values.passwords import is_secret_name  # imported late, to keep commands fast

    return is_secret_name(name)
