"""Registers traces with the server, if a collector is configured."""

import asyncio
import logging
import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from dkronpy.cluster.leader.resources import TermContext, TermTask
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.records import RunRecord
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.hooks import RunTracing
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import TimeNs
from dkronpy.features.feature import Feature, FeatureHost
from dkronpy.util.threads import DaemonThreadPool

if TYPE_CHECKING:
    from dkronpy.features.traces.tracer import RunTracer

log = logging.getLogger(__name__)

SEND_DELAY_SECONDS: Final = 0.2
"""How long spans are gathered. A leader that dies loses them, and the SDK's own timer would wait for 5 seconds."""
CLOSE_TIMEOUT_SECONDS: Final = 2.0


def wants_traces(endpoint: str, variables: Mapping[str, str]) -> bool:
    exporters = variables.get("OTEL_TRACES_EXPORTER", "").lower()
    if variables.get("OTEL_SDK_DISABLED", "").lower() == "true" or (exporters and "otlp" not in exporters):
        return False
    names = "OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
    return bool(endpoint or exporters) or any(map(variables.get, names))


class TracesFeature(Feature):
    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host)
        self._tracer: RunTracer | None = None
        self._threads = DaemonThreadPool("the collector of traces", max_threads=2)  # to send, and to shut down
        settings = host.settings()
        if not wants_traces(settings.otel_endpoint, os.environ):
            return
        try:
            from dkronpy.features.traces.exporter import build_tracer

            self._tracer = tracer = build_tracer(settings.otel_endpoint, settings.node_name)
        except ModuleNotFoundError as error:  # The variables may be meant for jobs, so the server still starts.
            log.warning("traces need a missing package (%s): pip install 'dkronpy[otel]'", error)
            return
        except Exception as error:  # The SDK refuses some values with a plain `Exception`.
            if settings.otel_endpoint:
                raise StartError(f"traces can't be sent: {error}") from error
            log.warning("traces can't be sent: %s", error)
            return
        self.term_tasks = [lambda term: TraceTask(term, tracer, self._threads)]

    async def close(self) -> None:
        if self._tracer is not None:
            shutdown = asyncio.wrap_future(self._threads.submit(self._tracer.provider.shutdown))
            await asyncio.wait([shutdown], timeout=CLOSE_TIMEOUT_SECONDS)
            shutdown.cancel()


class TraceTask(TermTask, RunTracing):
    """Names the spans for the planner, and records each run that ends while this server is the leader."""

    def __init__(self, term: TermContext, tracer: RunTracer, threads: DaemonThreadPool) -> None:
        self._scheduler = term.scheduler
        self._scheduler.tracing = self
        self._tracer = tracer
        self._threads = threads
        self._has_spans = asyncio.Event()
        self._recorded: set[tuple[str, int]] = set()
        """The runs that have ended, but are still in the store."""
        for run in self._scheduler.runs.values():
            if run.is_complete:  # It has only just ended, so the last leader may not have sent it.
                self._record(run.record)

    def of_run(self, execution: Execution) -> str:
        return self._tracer.traceparent(execution, self._job_created(execution), "")

    def of_attempt(self, execution: Execution) -> str:
        return self._tracer.traceparent(execution, self._job_created(execution), execution.id)

    def on_commit(self, batch: Batch) -> None:
        for key, record in batch.runs.items():
            if record is None:
                self._recorded.discard(key)
            elif key not in self._recorded and all(each.state.is_final for each in record.executions):
                self._record(record)

    async def run(self) -> None:
        while True:
            await self._has_spans.wait()
            await asyncio.sleep(SEND_DELAY_SECONDS)
            self._has_spans.clear()
            await asyncio.wrap_future(self._threads.submit(self._tracer.provider.force_flush))

    def _record(self, record: RunRecord) -> None:
        run = Run(record.unpack())
        if not run.external:
            self._recorded.add((run.job, run.run_id))
            self._tracer.record(run, self._job_created(run.first))
            self._has_spans.set()

    def _job_created(self, execution: Execution) -> TimeNs:
        job = self._scheduler.job_of(execution)
        return 0 if job is None else job.created
