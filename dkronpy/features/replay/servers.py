"""Reads a recording through the API. It only uses what every release since 0.1.0 has, or does without."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from dkronpy.client import Client, NotFound, Refused
from dkronpy.core.model.auth.activity import AuditEntry, ObjectKind
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.cluster_zone import ClusterZone, ZonePeriod
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.records import ConcurrencyGroup, Pause
from dkronpy.core.model.runs.execution import Execution, Origin, ParentRun, State, Trigger
from dkronpy.core.planner.adoption import LATEST_EDIT
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.core.values.times import parse_rfc3339, rfc3339
from dkronpy.features.replay.recording import (
    BEFORE,
    KINDS,
    NEVER,
    JobRecord,
    Recording,
    pauses_of,
    scheduling_since,
    since_creation,
)

_PAGE: Final = 1000
_NO_OUTPUT: Final = {"output_size_limit": "0"}
_UNPLANNED: Final = frozenset({"executor_config", "processors", "metadata", "retention", "notify", "notes"})
"""Fields of jobs that don't matter here. Earlier releases may have accepted values that this one rejects."""
_T = TypeVar("_T")
_Shape = Mapping[str, Any]


def from_api(client: Client, names: Collection[str], start: int, progress: Callable[[int, int], None]) -> Recording:
    """Return what the cluster says about these jobs (none: all) from `start` (ns) on, and about the jobs that they
    depend on or share concurrency groups with. Calls `progress(jobs read, jobs to read)`. Raises ClientError.

    The cluster goes on meanwhile. So what shows that a record must exist is read before the records, and what explains
    them afterwards."""
    newest = list(map(_execution, client.executions("", _NO_OUTPUT, limit=_PAGE, page=_PAGE)))
    newest = [each for each in newest if each.epoch and not each.reported]
    decided = max((each.fire - 1 for each in newest if each.trigger is Trigger.SCHEDULE), default=0)
    wanted = _related(client.jobs(), names)
    read: dict[str, tuple[list[Execution], list[Job]]] = {}
    unreadable: list[str] = []
    for number, name in enumerate(wanted, 1):
        try:
            read[name] = _executions(client, name, start - BEFORE), _definitions(client.changes(name))
        except NotFound:
            continue  # it was deleted meanwhile
        except SpecError:
            unreadable.append(name)
        progress(number, len(wanted))
    jobs: dict[str, JobRecord] = {}
    for job in client.jobs():
        executions, definitions = read.get(job["name"], ((), ()))
        if definitions:
            until = _decided(decided, definitions, executions)
            jobs[job["name"]] = JobRecord(definitions, executions, _counters(job), until)
    pause, standby = client.paused(), _if_offered(client.standby)
    return Recording(
        client.url,
        client.index()["agent"]["version"],
        jobs,
        _calendars(client),
        {
            group["name"]: ConcurrencyGroup(group["max"], since=_time(group["updated_at"]))
            for group in client.groups()
            if group["defined"]
        },
        pauses_of(_acts(client, ObjectKind.SCHEDULING), Pause(_time(pause.get("since"))) if pause["paused"] else None),
        0 if standby is None else scheduling_since(_time(standby["since"]), standby=standby["standby"]),
        max((each.decided for each in newest), default=0),
        unreadable,
        _zone(client),
    )


def _zone(client: Client) -> ClusterZone | None:
    """Return the cluster's time zone with its former ones; None if the release doesn't tell it."""
    name, settings = client.index()["agent"].get("timezone", ""), _if_offered(client.settings)
    former = () if settings is None else settings.get("former_timezones", [])
    names, starts = [*(old["timezone"] for old in former), name], [0, *(_time(old["until"]) for old in former)]
    periods = (ZonePeriod(name, since=since) for name, since in zip(names, starts, strict=True))
    return ClusterZone(tuple(periods)) if name else None


def _related(jobs: Sequence[_Shape], names: Collection[str]) -> list[str]:
    """Return the jobs with these names, their parents, and the jobs that share a concurrency group with them."""
    named = [job for job in jobs if not names or job["name"] in names]
    groups = {group for job in named for group in job["concurrency_groups"] or ()}
    wanted = {job["name"] for job in named}
    return [
        job["name"]
        for job in jobs
        if job["name"] in wanted
        or not wanted.isdisjoint(job["dependent_jobs"] or ())
        or not groups.isdisjoint(job["concurrency_groups"] or ())
    ]


def _if_offered(ask: Callable[[], _T]) -> _T | None:
    """Return an answer; None if the release lacks the route, or the caller's roles don't allow it."""
    try:
        return ask()
    except Refused as error:
        if error.status not in (403, 404):
            raise
        return None


# ---- Jobs.


def _definitions(changes: Sequence[_Shape]) -> list[Job]:
    """Return the definitions that a job's changes (newest first) have made. Raises SpecError."""
    definitions = since_creation([_definition(change) for change in reversed(changes)])
    return [replace(job, created=definitions[0].since) for job in definitions]


def _definition(change: _Shape) -> Job | None:
    if change["job"] is None:
        return None
    fields = {name: value for name, value in change["job"].items() if name not in _UNPLANNED}
    return replace(validated(Job, fields), since=_time(change["at"]))


def _decided(cursor: int, definitions: Sequence[Job], executions: Sequence[Execution]) -> int:
    """Return the time (ns) up to which a job's fires are decided, if those of other jobs are up to `cursor`. They may
    wait for the adoption of an edit, or for the end of a switch, which looks like an edit that changes nothing."""
    edits = [job.since for job in definitions if job.since > cursor - LATEST_EDIT]
    *earlier, newest = definitions
    if earlier and replace(earlier[-1], since=newest.since) == newest:
        edits.append(newest.since)
    fires = (each.fire for each in executions if each.trigger is Trigger.SCHEDULE and each.epoch)
    return min(cursor, max(min(edits, default=NEVER) - 1, max(fires, default=0)))


def _counters(job: _Shape) -> JobState:
    return JobState(
        success_count=job["success_count"],
        error_count=job["error_count"],
        last_success=_time(job["last_success"]),
        last_error=_time(job["last_error"]),
    )


def _executions(client: Client, job: str, since: int) -> list[Execution]:
    """Return a job's executions from a time (ns) on, and the newest of each kind before it."""
    shapes = list(client.executions(job, {**_NO_OUTPUT, "since": rfc3339(max(since, 1))}, page=_PAGE))
    for states in KINDS if since > 0 else ():
        query = {**_NO_OUTPUT, "until": rfc3339(since - 1), "status": ",".join(states)}
        shapes += client.executions(job, query, limit=1)
    return list({execution.key: execution for execution in map(_execution, shapes)}.values())


def _execution(shape: _Shape) -> Execution:
    parents = tuple(ParentRun(each["job"], each["group"]) for each in shape["parents"])
    return Execution(
        job=shape["job_name"],
        group=shape["group"],
        attempt=shape["attempt"],
        node=shape["node_name"],
        state=State(shape["state"]),
        reason=shape["reason"],
        trigger=Trigger(shape["trigger"]),
        fire=_time(shape["fire_time"]),
        decided=_time(shape["decided_at"]),
        not_before=_time(shape["not_before"]),
        waited_for=shape.get("waited_for", ""),
        started=_time(shape["started_at"]) or None,
        finished=_time(shape["finished_at"]) or None,
        exit_code=shape["exit_code"],
        error=shape["error"],
        epoch=shape["epoch"],
        origin=Origin(shape["triggered_by"], _time(shape["triggered_at"]), parents=parents),
        last=_time(shape["last_fire_time"]),
        count=shape["count"],
        concurrency_group=shape["concurrency_group"],
        replaced=tuple(shape["replaced"]),
        reported=shape.get("external_id", ""),
    )


# ---- Calendars and pauses. The API shows the current ones, and since 0.2.0 the audit log says when they changed.


def _calendars(client: Client) -> dict[str, CalendarRecord]:
    calendars = client.calendars()
    changed = {act.name: act.at for act in sorted(_acts(client, ObjectKind.CALENDAR), key=lambda act: act.at)}
    records: dict[str, CalendarRecord] = {}
    for shape in calendars:
        try:
            calendar = replace(validated(Calendar, shape), holiday_days=tuple(shape["holiday_days"]))
        except SpecError:
            continue  # the fires that it has excluded are then reported as not checked
        records[shape["name"]] = CalendarRecord((CalendarRevision(changed.get(shape["name"], NEVER), "", calendar),))
    return records


def _acts(client: Client, kind: ObjectKind) -> Iterable[AuditEntry]:
    shapes = _if_offered(lambda: list(client.activity({"kind": kind}))) or []
    return [
        AuditEntry(_time(act["at"]), act["by"], act["action"], kind, act["name"]) for act in shapes if act["allowed"]
    ]


def _time(text: str | None) -> int:
    return parse_rfc3339(text) if text else 0
