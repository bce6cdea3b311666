"""Predicts for `dkron import` whether the cluster's nodes can run the imported jobs, and when the jobs will fire."""

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

import msgspec

from dkronpy.client import Client
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.job import TIMING_FIELDS, Job, parse_job
from dkronpy.core.options.executors import BUILT_IN_EXECUTORS, EXTERNAL_EXECUTOR, register_from_cluster
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule import describe_fire
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.executors.found import installed
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.imported_job import ImportedJob

if TYPE_CHECKING:
    pass

# ---- Compares what imported jobs need with what the nodes can run.


def check_executors(client: Client, jobs: Iterable[ImportedJob]) -> list[ImportedJob]:
    """Return the jobs, marked with a problem if their executor is unknown, or with a note if no node can run it yet. As
    a side effect, this process learns to validate the options of the cluster's executors."""
    checked = [*jobs]
    if not any(map(_optional_executor, checked)):
        return checked
    nodes = _register_executors(client)
    return [_check_executor(job, _optional_executor(job), nodes) for job in checked]


def _optional_executor(job: ImportedJob) -> str:
    """Return a job's executor, unless every node has it."""
    name = job.document.get("executor") or ""
    return "" if name in (*BUILT_IN_EXECUTORS, EXTERNAL_EXECUTOR) else name


def _register_executors(client: Client) -> dict[str, Sequence[str]]:
    """Register the cluster's executors in this process, and return the nodes that can run each."""
    executors = {executor["name"]: executor for executor in client.executors()}
    installed()  # local executors come first: they validate more strictly than a server's description
    for name, executor in executors.items():
        register_from_cluster(name, msgspec.convert(executor, PluginDescription))
    return {name: executor["nodes"] for name, executor in executors.items()}


def _check_executor(job: ImportedJob, executor: str, nodes: dict[str, Sequence[str]]) -> ImportedJob:
    if not executor or nodes.get(executor):
        return job
    if executor in nodes:
        text = f"no node can run {executor} yet: see what it needs there in docs/reference/executors.md"
        return job.with_change(ChangeKind.MISSING, text)
    fix = "install a package that has it on a node, or create the job with another executor"
    return replace(job, problem=f"executor: there is no {executor!r} here: {fix}")


# ---- Computes when jobs would fire on a server that doesn't have them yet, without a request for each.

PREVIEW_FIRE_COUNT: Final = 3

_PLAIN_SCHEDULE_PATTERN: Final = re.compile(r"[\d\s*/,-]+")
"""Schedules that don't depend on the job's name."""

PreviewFire = dict[str, str]
"""A time at which a job is due, with the keys `time` (in UTC) and `local`."""


class FirePreviewer:
    """Computes fires after `now` with the server's time zone and calendars."""

    def __init__(self, client: Client, now: TimeNs) -> None:
        self._client = client
        self._now = now
        self.zone: Final[str] = client.index()["agent"]["timezone"]
        """The time zone of jobs that have none."""
        self._cache: dict[tuple[str, ...], list[PreviewFire]] = {}
        """The computed fires by schedule and time zone, which many jobs share."""
        self._exclusions: Exclusions | None = None
        """None if a newer server has calendars that this release can't read."""
        with suppress(SpecError):
            self._exclusions = Exclusions({each["name"]: _to_calendar_record(each) for each in client.calendars()})

    def next_fires(self, document: Mapping[str, Any], job: Job | None = None) -> list[PreviewFire]:
        """Return the next fires of a job, also if it is disabled. `job` is the parsed document, if there is one."""
        times = {key: document[key] for key in TIMING_FIELDS if document.get(key)}
        has_plain_fields = times.keys() <= {"schedule", "timezone"}
        if not has_plain_fields or not _PLAIN_SCHEDULE_PATTERN.fullmatch(times.get("schedule", "")):
            return self._compute_fires(job or parse_job(document))
        key = tuple(times.values())
        if key not in self._cache:
            self._cache[key] = self._compute_fires(job or parse_job(document))
        return self._cache[key]

    def _compute_fires(self, job: Job) -> list[PreviewFire]:
        if self._exclusions is None:
            document = job.to_document()
            timing = {key: document[key] for key in ("name", *TIMING_FIELDS)}
            preview = self._client.preview(timing, count=PREVIEW_FIRE_COUNT)
            return [{"time": fire["time"], "local": fire["local"]} for fire in preview]
        job = msgspec.structs.replace(job, timezone=job.timezone or self.zone, disabled=False)
        schedule = compile_schedule(job)
        fires = self._exclusions.next_fires(job, schedule, self._now, PREVIEW_FIRE_COUNT)
        return [{"time": format_rfc3339(fire), "local": describe_fire(schedule, fire).local} for fire in fires]


def _to_calendar_record(document: Any) -> CalendarRecord:
    """Return a calendar of the API as servers store it."""
    calendar = msgspec.structs.replace(parse_document(Calendar, document), holiday_days=tuple(document["holiday_days"]))
    return CalendarRecord((CalendarRevision(0, calendar=calendar),))
