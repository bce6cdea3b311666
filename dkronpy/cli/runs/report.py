"""Implements `dkron report`, which writes a static HTML site about all jobs and their runs."""

import gzip
import os
import re
from argparse import Namespace
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from dkronpy.client import Job, NotFound, Refused
from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.parser import CommandParser, add_count, add_flag, add_time
from dkronpy.console.terminal import ProgressLine
from dkronpy.core.values.times import format_rfc3339

if TYPE_CHECKING:
    from dkronpy.cli.runs.report_html import ReportSite
    from dkronpy.client import Client, Execution

_VISIBILITY_METADATA_KEY: Final = "render_reports"
"""Jobs with this metadata set to `false` are left out."""

_PAGE_NAME_PATTERN: Final = re.compile(r"(index|\d+-\d+(-.*)?)\.html(\.gz)?")


def add_commands(commands: CommandParser) -> None:
    report = commands.add_command("report", write_report, "write a static HTML report of all jobs and their runs")
    report.details = (
        "Existing pages of runs are kept, so updating a report is fast.\n"
        "Commands and lines of output that seem to hold a password are hidden.\n"
        'Jobs with render_reports: "false" in their metadata are left out, and their earlier pages are removed.'
    )
    report.examples = ["dkron report /var/www/dkron", "dkron report site --since 30d --regenerate"]
    report.add_argument("directory", metavar="DIR", type=Path)
    add_time(report, "--since", "only runs due at this time or later")
    add_count(report, "--runs", "N", "how many runs of each job, newest first", default=200)
    add_count(report, "--output", "BYTES", "how much of the end of each output to show", default=100_000)
    add_count(
        report, "--output-start", "BYTES", "how much of the start to show as well, if the output is longer", default=0
    )
    add_flag(report, "--regenerate", "rewrite all pages")
    add_flag(report, "--gzip", "write .html.gz files, for web servers that support them")


def write_report(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.cli.runs.report_html import ReportSite, render_index_page, render_job_page

    client = context.client
    site = ReportSite(context.now.isoformat(), context.url, ".html.gz" if arguments.gzip else ".html")
    index = arguments.directory / f"index{site.suffix}"
    jobs = list[Job]()
    hidden = list[str]()
    for job in client.jobs():
        if (job["metadata"] or {}).get(_VISIBILITY_METADATA_KEY) == "false":
            hidden.append(job["name"])
        else:
            jobs.append(job)
    days = [] if hidden else client.stats()  # the daily totals would include the hidden jobs
    query = {"output_size_limit": "0", **({"since": arguments.since} if arguments.since else {})}
    runs: dict[str, list[Execution]] = defaultdict(list)
    written = 0
    try:
        arguments.directory.mkdir(parents=True, exist_ok=True)
        removed = [name for name in hidden if _remove_pages(arguments.directory / name)]
        if removed:  # index.html and index.html.gz may both list these jobs, but only one is rewritten
            _remove_pages(arguments.directory)
        with ProgressLine("reading the runs of job") as progress:
            for job in progress.track(jobs, len(jobs)):
                runs[job["name"]] = _fetch_runs(client, job["name"], query, arguments.runs)
        all_runs = sorted((run for job_runs in runs.values() for run in job_runs), key=lambda run: -run["group"])
        _write_page(index, render_index_page(site, jobs, all_runs, days))
        with ProgressLine("writing the pages of job") as progress:
            for job in progress.track(jobs, len(jobs)):
                job_runs = runs[job["name"]]
                (arguments.directory / job["name"]).mkdir(exist_ok=True)
                _write_page(arguments.directory / job["name"] / index.name, render_job_page(site, job, job_runs))
                written += _write_run_pages(client, site, job_runs, arguments)
    except OSError as error:
        raise UsageError(f"cannot write {error.filename}: {error.strerror}") from error
    removal_note = f"\nRemoved the pages of jobs that are hidden now: {', '.join(removed)}." if removed else ""
    result = {"index": str(index), "jobs": len(jobs), "runs_written": written, "removed": removed}
    context.output.print_result(result, f"Wrote {index}: {len(jobs)} jobs, {written} pages of runs.{removal_note}")


def _remove_pages(directory: Path) -> bool:
    """Remove the pages of a job that earlier reports wrote. Returns whether there were any."""
    pages = [path for path in directory.glob("*") if _PAGE_NAME_PATTERN.fullmatch(path.name)]
    for path in pages:
        path.unlink()
    if pages and not any(directory.iterdir()):
        directory.rmdir()
    return bool(pages)


def _fetch_runs(client: Client, job: str, query: dict[str, str], limit: int) -> list[Execution]:
    """Return the newest runs of a job; none if it has been deleted in the meantime."""
    try:
        return list(client.executions(job, query, limit=limit, page=1000))
    except NotFound:
        return []


def _write_run_pages(client: Client, site: ReportSite, runs: Sequence[Execution], arguments: Namespace) -> int:
    """Write the missing pages of a job's runs that have ended. Returns their number."""
    from dkronpy.cli.runs.logs import ENDED_STATES
    from dkronpy.cli.runs.report_html import file_name, render_run_page

    if not runs:
        return 0
    folder: Path = arguments.directory / runs[0]["job_name"]
    existing = set[str]() if arguments.regenerate else {path.name for path in folder.iterdir()}
    ended = {f"{file_name(run['id'])}{site.suffix}": run for run in runs if run["state"] in ENDED_STATES}
    missing = {name: run for name, run in ended.items() if name not in existing}
    whole = _fetch_whole_outputs(client, [*missing.values()], arguments.output)
    written = 0
    for name, run in missing.items():
        output, omission_note = whole.get(run["id"], ""), ""
        try:
            if not output:
                data, omission_note = _fetch_output_excerpt(client, run, arguments.output_start, arguments.output)
                output = data.decode("utf-8", "replace")
        except NotFound:
            continue
        except Refused as error:
            if error.status != 403:
                raise
            omission_note = "The output is omitted: the roles of this report's author don't show it."
        _write_page(folder / name, render_run_page(site, run, output, omission_note))
        written += 1
    return written


def _fetch_whole_outputs(client: Client, runs: Sequence[Execution], max_bytes: int) -> dict[str, str]:
    """Return the outputs of a job's runs that a list shows whole, by id. That saves a request for each of them."""
    short = [run for run in runs if 0 < run["output_size"] <= max_bytes]
    if not short:
        return {}
    query = {
        "output_size_limit": str(max(run["output_size"] for run in short)),
        "since": format_rfc3339(min(run["group"] for run in short)),
        "until": format_rfc3339(max(run["group"] for run in short)),
    }
    listed = _fetch_runs(client, short[0]["job_name"], query, 0)
    return {run["id"]: run["output"] for run in listed if not run["output_truncated"]}


def _fetch_output_excerpt(client: Client, run: Execution, head_bytes: int, tail_bytes: int) -> tuple[bytes, str]:
    """Return the first and the last bytes of a run's output, and a text that says what is omitted. Raises NotFound."""
    size = run["output_size"]
    if not size:
        return b"", ""
    skipped = max(size - tail_bytes, 0)
    chunks = list(client.output(run["job_name"], run["id"], skipped))
    tail_offset = chunks[0].offset if chunks else skipped
    tail = b"".join(chunk.data for chunk in chunks)
    head = b""
    # The head is only needed if the user asked for it, and the tail doesn't cover the whole output.
    for chunk in client.output(run["job_name"], run["id"]) if head_bytes and tail_offset else ():
        if chunk.offset != len(head):
            break  # the start is no longer kept
        head += chunk.data
        if len(head) >= head_bytes:
            break
    head = head[: min(head_bytes, tail_offset)]
    omitted = tail_offset - len(head)
    if not omitted:
        return head + tail, ""
    if not head:
        return tail, f"The first {tail_offset} of {size} bytes are omitted."
    return head + b"\n\n[...]\n\n" + tail, f"{omitted} of {size} bytes are omitted after the first {len(head)}."


def _write_page(path: Path, page: str) -> None:
    """Write a page atomically, so that readers never see half of it."""
    data: bytes = page.encode("utf-8", "replace")
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    temporary.write_bytes(gzip.compress(data, mtime=0) if path.suffix == ".gz" else data)
    temporary.replace(path)
