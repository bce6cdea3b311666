"""What imported jobs would do here: where they can run, and when they fire."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

import msgspec

from dkronpy.client import Client, NotFound
from dkronpy.core.model.calendar import Calendar, CalendarRecord, CalendarRevision
from dkronpy.core.model.job import TIMING, Job, parse_job
from dkronpy.core.options.executors import BUILT_IN, EXTERNAL, share
from dkronpy.core.options.options import Description
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import compiled
from dkronpy.core.schedule import describe_fire, local_zone
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.core.values.times import rfc3339
from dkronpy.executors.found import installed
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.mapped import Mapped

if TYPE_CHECKING:
    from dkronpy.client import Executor

# ---- Compares what imported jobs need with what the nodes can run.


def with_executors(client: Client, jobs: Iterable[Mapped]) -> list[Mapped]:
    """Return the jobs with a problem if the cluster has no such executor, and with a change if no node can run it yet.
    From then on, this process checks the options of all executors as the servers do."""
    checked = [*jobs]
    if not any(map(_executor, checked)):
        return checked
    nodes = _learn(client)
    return [_compared(job, _executor(job), nodes) for job in checked]


def _executor(job: Mapped) -> str:
    """Return a job's executor, unless every node has it."""
    name = job.document.get("executor") or ""
    return "" if name in (*BUILT_IN, EXTERNAL) else name


def _learn(client: Client) -> dict[str, Sequence[str]]:
    """Make the cluster's executors known here. Return the nodes that can run each."""
    there: dict[str, Executor] = {}
    with suppress(NotFound):  # from a server of an older release
        there = {executor["name"]: executor for executor in client.executors()}
    installed()  # their checks are stricter than their descriptions
    for name, executor in there.items():
        share(name, msgspec.convert(executor, Description))
    return {name: executor["nodes"] for name, executor in there.items()}


def _compared(job: Mapped, executor: str, nodes: dict[str, Sequence[str]]) -> Mapped:
    if not executor or nodes.get(executor):
        return job
    if executor in nodes:
        text = f"no node can run {executor} yet: see what it needs there in docs/executors.md"
        return replace(job, changes=(*job.changes, ImportChange(ChangeKind.MISSING, text)))
    fix = "install a package that has it on a node, or create the job with another executor"
    return replace(job, problem=f"executor: there is no {executor!r} here: {fix}")


# ---- Computes when jobs would fire on a server that doesn't have them yet, without a request for each.

COUNT: Final = 3
"""How many fires to compute for each job."""

_PLAIN: Final = re.compile(r"[\d\s*/,-]+")
"""Schedules that don't depend on the job's name."""

Fire = dict[str, str]
"""`time` in UTC, and `local`."""


class FiresHere:
    """Computes fires after `now` (ns) with the server's time zone and calendars."""

    def __init__(self, client: Client, now: int) -> None:
        self._client = client
        self._now = now
        self._server_zone = client.index()["agent"].get("timezone", "")
        self.zone: Final = self._server_zone or local_zone()
        """The time zone of jobs that have none. A server of release 0.1 doesn't report its own."""
        self._known: dict[tuple[str, ...], list[Fire]] = {}
        """By schedule and time zone, because many jobs share them."""
        self._exclusions: Exclusions | None = None
        """None if a newer server has calendars that this release can't read."""
        with suppress(SpecError):
            self._exclusions = Exclusions({shown["name"]: _record(shown) for shown in client.calendars()})

    def next(self, document: Mapping[str, Any], job: Job | None = None) -> list[Fire]:
        """Return the next fires of a job, also if it is disabled. `job` is the parsed document, if there is one."""
        times = {key: document[key] for key in TIMING if document.get(key)}
        if not times.keys() <= {"schedule", "timezone"} or not _PLAIN.fullmatch(times.get("schedule", "")):
            return self._next(job or parse_job(document))
        key = tuple(times.values())
        if key not in self._known:
            self._known[key] = self._next(job or parse_job(document))
        return self._known[key]

    def _next(self, job: Job) -> list[Fire]:
        if self._exclusions is None or not (job.timezone or self._server_zone):
            document = job.document()
            preview = self._client.preview({key: document[key] for key in ("name", *TIMING)}, count=COUNT)
            return [{"time": fire["time"], "local": fire["local"]} for fire in preview]
        job = msgspec.structs.replace(job, timezone=job.timezone or self.zone, disabled=False)
        schedule = compiled(job)
        fires = self._exclusions.next_fires(job, schedule, self._now, COUNT)
        return [{"time": rfc3339(fire), "local": describe_fire(schedule, fire).local} for fire in fires]


def _record(shown: Any) -> CalendarRecord:
    """Return a calendar of the API as servers store it."""
    calendar = msgspec.structs.replace(validated(Calendar, shown), holiday_days=tuple(shown["holiday_days"]))
    return CalendarRecord((CalendarRevision(0, calendar=calendar),))
