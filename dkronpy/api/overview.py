"""GET /v1/overview: the cluster's health, running executions, the last day's problems, and upcoming fires."""

from __future__ import annotations

import asyncio
import heapq
from typing import Any, Final

import msgspec
from aiohttp import web

from dkronpy import __version__
from dkronpy.api.access import PerVisibility, Visibility, needs
from dkronpy.api.answers import answer
from dkronpy.api.cluster import pause_shape
from dkronpy.api.context import Context
from dkronpy.api.last_day import LastDay, Minute
from dkronpy.api.monitoring import HistoryCheck
from dkronpy.api.schedules import NextFires
from dkronpy.api.shapes import seconds_or_null, time_or_null
from dkronpy.catalog.job_names import state_of
from dkronpy.model.access import Need
from dkronpy.model.execution import Execution, State, execution_id
from dkronpy.model.job import JobStatus
from dkronpy.model.member import MemberStatus
from dkronpy.model.notification import Alarm, Problem
from dkronpy.model.units import SECOND
from dkronpy.planning.counters import usual_duration

SHOWN_MINUTES: Final = 60
SHOWN_RUNS: Final = 20
SHOWN_OUTAGES: Final = 20
_MINUTE: Final = 60 * SECOND


class RunShape(msgspec.Struct, frozen=True, gc=False):
    """A summary of an execution."""

    id: str
    job_name: str
    state: State
    reason: str
    trigger: str
    node_name: str
    attempt: int
    fire_time: str | None
    decided_at: str | None
    started_at: str | None
    finished_at: str | None
    exit_code: int | None
    error: str
    check: str
    count: int
    usual_seconds: float | msgspec.UnsetType | None
    """How long a successful run of the job usually takes. Only for those in flight."""


class OutageShape(msgspec.Struct, frozen=True, gc=False):
    """A job that does not work. `node` is away, if that is the reason."""

    job: str
    problem: Problem
    since: str | None
    count: int
    node: str
    detail: str


def run_shape(execution: Execution, usual_seconds: float | msgspec.UnsetType | None = msgspec.UNSET) -> RunShape:
    return RunShape(
        id=execution_id(execution.group, execution.attempt, execution.node),
        job_name=execution.job,
        state=execution.state,
        reason=execution.reason,
        trigger=execution.trigger.value,
        node_name=execution.node,
        attempt=execution.attempt,
        fire_time=time_or_null(execution.fire),
        decided_at=time_or_null(execution.decided),
        started_at=time_or_null(execution.started),
        finished_at=time_or_null(execution.finished),
        exit_code=execution.exit_code,
        error=execution.error[:500],
        check=execution.check.value,
        count=execution.count,
        usual_seconds=usual_seconds,
    )


class OverviewRoutes:
    """The route of the overview. `/v1/events?only=overview` also sends its `body`."""

    def __init__(self, context: Context, last_days: PerVisibility[LastDay]) -> None:
        self._context = context
        self._services = context.services
        self._mirror = context.services.mirror
        self._last_days = last_days
        self._next_fires = PerVisibility(lambda visibility: NextFires(self._mirror, context.job_json, visibility))
        self._history_check = HistoryCheck(context.services.history)

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/overview", self.get)]

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        return answer(request, await self.body(self._context.visibility(request), whole=True))

    async def body(self, visibility: Visibility, *, whole: bool = False) -> dict[str, Any]:
        """Return the overview of the jobs that somebody may see. Slow parts are computed in the background, and may be
        incomplete unless `whole` is set. Raises HistoryError."""
        last_day, next_fires = self._last_days.of(visibility), self._next_fires.of(visibility)
        reading = last_day.ready()
        finding = next_fires.find(self._services.now())
        checking = self._history_check.check()
        if whole:
            await asyncio.shield(reading)
            await asyncio.shield(finding)
            await asyncio.shield(checking)
        for task in (reading, finding, checking):
            if task.done():
                await task  # raises the task's exception, if any
        complete = reading.done() and next_fires.known
        now = self._services.now()
        cluster, mirror = self._services.cluster, self._mirror
        settings = self._services.settings()
        members = cluster.members()
        in_flight = [run for run in mirror.in_flight() if visibility.sees(run.job)]
        running = sorted(in_flight, key=lambda run: (run.started or run.decided, run.job))
        day = last_day.minutes(1440)
        return {
            "complete": complete,
            "node": settings.node_name,
            "version": __version__,
            "leader": cluster.leader(),
            "epoch": mirror.epoch.value.epoch if mirror.epoch is not None else 0,
            "backend": str(settings.backend),
            "store": "ok" if mirror.healthy else "unavailable",
            "history": "ok" if self._history_check.answers else "unavailable",
            "issues": [*self._services.faults()],
            "warnings": [*self._services.warnings()],
            "alarms": [
                {"name": name, "text": _text(alarm, visibility), "since": time_or_null(alarm.since), "by": alarm.by}
                for name, alarm in mirror.open_alarms.items()
            ],
            "lag": round(next_fires.lag(now) / SECOND, 1),
            "pause": pause_shape(None if mirror.pause is None else mirror.pause.value),
            "members": {
                "alive": sum(member.alive for member in members),
                "failed": sum(member.status is MemberStatus.FAILED for member in members),
                "left": sum(member.status in (MemberStatus.LEFT, MemberStatus.LEAVING) for member in members),
                "servers": sum(member.alive and member.tags.get("server") == "true" for member in members),
                "drained": sum(member.alive and member.name in mirror.drains for member in members),
            },
            "jobs": self._jobs(visibility),
            "in_flight": {
                state.value: sum(run.state is state for run in running)
                for state in (State.RUNNING, State.DISPATCHED, State.QUEUED)
            },
            "outages": self._outages(visibility),
            "runs": [run_shape(run, self._usual_seconds(run.job)) for run in running[-SHOWN_RUNS:]][::-1],
            "problems": [run_shape(run) for run in last_day.problems()[:SHOWN_RUNS]],
            "day": {name: sum(getattr(minute, name) for minute in day) for name in _ENDS},
            "minutes": _columns(day[-SHOWN_MINUTES:]),
            "upcoming": [{"job": job, "time": time_or_null(time)} for time, job in next_fires.soonest()],
        }

    def _usual_seconds(self, job: str) -> float | None:
        return seconds_or_null(usual_duration(state_of(self._mirror, job)))

    def _jobs(self, visibility: Visibility) -> dict[str, int]:
        failing = (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED)
        jobs, states = visibility.jobs, self._mirror.states
        return {
            "total": len(jobs),
            "disabled": sum(held.value.disabled for held in jobs.values()),
            "failing": sum(held.value.status in failing for name, held in states.items() if name in jobs),
            "in_outage": len(visibility.outages),
        }

    def _outages(self, visibility: Visibility) -> list[OutageShape]:
        """Return the outages that began last."""
        states = self._mirror.states
        found = ((name, states[name].value.outage) for name in visibility.outages)
        latest = heapq.nlargest(SHOWN_OUTAGES, ((outage.since, name, outage) for name, outage in found if outage))
        return [
            OutageShape(name, outage.problem, time_or_null(since), outage.count, outage.node, outage.detail)
            for since, name, outage in latest
        ]


_ENDS: Final = ("success", "failed", "killed", "skipped", "missed")


def _text(alarm: Alarm, visibility: Visibility) -> str:
    """Return what somebody may read of an alarm. Only its first sentence never names a job."""
    return alarm.text if visibility.unlimited else alarm.text.partition(". ")[0].rstrip(".") + "."


def _columns(minutes: list[Minute]) -> dict[str, Any]:
    """Return the minutes as columns. `late` is in seconds, or null if no scheduled run started."""
    found: dict[str, Any] = {name: [getattr(minute, name) for minute in minutes] for name in _ENDS}
    found["late"] = [round(minute.late / SECOND, 3) if minute.late >= 0 else None for minute in minutes]
    return {"start": time_or_null(minutes[0].number * _MINUTE), **found}
