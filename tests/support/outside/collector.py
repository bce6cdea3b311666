"""A collector of traces on this machine. It decodes OTLP, over HTTP or gRPC."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field

import grpc
from aiohttp import web
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2_grpc
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
    ExportTraceServiceResponse,
)

from tests.support.outside.receiver import HOST, Receiver, receiver


@dataclass
class ReceivedSpan:
    name: str
    trace: str
    id: str
    parent: str
    start: int
    end: int
    failure: str
    links: list[str]
    attributes: dict[str, object]
    resource: dict[str, object]

    @property
    def traceparent(self):
        return f"00-{self.trace}-{self.id}-01"


def _to_dict(pairs):
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in pairs}


@dataclass
class Collector:
    """`spans` has each span once, by id, even if it was sent again."""

    address: str = ""
    http: Receiver | None = None
    spans: dict[str, ReceivedSpan] = field(default_factory=dict)

    def Export(self, request, _context=None):
        received = {}
        for batch in request.resource_spans:
            for span in (span for scope in batch.scope_spans for span in scope.spans):
                ids = span.trace_id.hex(), span.span_id.hex(), span.parent_span_id.hex()
                times = span.start_time_unix_nano, span.end_time_unix_nano
                links = [link.span_id.hex() for link in span.links]
                values = _to_dict(span.attributes), _to_dict(batch.resource.attributes)
                received[ids[1]] = ReceivedSpan(span.name, *ids, *times, span.status.message, links, *values)
        self.spans = self.spans | received
        return ExportTraceServiceResponse()

    def named(self, name):
        return sorted((span for span in self.spans.values() if span.name == name), key=lambda span: span.start)

    def children(self, parent):
        return sorted((span for span in self.spans.values() if span.parent == parent.id), key=lambda span: span.start)

    def walk(self, span, depth=0):
        """Yield the span and all below it, each with its depth."""
        yield depth, span
        for child in self.children(span):
            yield from self.walk(child, depth + 1)

    def tree(self, root):
        return ["  " * depth + span.name for depth, span in self.walk(root)]


@contextmanager
def collector():
    with receiver() as http:
        found = Collector(http.url, http)

        def reply(request):
            if request.path != "/v1/traces":
                return web.Response(status=404)
            answer = found.Export(ExportTraceServiceRequest.FromString(request.body))
            return web.Response(body=answer.SerializeToString(), content_type="application/x-protobuf")

        http.reply = reply
        yield found


@contextmanager
def grpc_collector():
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads)
        found = Collector(f"{HOST}:{server.add_insecure_port(f'{HOST}:0')}")
        trace_service_pb2_grpc.add_TraceServiceServicer_to_server(found, server)
        server.start()
        try:
            yield found
        finally:
            server.stop(None).wait()
