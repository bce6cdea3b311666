"""Implements `dkron job export` and `dkron job schema`."""

import os
import stat
import sys
from argparse import Namespace
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import OutputFormat
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.util.plain_text import pluralize

SCHEMA_PATH: Final = Path(__file__).with_name("schema.json")
"""`.ci/file_schema.py` writes this file."""
_SCHEMA_NAME: Final = ".dkron-schema.json"
"""The dot hides the file from `dkron apply`."""


def add_commands_to(group: CommandParser) -> None:
    export = group.add_command("export", export_jobs, "write jobs as files for dkron apply")
    export.details = "Secrets, and channels with secrets, are only listed: create them before you apply the files."
    export.examples = ["dkron job export backup", "dkron job export --dir jobs --with-related"]
    export.add_argument("names", metavar="JOB", nargs="*", help="default: all jobs but the pruned ones")
    export.add_argument("--dir", metavar="DIR", help="write one file per job into this directory")
    add_flag(export, "--force", "overwrite files that differ")
    add_flag(export, "--with-related", "add their parents, groups, calendars, channels and roles, and the settings")
    add_flag(export, "--with-passwords", "include plain-text passwords, in files that only you can read")
    schema = group.add_command("schema", print_schema, "print the JSON Schema of the files of dkron apply")
    schema.examples = [f"dkron job schema > jobs/{_SCHEMA_NAME}"]


def print_schema(context: CommandContext, _arguments: Namespace) -> None:
    context.output.write_bytes(SCHEMA_PATH.read_bytes())


def export_jobs(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.cli.jobs.apply.exported import collect_documents
    from dkronpy.console.yaml_output import to_yaml

    documents, is_complete = collect_documents(context, arguments)
    if arguments.with_passwords and not arguments.dir:
        with suppress(OSError):  # Standard output may be somebody else's file, which they have chosen to share.
            _make_private(sys.stdout.fileno())
    if arguments.dir:
        header = f"# yaml-language-server: $schema={_SCHEMA_NAME}\n"
        files = {Path(arguments.dir, f"{name}.yml"): header + to_yaml(each) for name, each in documents.items()}
        _write_files(Path(arguments.dir), files, force=arguments.force, private=arguments.with_passwords)
        context.output.print_result([*map(str, files)], f"Exported {pluralize(len(files), 'file')} to {arguments.dir}.")
    elif context.output.format is OutputFormat.JSON:
        context.output.print_data([*documents.values()])
    else:
        context.output.write_utf8("---\n".join(map(to_yaml, documents.values())) or "jobs: []\n")
    return ExitCode.OK if is_complete else ExitCode.FAILED


def _make_private(descriptor: int) -> None:
    """Let only its owner read a file. Terminals and pipes stay as they are."""
    if stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.fchmod(descriptor, 0o600)


def _write_files(folder: Path, files: Mapping[Path, str], *, force: bool, private: bool) -> None:
    try:
        different = [str(path) for path, text in files.items() if path.exists() and path.read_bytes() != text.encode()]
        if different and not force:
            raise UsageError("nothing was written, because these files differ: --force overwrites them", different)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / _SCHEMA_NAME).write_bytes(SCHEMA_PATH.read_bytes())
        for path, text in files.items():
            path.touch(0o600 if private else 0o666)
            with path.open("wb") as file:
                if private:
                    _make_private(file.fileno())
                file.write(text.encode())
    except OSError as error:
        raise CommandError(f"cannot write {error.filename or folder}: {error.strerror}") from error
