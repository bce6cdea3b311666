"""Lets the user edit a text in $EDITOR, for `dkron job edit`."""

import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from dkronpy.console.context import CommandContext, CommandError, UsageError, as_usage_error
from dkronpy.console.files import read_input_file


class EditedFile:
    """A temporary YAML file that the user edits. If an error ends the `with` block, a changed file is kept and its path
    is printed, so that the user's work isn't lost."""

    def __init__(self, context: CommandContext, name: str, text: str) -> None:
        self.text = text
        self._original = _strip_comments(text)
        self._context = context
        descriptor, path = tempfile.mkstemp(prefix=f"dkron-{name}-", suffix=".yml")
        os.close(descriptor)
        self._path = Path(path)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not None and self.has_changes:
            self._context.note(f"dkron: your text is in {self._path}; `dkron apply` can write it later")
        else:
            self._path.unlink()

    @property
    def has_changes(self) -> bool:
        """Whether the user has changed more than comments. Emptying the file means cancelling, and doesn't count."""
        return _strip_comments(self._path.read_text("utf-8", "replace")) not in ("", self._original)

    def edit(self, remarks: Sequence[str]) -> bool:
        """Open the editor, with the remarks as comments above the text. Return whether the user wants to submit the
        text, which the user shows by changing it or by deleting the remarks."""
        header = [f"# {line}\n" for line in remarks]
        self._path.write_text("".join(header) + self.text, "utf-8")
        _open_editor(self._path)
        before = _strip_comments(self.text)
        lines = read_input_file(str(self._path)).splitlines(keepends=True)
        self.text = "".join(line for line in lines if line not in header)
        after = _strip_comments(self.text)
        return bool(after) and (after != before or not {*header} & {*lines})


def _strip_comments(text: str) -> str:
    """Return the text without comments and empty lines."""
    return "\n".join(line for line in text.splitlines() if line.strip() and not line.startswith("#"))


def _open_editor(path: Path) -> None:
    """Open a file in the user's editor, and wait until it is closed. Raises CommandError."""
    command = _find_editor()
    previous_handler = signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C is for the editor
    try:
        code = subprocess.run([*command, str(path)], check=False).returncode
    except OSError as error:
        raise UsageError(f"cannot start the editor {command[0]}: {error.strerror}") from error
    finally:
        signal.signal(signal.SIGINT, previous_handler)
    if code:
        raise CommandError(f"nothing was changed: the editor {command[0]} ended with exit code {code}")


def _find_editor() -> Sequence[str]:
    for variable in ("VISUAL", "EDITOR"):
        with as_usage_error(f"{variable} is not a command: "):
            if command := shlex.split(os.environ.get(variable, "")):
                return command
    for program in ("vi", "nano"):
        if shutil.which(program):
            return [program]
    raise UsageError("there is no editor: set EDITOR to the command that starts yours")
