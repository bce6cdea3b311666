"""The spans of runs, and the contexts that their processes get in advance."""

import pytest
from aiohttp.test_utils import make_mocked_request
from msgspec.structs import replace
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.core.model.runs.chain_record import ChainRecord
from dkronpy.core.model.runs.execution import (
    ChainContext,
    Execution,
    ExecutionState,
    ParentRun,
    RunApproval,
    SharedContext,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.planner.run import Run
from dkronpy.features.traces.feature import wants_traces
from dkronpy.features.traces.tracer import RunTracer

A, B, C = (f"00-{digit * 32}-{digit * 16}-01" for digit in "abc")
RAN = Execution("job", 100, 1, "n1", ExecutionState.SUCCESS, fire=100, decided=101, started=110, finished=120)
UNSTARTED = replace(RAN, attempt=0, node="", started=None, state=ExecutionState.SKIPPED)


def new_tracer(exporter=None):
    return RunTracer(SimpleSpanProcessor(exporter or InMemorySpanExporter()), Resource({}))


def spans_of(*executions):
    exporter = InMemorySpanExporter()
    new_tracer(exporter).record(Run(executions), 1)
    return exporter.get_finished_spans()


def outline(*executions):
    return [
        (span.name, span.start_time, span.end_time, span.attributes.get("dkron.reason"), span.status.description)
        for span in spans_of(*executions)
    ]


def traceparent(context):
    return f"00-{context.trace_id:032x}-{context.span_id:016x}-{context.trace_flags:02x}"


def test_approval_a_queue_and_a_retry_on_another_node_are_waiting():
    failed = replace(RAN, state=ExecutionState.TIMED_OUT, approval=RunApproval(1, at=105), waited_for="overlap")
    retry = replace(RAN, attempt=2, node="n2", retry_of="n1", started=130, finished=140)
    assert outline(failed, retry) == [
        ("job", 100, 140, None, None),
        ("waiting", 100, 105, "approval", None),
        ("waiting", 105, 110, "overlap", None),
        ("attempt 1", 110, 120, None, "timed_out"),
        ("waiting", 120, 130, "retry", None),
        ("attempt 2", 130, 140, None, None),
    ]


def test_the_run_of_a_chain_has_its_steps_instead_of_an_attempt():
    head = replace(RAN, job="etl", node="", started=100, steps=ChainRecord(()))
    assert outline(head) == [("etl", 100, 120, None, None)]
    assert outline(replace(head, state=ExecutionState.KILLED, reason="rejected")) == [
        ("etl", 100, 120, "rejected", None)
    ]
    context = ChainContext(shared=SharedContext("etl", 100))
    origin = TriggerOrigin(parents=(ParentRun("etl-a", 90, traceparent=B),), chain=context, traceparent=A)
    step = spans_of(replace(RAN, trigger=Trigger.PARENT, origin=origin))[0]
    assert (traceparent(step.parent), [traceparent(link.context) for link in step.links]) == (A, [B])


def test_a_run_that_never_starts_only_waits():
    assert outline(replace(UNSTARTED, state=ExecutionState.MISSED, reason="no_answer", approval=RunApproval(1))) == [
        ("job", 100, 120, "no_answer", "missed"),
        ("waiting", 100, 120, "approval", None),
    ]
    assert outline(replace(UNSTARTED, reason="paused"))[0] == ("job", 100, 120, "paused", None)


def test_a_backfill_has_not_waited_since_its_fire():
    assert outline(replace(RAN, trigger=Trigger.BACKFILL, fire=5))[0] == ("job", 101, 120, None, None)


def test_a_join_follows_the_last_parent_and_a_rerun_its_request():
    origin = TriggerOrigin(parents=(ParentRun("b", 1, at=9, traceparent=B), ParentRun("a", 1, at=8, traceparent=A)))
    join = spans_of(replace(RAN, trigger=Trigger.PARENT, origin=origin))[0]
    assert [traceparent(each) for each in (join.parent, *(link.context for link in join.links))] == [B, A]
    rerun = spans_of(replace(RAN, trigger=Trigger.MANUAL, origin=replace(origin, traceparent=C)))[0]
    assert [traceparent(each) for each in (rerun.parent, *(link.context for link in rerun.links))] == [C, A, B]


def test_another_leader_records_what_the_process_was_told_and_samples_alike(monkeypatch):
    monkeypatch.setenv("OTEL_TRACES_SAMPLER", "parentbased_traceidratio")
    monkeypatch.setenv("OTEL_TRACES_SAMPLER_ARG", "0.5")
    runs = [replace(RAN, run_id=group) for group in range(20)]
    told = [new_tracer().traceparent(run, 1, run.id) for run in runs]
    recorded = [traceparent(span.context) for run in runs for span in spans_of(run) if span.name == "attempt 1"]
    assert recorded == [each for each in told if each.endswith("-01")]
    assert 0 < len(recorded) < len({each[:35] for each in told}) == 20


def test_the_caller_decides_about_sampling():
    run = replace(RAN, trigger=Trigger.MANUAL, origin=TriggerOrigin(traceparent=A[:-1] + "0"))
    told = new_tracer().traceparent(run, 1, run.id)
    assert (told[:35], told[-3:], spans_of(run)) == (A[:35], "-00", ())


def test_two_clusters_with_the_same_job_have_different_traces():
    assert new_tracer().traceparent(RAN, 1, "")[:35] != new_tracer().traceparent(RAN, 2, "")[:35]


@pytest.mark.parametrize(
    ("header", "kept"),
    [
        (A, A),
        (f"01{A[2:]}-more", A),
        *((invalid, "") for invalid in (f"{A}-more", f"ff{A[2:]}", A.upper(), A.replace("a", "0"), "$(id)", "")),
    ],
)
def test_an_invalid_header_is_ignored(header, kept):
    assert traceparent_of(make_mocked_request("POST", "/", {"Traceparent": header})) == kept


@pytest.mark.parametrize(
    ("endpoint", "variables", "wanted"),
    [
        ("", {"OTEL_SERVICE_NAME": "shop"}, False),
        ("collector:4317", {}, True),
        ("", {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://collector/v1/traces"}, True),
        ("", {"OTEL_TRACES_EXPORTER": "otlp"}, True),
        ("collector:4317", {"OTEL_TRACES_EXPORTER": "none"}, False),
        ("collector:4317", {"OTEL_SDK_DISABLED": "TRUE"}, False),
    ],
)
def test_what_turns_traces_on(endpoint, variables, wanted):
    assert wants_traces(endpoint, variables) is wanted
