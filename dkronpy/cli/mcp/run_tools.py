"""The tools for runs and their output. Assistants read the docstrings of the public methods."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from heapq import merge
from itertools import islice
from typing import Annotated, Final

from pydantic import Field

from dkronpy.cli.mcp.answers import MAX_ANSWER_CHARS, MAX_ROWS, format_rows, hide_passwords, mark_as_data, paginate
from dkronpy.cli.mcp.arguments import JobName, Skip, Time, build_period_query
from dkronpy.cli.mcp.commands import CommandRunner
from dkronpy.cli.runs.chain_parts import list_own_steps
from dkronpy.cli.runs.executions import ALL_STATES, build_execution_listing
from dkronpy.cli.runs.logs import fetch_newest_execution, filter_started
from dkronpy.client import Client, Execution
from dkronpy.console.chain_names import fetch_step_names
from dkronpy.console.context import CommandError, ExitCode
from dkronpy.console.output import Column
from dkronpy.util.plain_text import sanitize_text

_MAX_HITS: Final = 10
_TAIL_BYTES: Final = 3000
_MAX_LINE_BYTES: Final = 1 << 20
_UNSEEN_OUTPUT: Final = "Only output that your token may read was searched: read_output tells whether it may."
_RUN_COLUMNS: Final = (
    "JOB",
    "ID",
    "STATE",
    "DUE",
    "FOR",
    "DELAY",
    "TOOK",
    "EXIT",
    "CHECK",
    "CAUSE",
    "PARAMETERS",
    "TRIGGER",
)
RunId = Annotated[str, Field(description="The id from list_runs, or its first number for the whole run")]
Parameters = Annotated[dict[str, str | int | float | bool] | None, Field(description="Those that show_job lists")]


class RunTools:
    def __init__(self, client: Client, commands: CommandRunner) -> None:
        self._client = client
        self._commands = commands

    def list_runs(
        self,
        job: str = "",
        status: Annotated[str, Field(description=f"With commas, any of: {', '.join(ALL_STATES)}")] = "",
        node: str = "",
        since: Time = "",
        until: Time = "",
        skip: Skip = 0,
    ) -> str:
        """List the runs of a job, a chain or all jobs, newest first, with the line of output that says most. Skipped,
        missed and waiting runs are among them, with the cause. An id is RUN-ATTEMPT-NODE."""
        query = {"status": status, "node": node, "last_line": "true", **build_period_query(since, until)}
        columns = [*_list_columns(), Column("PRINTED", lambda execution: execution.get("last_line", ""))]
        rows = paginate(format_rows(self._list([job], query), columns), skip, MAX_ROWS)
        return mark_as_data(rows) or "No run matches."

    def search_output(
        self,
        text: Annotated[str, Field(min_length=1, description="Plain text, in any case")],
        job: str = "",
        since: Time = "7d",
        until: Time = "",
        skip: Skip = 0,
    ) -> str:
        """Find the runs that printed a text, newest first, each with the first such line and its offset."""
        query = {"output": text, "ignore_case": "true", **build_period_query(since, until)}
        names = fetch_step_names(self._client, job) or [job]
        hits = [*islice(self._list(names, query), skip, skip + _MAX_HITS + 1)]
        columns = [*_list_columns()[:4], Column("OFFSET", lambda execution: self._find_line(execution, text))]
        rows = paginate(format_rows(hits, columns), 0, _MAX_HITS, more=f"repeat the call with skip={skip + _MAX_HITS}")
        return mark_as_data(rows) or f"No output has this text, since {since or 'ever'}. {_UNSEEN_OUTPUT}"

    def read_output(
        self,
        job: JobName,
        run: RunId = "",
        offset: Annotated[int | None, Field(ge=0, description="The first byte to read")] = None,
    ) -> str:
        """What a run printed, by default the end of the newest run's output. Of several nodes, attempts or steps, it
        takes the last that failed, and names the others."""
        *others, execution = self._find_executions(job, run)
        size = execution["output_size"]
        first = max(size - _TAIL_BYTES, 0) if offset is None else offset
        start, data = self._read(execution, self._find_line_start(execution, first))
        end = start + len(data)
        lines = [*format_rows([execution], _list_columns()), *hide_passwords(data.decode(errors="replace"))]
        notes = [f"Bytes {start} to {end} of {max(size, end)}."]
        if start:
            notes.append(f"Earlier: offset={max(first - MAX_ANSWER_CHARS, 0)}. search_output finds a line.")
        if data and end < size:
            notes.append(f"Later: offset={end}.")
        if others:
            names = [f"{each['job_name']} {each['id']} {each['state']}" for each in others[::-1][:_MAX_HITS]]
            notes.append(f"The run has {len(others)} more, as list_runs shows: {', '.join(names)}.")
        return f"{mark_as_data('\n'.join(lines))}\n{' '.join(notes)}"

    def run_job(self, job: JobName, parameters: Parameters = None) -> str:
        """Start a stored job now, as it is defined. Returns at once: list_runs shows how it goes."""
        answer = self._commands.run("job run", job, param=_format_parameters(parameters)).check()
        if approval := self._client.job(job).get("approval"):
            return f"{job} has not started: the run waits until a person with the role {approval['role']} approves it."
        return answer

    def rerun_job(self, job: JobName, run: RunId = "") -> str:
        """Repeat a run for its scheduled time, with its parameters, on the nodes where it failed. By default, that is
        the newest failure. Dependent jobs follow."""
        return self._commands.run("job rerun", job, *filter(None, [run])).check()

    def _list(self, names: Sequence[str], query: dict[str, str]) -> Iterator[Execution]:
        filters = {"output_size_limit": "0", **{name: value for name, value in query.items() if value}}
        pages = (self._client.executions(name, filters, page=MAX_ROWS + 1) for name in names)
        return merge(*pages, key=lambda execution: -execution["group"])

    def _find_executions(self, job: str, run: str) -> list[Execution]:
        """Return the executions of a run that have started, the most telling one last."""
        is_chain = bool(fetch_step_names(self._client, job))
        if is_chain and run.count("-") == 1:  # The id of a chain's own execution has no node.
            run = run.partition("-")[0]
        if "-" in run:
            return [self._client.execution("" if is_chain else job, run, output=False)]
        if not run and (newest := fetch_newest_execution(self._client, job)):
            run = newest["run_id"]
        executions: list[Execution] = []
        if run and is_chain:
            runs = (each for step in list_own_steps(self._client.chain(job, run), job) for each in step["runs"])
            executions = [execution for each in runs for execution in each["executions"]]
        elif run:
            executions = self._client.run_result(job, run, output=False)["executions"]
        if not (started := filter_started(executions)):
            raise CommandError(f"{job} has no such run that has started: explain_job says why", ExitCode.NOT_FOUND)
        return sorted(started, key=lambda each: (each["state"] != "success", each["started_at"] or ""))

    def _find_line_start(self, execution: Execution, offset: int) -> int:
        """Return where the line at `offset` begins, unless it is too long for an answer. Its rest alone may be a
        password without its name."""
        start, data = self._read(execution, max(offset - _TAIL_BYTES, 0))
        before = data[: max(offset - start, 0)]
        return start + before.rfind(b"\n") + 1 if b"\n" in before or not start else offset

    def _read(self, execution: Execution, offset: int) -> tuple[int, bytes]:
        """Return where the kept output continues from `offset`, and as many whole lines of it as fit an answer."""
        start = offset
        data = b""
        for chunk in self._client.output(execution["job_name"], execution["id"], offset):
            if not data:
                start = chunk.offset
            elif chunk.offset != start + len(data):
                break
            data += chunk.data
            if len(data) > MAX_ANSWER_CHARS:
                return start, data[: data.rfind(b"\n", 0, MAX_ANSWER_CHARS) + 1 or MAX_ANSWER_CHARS]
        return start, data

    def _find_line(self, execution: Execution, text: str) -> str:
        """Return the offset of the first line that has the text, and that line."""
        wanted = text.casefold()
        rest = b""
        for chunk in self._client.output(execution["job_name"], execution["id"]):
            offset = chunk.offset - len(rest)
            for line in (lines := (rest + chunk.data).split(b"\n")):
                if wanted in (visible := sanitize_text(line.decode(errors="replace"))).casefold():
                    shown = " ".join(hide_passwords(visible))
                    return f"{offset} | printed: {shown[max(shown.casefold().find(wanted) - 80, 0) :]}"
                offset += len(line) + 1
            rest = lines[-1][-_MAX_LINE_BYTES:]
        return ""


def _list_columns() -> list[Column]:
    return [column for column in build_execution_listing(datetime.now(UTC)).columns if column.title in _RUN_COLUMNS]


def _format_parameters(parameters: Parameters) -> list[str]:
    texts = {
        name: str(value).lower() if isinstance(value, bool) else value for name, value in (parameters or {}).items()
    }
    return [f"{name}={text}" for name, text in texts.items()]
