"""The routes for monitoring: health and metrics."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Sequence
from typing import Annotated, Final, Literal

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType
from prometheus_client import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dkronpy.api.base.access import needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.responses import answer
from dkronpy.api.base.shapes import Availability, Timestamp
from dkronpy.cluster.metrics import Metrics
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.values.times import rfc3339
from dkronpy.storage.history.contract import History, HistoryError

# ---- Checks whether the history is available. Only the leader writes to it, so the other servers need a check.

EVERY: Final = 5.0
"""The seconds between two checks, as long as the result is requested."""
PATIENCE: Final = 10.0
"""How many seconds the history may take to respond."""


class HistoryCheck:
    """Checks the history by reading an execution that does not exist."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._running: asyncio.Task[None] | None = None
        self._next = 0.0
        self.answers = True
        """The result of the last check."""

    def check(self) -> asyncio.Task[None]:
        """Return the task of the current or latest check. Starts a new check if that one is too old."""
        now = asyncio.get_running_loop().time()
        if self._running is None or (self._running.done() and now >= self._next):
            self._next = now + EVERY
            self._running = asyncio.create_task(self._run())
            self._running.add_done_callback(
                lambda done: done.cancelled() or done.exception()
            )  # marks a failure as seen, in case nothing awaits the task
        return self._running

    async def _run(self) -> None:
        try:
            async with asyncio.timeout(PATIENCE):
                await self._history.get("", 0, 0, "")
        except (HistoryError, TimeoutError):
            self.answers = False
        else:
            self.answers = True


# ---- /health, /readiness and /liveness: whether anything is wrong, whether to send requests, and whether to restart.

_StaleSince = Annotated[
    Timestamp,
    msgspec.Meta(
        title="StaleSince",
        description="While the store is unavailable, the time when this server's copy of it was last up to date.",
    ),
]


class HealthShape(msgspec.Struct, frozen=True):
    """Whether this server has a problem that needs attention. Empty lists are left out."""

    status: Literal["healthy", "unhealthy"]
    leader: bool
    """Whether this node is the leader."""
    leader_name: str | None
    store: Availability
    stale_since: _StaleSince | UnsetType
    issues: list[str] | UnsetType
    warnings: list[str] | UnsetType
    """Faults that don't keep this server from working, or not yet: also those of other nodes, and of members of the
    store."""
    alarms: list[str] | UnsetType
    """The names of the cluster's open alarms. They don't change the status. `/v1/overview` has their texts."""
    jobs_in_outage: int | UnsetType
    """How many jobs have failed and not worked since, if there are any."""


class ReadinessShape(msgspec.Struct, frozen=True):
    """Whether this server takes requests."""

    status: Literal["ready", "stopping"]
    store: Availability
    stale_since: _StaleSince | UnsetType


class LivenessShape(msgspec.Struct, frozen=True):
    """The server is running."""

    status: Literal["alive"] = "alive"


_LACKING: Final = "jobs lack a channel, a secret, a calendar or a way to mail their owners: dkron status names them"


class HealthRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._services = context.services
        self._cluster = context.services.cluster

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/health", self.health),
            web.get("/readiness", self.readiness),
            web.get("/liveness", self.liveness),
        ]

    @needs(Need.NOTHING)
    async def health(self, request: web.Request) -> web.Response:
        """Return 503 while this server has a problem that needs attention. Alarms and outages don't change the status:
        otherwise a load balancer would take out every server."""
        issues = [*self._services.faults()]
        mirror, (store, stale_since) = self._services.mirror, self._store()
        lacking = [_LACKING] if any(map(self._context.provisions.lack, mirror.references)) else ()
        alarms = [name for hooks in self._context.hooks for name in hooks.alarms()]
        body = HealthShape(
            status="unhealthy" if issues else "healthy",
            leader=self._cluster.leading(),
            leader_name=self._cluster.leader(),
            store=store,
            stale_since=stale_since,
            issues=issues or UNSET,
            warnings=[*self._services.warnings(), *lacking] or UNSET,
            alarms=alarms or UNSET,  # their texts may name jobs, and this needs no token
            jobs_in_outage=len(mirror.outages) or UNSET,
        )
        return answer(request, body, status=503 if issues else 200)

    @needs(Need.NOTHING)
    async def readiness(self, request: web.Request) -> web.Response:
        """Return 503 once the server is stopping. While the store is unavailable, the server still handles reads."""
        stops = self._cluster.stopping()
        body = ReadinessShape("stopping" if stops else "ready", *self._store())
        return answer(request, body, status=503 if stops else 200)

    @needs(Need.NOTHING)
    async def liveness(self, request: web.Request) -> web.Response:
        """Return 200. A server whose event loop hangs can't respond, and one that loses an essential part exits by
        itself."""
        return answer(request, LivenessShape())

    def _store(self) -> tuple[Availability, str | UnsetType]:
        since = self._services.stale_since()
        return ("ok", UNSET) if since is None else ("unavailable", rfc3339(since))


# ---- GET /metrics: the metrics in Prometheus' text format.


class MetricsRoutes:
    """Without `jobs`, it leaves out all that names a job."""

    def __init__(self, metrics: Metrics, *, jobs: bool = True) -> None:
        self._metrics = metrics
        self._jobs = jobs
        self._writing = asyncio.Lock()

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/metrics", self.get)]

    @needs(Need.VIEW_ALL)
    async def get(self, request: web.Request) -> web.Response:
        """Return all metrics. They are collected in the event loop, which owns the data, and formatted in a thread,
        because that takes longer."""
        async with self._writing:
            metrics, lead = self._metrics, self._metrics.lead if self._jobs else None
            begun = time.perf_counter()
            families = [family for family in metrics.registry.collect() if self._jobs or not _names_jobs(family)]
            rows = None if lead is None else (lead.rows(), lead.running())

            def written() -> bytes:
                texts = [generate_latest(_Collected(families)).decode()]
                if rows is not None:
                    texts.extend(metrics.text.parts(*rows))
                    texts.append(metrics.text.about(time.perf_counter() - begun))
                return "".join(texts).encode()  # more than 200 MB with 100,000 jobs, so copy it only once

            body = await asyncio.to_thread(written)
        return web.Response(body=body, headers={"Content-Type": CONTENT_TYPE_LATEST})


def metrics_app(metrics: Metrics, *, jobs: bool) -> web.Application:
    """Return the application of `metrics-addr`, which asks nobody for a token."""
    app = web.Application()
    app.add_routes(MetricsRoutes(metrics, jobs=jobs).routes())
    return app


def _names_jobs(family: Metric) -> bool:
    return any("job_name" in sample.labels for sample in family.samples)


class _Collected(Collector):
    def __init__(self, families: Sequence[Metric]) -> None:
        self._families = families

    def collect(self) -> Iterable[Metric]:
        return self._families
