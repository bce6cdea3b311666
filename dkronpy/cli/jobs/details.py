"""A job for people: its state, its parents, and everything that it says."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.cli.base.output import Field, pairs, state_style
from dkronpy.cli.base.terminal import show_blackout, show_escalation, show_relative, show_time
from dkronpy.core.values.units import show_span

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime
    from typing import Any

    from dkronpy.client import GraphJob, Job, Silence


def job_state(job: Job) -> str:
    """Return what a job is doing, or how its newest run ended."""
    waiting = job.get("waiting", 0)
    if running := job["running"] - waiting:
        return f"running ({running})" if running > 1 else "running"
    if job["disabled"]:
        return f"disabled (not in {removed})" if (removed := job.get("removed_from")) else "disabled"
    return "waiting" if waiting and "failed" not in job["status"] else idle_state(job)


def idle_state(job: Job | GraphJob) -> str:
    """Return why a job doesn't run, or else how its newest run ended."""
    return "disabled" if job["disabled"] else "shadow" if job.get("shadow") else job["status"] or "never ran"


def parents(job: Job) -> str:
    """Return the job's parents on one line."""
    depends_on = job.get("depends_on")
    if not depends_on:
        return f"after {job['parent_job']}" if job["parent_job"] else ""
    parts = [
        parent["job"] + ("" if parent["on"] == "success" else f" ({parent['on']})") for parent in depends_on["parents"]
    ]
    return f"after {(' and ' if depends_on['require'] == 'all' else ' or ').join(parts)}"


def job_fields(job: Job, now: datetime, silences: Sequence[Silence] = ()) -> list[Field]:
    """Return all that a job says and how it does, except what goes without saying. `silences` are those that name
    it."""

    def both(text: str | None) -> str:
        return f"{show_time(text)} ({show_relative(text, now)})" if text else ""

    state, check = job_state(job), job.get("check", "")
    removed, outage = job.get("removed_from"), job.get("outage")
    problem = outage and ("blocked by a job above it" if outage.get("blocked") else outage["problem"])
    missed = f", {job['missed_count']} missed" if job.get("missed_count") else ""
    return [
        Field("Name", job["name"]),
        Field("Display name", job["displayname"]),
        Field("State", state, state_style(state)),
        Field("Broken", f"{problem}, since {both(outage['since'])}" if outage else "", "red"),
        Field("Flaps", "yes: it keeps failing and working again" if job.get("flapping") else "", "yellow"),
        Field("Waits for", f"{', '.join(broken)} to work again" if (broken := job.get("blocked_by")) else "", "red"),
        *_silenced(job, silences, now),
        Field("Shadow", "yes: its fires are recorded, but nothing starts" if job.get("shadow") else ""),
        Field("Removed from", f"{removed}, {both(job['updated_at'])}" if removed else ""),
        Field("Defined by", "" if removed else job.get("source", "")),
        Field("Check", check, state_style(check)),
        *_when(job),
        Field("Next", "" if job["disabled"] else both(job["next"])),
        Field("Last success", both(job["last_success"])),
        Field("Last failure", both(job["last_error"])),
        Field("Last missed", both(job.get("last_missed"))),
        Field("Executions", f"{job['success_count']} succeeded, {job['error_count']} failed{missed}"),
        Field("Usually takes", "" if (usual := job.get("usual_seconds")) is None else show_span(usual)),
        Field("Owner", " ".join(filter(None, (job["owner"], f"<{job['owner_email']}>" if job["owner_email"] else "")))),
        *_notified(job.get("notify") or {}),
        Field("Tags", pairs(job["tags"])),
        Field("Metadata", pairs(job["metadata"])),
        Field("Executor", job["executor"]),
        *(Field(f"  {key}", value.rstrip("\n")) for key, value in (job["executor_config"] or {}).items()),
        *(Field(f"Processor {name}", pairs(config) or "on") for name, config in (job["processors"] or {}).items()),
        *(Field(f"Parameter {each['name']}", _parameter(each)) for each in job.get("parameters", ())),
        *_limits(job),
        Field("Dependents", ", ".join(job["dependent_jobs"] or ())),
        Field("Ephemeral", "yes: deleted after its first success" if job["ephemeral"] else ""),
        Field("Starts at", both(job["starts_at"])),
        Field("Expires at", both(job["expires_at"])),
        Field("Created", both(job["created_at"])),
        Field("Changed", both(job["updated_at"]) if job["updated_at"] != job["created_at"] else ""),
        Field("Notes", job.get("notes", "").strip()),
    ]


def _silenced(job: Job, silences: Sequence[Silence], now: datetime) -> Iterator[Field]:
    """Yield the job's silences. Those of nodes and of all channels can cover it without naming it."""
    from dkronpy.cli.alerts.silences import silence_fields  # `dkron job list` starts without it

    yield from silence_fields(silences, now)
    if not any(silence["active"] for silence in silences):
        yield Field("Taken", f"by {taker}" if (taker := job.get("taken_by")) else "", "yellow")
        yield Field("Silenced", "yes: see dkron silence list" if job.get("silenced") else "", "yellow")


def _when(job: Job) -> Iterator[Field]:
    """Yield when the job is due."""
    more = [
        "  ".join(filter(None, (entry["schedule"], entry.get("timezone", ""), pairs(entry.get("env")))))
        for entry in job.get("schedules", ())
    ]
    yield Field("Schedule", "\n".join(filter(None, (job["schedule"], *more))))
    yield Field("Time zone", job["timezone"])
    yield Field("Spread", f"by up to {spread}" if (spread := job.get("spread", "0s")) != "0s" else "")
    if job.get("hash", "independent") != "independent":
        yield Field("H is hashed", f"as {job['hash']} does")
    yield Field("Hashed name", job.get("hash_id", ""))
    yield Field("Calendars", ", ".join(job.get("calendars", ())))
    yield Field("Blackouts", "\n".join(map(show_blackout, job.get("blackouts", ()))))
    depends_on = job.get("depends_on") or {}
    window = f" within {depends_on['window']}" if depends_on.get("window") and depends_on["require"] == "all" else ""
    yield Field("Runs after", parents(job).removeprefix("after ") + window)


def _limits(job: Job) -> Iterator[Field]:
    """Yield how runs wait, repeat and end."""
    retry, catchup = job["retry"], job["catchup"]
    wait = f"after {retry['initial']} × {retry['factor']:g} up to {retry['maximum']}"
    overlap = job["concurrency"] or "allow"
    yield Field("Overlap", {"allow": "allowed", "forbid": "forbidden"}.get(overlap, overlap))
    yield Field("Groups", ", ".join(job.get("concurrency_groups", ())))
    yield Field("Priority", str(job.get("priority") or ""))
    yield Field("Queue", f"up to {job['queue_limit']} waiting runs" if "queue_limit" in job else "")
    yield Field("Waits for node", target if (target := job.get("wait_for_target", "0s")) != "0s" else "")
    yield Field("Catch-up", f"{catchup['policy']} within {catchup['window']}")
    yield Field("Retries", f"{job['retries']}, {wait}, on {retry['on']} node" if job["retries"] else "")
    yield Field("Late after", job.get("grace", ""))
    yield Field("Too long after", expected if (expected := job.get("expected", "0s")) != "0s" else "")
    yield Field("Keeps", pairs({name: value for name, value in (job.get("retention") or {}).items() if value}))


def _notified(notify: dict[str, Any]) -> Iterator[Field]:
    """Yield who is told about the job, of what, and when."""
    if not notify:
        return
    who = "matching or default channels" if notify["to"] is None else ", ".join(notify["to"]) or "nobody"
    every = f", again after {notify['every']}" if notify["every"] != "0s" else ""
    yield Field("Notifies", f"{who}: {', '.join(notify['on'])}{every}")
    if (after := notify.get("after", "")) not in ("", "1"):
        yield Field("Tells after", f"{after} failures in a row" if after.isdecimal() else f"it is broken for {after}")
    yield Field("Level", "urgent: quiet times and limits don't apply" if notify.get("level") == "urgent" else "")
    yield Field("Escalates", show_escalation(notify.get("escalate")))


def _parameter(parameter: dict[str, Any]) -> str:
    """Return a parameter on one line: its type, choices, default and description."""
    choices = f" of {', '.join(parameter['choices'])}" if parameter["choices"] else ""
    default = ", required" if parameter["default"] is None else f", default {parameter['default']!r}"
    about = f": {parameter['description']}" if parameter["description"] else ""
    return f"{parameter['type']}{choices}{default}{about}"
