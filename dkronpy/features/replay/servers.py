"""Reads a cluster's jobs and past executions for `dkron replay`, through the API."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from dkronpy.client import Client, NotFound, Refused
from dkronpy.core.model.auth.audit import AuditEvent, ObjectKind
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.cluster_zone import ClusterZone, ZonePeriod
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import ConcurrencyGroup, Pause
from dkronpy.core.model.runs.execution import ChainContext, Execution, ExecutionState, ParentRun, Trigger, TriggerOrigin
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.planner.timing.backlog import MAX_EDIT_DELAY_NS
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.features.replay import recording

_EXECUTIONS_PER_PAGE: Final = 1000
_SHARED_EXECUTIONS_PER_JOB: Final = 5
"""A request costs several times as much as this many further executions in a page."""
_NO_OUTPUT_QUERY: Final = {"output_size_limit": "0"}
_IGNORED_JOB_FIELDS: Final = frozenset({"executor_config", "processors", "metadata", "retention", "notify", "notes"})
"""Fields of jobs that don't matter here. Earlier releases may have accepted values that this one rejects."""
_Json = Mapping[str, Any]


def read_recording_from_api(
    client: Client, names: Collection[str], start: TimeNs, progress: Callable[[int, int], None]
) -> recording.ClusterRecording:
    """Read the named jobs (all if there are no names) from `start` on, with their parents and the jobs that share their
    concurrency groups. Calls `progress(jobs read, jobs to read)`. Raises ClientError."""
    # The cluster keeps running, so the order matters. The leader's progress is read first, so that every decided fire
    # has its execution. Definitions, counters and pauses are read after the executions that they explain.
    page = client.executions("", _NO_OUTPUT_QUERY, limit=_EXECUTIONS_PER_PAGE, page=_EXECUTIONS_PER_PAGE)
    newest = [each for each in map(_parse_execution, page) if each.epoch and not each.reported]
    decided = max((each.fire - 1 for each in newest if each.trigger is Trigger.SCHEDULE), default=0)
    selected = _related_jobs(client.jobs(), names)
    since = start - recording.LOOKBACK_NS
    earlier = _read_newest_before(client, selected, since) if since > 0 else {}
    read: dict[str, tuple[list[Execution], list[Job]]] = {}
    unreadable: list[str] = []
    for number, name in enumerate(selected, 1):
        try:
            executions = [*_read_executions(client, name, since), *earlier.get(name, ())]
            read[name] = executions, _parse_definitions(client.changes(name))
        except NotFound:
            continue  # it was deleted meanwhile
        except SpecError:
            unreadable.append(name)
        progress(number, len(selected))
    jobs: dict[str, recording.RecordedJob] = {}
    current = client.jobs()
    for job in current:
        executions, definitions = read.get(job["name"], ((), ()))
        if definitions:
            until = _decided_until(decided, definitions, executions)
            jobs[job["name"]] = recording.RecordedJob(definitions, executions, _parse_counters(job), until)
    pause = client.paused()
    current_pause = Pause(_parse_time(pause.get("since"))) if pause["paused"] else None
    groups = [group for group in client.groups() if group["defined"]]
    standby = _if_available(client.standby)
    settings: _Json = _if_available(client.settings) or {}
    return recording.ClusterRecording(
        client.url,
        client.index()["agent"]["version"],
        jobs,
        _read_calendars(client),
        {group["name"]: _parse_group(group) for group in groups},
        recording.collect_pauses(_read_audit_events(client, ObjectKind.SCHEDULING), current_pause),
        0 if standby is None else recording.scheduling_since(_parse_time(standby["since"]), standby=standby["standby"]),
        max((each.decided for each in newest), default=0),
        unreadable,
        _read_zone(client, settings),
        recording.StoredDocuments(
            [{**job} for job in current],
            [{**role} for role in _if_available(client.roles) or () if not role["built_in"]],
            settings.get("env", {}),
            msgspec.convert(_if_available(client.executors) or [], list[PluginDescription]),
        ),
    )


def _read_zone(client: Client, settings: _Json) -> ClusterZone | None:
    """Return the cluster's time zone with its former ones; None if the release doesn't tell it."""
    name = client.index()["agent"].get("timezone", "")
    former = settings.get("former_timezones", [])
    names = [*(old["timezone"] for old in former), name]
    starts = [0, *(_parse_time(old["until"]) for old in former)]
    periods = (ZonePeriod(name, since=since) for name, since in zip(names, starts, strict=True))
    return ClusterZone(tuple(periods)) if name else None


def _related_jobs(jobs: Sequence[_Json], names: Collection[str]) -> list[str]:
    """Return the jobs with these names, their parents, and the jobs that share a concurrency group with them."""
    named = [job for job in jobs if not names or job["name"] in names]
    groups = {group for job in named for group in job["concurrency_groups"] or ()}
    selected = {job["name"] for job in named}
    selected |= {job["name"] for job in jobs if selected.intersection(job["dependent_jobs"] or ())}
    selected |= {job["name"] for job in jobs if groups.intersection(job["concurrency_groups"] or ())}
    return [job["name"] for job in jobs if job["name"] in selected]


def _if_available[T](request: Callable[[], T]) -> T | None:
    """Return a request's result; None if the release lacks the route, or the caller's roles don't allow it."""
    try:
        return request()
    except Refused as error:
        if error.status not in (403, 404):
            raise
        return None


# ---- Jobs.


def _parse_definitions(changes: Sequence[_Json]) -> list[Job]:
    """Return the definitions that a job's changes (newest first) have made. Raises SpecError."""
    definitions = recording.definitions_since_creation([_parse_definition(change) for change in reversed(changes)])
    return [replace(job, created=definitions[0].since) for job in definitions]


def _parse_definition(change: _Json) -> Job | None:
    if change["job"] is None:
        return None
    fields = {name: value for name, value in change["job"].items() if name not in _IGNORED_JOB_FIELDS}
    return replace(parse_document(Job, fields), since=_parse_time(change["at"]))


def _decided_until(cursor: TimeNs, definitions: Sequence[Job], executions: Sequence[Execution]) -> TimeNs:
    """Return the time up to which a job's fires are decided, given that the leader has reached `cursor`. They may lag
    behind after an edit, or during a cutover from another scheduler, which looks like an edit that changes nothing."""
    edits = [job.since for job in definitions if job.since > cursor - MAX_EDIT_DELAY_NS]
    *earlier, newest = definitions
    if earlier and replace(earlier[-1], since=newest.since) == newest:
        edits.append(newest.since)
    fires = (each.fire for each in executions if each.trigger is Trigger.SCHEDULE and each.epoch)
    return min(cursor, max(min(edits, default=recording.END_OF_TIME_NS) - 1, max(fires, default=0)))


def _parse_counters(job: _Json) -> JobState:
    return JobState(
        success_count=job["success_count"],
        error_count=job["error_count"],
        last_success=_parse_time(job["last_success"]),
        last_error=_parse_time(job["last_error"]),
    )


def _read_executions(client: Client, job: str, since: TimeNs) -> list[Execution]:
    """Return a job's executions from a time on."""
    query = {**_NO_OUTPUT_QUERY, "since": format_rfc3339(max(since, 1))}
    documents = client.executions(job, query, page=_EXECUTIONS_PER_PAGE)
    return list({execution.key: execution for execution in map(_parse_execution, documents)}.values())


def _read_newest_before(client: Client, jobs: Collection[str], time: TimeNs) -> dict[str, list[Execution]]:
    """Return each job's newest execution of each retention category before a time. Most jobs are among the newest
    executions of the cluster, or have none of a category, and then need no request of their own."""
    found: dict[str, list[Execution]] = {job: [] for job in jobs}
    limit = len(jobs) * _SHARED_EXECUTIONS_PER_JOB
    for states in recording.RETENTION_CATEGORIES if jobs else ():
        query = {**_NO_OUTPUT_QUERY, "until": format_rfc3339(time - 1), "status": ",".join(states)}
        newest: dict[str, _Json] = {}
        count = 0
        for document in client.executions("", query, limit=limit, page=_EXECUTIONS_PER_PAGE):
            newest.setdefault(document["job_name"], document)
            count += 1
        for job in jobs:
            if job in newest:
                found[job].append(_parse_execution(newest[job]))
            elif count == limit:
                with suppress(NotFound):  # It was deleted meanwhile.
                    found[job] += map(_parse_execution, client.executions(job, query, limit=1))
    return found


def _parse_execution(document: _Json) -> Execution:
    parents = tuple(ParentRun(each["job"], each["group"]) for each in document["parents"])
    chain = None
    if document.get("scheduled_time", document["fire_time"]) != document["fire_time"]:
        chain = ChainContext(_parse_time(document["chain_time"]), past_time=_parse_time(document["scheduled_time"]))
    return Execution(
        job=document["job_name"],
        run_id=document["group"],
        attempt=document["attempt"],
        node=document["node_name"],
        state=ExecutionState(document["state"]),
        reason=document["reason"],
        trigger=Trigger(document["trigger"]),
        fire=_parse_time(document["fire_time"]),
        decided=_parse_time(document["decided_at"]),
        not_before=_parse_time(document["not_before"]),
        waited_for=document.get("waited_for", ""),
        started=_parse_time(document["started_at"]) or None,
        finished=_parse_time(document["finished_at"]) or None,
        exit_code=document["exit_code"],
        error=document["error"],
        epoch=document["epoch"],
        origin=TriggerOrigin(
            document["triggered_by"], _parse_time(document["triggered_at"]), parents=parents, chain=chain
        ),
        last=_parse_time(document["last_fire_time"]),
        count=document["count"],
        concurrency_group=document["concurrency_group"],
        replaced=tuple(document["replaced"]),
        reported=document.get("external_id", ""),
    )


# ---- Calendars and pauses. The API shows the current ones, and since 0.2.0 the audit log says when they changed.


def _read_calendars(client: Client) -> dict[str, CalendarRecord]:
    calendars = client.calendars()
    events = sorted(_read_audit_events(client, ObjectKind.CALENDAR), key=lambda event: event.at)
    changed = {event.name: event.at for event in events}
    records: dict[str, CalendarRecord] = {}
    for document in calendars:
        try:
            calendar = replace(parse_document(Calendar, document), holiday_days=tuple(document["holiday_days"]))
        except SpecError:
            continue  # the fires that it has excluded are then reported as not checked
        revision = CalendarRevision(changed.get(document["name"], recording.END_OF_TIME_NS), "", calendar)
        records[document["name"]] = CalendarRecord((revision,))
    return records


def _read_audit_events(client: Client, kind: ObjectKind) -> Iterable[AuditEvent]:
    for event in _if_available(lambda: list(client.activity({"kind": kind}))) or ():
        if event["allowed"]:
            yield AuditEvent(_parse_time(event["at"]), event["by"], event["action"], kind, event["name"])


def _parse_group(group: Mapping[str, Any]) -> ConcurrencyGroup:
    return ConcurrencyGroup(group["max"], since=_parse_time(group["updated_at"]), per_node=group.get("per_node", False))


def _parse_time(text: str | None) -> TimeNs:
    return parse_rfc3339(text) if text else 0
