"""`dkron report DIR`: write a static HTML report of all jobs and their runs, like dsari-render."""

from __future__ import annotations

import gzip
import os
import re
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.parser import add_command, count, when
from dkronpy.cli.base.terminal import Progress
from dkronpy.client import Job, NotFound, Refused

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.cli.runs.report_html import Frame
    from dkronpy.client import Client, Execution

_HIDDEN: Final = "render_reports"
"""Jobs with this metadata set to `false` are left out."""

_PAGE: Final = re.compile(r"(index|\d+-\d+(-.*)?)\.html(\.gz)?")
"""The names of a job's pages."""


def add_commands(commands: Subcommands) -> None:
    report = add_command(
        commands,
        "report",
        write_report,
        "write a static HTML report of all jobs and their runs",
        more="Existing pages of runs are kept, so updating a report is fast.\n"
        'Jobs with render_reports: "false" in their metadata are left out, and their earlier pages are removed.',
        examples=["dkron report /var/www/dkron", "dkron report site --since 30d --regenerate"],
    )
    report.add_argument("directory", metavar="DIR", type=Path)
    report.add_argument("--since", metavar="TIME", type=when, help="only runs due at this time or later")
    report.add_argument(
        "--runs", metavar="N", type=count, default=200, help="how many runs of each job, newest first (default: 200)"
    )
    report.add_argument(
        "--output",
        metavar="BYTES",
        type=count,
        default=100_000,
        help="how much of the end of each output to show (default: 100000)",
    )
    report.add_argument(
        "--output-start",
        metavar="BYTES",
        type=count,
        default=0,
        help="how much of the start to show as well, if the output is longer (default: 0)",
    )
    report.add_argument("--regenerate", action="store_true", help="rewrite all pages")
    report.add_argument("--gzip", action="store_true", help="write .html.gz files, for servers that serve them")


def write_report(context: Context, arguments: Namespace) -> Exit:
    from dkronpy.cli.runs import report_html
    from dkronpy.cli.runs.report_html import Frame

    client = context.client
    frame = Frame(context.now.isoformat(), context.url, ".html.gz" if arguments.gzip else ".html")
    jobs, hidden = list[Job](), list[str]()
    for job in client.jobs():
        if (job["metadata"] or {}).get(_HIDDEN) == "false":
            hidden.append(job["name"])
        else:
            jobs.append(job)
    days = [] if hidden else client.stats()  # they count the runs of all jobs
    query = {"output_size_limit": "0", **({"since": arguments.since} if arguments.since else {})}
    runs: dict[str, list[Execution]] = defaultdict(list)
    written = 0
    try:
        removed = [name for name in hidden if _remove_pages(arguments.directory / name)]
        if removed:  # both indexes list these jobs, and only one is written now
            _remove_pages(arguments.directory)
        with Progress("reading the runs of job") as progress:
            for number, job in enumerate(jobs, 1):
                runs[job["name"]] = _runs(client, job["name"], query, arguments.runs)
                progress.update(number, len(jobs))
        every = sorted((run for of_job in runs.values() for run in of_job), key=lambda run: -run["group"])
        _write(arguments.directory / f"index{frame.ending}", report_html.index_page(frame, jobs, every, days))
        with Progress("writing the pages of job") as progress:
            for number, job in enumerate(jobs, 1):
                of_job = runs[job["name"]]
                _write(
                    arguments.directory / job["name"] / f"index{frame.ending}",
                    report_html.job_page(frame, job, of_job),
                )
                written += sum(_run_page(client, frame, run, arguments) for run in of_job)
                progress.update(number, len(jobs))
    except OSError as error:
        raise CommandError(f"cannot write {error.filename}: {error.strerror}", Exit.USAGE) from error
    index = arguments.directory / f"index{frame.ending}"
    gone = f"\nRemoved the pages of jobs that are hidden now: {', '.join(removed)}." if removed else ""
    context.output.done(
        {"index": str(index), "jobs": len(jobs), "runs_written": written, "removed": removed},
        f"Wrote {index}: {len(jobs)} jobs, {written} pages of runs.{gone}",
    )
    return Exit.OK


def _remove_pages(directory: Path) -> bool:
    """Remove the pages of a job that earlier reports wrote. Returns whether there were any."""
    pages = [path for path in directory.glob("*") if _PAGE.fullmatch(path.name)]
    for path in pages:
        path.unlink()
    if pages and not any(directory.iterdir()):
        directory.rmdir()
    return bool(pages)


def _runs(client: Client, job: str, query: dict[str, str], limit: int) -> list[Execution]:
    """Return the newest runs of a job; none if it has been deleted in the meantime."""
    try:
        return list(client.executions(job, query, limit=limit, page=1000))
    except NotFound:
        return []


def _run_page(client: Client, frame: Frame, run: Execution, arguments: Namespace) -> bool:
    """Write the page of a run that has ended, unless it exists. Returns whether it was written."""
    from dkronpy.cli.runs import report_html
    from dkronpy.cli.runs.stats import ENDED

    path: Path = arguments.directory / run["job_name"] / f"{report_html.file_name(run['id'])}{frame.ending}"
    if run["state"] not in ENDED or (path.exists() and not arguments.regenerate):
        return False
    try:
        output, cut = (
            _output(client, run, arguments.output_start, arguments.output) if run["output_size"] else (b"", "")
        )
    except NotFound:
        return False
    except Refused as error:
        if error.status != 403:
            raise
        output, cut = b"", "The output is omitted: the roles of this report's author don't show it."
    _write(path, report_html.run_page(frame, run, output.decode("utf-8", "replace"), cut))
    return True


def _output(client: Client, run: Execution, first: int, last: int) -> tuple[bytes, str]:
    """Return the first and the last bytes of a run's output, and a text that says what is omitted. Raises NotFound."""
    size = run["output_size"]
    skipped = max(size - last, 0)
    chunks = list(client.output(run["job_name"], run["id"], skipped))
    begin, end = chunks[0].offset if chunks else skipped, b"".join(chunk.data for chunk in chunks)
    start = b""
    for chunk in client.output(run["job_name"], run["id"]) if first and begin else ():
        if chunk.offset != len(start):
            break  # the start is no longer kept
        start += chunk.data
        if len(start) >= first:
            break
    start = start[: min(first, begin)]
    omitted = begin - len(start)
    if not omitted:
        return start + end, ""
    if not start:
        return end, f"The first {begin} of {size} bytes are omitted."
    return start + b"\n\n[...]\n\n" + end, f"{omitted} of {size} bytes are omitted after the first {len(start)}."


def _write(path: Path, page: str) -> None:
    """Write a page atomically, so that readers never see half of it."""
    path.parent.mkdir(parents=True, exist_ok=True)
    data: bytes = page.encode("utf-8", "replace")
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    temporary.write_bytes(gzip.compress(data, mtime=0) if path.suffix == ".gz" else data)
    temporary.replace(path)
