"""GET /v1/overview: the cluster's health, running executions, the last day's problems, and upcoming fires."""

from collections import Counter
from typing import Final

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType

from dkronpy import __version__
from dkronpy.api.base import schemas
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.visibility import PerVisibility, Visibility
from dkronpy.api.cluster.monitoring import HistoryCheck
from dkronpy.api.jobs.next_fires import NextFires
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.member import MemberStatus
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.results.counters import usual_duration
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.features.alerts.api.scope import AlertScope
from dkronpy.features.alerts.api.silences import SilenceSchema, describe_silences
from dkronpy.features.alerts.model.notification import Alarm, alarm_title, node_of_alarm
from dkronpy.features.alerts.store.alarms import open_alarms
from dkronpy.features.alerts.store.silences import SilenceWriter
from dkronpy.features.dashboard.api.last_day import MINUTES_PER_DAY, LastDayCounters, MinuteTally
from dkronpy.features.dashboard.api.outages import OutageLister, OutageSchema, latest_first
from dkronpy.storage.catalog.chains import without_repeats
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.resources import find_jobs_needing
from dkronpy.util.tasks import shielded

SHOWN_MINUTES: Final = 60
SHOWN_RUNS: Final = 20
SHOWN_OUTAGES: Final = 20
SHOWN_PORT_PROBLEMS: Final = 5


class RunInShortSchema(msgspec.Struct, frozen=True, gc=False):
    """A summary of an execution."""

    id: str
    job_name: str
    state: schemas.StateName
    reason: str
    trigger: str
    node_name: str
    attempt: int
    fire_time: schemas.Timestamp | None
    scheduled_time: schemas.Timestamp | None
    rerun_of: str
    decided_at: schemas.Timestamp | None
    started_at: schemas.Timestamp | None
    finished_at: schemas.Timestamp | None
    exit_code: int | None
    error: str
    """At most its first 500 characters."""
    check: schemas.CheckResult
    count: int
    usual_seconds: float | UnsetType | None
    """How long a successful run of the job usually takes. Only in `runs`."""


class AlarmSchema(msgspec.Struct, frozen=True):
    """A fault of the cluster."""

    name: str
    text: str
    """What is wrong and what to do. Callers who see only some jobs get the first sentence."""
    since: schemas.Timestamp
    by: str
    """The server that noticed it."""
    node: str
    """The node that it is about, whose silences cover it. Empty if it is about none."""


class MemberCountsSchema(msgspec.Struct, frozen=True):
    """The number of nodes. `servers` and `drained` only count those that are alive."""

    alive: int
    failed: int
    left: int
    servers: int
    drained: int


class JobCountsSchema(msgspec.Struct, frozen=True):
    """The number of jobs. `in_outage` counts the jobs that have failed, or did not run, and have not worked since."""

    total: int
    disabled: int
    failing: int
    in_outage: int
    shadow: int
    """Shadows count in `total`, `disabled` and `moving`, but in no other number."""
    moving: int
    """The jobs that are being migrated from an old scheduler."""


class InFlightCountsSchema(msgspec.Struct, frozen=True):
    """The number of executions that have not ended, by state."""

    running: int
    dispatched: int
    queued: int


class DayCountsSchema(msgspec.Struct, frozen=True):
    """How many executions ended in the last day. Includes at most 10,000 from before this server started."""

    success: int
    failed: int
    """Includes the killed ones."""
    killed: int
    skipped: int
    missed: int


class MinuteCountsSchema(msgspec.Struct, frozen=True):
    """The number of executions that ended in each of the last 60 minutes."""

    start: schemas.Timestamp
    success: list[int]
    failed: list[int]
    """Includes the killed ones."""
    killed: list[int]
    skipped: list[int]
    missed: list[int]
    late: list[float | None]
    """The largest delay of a scheduled start, in seconds."""


class UpcomingFireSchema(msgspec.Struct, frozen=True, gc=False):
    """A job's next fire."""

    job: str
    time: schemas.Timestamp


class OverviewSchema(msgspec.Struct, frozen=True):
    """The cluster's health, running executions, the last day's problems, and upcoming fires."""

    complete: bool
    """False only in events, while the server is still reading the last day and computing the next fires."""
    node: str
    """The server that sends the response."""
    version: str
    leader: str | None
    epoch: int
    backend: str
    store: schemas.Availability
    history: schemas.Availability
    """Whether this server can reach the history. If it can't, jobs still run, and their results are stored later."""
    issues: list[str]
    """What is wrong with this server."""
    warnings: list[str]
    """Faults that don't keep this server from working, or not yet, and that no alarm covers."""
    alarms: list[AlarmSchema]
    """The faults that the cluster has now, the oldest first."""
    lag: float
    """How many seconds the oldest fire has been due without being decided."""
    pause: schemas.PauseSchema
    members: MemberCountsSchema
    jobs: JobCountsSchema
    in_flight: InFlightCountsSchema
    outages: list[OutageSchema]
    """Up to 20 jobs that don't work, the latest outage first."""
    silences: list[SilenceSchema]
    """The silences that are not over, the oldest first."""
    runs: list[RunInShortSchema]
    """The newest executions that have not ended."""
    problems: list[RunInShortSchema]
    """The newest failed or missed execution of each job in the last day."""
    day: DayCountsSchema
    minutes: MinuteCountsSchema
    upcoming: list[UpcomingFireSchema]
    """Each job's next fire."""


def summarize_run(execution: Execution, usual_seconds: float | UnsetType | None = UNSET) -> RunInShortSchema:
    return RunInShortSchema(
        id=execution.id,
        job_name=execution.job,
        state=execution.state,
        reason=execution.reason,
        trigger=execution.trigger.value,
        node_name=execution.node,
        attempt=execution.attempt,
        fire_time=schemas.time_or_null(execution.fire),
        scheduled_time=schemas.time_or_null(execution.scheduled_time),
        rerun_of=str(execution.rerun_of or ""),
        decided_at=schemas.time_or_null(execution.decided),
        started_at=schemas.time_or_null(execution.started),
        finished_at=schemas.time_or_null(execution.finished),
        exit_code=execution.exit_code,
        error=execution.error[:500],
        check=execution.check,
        count=execution.count,
        usual_seconds=usual_seconds,
    )


class OverviewRoutes(ContextResource, tag="cluster"):
    """Serves the overview. `/v1/events?only=overview` streams the same object."""

    def __init__(
        self, context: ApiContext, last_days: LastDayCounters, silences: SilenceWriter, outages: OutageLister
    ) -> None:
        super().__init__(context)
        self._last_days = last_days
        self._next_fires = PerVisibility(lambda visibility: NextFires(self._mirror, context.job_json, visibility))
        self._outages = outages
        self._history_check = HistoryCheck(context.services.history)
        self._silences = silences

    @route("GET /v1/overview", Permission.VIEW, errors=[503])
    async def overview(self, request: Request) -> OverviewSchema:
        """This server's view of the cluster's health, running executions, the last day's problems and next fires."""
        return await self.build(self._visibility_of(request), whole=True)

    async def build(self, visibility: Visibility, *, whole: bool = False) -> OverviewSchema:
        """Return the overview of the jobs that somebody may see. Slow parts are computed in the background, and may be
        incomplete unless `whole` is set. Raises HistoryError."""
        last_day = self._last_days.get(visibility)
        next_fires = self._next_fires.get(visibility)
        reading = last_day.start_loading()
        for task in (reading, next_fires.refresh(self._now()), self._history_check.check()):
            # All requests share these tasks, so a cancelled request must not cancel them. Awaiting a task that is done
            # raises its exception.
            if whole or task.done():
                await shielded(task)
        _, outages = await self._outages.list_first(latest_first, visibility, SHOWN_OUTAGES)
        now = self._now()
        scope = AlertScope(self._context, visibility)
        members = scope.members
        without_heads = (run for run in visibility.in_flight() if run.steps is None)
        running = sorted(without_heads, key=lambda run: (run.started or run.decided, run.job))
        day = last_day.minutes(MINUTES_PER_DAY)
        states = Counter(run.state for run in running)
        alarms = [_describe_alarm(name, alarm, visibility) for name, alarm in open_alarms(self._mirror).items()]
        alarms = [alarm for alarm in alarms if scope.may_read(f"{alarm.name} {alarm.text}")]
        # These name addresses, so they are not among the warnings that `/health` shows to everybody.
        closed_ports = [report.problem for report in self._services.closed_ports.values()][:SHOWN_PORT_PROBLEMS]
        warnings = [
            text for text in (*self._services.warnings(), *closed_ports) if not _is_covered_by_alarm(text, alarms)
        ]
        return OverviewSchema(
            complete=reading.done() and next_fires.is_ready,
            node=self._settings().node_name,
            version=__version__,
            leader=self._cluster.leader(),
            epoch=self._mirror.epoch.value.epoch if self._mirror.epoch is not None else 0,
            backend=str(self._settings().backend),
            store="ok" if self._mirror.healthy else "unavailable",
            history="ok" if self._history_check.is_available else "unavailable",
            issues=[*filter(scope.may_read, self._services.faults())],
            warnings=[*filter(scope.may_read, warnings), *self._dependency_warnings(visibility)],
            alarms=alarms,
            lag=round(next_fires.lag(now) / SECOND, 1),
            pause=schemas.describe_pause(self._context.shown_pause, standby=self._context.is_held),
            members=MemberCountsSchema(
                alive=sum(member.is_alive for member in members),
                failed=sum(member.status is MemberStatus.FAILED for member in members),
                left=sum(member.status in (MemberStatus.LEFT, MemberStatus.LEAVING) for member in members),
                servers=sum(member.is_alive and member.is_server for member in members),
                drained=sum(member.is_alive and member.name in self._mirror.drains for member in members),
            ),
            jobs=self._count_jobs(visibility),
            in_flight=InFlightCountsSchema(
                states[ExecutionState.RUNNING], states[ExecutionState.DISPATCHED], states[ExecutionState.QUEUED]
            ),
            outages=outages,
            silences=describe_silences(self._silences, scope, now),
            runs=[summarize_run(run, self._usual_seconds(run.job)) for run in running[-SHOWN_RUNS:]][::-1],
            problems=[summarize_run(run) for run in last_day.problems()[:SHOWN_RUNS]],
            day=DayCountsSchema(**{name: sum(getattr(minute, name) for minute in day) for name in _RESULT_NAMES}),
            minutes=_to_columns(day[-SHOWN_MINUTES:]),
            upcoming=[UpcomingFireSchema(job, format_rfc3339(time)) for time, job in next_fires.soonest()],
        )

    def _dependency_warnings(self, visibility: Visibility) -> list[str]:
        """Return warnings about the visible jobs that rely on something that is missing."""
        provisions = self._context.provisions
        users = self._mirror.references
        missing = filter(self._context.scope_of(visibility).sees_reference, filter(provisions.describe_missing, users))
        jobs = {reference: visibility.jobs.keys() & find_jobs_needing(self._mirror, reference) for reference in missing}
        return provisions.warnings(jobs)

    def _usual_seconds(self, job: str) -> float | None:
        return schemas.seconds_or_null(usual_duration(state_of(self._mirror, job)))

    def _count_jobs(self, visibility: Visibility) -> JobCountsSchema:
        failing = (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED)
        jobs = visibility.jobs
        failed = (name for name, state in self._mirror.notable_states.items() if state.status in failing)
        visible = (jobs[name].value for name in failed if name in jobs)
        return JobCountsSchema(
            total=len(jobs),
            disabled=sum(name in jobs for name in self._mirror.disabled),
            failing=len({job.chain_name or job.name for job in visible if not job.shadow}),
            in_outage=len(without_repeats(self._mirror, visibility.outages)),
            shadow=sum(name in jobs for name in self._mirror.shadows),
            moving=sum(name in jobs for name in self._context.jobs_marked("counterpart")),
        )


_RESULT_NAMES: Final = DayCountsSchema.__struct_fields__


def _describe_alarm(name: str, alarm: Alarm, visibility: Visibility) -> AlarmSchema:
    """A caller who sees only some jobs gets the alarm's title instead of its text, because a title names no job."""
    text = alarm.text if visibility.unlimited else alarm_title(alarm.title, alarm.text)
    return AlarmSchema(name, text, format_rfc3339(alarm.since), alarm.by, node_of_alarm(name))


def _is_covered_by_alarm(warning: str, alarms: list[AlarmSchema]) -> bool:
    """Whether an alarm's text contains the warning's statement, which is the part before its advice."""
    return any(warning.partition(": ")[0].lower() in alarm.text.lower() for alarm in alarms)


def _to_columns(minutes: list[MinuteTally]) -> MinuteCountsSchema:
    counts: dict[str, list[int]] = {name: [getattr(minute, name) for minute in minutes] for name in _RESULT_NAMES}
    late = [round(minute.late / SECOND, 3) if minute.late >= 0 else None for minute in minutes]
    return MinuteCountsSchema(start=format_rfc3339(minutes[0].number * MINUTE), late=late, **counts)
