"""Runs `dkron` commands for the tools, so that a name, a time or a file means the same as on the command line."""

import io
import sys
from argparse import Namespace
from contextlib import redirect_stderr, redirect_stdout
from typing import NamedTuple

from dkronpy.cli.main import main
from dkronpy.client.values import Certificates
from dkronpy.console.context import CommandError, ExitCode
from dkronpy.console.files import refusing_files


class CommandResult(NamedTuple):
    output: str
    notes: str
    exit_code: int

    def check(self) -> str:
        """Return all that the command has printed. Raises CommandError with it if the command has failed."""
        text = (self.output + self.notes).strip()
        if self.exit_code:
            raise CommandError(text, ExitCode(self.exit_code))
        return text


class CommandRunner:
    """Runs commands in this process, against the server that `arguments` name. It replaces the standard streams
    meanwhile, so call it from one thread at a time."""

    def __init__(self, arguments: Namespace) -> None:
        self._connection = {name: getattr(arguments, name, None) for name in ("api", *Certificates._fields)}

    def run(self, command: str, *names: str, stdin: str = "", **options: str | list[str] | None) -> CommandResult:
        """Only `command` is read as words and flags, so no name or value can pass for an option."""
        flags = [
            f"--{option.replace('_', '-')}={value}"
            for option, values in {"format": "pretty", **self._connection, **options}.items()
            for value in (values if isinstance(values, list) else [values])
            if value
        ]
        output = io.TextIOWrapper(io.BytesIO(), "utf-8")
        notes = io.StringIO()
        own_stdin = sys.stdin
        sys.stdin = io.TextIOWrapper(io.BytesIO(stdin.encode(errors="replace")), "utf-8")
        try:
            with redirect_stdout(output), redirect_stderr(notes), refusing_files():
                exit_code = main([*command.split(), *flags, *(["--", *names] if names else [])])
        except SystemExit:  # The parser has refused a value.
            exit_code = ExitCode.USAGE
        finally:
            sys.stdin = own_stdin
        output.seek(0)
        return CommandResult(output.read(), notes.getvalue(), exit_code)
