"""The tools for the cluster and its jobs. Assistants read the docstrings of the public methods."""

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from heapq import merge
from typing import Annotated, Final, Literal

from pydantic import Field

from dkronpy.cli.cluster.members import describe_absence, describe_limits, describe_tags
from dkronpy.cli.jobs.commands import build_job_listing
from dkronpy.cli.mcp.answers import MAX_ROWS, format_rows, hide_passwords, mark_as_data, paginate
from dkronpy.cli.mcp.arguments import JobName, Skip, Time, build_period_query
from dkronpy.cli.mcp.commands import CommandRunner
from dkronpy.client import Act, Client, Job, Unavailable
from dkronpy.console.chain_names import fetch_step_names
from dkronpy.console.context import CommandError
from dkronpy.console.output import Column, format_cell
from dkronpy.console.terminal import format_time

_MAX_STATUS_ROWS: Final = 10
_JOB_COLUMNS: Final = ("NAME", "STATE", "SCHEDULE", "ZONE", "NEXT", "LAST", "OWNER")
_QUERIES_BY_STATE: Final = {"broken": "outage"}
_NODE_COLUMNS: Final = (
    Column("NAME", "Name"),
    Column("STATUS", "statusText"),
    Column("AWAY SINCE", describe_absence),
    Column("TAGS", describe_tags),
    Column("LIMITS", describe_limits),
)
_APPROVAL_COLUMNS: Final = (
    Column("JOB", "job_name"),
    Column("RUN", "run_id"),
    Column("ROLE", "role"),
    Column("EXPIRES", lambda approval: format_time(approval["expires_at"])),
)
JobFile = Annotated[str, Field(description="The text of a job file in YAML or JSON: see docs/reference/job-fields.md")]


class JobTools:
    def __init__(self, client: Client, commands: CommandRunner) -> None:
        self._client = client
        self._commands = commands

    def cluster_status(self) -> str:
        """What is wrong now: health, alarms, a pause, silences, nodes, broken jobs and runs that await approval."""
        status = self._commands.run("status")
        # An unhealthy cluster makes the command fail, but is an answer here.
        lines = hide_passwords(status.output + status.notes if status.output else status.check())
        now = f"Now: {datetime.now().astimezone():%F %T %Z}"
        parts = [now, paginate(lines, 0, 40, more="the user can run dkron status")]
        with suppress(Unavailable):  # The lines above say why.
            parts.extend(self._describe_cluster())
        return "\n".join(parts)

    def _describe_cluster(self) -> Iterator[str]:
        members = sorted(self._client.members(), key=lambda member: member["statusText"] == "alive")
        counts = Counter(member["statusText"] for member in members)
        yield f"Nodes: {', '.join(f'{count} {state}' for state, count in counts.items())}"
        yield paginate(format_rows(members, _NODE_COLUMNS), 0, _MAX_STATUS_ROWS, more="the user can run dkron members")
        broken = self._client.jobs({"outage": "true", "scripts": "false"})
        yield f"Broken jobs: {len(broken)}"
        if broken:
            yield paginate(_format_jobs(broken), 0, _MAX_STATUS_ROWS, more="call find_jobs with state=broken")
        if approvals := self._client.approvals():
            yield f"Runs that await approval: {len(approvals)}"
            rows = format_rows(approvals, _APPROVAL_COLUMNS)
            yield paginate(rows, 0, _MAX_STATUS_ROWS, more="call list_runs with status=queued")

    def find_jobs(
        self,
        search: Annotated[str, Field(description="Words in the name, command, URL, owner, tags or metadata")] = "",
        state: Literal["", "broken", "flapping", "running", "waiting", "disabled", "shadow"] = "",
        skip: Skip = 0,
    ) -> str:
        """List jobs with their state, schedule and next run. A job is broken if it has failed or did not run, and has
        not worked since."""
        query = {"search": search, "scripts": "false", "_sort": "name", "_end": str(skip + MAX_ROWS + 1)}
        if state:
            query[_QUERIES_BY_STATE.get(state, state)] = "true"
        rows = paginate(_format_jobs(self._client.jobs(query)), skip, MAX_ROWS)
        return rows or "No job matches, of those that your token may see."

    def show_job(self, job: JobName, skip: Skip = 0) -> str:
        """A job's definition and state: what it runs, when and where, what it waits for, and whom it notifies."""
        return mark_as_data(paginate(hide_passwords(self._commands.run("job show", job).check()), skip))

    def explain_job(self, job: JobName, at: Time = "", skip: Skip = 0) -> str:
        """Why a job ran, did not run, ran late or will run at a time, and who was notified. Also describes the fires
        around that time, so it need not be exact. By default: the next run, and who was told of the last failure."""
        return mark_as_data(paginate(hide_passwords(self._commands.run("job explain", job, at=at).check()), skip))

    def list_changes(self, job: str = "", since: Time = "", until: Time = "", skip: Skip = 0) -> str:
        """The audit log, newest first: who changed, disabled, deleted, ran, silenced or paused what, with old and new
        values."""
        query = {"job_values": "true", **build_period_query(since, until)}
        names = [job, *fetch_step_names(self._client, job)]
        logs = (self._client.activity({**query, "name": name} if name else query) for name in names)
        events = merge(*logs, key=lambda event: datetime.fromisoformat(event["at"]), reverse=True)
        return paginate(map(_describe_event, events), skip, MAX_ROWS) or "No event matches."

    def preview_jobs(self, text: JobFile, skip: Skip = 0) -> str:
        """Check a job file, and show what applying it would change, and the next fires. Writes nothing."""
        return paginate(hide_passwords(self._commands.run("apply --dry-run", "-", stdin=text).check()), skip)

    def apply_jobs(self, text: JobFile) -> str:
        """Create or replace the jobs of a file. Fields that it leaves out get their defaults, so call preview_jobs
        first, and check the changes."""
        preview = self._commands.run("apply --dry-run", "-", stdin=text, format="json")
        preview.check()
        for row in json.loads(preview.output):
            changes_approval = any(each["field"].startswith("approval") and each["old"] for each in row["changes"])
            if changes_approval or (row["kind"] == "role" and row["action"] != "unchanged"):
                raise CommandError(f"nothing was written: only a person may change who approves, as in {row['name']}")
        lines = hide_passwords(self._commands.run("apply", "-", stdin=text).check())
        return paginate(lines, 0, more="all of it was applied, as find_jobs shows")

    def silence_job(
        self,
        job: JobName,
        duration: Annotated[str, Field(min_length=1, description="Such as 2h")],
        reason: Annotated[str, Field(description="A note for the user's colleagues")],
    ) -> str:
        """Hold back the alerts of a job for a time. The job keeps running."""
        return self._commands.run("job silence", job, reason=reason, **{"for": duration}).check()


def _format_jobs(jobs: Iterable[Job]) -> Iterator[str]:
    columns = [column for column in build_job_listing(datetime.now(UTC)).columns if column.title in _JOB_COLUMNS]
    return format_rows(jobs, [*columns, Column("BROKEN", _describe_outage)])


def _describe_outage(job: Job) -> str:
    if blockers := job.get("blocked_by"):
        return f"blocked by {', '.join(blockers)}"
    return f"{outage['problem']} since {format_time(outage['since'])}" if (outage := job.get("outage")) else ""


def _describe_event(event: Act) -> str:
    changes = (
        f"{field}: {format_cell(values['old']) or 'none'} → {format_cell(values['new']) or 'none'}"
        for field, values in event["changes"].items()
        if event["action"] != "created"
    )
    what = f"{event['by']}: {'' if event['allowed'] else 'was refused: '}{event['action']} {event['kind']}"
    parts = (f"{format_time(event['at'])} {what} {event['name']}".rstrip(), event["detail"], *changes)
    return " | ".join(line[:300] for part in parts for line in hide_passwords(part))
