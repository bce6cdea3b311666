"""Sets up the SDK's OTLP exporter, which reads the remaining `OTEL_…` variables itself."""

import logging
import math
import os
import time
from typing import Final
from urllib.parse import urlsplit

from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter

from dkronpy import __version__
from dkronpy.features.traces.tracer import RunTracer

log = logging.getLogger(__name__)

MAX_QUEUED_SPANS: Final = 10_000
"""The SDK's default of 2,048 would drop spans when many runs end at once."""
LOG_INTERVAL_SECONDS: Final = 60.0
MIN_TIMEOUT_MILLISECONDS: Final = 100
"""No export is meant to take less, so a smaller number is left to the SDK."""


class _SdkLog(logging.Handler):
    """Passes on one of the SDK's warnings per minute. While the collector is down, it writes several for each batch."""

    _quiet_until = -math.inf

    def emit(self, record: logging.LogRecord) -> None:
        if time.monotonic() >= self._quiet_until:
            self._quiet_until = time.monotonic() + LOG_INTERVAL_SECONDS
            # The SDK quotes an invalid header, which may be a password.
            is_header = record.name.startswith("opentelemetry.util")
            log.warning("traces: %s", "a header for the collector is invalid" if is_header else record.getMessage())


def build_tracer(endpoint: str, node: str) -> RunTracer:
    """Return a tracer that sends to `endpoint`, or else to where the variables say. Raises if they are invalid."""
    sdk_log = logging.getLogger("opentelemetry")
    sdk_log.addHandler(_SdkLog(logging.WARNING))
    sdk_log.propagate = False
    defaults = {"service.name": "dkron", "service.version": __version__, "service.instance.id": node}
    resource = Resource.create(defaults).merge(OTELResourceDetector().detect())
    queue_size = None if os.environ.get("OTEL_BSP_MAX_QUEUE_SIZE") else MAX_QUEUED_SPANS
    return RunTracer(BatchSpanProcessor(_build_exporter(endpoint), max_queue_size=queue_size), resource)


def _build_exporter(endpoint: str) -> SpanExporter:
    given = os.environ.get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL") or os.environ.get("OTEL_EXPORTER_OTLP_PROTOCOL", "")
    protocol = given.lower()
    if protocol == "grpc" or (endpoint and "://" not in endpoint):  # Dkron takes HOST:PORT, and only speaks gRPC.
        from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as GrpcExporter

        return GrpcExporter(endpoint or None, timeout=_read_timeout_seconds())
    if protocol and protocol != "http/protobuf":
        raise ValueError(f'OTEL_EXPORTER_OTLP_PROTOCOL is "{protocol}", but it must be http/protobuf or grpc')
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as HttpExporter

    if endpoint and not urlsplit(endpoint).path.endswith("/v1/traces"):
        endpoint = f"{endpoint.rstrip('/')}/v1/traces"
    return HttpExporter(endpoint or None, timeout=_read_timeout_seconds())


def _read_timeout_seconds() -> float | None:
    """The standard's timeout is in milliseconds, but Python's SDK reads seconds. Both are in use."""
    given = os.environ.get("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT") or os.environ.get("OTEL_EXPORTER_OTLP_TIMEOUT", "")
    return int(given) / 1000 if given.isdecimal() and int(given) >= MIN_TIMEOUT_MILLISECONDS else None
