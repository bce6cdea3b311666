"""While the outside doesn't answer, a server starts and records runs, answers requests, and stops in time."""

import signal
import socket
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from dkronpy.util.tls import port
from tests.support.certificates import make_certificates
from tests.support.faults.hanging import Outside, own_mounts
from tests.support.machine import measured
from tests.support.processes import HOST, Agent

PROMPT = 10
"""Seconds that anything may take on a busy machine. What hangs takes minutes."""


@pytest.fixture
def outside(tmp_path: Path) -> Iterator[Outside]:
    with own_mounts(tmp_path) as outside:
        yield outside


def keeps_working(agent: Agent, seconds: float) -> None:
    """Check for this long that runs and requests are prompt."""
    agent.job("local", "true")
    end = time.monotonic() + seconds
    while (begun := time.monotonic()) < end:
        with measured() as machine:
            assert agent.ended("local", agent.run("local"), PROMPT)["success"]
            assert agent.call("GET", "/metrics").status == 200
        assert time.monotonic() - begun < machine.allowed(PROMPT)


def test_a_silent_name_server(make_agent: Callable[..., Agent], outside: Outside) -> None:
    outside.stop_name_server()
    options = ["--statsd-addr=statsd.test:8125", "--mail-host=mail.test", "--webhook-endpoint=http://hooks.test/"]
    agent = make_agent(options=options, environment={"FLUENTBIT_HOST": "fluent.test"}, fork=False).start()
    for number in range(5):
        processors = {"syslog": {"address": f"tcp://syslog{number}.test:514"}, "fluent": {}}
        agent.job(f"job{number}", "echo hi", processors=processors, owner_email="ops@example.com")
        agent.run(f"job{number}")
    keeps_working(agent, 1)
    with socket.create_server((HOST, 0)) as daemon:
        daemon.settimeout(PROMPT)
        agent.job("near", "echo hi", processors={"syslog": {"address": f"tcp://localhost:{daemon.getsockname()[1]}"}})
        agent.run("near")
        daemon.accept()[0].close()
    assert agent.terminate(30) == 0


def test_a_network_drive_that_hangs(make_agent: Callable[..., Agent], outside: Outside, tmp_path: Path) -> None:
    (drive := tmp_path / "drive").mkdir()
    (drive / "jobs").mkdir()
    (drive / "dkron.yml").write_text("log-level: info\n")
    make_certificates(drive)
    options = [
        *(f"--config={drive}/dkron.yml", f"--job-dir={drive}/jobs", f"--trigger-dir={drive}/triggers"),
        *(f"--rpc-cert-file={drive}/server.pem", f"--rpc-key-file={drive}/server.key", f"--rpc-ca-file={drive}/ca.pem"),
        f"--activity-log={drive}/acts",
    ]
    agent = make_agent(options=options, fork=False).start()
    agent.job("filed", "echo hi", processors={"files": {"log_dir": str(drive)}})
    outside.stop_directory(drive)
    agent.signal(signal.SIGHUP)
    for _ in range(10):
        assert agent.ended("filed", agent.run("filed"), PROMPT)["success"]
    keeps_working(agent, port.RELOAD_INTERVAL_SECONDS)  # until it has looked for new certificates
    assert agent.terminate(30) == 0
