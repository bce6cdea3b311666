"""Turns runs into spans of OpenTelemetry's SDK, which samples and queues them."""

from collections.abc import Sequence
from typing import Final

from opentelemetry.context import Context
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.id_generator import IdGenerator
from opentelemetry.trace import Link, Span, StatusCode, get_current_span, set_span_in_context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from dkronpy import __version__
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import TimeNs
from dkronpy.features.traces.model import SpanOutline, derive_id, find_causes, outline_parts, outline_run

_PROPAGATOR: Final = TraceContextTextMapPropagator()


class _RunIds(IdGenerator):
    """Gives the SDK the ids of the selected part of a run, instead of random ones."""

    def select(self, run: Execution, job_created: TimeNs, part: str) -> None:
        self._selected = run, job_created, part

    def generate_span_id(self) -> int:
        return derive_id(*self._selected, size_bytes=8)

    def generate_trace_id(self) -> int:
        return derive_id(*self._selected[:2], part="", size_bytes=16)


class RunTracer:
    """Makes the spans of runs. Use it from one thread. `job_created` is the `created` of the run's job."""

    def __init__(self, processor: SpanProcessor, resource: Resource) -> None:
        self._ids = _RunIds()
        # The SDK's own handler would make the exit wait for a collector that is down.
        self.provider = TracerProvider(resource=resource, id_generator=self._ids, shutdown_on_exit=False)
        self.provider.add_span_processor(processor)
        self._tracer = self.provider.get_tracer("dkronpy", __version__)

    def traceparent(self, run: Execution, job_created: TimeNs, part: str) -> str:
        """Return the context that `record` will give to a part of the run."""
        self._ids.select(run, job_created, part)
        cause = _to_context(find_causes(run)[0])
        trace_id = get_current_span(cause).get_span_context().trace_id or self._ids.generate_trace_id()
        is_sampled = self.provider.sampler.should_sample(cause, trace_id, run.job).decision.is_sampled()
        return f"00-{trace_id:032x}-{self._ids.generate_span_id():016x}-{is_sampled:02x}"

    def record(self, run: Run, job_created: TimeNs) -> None:
        """Queue the spans of a run that has ended."""

        def add(outline: SpanOutline, parent: Context, links: Sequence[Link] = ()) -> Span:
            self._ids.select(run.first, job_created, outline.part)
            span = self._tracer.start_span(
                outline.name, parent, attributes=outline.attributes, links=links, start_time=outline.start
            )
            if outline.failure:
                span.set_status(StatusCode.ERROR, outline.failure)
            span.end(max(outline.start, outline.end))  # The two times may come from different clocks.
            return span

        cause, others = find_causes(run.first)
        whole = outline_run(run)
        links = [Link(get_current_span(_to_context(other)).get_span_context()) for other in others]
        within = set_span_in_context(add(whole, _to_context(cause), links))
        for part in outline_parts(run, whole.start):
            add(part, within)


def _to_context(traceparent: str) -> Context:
    return _PROPAGATOR.extract({"traceparent": traceparent}) if traceparent else Context()
