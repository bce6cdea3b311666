"""Serves the metrics of jobs from a history to Prometheus, in a separate process that needs no server."""

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from aiohttp import web

from dkronpy.cluster.metrics.job_metrics import JobMetricsRenderer, JobRow, stored_quantiles, version_info
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.storage.history.contract import History, HistoryError

log = logging.getLogger(__name__)

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
JOBS_PER_PAGE: Final = 500


@dataclass(eq=False, repr=False)
class Exporter:
    """Serves the jobs' metrics, cached for `cache_time` seconds. The history has none for running executions."""

    history: History
    renderer: JobMetricsRenderer
    cache_time: float
    clock: Callable[[], float] = time.monotonic

    def __post_init__(self) -> None:
        self._read_at: float | None = None
        self._read_seconds = 0.0
        self._rows: dict[str, tuple[tuple[int, int], JobRow]] = {}
        self._lock = asyncio.Lock()

    async def exposition(self) -> bytes:
        """Return the metrics as text. Raises HistoryError."""
        async with self._lock:
            if self._read_at is None or self.clock() - self._read_at >= self.cache_time:
                await self._read()
            return await asyncio.to_thread(self._render)

    def invalidate_cache(self) -> None:
        self._read_at = None

    def app(self, path: str) -> web.Application:
        """Return a web application that serves the metrics at `path`."""

        async def get(_request: web.Request) -> web.Response:
            try:
                body = await self.exposition()
            except HistoryError as error:
                log.error("cannot read the history: %s", error)
                return web.Response(status=503, text=f"cannot read the history: {error}\n")
            return web.Response(body=body, headers={"Content-Type": CONTENT_TYPE})

        app = web.Application()
        app.router.add_get(path, get)
        return app

    async def _read(self) -> None:
        started_at = self.clock()
        rows: dict[str, tuple[tuple[int, int], JobRow]] = {}
        after = ""
        while True:
            page = await self.history.list_statistics(after=after, limit=JOBS_PER_PAGE)
            rows.update(await asyncio.to_thread(self._to_rows, page))
            if len(page) < JOBS_PER_PAGE:
                break
            after = page[-1].job
        self._rows = rows
        self._read_at = self.clock()
        self._read_seconds = self._read_at - started_at

    def _to_rows(self, page: Sequence[JobStatistics]) -> dict[str, tuple[tuple[int, int], JobRow]]:
        """Return each job's statistics version and metric row. A row is reused while the version is unchanged."""
        rows: dict[str, tuple[tuple[int, int], JobRow]] = {}
        for record in page:
            if record.shadow:
                continue
            cached = self._rows.get(record.job)
            if cached is None or cached[0] != record.figures.version:
                values = stored_quantiles(record, self.renderer.quantiles)
                counts = record.success, record.failed
                traits = record.dsari_name, record.is_chain
                row = JobRow(record.job, *counts, record.figures, record.last, values, None, *traits)
                cached = record.figures.version, row
            rows[record.job] = cached
        return rows

    def _render(self) -> bytes:
        jobs = "".join(self.renderer.render([row for _, row in self._rows.values()], ()))
        exporter = self.renderer.render_exporter_metrics(self._read_seconds)
        return (jobs + exporter + version_info("dkron_build_info")).encode()
