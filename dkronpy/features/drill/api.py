"""/v1/drill: tests failover by killing or freezing the leader, and reports what that did to the jobs. During a drill, a
temporary job called the probe fires every second, so that every gap in scheduling shows."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import NULLABLE_STRING, JsonObject, object_of, schema_ref
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp
from dkronpy.cluster.leader.maintenance import default_retention
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import DRILL_JOB_NAME
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.retention import retention_overrides
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs, format_duration, parse_duration_with_unit
from dkronpy.features.drill import model
from dkronpy.features.drill.verdict import (
    DrillEvidence,
    FireAnomaly,
    FireFinding,
    find_anomalies,
    find_pruning_horizon,
    longest_gap,
)
from dkronpy.storage.catalog.writing import EditConflictError
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.history.store.history import MAX_RUNS_PER_JOB
from dkronpy.util.time_slices import cooperatively

FAULT_DELAY_NS: Final = 2_900_000_000
"""The fault is injected this long after a whole second. The probe has run twice by then, and its next fire has to wait
for nearly all of the failover."""
DEFAULT_FREEZE_NS: Final = 10 * SECOND
MAX_FREEZE_NS: Final = 30 * SECOND
"""The watchdog of systemd and the probes of Kubernetes restart an agent that has hung for a minute."""
_FIELDS: Final[dict[str, JsonObject]] = {
    "fault": schema_ref("DrillFault"),
    "duration": NULLABLE_STRING,
    "node": NULLABLE_STRING,
    "dry_run": {"type": "boolean", "nullable": True},
}
_MAX_LOST_EXECUTIONS: Final = 10_000

_Fault = Annotated[model.DrillFault, msgspec.Meta(title="DrillFault")]
_DrillBody = Annotated[JsonObject, InBody(object_of("fault", **_FIELDS), required=True)]


class DrillSchema(msgspec.Struct, frozen=True):
    """What a drill does."""

    fault: _Fault
    node: str
    """The leader."""
    pid: int
    """The process of its agent."""
    at: Timestamp
    duration: str
    """How long it is frozen; `0s` for a kill."""
    supervisor: str
    """What is expected to start it again after a kill. Empty: the drill itself."""
    others: list[str]
    """The servers that can take over."""
    probe: str
    """The temporary job that fires every second. Delete it to end the drill."""
    no_probe: str
    """Why that job can't run, so that only the other jobs are judged; else empty."""


class DrillFindingSchema(msgspec.Struct, frozen=True):
    """Fires of one job that had the same problem."""

    job: str
    count: int
    first: Timestamp
    detail: str
    """About the first of them."""


class DrillResultSchema(msgspec.Struct, frozen=True):
    """What a fault has done. It covers the time from the probe's creation until shortly after the server is back."""

    fault: _Fault
    node: str
    at: Timestamp
    passed: bool
    """Whether nothing was missed or run twice, and the server is back."""
    leader: str
    """The server that leads now."""
    leader_changes: int
    takeover_seconds: float | None
    """From the fault until that server claimed the lead; null if the leader has not changed."""
    back_seconds: float | None
    """From the fault until the agent ran again; null if it is not back and healthy."""
    pid: int | None
    """The process of that agent."""
    silence_seconds: float
    """The longest time in which nothing started. With the probe, it is one second even without a fault."""
    jobs: int
    """How many jobs had fires, including the probe."""
    fires: int
    witnessed: int
    """How many runs of the probe have noted their own start on their servers, apart from the history."""
    late: list[DrillFindingSchema]
    """Started a second or more after they were due."""
    skipped: list[DrillFindingSchema]
    """Left out by the job's own rules, such as `concurrency: forbid`."""
    missed: list[DrillFindingSchema]
    twice: list[DrillFindingSchema]
    lost: list[DrillFindingSchema]
    """Runs whose result became unknown, as when a container ends with its agent."""


@dataclass(eq=False, repr=False)
class DrillRoutes(ContextResource, tag="cluster"):
    _ask_server: Callable[[Member, model.FaultInjection | None], Awaitable[model.DrillServerStatus]]
    """Returns a server's status, and tells it to inject the fault, if one is given. Raises ConnectionError."""

    def _servers(self) -> dict[str, Member]:
        """Return the servers that have not left, by name."""
        members = sorted(self._cluster.members(), key=lambda member: member.name)
        return {m.name: m for m in members if m.is_server and m.status in EXPECTED_STATUSES}

    async def _poll_server(
        self, server: Member, injection: model.FaultInjection | None = None
    ) -> model.DrillServerStatus:
        """Return a server's status. A server that does not respond gets a status with that problem."""
        if not server.is_alive:
            return model.DrillServerStatus(0, ("it is not alive",))
        try:
            return await self._ask_server(server, injection)
        except ConnectionError as error:
            return model.DrillServerStatus(0, (f"it can't be asked: {error}",))

    async def _poll_servers(self, servers: Mapping[str, Member]) -> dict[str, model.DrillServerStatus]:
        return dict(zip(servers, await asyncio.gather(*map(self._poll_server, servers.values())), strict=True))

    # ---- the beginning

    @route("POST /v1/drill", Permission.ADMIN, errors=[409, 503, 507])
    async def drill(self, request: Request, body: _DrillBody) -> DrillSchema:
        """Kill or freeze the leader's agent in about three seconds. It comes back by itself.

        Creates a job that fires every second. Deleting it ends the drill; otherwise the servers delete it within three
        minutes. The status is 409 if the cluster has no other server, is unhealthy or paused, or if a drill is under
        way.

        duration: How long a freeze lasts, from 1s to 30s. Default: 10s.
        node: The server that must be the leader.
        dry_run: Only say what would happen."""
        fault, frozen, expected_leader, dry_run = _parse_request(body)
        servers = self._servers()
        statuses = await self._poll_servers(servers)
        leader, epoch = self._require_ready_leader(statuses)
        if expected_leader and expected_leader != leader:
            raise HttpError(409, f"{leader} leads now, not {expected_leader[:200]}: begin the drill again")
        now = self._now()
        injection = model.FaultInjection(fault, leader, epoch, now - now % SECOND + FAULT_DELAY_NS, frozen)
        no_probe = self._find_probe_obstacle(injection, statuses)
        if not dry_run:
            await self._schedule_fault(servers[leader], injection, author_of(request), probing=not no_probe)
        return DrillSchema(
            fault=fault,
            node=leader,
            pid=statuses[leader].pid,
            at=format_rfc3339(injection.at),
            duration=format_duration(frozen),
            supervisor=statuses[leader].supervisor,
            others=[name for name in servers if name != leader],
            probe=DRILL_JOB_NAME,
            no_probe=no_probe,
        )

    def _require_ready_leader(self, statuses: Mapping[str, model.DrillServerStatus]) -> tuple[str, int]:
        """Return the leader and its epoch. Raises HttpError 409 if the cluster is not ready for a drill."""
        leader = self._cluster.leader()
        if (probe := self._mirror.jobs.get(DRILL_JOB_NAME)) is not None:
            if model.injection_of(probe.value) is None:
                raise HttpError(409, f"a drill needs the name of the job {DRILL_JOB_NAME}: give that job another name")
            fix = f"wait for it, or end it by deleting the job {DRILL_JOB_NAME}"
            raise HttpError(409, f"another drill is under way: {fix}")
        if len(statuses) < 2:
            raise HttpError(409, "the cluster has no other server that could take over: add servers first")
        if (pause := self._context.shown_pause) is not None and pause.is_active:
            raise HttpError(409, "all scheduling is paused, so a drill would show nothing: resume it first")
        if faults := [f"{name}: {fault}" for name, status in statuses.items() for fault in status.faults]:
            raise HttpError(409, f"the cluster is not healthy, so repair it first. {'; '.join(faults)}")
        if leader is None or leader not in statuses or self._mirror.epoch is None:
            raise HttpError(409, "no server leads at the moment: try again")
        if statuses[leader].pid == 1:
            problem = "is process 1 of its container, which can't be killed or frozen from inside"
            raise HttpError(409, f"the agent of {leader} {problem}: start it under an init such as tini")
        return leader, self._mirror.epoch.value.epoch

    def _find_probe_obstacle(
        self, injection: model.FaultInjection, statuses: Mapping[str, model.DrillServerStatus]
    ) -> str:
        """Return why the probe can't run throughout the drill; "" if it can."""
        usable = {name: status for name, status in statuses.items() if name not in self._mirror.drains}
        if not usable.keys() - {injection.node}:
            return "the other servers are drained"
        if excluded := self._context.exclusions.find(model.build_probe_job(injection, disabled=False), injection.at):
            return f"{excluded.description} excludes all jobs now"
        return next((f"on {name}, {one.no_probe}" for name, one in usable.items() if one.no_probe), "")

    async def _schedule_fault(
        self, leader: Member, injection: model.FaultInjection, author: str, *, probing: bool
    ) -> None:
        """Create the probe, and tell the leader when to inject the fault. Raises HttpError and StoreError."""
        try:
            await self._catalog.jobs.put(model.build_probe_job(injection, disabled=not probing), by=author, expect=0)
        except EditConflictError:
            raise HttpError(409, "another drill has just begun: wait for it") from None
        duration = f" for {format_duration(injection.frozen)}" if injection.frozen else ""
        self._auditor.record(author, AuditAction.DRILLED, ObjectKind.NODE, leader.name, f"{injection.fault}{duration}")
        if faults := (await self._poll_server(leader, injection)).faults:
            await self._catalog.jobs.delete(DRILL_JOB_NAME, by=author)  # Without the probe, no fault is injected.
            raise HttpError(409, f"the drill is called off. {leader.name}: {'; '.join(faults)}")

    # ---- the result

    @route("GET /v1/drill", Permission.ADMIN, errors=[404, 409, 503])
    async def drill_result(self, request: Request) -> DrillResultSchema | None:
        """What the drill has shown. The status is 404 without a drill, and 409 if it was called off.

        200: The drill is over.
        204: It is not over yet. Ask again."""
        probe = self._mirror.jobs.get(DRILL_JOB_NAME)
        now = self._now()
        if probe is None or (injection := model.injection_of(probe.value)) is None:
            raise HttpError(404, "no drill is under way")
        if now < injection.at + injection.frozen:
            return None
        statuses = await self._poll_servers(self._servers())
        target = statuses.get(injection.node, model.DrillServerStatus(0))
        if target.spared:
            raise HttpError(409, f"the drill was called off, and {injection.node} is unharmed: {target.spared}")
        is_back = target.awake > injection.at and not target.faults
        since = probe.value.created
        until = (
            min(target.awake + model.POST_RETURN_WATCH_NS, injection.latest_end) if is_back else injection.latest_end
        )
        if now < until:
            return None

        executions, _ = await self._executions.newest(ExecutionQuery(since=since))
        probe_starts = [(fire, name) for name, one in statuses.items() for fire in one.ledger if since < fire <= until]
        jobs = await self._collect_evidence(since, until, executions, probe_starts)
        findings = [finding async for evidence in cooperatively(jobs) for finding in find_anomalies(evidence)]
        if now < until + model.SETTLE_TIMEOUT_NS and any(finding.may_still_start for finding in findings):
            return None
        findings += await self._find_lost_runs(injection)
        starts = (execution.started for execution in executions if execution.started is not None)
        assert self._mirror.epoch is not None, "a server has led"
        epoch = self._mirror.epoch.value
        return DrillResultSchema(
            fault=injection.fault,
            node=injection.node,
            at=format_rfc3339(injection.at),
            passed=is_back and not any(one.anomaly in (FireAnomaly.MISSED, FireAnomaly.TWICE) for one in findings),
            leader=epoch.node,
            leader_changes=epoch.epoch - injection.epoch,
            takeover_seconds=_to_seconds(epoch.claimed - injection.at) if epoch.epoch > injection.epoch else None,
            back_seconds=_to_seconds(target.awake - injection.at) if is_back else None,
            pid=target.pid if is_back else None,
            silence_seconds=_to_seconds(longest_gap(starts, since, until, now)),
            jobs=len(jobs),
            fires=sum(len(evidence.due) for evidence in jobs),
            witnessed=len(probe_starts),
            **{kind.value: _group_by_job(one for one in findings if one.anomaly is kind) for kind in FireAnomaly},
        )

    async def _collect_evidence(
        self, since: TimeNs, until: TimeNs, executions: Sequence[Execution], probe_starts: Sequence[tuple[int, str]]
    ) -> list[DrillEvidence]:
        """Return what is known about each job that had fires in (since, until]."""
        by_job = defaultdict[str, list[Execution]](list)
        for execution in executions:
            by_job[execution.job].append(execution)
        evidence: list[DrillEvidence] = []
        async for stored in cooperatively(self._context.job_json.jobs()):
            job = stored.value
            if due := list(self._expected_fires(job, since, until)):
                policy = replace(default_retention(self._settings()), **retention_overrides(job.retention))
                kept = min(policy.count, MAX_RUNS_PER_JOB)
                horizon = find_pruning_horizon(policy, by_job[job.name], self._now())
                starts = probe_starts if job.name == DRILL_JOB_NAME else ()
                evidence.append(DrillEvidence(job, due, by_job[job.name], kept, starts, horizon))
        return evidence

    def _expected_fires(self, job: Job, since: TimeNs, until: TimeNs) -> Iterator[TimeNs]:
        """Yield the fires in (since, until] that the cluster has to start by the job's present definition."""
        schedule = None if job.is_external or job.ephemeral or job.shadow else readable_schedule(job)
        fire = max(since, job.since)
        while schedule is not None and (fire := next_fire(job, schedule, fire)) is not None and fire <= until:
            if self._context.exclusions.find(job, fire) is None:
                yield fire

    async def _find_lost_runs(self, injection: model.FaultInjection) -> list[FireFinding]:
        """Return the runs that were lost since the fault, however long before it they began."""
        lost, _ = await self._executions.newest(
            ExecutionQuery(states=frozenset({ExecutionState.LOST})), _MAX_LOST_EXECUTIONS
        )
        return [
            FireFinding(FireAnomaly.LOST, run.job, run.fire or run.run_id, f"on {run.node}: {run.error}")
            for run in reversed(lost)
            if (run.finished or 0) >= injection.at
        ]


def _parse_request(body: Mapping[str, Any]) -> tuple[model.DrillFault, DurationNs, str, bool]:
    """Return the fault, how long it lasts, the expected leader, and whether it is a dry run. Raises SpecError."""
    errors: list[tuple[str, str]] = []
    fault, duration, node, dry_run = map(body.get, _FIELDS)
    frozen = DEFAULT_FREEZE_NS if fault == model.DrillFault.FREEZE else 0
    if fault not in [*model.DrillFault]:
        errors.append(("fault", "must be kill or freeze"))
    elif duration is not None:
        try:
            if not frozen:
                raise ValueError("only applies to the fault freeze: leave it out")
            if not SECOND <= (frozen := parse_duration_with_unit(str(duration))) <= MAX_FREEZE_NS:
                raise ValueError(f"must be from 1s to {format_duration(MAX_FREEZE_NS)}")
        except ValueError as error:
            errors.append(("duration", str(error)))
    if not isinstance(node, str | None):
        errors.append(("node", "must be the name of the leader"))
    if not isinstance(dry_run, bool | None):
        errors.append(("dry_run", "must be true or false"))
    if errors:
        raise SpecError(errors)
    return model.DrillFault(fault), frozen, node or "", bool(dry_run)


def _group_by_job(findings: Iterable[FireFinding]) -> list[DrillFindingSchema]:
    by_job = defaultdict[str, list[FireFinding]](list)
    for finding in findings:
        by_job[finding.job].append(finding)
    return [
        DrillFindingSchema(job, len({one.fire for one in same}), format_rfc3339(same[0].fire), same[0].detail)
        for job, same in by_job.items()
    ]


def _to_seconds(ns: DurationNs) -> float:
    """Round a duration. It may be negative if it was measured with the clocks of two servers, and then counts as 0."""
    return round(max(ns, 0) / SECOND, 3)
