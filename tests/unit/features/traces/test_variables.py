"""The standard's variables, as the server, its jobs and the clients read them."""

import pytest

from dkronpy.client.transport import headers_for
from dkronpy.features.traces.exporter import _build_exporter
from dkronpy.runner.invocation import strip_own_settings


@pytest.mark.parametrize(("given", "seconds"), [("10000", 10), ("500", 0.5), ("30", None), ("", None)])
@pytest.mark.parametrize("variable", ["OTEL_EXPORTER_OTLP_TIMEOUT", "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT"])
@pytest.mark.parametrize(("protocol", "endpoint"), [("http", "http://127.0.0.1:1"), ("grpc", "127.0.0.1:1")])
def test_the_timeout_is_in_milliseconds(monkeypatch, protocol, endpoint, variable, given, seconds):
    exporter = f"opentelemetry.exporter.otlp.proto.{protocol}.trace_exporter.OTLPSpanExporter"
    monkeypatch.setattr(exporter, lambda _, timeout: timeout)
    monkeypatch.setenv(variable, given)
    assert _build_exporter(endpoint) == seconds


def test_jobs_do_not_pass_for_the_server():
    own = {"OTEL_SERVICE_NAME": "cron", "OTEL_RESOURCE_ATTRIBUTES": "service.name=cron, service.version=1,region=eu"}
    collector = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector"}
    assert strip_own_settings(own | collector) == {"OTEL_RESOURCE_ATTRIBUTES": "region=eu", **collector}


@pytest.mark.parametrize(("value", "is_sent"), [(f"00-{'a' * 32}-{'b' * 16}-01", True), ("", False), ("a\nb", False)])
def test_a_client_continues_its_own_trace(monkeypatch, value, is_sent):
    monkeypatch.setenv("TRACEPARENT", value)
    assert headers_for("").get("traceparent") == (value if is_sent else None)
