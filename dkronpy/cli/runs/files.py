"""Implements `dkron execution files`, which lists and downloads the files that an execution has left."""

import os
from argparse import Namespace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_flag

if TYPE_CHECKING:
    from dkronpy.client import RunFile


def add_command_to(group: CommandParser) -> None:
    command = group.add_command("files", list_files, "list or download the files that an execution has left")
    command.examples = ["dkron execution files export 1795246200000000000-1-n1 --download ."]
    command.add_argument("job", metavar="JOB", nargs="?", default="", help="needed if the ID occurs in several jobs")
    command.add_argument("id", metavar="ID", help="the id that `dkron execution list` shows")
    add_flag(command, "--parents", "the files that its parents have left for it instead")
    command.add_argument("--download", metavar="DIR", type=Path, help="save them there; no file is overwritten")


def list_files(context: CommandContext, arguments: Namespace) -> None:
    job = arguments.job or context.client.execution("", arguments.id, output=False)["job_name"]
    files = context.client.files(job, arguments.id, parents=arguments.parents)
    if arguments.download is not None:
        for file in files:
            _download(context, file, arguments.download)
    listing = Listing(
        Column("NAME", "name", keep_whole=True),
        Column("BYTES", lambda file: str(file["size"]), align_right=True),
        Column("SHA-256", "sha256", drop_rank=1),
        keys="job_name execution_id name size sha256",
    )
    context.output.print_rows(files, listing, "There are no files.")


def _download(context: CommandContext, file: RunFile, directory: Path) -> None:
    path = directory / file["name"]
    if not path.resolve().is_relative_to(directory.resolve()):
        raise CommandError(f"{file['name']!r} would be outside {directory}: choose an empty directory")
    if path.parent.is_file():
        raise CommandError(f"can't write {path}: {path.parent} is a file; choose an empty directory")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        target = open(path, "xb", opener=partial(os.open, mode=file.get("mode", 0o644)))  # noqa: SIM115
        try:
            with target:
                target.writelines(context.client.file(file["job_name"], file["execution_id"], file["name"]))
        except BaseException:  # Half a file must not pass for the whole.
            path.unlink()
            raise
    except OSError as error:
        raise CommandError(f"can't write {path}: {error.strerror}") from error
