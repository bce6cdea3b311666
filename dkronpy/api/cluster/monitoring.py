"""The routes for monitoring: health and metrics."""

import asyncio
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from io import BytesIO
from typing import Annotated, Final, Literal

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dkronpy.api.auth.callers import Authenticator
from dkronpy.api.auth.local_users import find_access
from dkronpy.api.base.describe import STRING, MediaTypes
from dkronpy.api.base.responses import JsonResponse, respond
from dkronpy.api.base.routing import ContextResource, Resource, route
from dkronpy.api.base.schemas import Availability, Timestamp
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.node.local_status import HIDDEN_ISSUE
from dkronpy.core.model.auth.roles import Access, Permission
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.resources import find_jobs_needing
from dkronpy.storage.history.contract import History, HistoryError

# ---- Checks whether the history is available. Only the leader writes to it, so the other servers need a check.

CHECK_INTERVAL_SECONDS: Final = 5.0
HISTORY_TIMEOUT_SECONDS: Final = 10.0


class HistoryCheck:
    """Checks the history by reading an execution that does not exist."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._running: asyncio.Task[None] | None = None
        self._next_check_at = 0.0
        self.is_available = True
        """The result of the last check."""

    def check(self) -> asyncio.Task[None]:
        """Return the task of the current or latest check. Start a new check if the latest is too old."""
        now = asyncio.get_running_loop().time()
        if self._running is None or (self._running.done() and now >= self._next_check_at):
            self._next_check_at = now + CHECK_INTERVAL_SECONDS
            self._running = asyncio.create_task(self._run())
            # Fetching the exception keeps asyncio from logging it if nothing awaits the task.
            self._running.add_done_callback(lambda done: done.cancelled() or done.exception())
        return self._running

    async def _run(self) -> None:
        try:
            async with asyncio.timeout(HISTORY_TIMEOUT_SECONDS):
                await self._history.get("", 0, 0, "")
        except HistoryError, TimeoutError:
            self.is_available = False
        else:
            self.is_available = True


# ---- /health, /readiness and /liveness: whether anything is wrong, whether to send requests, and whether to restart.

_STALE_TEXT: Final = "While the store is unavailable, the time when this server's copy of it was last up to date."
_StaleSince = Annotated[Timestamp, msgspec.Meta(title="StaleSince", description=_STALE_TEXT)]


class HealthSchema(msgspec.Struct, frozen=True):
    """Whether this server has a problem that needs attention. Empty lists are left out. Names, errors and counts
    need the permission *view-all*."""

    status: Literal["healthy", "unhealthy"]
    leader: bool
    """Whether this node is the leader."""
    leader_name: str | UnsetType | None
    """Left out unless the caller is signed in."""
    store: Availability
    stale_since: _StaleSince | UnsetType
    issues: list[str] | UnsetType
    warnings: list[str] | UnsetType
    """Faults that don't keep this server from working yet, including faults of other nodes and of the store."""
    alarms: list[str] | UnsetType
    """The names of the cluster's open alarms. They don't change the status. `/v1/overview` has their texts."""
    jobs_in_outage: int | UnsetType
    """How many jobs have failed and not worked since, if there are any."""

    def as_seen_with(self, access: Access | None) -> HealthSchema:
        """Return what a caller with this access may see. None stands for a stranger."""
        if access is not None and access.allows(Permission.VIEW_ALL):
            return self
        leader_name = UNSET if access is None else self.leader_name
        issues = [HIDDEN_ISSUE] if self.issues else UNSET
        return msgspec.structs.replace(
            self, leader_name=leader_name, issues=issues, warnings=UNSET, alarms=UNSET, jobs_in_outage=UNSET
        )


class ReadinessSchema(msgspec.Struct, frozen=True):
    """Whether this server takes requests."""

    status: Literal["ready", "stopping"]
    store: Availability
    stale_since: _StaleSince | UnsetType


class LivenessSchema(msgspec.Struct, frozen=True):
    """The server is running."""

    status: Literal["alive"] = "alive"


@dataclass(eq=False, repr=False)
class HealthRoutes(ContextResource, tag="cluster"):
    _callers: Authenticator

    @route("GET /health", Permission.NOTHING, responses={503: HealthSchema})
    async def health(self, request: web.Request) -> JsonResponse[HealthSchema]:
        """The server's health, and the leader. For people and alerts. Only the details need a token.

        200: No problem has lasted for 10 s, or for 2 minutes if the run history is unavailable.
        503: Something needs attention; `issues` says what."""
        issues = [*self._services.faults()]
        store, stale_since = self._store_status()
        warnings = [*self._services.warnings()]
        missing = filter(self._context.provisions.describe_missing, self._mirror.references)
        if any(any(find_jobs_needing(self._mirror, reference)) for reference in missing):
            problem = "jobs lack a channel, a secret, a calendar or a way to mail their owners"
            warnings.append(f"{problem}: dkron status names them")
        alarms = [name for hooks in self._context.hooks for name in hooks.cluster_faults()]
        body = HealthSchema(
            status="unhealthy" if issues else "healthy",
            leader=self._cluster.is_leader(),
            leader_name=self._cluster.leader(),
            store=store,
            stale_since=stale_since,
            issues=issues or UNSET,
            warnings=warnings or UNSET,
            alarms=alarms or UNSET,
            jobs_in_outage=len(self._mirror.outages) or UNSET,
        )
        body = body.as_seen_with(find_access(request, self._callers, self._settings()))
        # Alarms and outages don't change the status, because a load balancer would then take out every server.
        return respond(request, body, status=503 if issues else 200)

    @route("GET /readiness", Permission.NOTHING, responses={503: ReadinessSchema})
    async def readiness(self, request: web.Request) -> JsonResponse[ReadinessSchema]:
        """Whether this server accepts requests. For load balancers; needs no token.

        200: The server is ready. While the store is unavailable, it handles reads from its copy and rejects writes.
        503: The server is stopping."""
        stops = self._cluster.is_stopping()
        body = ReadinessSchema("stopping" if stops else "ready", *self._store_status())
        return respond(request, body, status=503 if stops else 200)

    @route("GET /liveness", Permission.NOTHING)
    async def liveness(self, request: web.Request) -> LivenessSchema:
        """Whether this server is alive. If it does not respond, restart it. Needs no token."""
        # Nothing is checked: a hanging event loop can't respond, and a server exits if it loses an essential part.
        return LivenessSchema()

    def _store_status(self) -> tuple[Availability, str | UnsetType]:
        since = self._services.stale_since()
        return ("ok", UNSET) if since is None else ("unavailable", format_rfc3339(since))


# ---- GET /metrics: the metrics in Prometheus' text format.


class MetricsRoutes(Resource, tag="cluster"):
    """Serves the metrics. If `jobs` is false, the metrics that name a job are left out."""

    def __init__(self, metrics: Metrics, *, jobs: bool = True) -> None:
        self._metrics = metrics
        self._jobs = jobs
        self._scrape_lock = asyncio.Lock()

    @route("GET /metrics", Permission.VIEW_ALL, operation_id="metrics")
    async def get(self, request: web.Request) -> Annotated[web.Response, MediaTypes({"text/plain": STRING})]:
        """The metrics in Prometheus' text format."""
        # The jobs' metrics are only written in the text format, so OpenMetrics is not on offer.
        accepted = (each for each in request.headers.get("Accept", "").split(",") if "openmetrics" not in each)
        encode, content_type = choose_encoder(",".join(accepted))
        # The event loop owns the data, so it collects the metrics. Formatting takes longer, so a thread does that.
        async with self._scrape_lock:
            lead = self._metrics.leader_view if self._jobs else None
            begun = time.perf_counter()
            families = [each for each in self._metrics.registry.collect() if self._jobs or not _has_job_label(each)]
            rows = () if lead is None else await lead.rows(self._metrics.max_jobs)
            running = () if lead is None else [*lead.scheduler.runs.dispatched()]

            def format_metrics() -> BytesIO:
                # 100,000 jobs take 200 MB. Joining that in one call would block the event loop even from a thread.
                text = BytesIO()
                text.write(encode(_FixedCollector(families)))
                if lead is not None:
                    renderer = self._metrics.job_renderer
                    text.writelines(part.encode() for part in renderer.render(rows, running))
                    text.write(renderer.render_exporter_metrics(time.perf_counter() - begun).encode())
                text.seek(0)
                return text

            body = await asyncio.to_thread(format_metrics)
        return web.Response(body=body, headers={"Content-Type": content_type})


def metrics_app(metrics: Metrics, *, jobs: bool) -> web.Application:
    """Return the application of `metrics-addr`, which asks nobody for a token."""
    app = web.Application()
    app.add_routes(MetricsRoutes(metrics, jobs=jobs).routes())
    return app


def _has_job_label(family: Metric) -> bool:
    return any("job_name" in sample.labels for sample in family.samples)


@dataclass
class _FixedCollector(Collector):
    _families: Sequence[Metric]

    def collect(self) -> Iterable[Metric]:
        return self._families
