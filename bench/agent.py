"""Runs an agent in a separate process for measurements, and measures the machine's raw limits."""

import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.processes import runners

ROOT = Path(__file__).resolve().parent.parent


@dataclass
class Agent:
    """A running server on loopback."""

    process: subprocess.Popen[bytes]
    data: Path
    port: int
    options: tuple[str, ...]
    token: str = ""

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Send a request and return the decoded answer. Raises RuntimeError for status 400 and above."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            data = response.read()
        finally:
            connection.close()
        if response.status >= 400:
            raise RuntimeError(f"{method} {path}: {response.status} {data[:300]!r}")
        return json.loads(data) if response.headers.get_content_type() == "application/json" else data

    def metric(self, name: str) -> float:
        """Return the sum of a metric over all label sets."""
        text = self.call("GET", "/metrics").decode()
        found = [line.rpartition(" ")[2] for line in text.splitlines() if line.startswith((name + " ", name + "{"))]
        return sum(map(float, found))

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def runner_pid(self) -> int:
        """Return the process of the agent's runner."""
        return runners(self.data / "spool")[0]

    def kill(self) -> None:
        """Kill the agent and its runner."""
        self.process.kill()
        self.process.wait()
        for runner in runners(self.data / "spool"):
            os.kill(runner, signal.SIGKILL)


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def unpacked(commit: str, folder: Path) -> Path:
    """Return a new folder with the source of a commit. It runs in this environment, which needs its packages, too."""
    source = Path(tempfile.mkdtemp(dir=folder))
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x"], cwd=source, input=archive.stdout, check=True)
    return source


def python_of(source: Path) -> str:
    """Return the interpreter of a checkout's own environment, or this one if it has none."""
    own = source / ".venv/bin/python"
    return str(own) if own.exists() else sys.executable


def spawn(data: Path, port: int, options: tuple[str, ...] = (), source: Path = ROOT) -> Agent:
    """Start an agent on this data directory, with the package in `source`. It may not answer yet."""
    arguments = ["-m", "dkronpy", "agent", "--server", f"--data-dir={data}", f"--http-addr=127.0.0.1:{port}"]
    arguments += [f"--bind-addr=127.0.0.1:{free_port()}", f"--rpc-port={free_port()}", "--log-level=warning", *options]
    return Agent(subprocess.Popen([python_of(source), *arguments], cwd=source), data, port, options)


def wait_healthy(agent: Agent, seconds: float = 60) -> float:
    """Wait until the agent leads. Return how long that took, in seconds."""
    begun = time.monotonic()
    while time.monotonic() - begun < seconds and agent.process.poll() is None:
        try:
            # Dkron's /health doesn't say who leads, and our /v1/isleader may need a token.
            if agent.call("GET", "/health").get("leader") or agent.call("GET", "/v1/isleader"):
                return time.monotonic() - begun
        except OSError, RuntimeError:
            pass
        time.sleep(0.02)
    raise RuntimeError("the agent is not healthy")


@contextmanager
def agent(*options: str, data: Path | None = None, source: Path = ROOT) -> Generator[Agent]:
    """Start a new agent. When the block ends, stop it and its runner, and delete its data."""
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as folder:
        running = spawn(data or Path(folder) / "data", free_port(), options, source)
        try:
            wait_healthy(running)
            yield running
        finally:
            running.kill()


def spawns_per_second(seconds: float = 3.0) -> float:
    """Return the raw limit for runs: how often per second posix_spawn can run `true`, one after another."""
    begun, count = time.monotonic(), 0
    while time.monotonic() - begun < seconds:
        os.waitpid(os.posix_spawn("/bin/true", ["true"], {}), 0)
        count += 1
    return count / (time.monotonic() - begun)


def syncs_per_second(folder: Path, seconds: float = 2.0) -> float:
    """Return the raw limit for durable writes: how often per second 512 bytes can be appended and synced."""
    descriptor = os.open(folder / "sync-probe", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    begun, count = time.monotonic(), 0
    try:
        while time.monotonic() - begun < seconds:
            os.write(descriptor, b"x" * 512)
            os.fdatasync(descriptor)
            count += 1
    finally:
        os.close(descriptor)
    return count / (time.monotonic() - begun)


def cpu_seconds(pid: int) -> float:
    """Return the exact processor time of a process with all its threads. Raises OSError if it has ended."""
    return time.clock_gettime(~pid << 3 | 2)  # This is the clock that clock_getcpuclockid(3) returns.


def children_cpu_seconds(pid: int) -> float:
    """Return the processor time of the children that a process has waited for."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
