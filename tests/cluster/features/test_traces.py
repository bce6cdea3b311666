"""A server sends its runs to a collector."""

from urllib.parse import urlsplit

from tests.support.outside.collector import collector, grpc_collector
from tests.support.outside.receiver import receiver
from tests.support.waiting import until

CALLER = f"00-{'a' * 32}-{'b' * 16}-01"


def test_a_chain_continues_the_callers_trace_through_a_crash(make_agent, witness, tmp_path):
    with collector() as traces, receiver() as shop:
        headers = "x-key=hunter2,not a header hunter2"
        variables = {"OTEL_EXPORTER_OTLP_ENDPOINT": traces.address, "OTEL_EXPORTER_OTLP_HEADERS": headers}
        agent = make_agent(environment=variables).start()
        agent.job("export", "env; cat /proc/$PPID/environ; echo private")
        wait = f"test $DKRON_ATTEMPT = 2 && until test -e {tmp_path}/go; do sleep 0.05; done"
        agent.job("load", f"{witness.note('$TRACEPARENT')}; {wait}", schedule="", parent_job="export", retries=1)
        call = {"name": "tell", "parent_job": "load", "executor": "http"}
        agent.post("/v1/jobs", {**call, "executor_config": {"method": "GET", "url": shop.url}}, status=201)
        answer = agent.call("POST", "/v1/jobs/export", {"env": {"A": "private"}}, headers={"traceparent": CALLER})
        assert b"hunter2" not in agent.output(agent.ended("export", answer.json["run"]["group"]))
        until(lambda: len(witness.lines()) == 2 and traces.named("export"), 60, "the second attempt runs")
        agent.kill()
        (tmp_path / "go").touch()
        agent.start()
        until(lambda: traces.named("tell"), 60, "the last step is traced")
        assert agent.terminate() == 0

    [export] = traces.named("export")
    assert traces.tree(export) == [
        *("export", "  waiting", "  attempt 1"),
        *("  load", "    waiting", "    attempt 1", "    waiting", "    attempt 2"),
        *("    tell", "      waiting", "      attempt 1"),
    ]
    assert (export.parent, {span.trace for span in traces.spans.values()}) == ("b" * 16, {"a" * 32})
    attempts = [span for _, span in traces.walk(export) if span.name.startswith("attempt")]
    assert [span.traceparent for span in attempts[1:]] == [*witness.lines(), shop.requests[0].headers["traceparent"]]
    assert [span.failure for span in attempts] == ["", "failed", "", ""]
    assert export.resource["service.name"] == "dkron"
    assert {request.headers["x-key"] for request in traces.http.requests} == {"hunter2"}
    assert not any(b"private" in request.body for request in traces.http.requests)
    assert "a header for the collector is invalid" in agent.logged()
    assert "hunter2" not in agent.logged()


def test_dkrons_flag_means_grpc_and_links_and_reruns_continue_a_trace(make_agent):
    with grpc_collector() as traces:
        variables = {"OTEL_EXPORTER_OTLP_INSECURE": "true", "OTEL_SERVICE_NAME": "cron"}
        agent = make_agent(options=[f"--otel-endpoint={traces.address}"], environment=variables).start()
        agent.job("job", "false")
        link = agent.post("/v1/jobs/job/links", {}, status=201)
        assert agent.call("POST", urlsplit(link["path"]).path, headers={"traceparent": CALLER}).status == 200
        until(lambda: traces.named("job"), 60, "the run is traced")
        assert agent.call("POST", "/v1/jobs/job/rerun", headers={"traceparent": CALLER.replace("a", "c")}).status == 200
        until(lambda: len(traces.named("job")) == 2, 60, "the rerun is traced")
        job = {"schedule": "@manually", "script": "false"}
        agent.call("PUT", "/v1/jobs/job?runoncreate=true", job, headers={"traceparent": CALLER.replace("a", "d")})
        until(lambda: len(traces.named("job")) == 3, 60, "the run that comes with the job is traced")
        assert agent.terminate() == 0
    found = [(span.trace[0], span.failure, span.resource["service.name"]) for span in traces.named("job")]
    assert found == [("a", "failed", "cron"), ("c", "failed", "cron"), ("d", "failed", "cron")]


def test_a_collector_that_hangs_holds_up_neither_runs_nor_the_exit(make_agent):
    with collector() as traces:
        traces.http.hanging = True
        variables = {"OTEL_EXPORTER_OTLP_TIMEOUT": "600000"}
        agent = make_agent(options=[f"--otel-endpoint={traces.address}"], environment=variables).start()
        agent.job("job", "true")
        agent.run("job")
        until(lambda: traces.http.requests, 60, "the collector is called")
        assert agent.ended("job", agent.run("job"))["success"]
        assert agent.terminate() == 0
        assert (traces.spans, "Traceback" in agent.logged()) == ({}, False)


def test_variables_that_the_sdk_refuses_do_not_stop_the_server(make_agent):
    with grpc_collector() as traces:
        variables = {"ENDPOINT": f"http://{traces.address}", "PROTOCOL": "GRPC", "COMPRESSION": "unknown"}
        agent = make_agent(environment={f"OTEL_EXPORTER_OTLP_{name}": text for name, text in variables.items()}).start()
    assert "traces can't be sent" in agent.logged()


def test_without_the_extra_a_server_says_so_and_runs_its_jobs(make_agent, tmp_path):
    (tmp_path / "opentelemetry.py").touch()  # It hides the package.
    with collector() as traces:
        options, variables = [f"--otel-endpoint={traces.address}"], {"PYTHONPATH": str(tmp_path)}
        agent = make_agent(options=options, environment=variables, fork=False).start()
        agent.job("job", "echo ${TRACEPARENT:-none}")
        assert agent.output(agent.ended("job", agent.run("job"))) == b"none\n"
    assert "pip install 'dkronpy[otel]'" in agent.logged()
