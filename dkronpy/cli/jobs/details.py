"""Describes a job's definition and state in readable text, for `dkron job show`, `dkron job list` and reports."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any

from dkronpy.console.context import CommandContext
from dkronpy.console.job_words import describe_idle_state
from dkronpy.console.output import Detail, format_pairs, state_style
from dkronpy.console.terminal import format_blackout, format_escalation, format_moment, format_seconds
from dkronpy.util.plain_text import join_names, pluralize

if TYPE_CHECKING:
    from dkronpy.client import Job, Placement, Silence


def describe_job_state(job: Job) -> str:
    """Return what a job is doing, or how its newest run ended."""
    waiting = job.get("waiting", 0)
    if running := job["running"] - waiting:
        return f"running ({running})" if running > 1 else "running"
    if job.get("retired"):
        return "retired"
    if job.get("pruned"):
        return f"disabled (pruned from {job['applied_set']})"
    if job["disabled"]:
        return f"disabled (not in {removed})" if (removed := job.get("removed_from")) else "disabled"
    if (outage := job.get("outage")) and outage["problem"] == "failed" and "failed" not in job["status"]:
        return "failed"  # Its run has not ended, because the retry waits.
    return "waiting" if waiting and "failed" not in job["status"] else describe_idle_state(job)


def describe_parents(job: Job) -> str:
    """Name on one line the parent jobs, whose runs trigger this job."""
    depends_on = job.get("depends_on")
    if not depends_on:
        return f"after {job['parent_job']}" if job["parent_job"] else ""
    if (condition := job.get("on", "success")) != "success":
        return "always, after the earlier steps" if condition == "always" else "if an earlier step has failed"
    parts = [
        parent["job"] + ("" if parent["on"] == "success" else f" ({parent['on']})") for parent in depends_on["parents"]
    ]
    return f"after {(' and ' if depends_on['require'] == 'all' else ' or ').join(parts)}"


def describe_placement(placement: Placement | None) -> str:
    return f"{placement['summary']}: {placement['reason']}" if placement else ""


def note_set(context: CommandContext, job: Job) -> None:
    """Remind a user who has changed a job that its set's files still define it."""
    if job.get("applied_set") and not job.get("pruned"):
        context.warn(f"applying the set {job['applied_set']} will undo this, unless the file of {job['name']} agrees")


def describe_job(job: Job, now: datetime, silences: Sequence[Silence] = (), where: str = "") -> list[Detail]:
    """Return the lines of `dkron job show`, without most defaults. `silences` are the silences that name the job."""
    with_age = partial(format_moment, now=now)
    state = describe_job_state(job)
    check = job.get("check", "")
    removed = job.get("removed_from")
    outage = job.get("outage")
    problem = outage and ("blocked by a job above it" if outage.get("blocked") else outage["problem"])
    missed = f", {job['missed_count']} missed" if job.get("missed_count") else ""
    email = f"<{job['owner_email']}>" if job["owner_email"] else ""
    processors = job["processors"] or {}
    return [
        Detail("Name", job["name"]),
        Detail("Display name", job["displayname"]),
        Detail("State", state, state_style(state)),
        Detail("Broken", f"{problem}, since {with_age(outage['since'])}" if outage else "", "red"),
        Detail("Flaps", "yes: it keeps failing and working again" if job.get("flapping") else "", "yellow"),
        Detail("Waits for", f"{', '.join(broken)} to work again" if (broken := job.get("blocked_by")) else "", "red"),
        *_describe_job_silences(job, silences, now),
        Detail("Shadow", "yes: its fires are recorded, but nothing starts" if job.get("shadow") else ""),
        Detail("Removed from", f"{removed}, {with_age(job['updated_at'])}" if removed else ""),
        Detail("Defined by", "" if removed else job.get("source", "")),
        Detail("Set", job.get("applied_set", "")),
        Detail("Check", check, state_style(check)),
        *_describe_schedule(job),
        Detail("Next", "" if job["disabled"] else with_age(job["next"])),
        Detail("Last success", with_age(job["last_success"])),
        Detail("Last failure", with_age(job["last_error"])),
        Detail("Last missed", with_age(job.get("last_missed"))),
        Detail("Executions", f"{job['success_count']} succeeded, {job['error_count']} failed{missed}"),
        Detail("Usually takes", format_seconds(job.get("usual_seconds"))),
        Detail("Owner", " ".join(filter(None, (job["owner"], email)))),
        *_describe_notifications(job.get("notify") or {}),
        Detail("Tags", format_pairs(job["tags"]) or ("none, for every node" if job.get("every_node") else "")),
        Detail("Would run" if job["disabled"] or job.get("shadow") else "Runs", where),
        Detail("Intended", ", ".join(job.get("intended", ()))),
        Detail("Metadata", format_pairs(job["metadata"])),
        Detail("Executor", job["executor"]),
        *(
            Detail(f"  {key}", value.rstrip("\n").expandtabs(4))
            for key, value in (job["executor_config"] or {}).items()
        ),
        *(Detail(f"Processor {name}", format_pairs(config) or "on") for name, config in processors.items()),
        *(Detail(f"Parameter {each['name']}", _describe_parameter(each)) for each in job.get("parameters", ())),
        *_describe_run_policies(job),
        Detail("Dependents", ", ".join(job["dependent_jobs"] or ())),
        Detail("Ephemeral", "yes: deleted after its first success" if job["ephemeral"] else ""),
        Detail("Starts at", with_age(job["starts_at"])),
        Detail("Expires at", with_age(job["expires_at"])),
        Detail("Created", with_age(job["created_at"])),
        Detail("Changed", with_age(job["updated_at"]) if job["updated_at"] != job["created_at"] else ""),
        Detail("Notes", job.get("notes", "").strip()),
    ]


def _describe_job_silences(job: Job, silences: Sequence[Silence], now: datetime) -> Iterator[Detail]:
    """Yield the silences, which hold back the job's notifications, and who has acknowledged its failure."""
    from dkronpy.features.alerts.commands.silences import (
        describe_silences,  # imported late, to keep `dkron job list` fast
    )

    yield from describe_silences(silences, now)
    # The silence of a node or of all channels can cover the job without naming it.
    if not any(silence["active"] for silence in silences):
        yield Detail("Acknowledged", f"by {user}" if (user := job.get("taken_by")) else "", "yellow")
        yield Detail("Silenced", "yes: see dkron silence list" if job.get("silenced") else "", "yellow")


def _describe_schedule(job: Job) -> Iterator[Detail]:
    extra_schedules = [
        "  ".join(filter(None, (entry["schedule"], entry.get("timezone", ""), format_pairs(entry.get("env")))))
        for entry in job.get("schedules", ())
    ]
    yield Detail("Schedule", "\n".join(filter(None, (job["schedule"], *extra_schedules))))
    yield Detail("Time zone", job["timezone"])
    yield Detail("Spread", f"by up to {spread}" if (spread := job.get("spread", "0s")) != "0s" else "")
    if job.get("hash", "independent") != "independent":
        # `H` in a schedule stands for a value that is derived from a hash of the job's name.
        yield Detail("H is hashed", f"as {job['hash']} does")
    yield Detail("Hashed name", job.get("hash_id", ""))
    yield Detail("Calendars", ", ".join(job.get("calendars", ())))
    yield Detail("Blackouts", "\n".join(map(format_blackout, job.get("blackouts", ()))))
    depends_on = job.get("depends_on") or {}
    window = f" within {depends_on['window']}" if depends_on.get("require") == "all" and not job.get("chain") else ""
    yield Detail("Chain of", pluralize(len(steps), "step") if (steps := job.get("steps")) else "")
    if unfinished := job.get("unfinished_steps"):
        problem = f"it was stopped after {join_names(unfinished)}, so runs get the version before it: apply again"
        yield Detail("Unfinished apply", problem, "yellow")
    yield Detail("First step of" if job.get("first_step") else "Step of", job.get("chain", ""))
    yield Detail("Condition", "" if job.get("on", "success") == "success" else job["on"])
    yield Detail("Undoes", ", ".join(job.get("undoes", ())))
    yield Detail("Runs after", describe_parents(job).removeprefix("after ") + window)
    yield Detail("Parents' runs", "the newest" if depends_on.get("match") == "newest" else "")


def _describe_run_policies(job: Job) -> Iterator[Detail]:
    """Yield the job's settings for concurrency, queueing, retries, deadlines and retention."""
    retry = job["retry"]
    catchup = job["catchup"]
    wait = f"after {retry['initial']}, growing × {retry['factor']:g} up to {retry['maximum']}"
    overlap = job["concurrency"] or "allow"
    yield Detail("Overlap", {"allow": "allowed", "forbid": "forbidden"}.get(overlap, overlap))
    if rollout := job.get("rollout"):
        stop = f"stops after {rollout['stop_after']} failed" if rollout.get("stop_after") else "goes on after failures"
        yield Detail("Rollout", f"{rollout['at_once']} at a time, {stop}")
    yield Detail("Groups", ", ".join(job.get("concurrency_groups", ())))
    yield Detail("Priority", str(job.get("priority") or ""))
    yield Detail("Queue", f"up to {job['queue_limit']} waiting runs" if "queue_limit" in job else "")
    if approval := job.get("approval"):
        yield Detail("Approval", f"by the role {approval['role']}, within {approval['timeout']}")
    yield Detail("Nothing to do", ", ".join(f"exit code {code}" for code in job.get("nothing_to_do", ())))
    yield Detail("Node", "the same as its parent" if job.get("same_node") else "")
    yield Detail("Waits for node", target if (target := job.get("wait_for_target", "0s")) != "0s" else "")
    yield Detail("Catch-up", f"{catchup['policy']} within {catchup['window'] or 'half the interval (1m to 12h)'}")
    yield Detail("Retries", f"{job['retries']}, {wait}, on {retry['on']} node" if job["retries"] else "")
    yield Detail("Late after", job.get("grace", ""))
    yield Detail("Too long after", expected if (expected := job.get("expected", "0s")) != "0s" else "")
    yield Detail("Keeps", format_pairs({name: value for name, value in (job.get("retention") or {}).items() if value}))


def _describe_notifications(notify: dict[str, Any]) -> Iterator[Detail]:
    """Yield which channels are notified about the job, of which events, and when."""
    if not notify:
        return
    channels = "matching or default channels" if notify["to"] is None else ", ".join(notify["to"]) or "nobody"
    reminder = f", again after {notify['every']}" if notify["every"] != "0s" else ""
    yield Detail("Notifies", f"{channels}: {', '.join(notify['on'])}{reminder}")
    yield Detail("Mails output", "of every run that prints something" if notify.get("output") else "")
    if (after := notify.get("after", "")) not in ("", "1"):
        yield Detail("Tells after", f"{after} failures in a row" if after.isdecimal() else f"it is broken for {after}")
    yield Detail("Level", "urgent: quiet times and limits don't apply" if notify.get("level") == "urgent" else "")
    yield Detail("Escalates", format_escalation(notify.get("escalate")))


def _describe_parameter(parameter: dict[str, Any]) -> str:
    """Return a parameter on one line: its type, limits, default and description."""
    choices = f" of {', '.join(parameter['choices'])}" if parameter["choices"] else ""
    limits = "".join(f", {limit} {parameter[limit]}" for limit in ("pattern", "min", "max") if parameter.get(limit))
    default = {None: ", required", "": ", optional"}.get(parameter["default"], f", default {parameter['default']!r}")
    about = f": {parameter['description']}" if parameter["description"] else ""
    return f"{parameter['type']}{choices}{limits}{default}{about}"
