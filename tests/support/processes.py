"""Agents as real processes on loopback.

An agent's runner and its runs are detached from it, so they are found in /proc: the runner by the spool directory in
its arguments, runs by the mark in their environment.
"""

import atexit
import http.client
import json
import os
import random
import signal
import socket
import subprocess
import time
from collections import deque
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.times import parse_rfc3339
from tests.support import forked
from tests.support.waiting import WaitTimeout, until

HOST: Final = "127.0.0.1"
SECOND: Final = 1_000_000_000
_PORTS: Final = range(20_000, 32_000)  # below the ports that Linux uses for outgoing connections

_KEPT: Final = 400
"""The number of most recent ports that are not handed out again."""
_reserved: Final = deque[socket.socket]()


@atexit.register
def _release_ports() -> None:
    for mark in _reserved:
        mark.close()


def free_port() -> int:
    """Return a port that is free for TCP and UDP. No other test run on this machine gets the same port, and this one
    doesn't get it again soon."""
    while True:
        port = random.choice(_PORTS)
        mark = socket.socket(socket.AF_UNIX)
        with socket.socket() as stream, socket.socket(type=socket.SOCK_DGRAM) as datagram, suppress(OSError):
            mark.bind(f"\0dkronpy test port {port}")
            stream.bind((HOST, port))
            datagram.bind((HOST, port))
            _reserved.append(mark)
            if len(_reserved) > _KEPT:
                _reserved.popleft().close()
            return port
        mark.close()


@dataclass(frozen=True)
class Answer:
    """An answer of the API."""

    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)


@dataclass(frozen=True)
class Sent:
    """A server-sent event. `at` is its arrival in seconds of the monotonic clock."""

    at: float
    id: str
    event: str
    data: Any


class Agent:
    """An agent with its directory and ports, and its process after `start`."""

    def __init__(
        self,
        directory: Path,
        options: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        data: Path | None = None,
        *,
        fork: bool = True,
    ) -> None:
        """`directory` gets the log, and the data unless `data` says where that goes. For `fork` see `forked.start`."""
        directory.mkdir(parents=True, exist_ok=True)
        self.directory = directory
        self.data = data or directory / "data"
        self.spool = self.data / "spool"
        self.log = directory / "agent.log"
        self.port, self.rpc_port, self.gossip_port = free_port(), free_port(), free_port()
        self.module = ["dkronpy"]
        """The agent's command, with its first arguments."""
        self.options = list(options)
        self._environment = dict(environment or {})
        self._fork = fork
        self._process: forked.Process | None = None

    # ---- the process

    @property
    def process(self) -> forked.Process:
        assert self._process is not None, "the agent has not been started"
        return self._process

    @property
    def alive(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def launch(self) -> None:
        """Start the process without waiting. It may exit at once or not answer yet."""
        assert not self.alive, "the agent is already running"
        settings = {name: value for name, value in os.environ.items() if not name.startswith("DKRON")}
        command = [
            *(*self.module, "agent", "--server", "--node-name=node1"),
            f"--data-dir={self.data}",
            f"--http-addr={HOST}:{self.port}",
            f"--bind-addr={HOST}:{self.gossip_port}",
            f"--rpc-port={self.rpc_port}",
            *self.options,
        ]
        self._process = forked.start(command, settings | self._environment, self.log, fork=self._fork)

    def start(self) -> Agent:
        """Start the process and wait until it is the leader."""
        self.launch()
        self.wait_ready()
        return self

    def wait_ready(self) -> None:
        """Wait until the agent is the leader."""
        until(self._leads, 90, "the agent leads")

    def kill(self) -> None:
        """Kill the process with SIGKILL and reap it."""
        self.process.kill()
        self.process.wait()

    def signal(self, number: signal.Signals) -> None:
        self.process.send_signal(number)

    def wait(self, within: float) -> int:
        """Wait until the process ends and return its exit code."""
        try:
            return self.process.wait(within)
        except subprocess.TimeoutExpired:
            raise WaitTimeout(within, "the agent ends") from None

    def terminate(self, within: float = 30) -> int:
        """Send SIGTERM and return the exit code."""
        self.signal(signal.SIGTERM)
        return self.wait(within)

    @contextmanager
    def stopped(self) -> Generator[None]:
        """Suspend the agent with SIGSTOP during the block."""
        self.signal(signal.SIGSTOP)
        try:
            until(lambda: _state(self.process.pid) == "T", 30, "the agent is stopped")
            yield
        finally:
            self.signal(signal.SIGCONT)

    @property
    def reachable(self) -> bool:
        """Whether the agent answers."""
        try:
            return self.call("GET", "/health").status > 0
        except OSError:
            return False

    def _leads(self) -> bool:
        assert self.alive, f"the agent ended during its start with exit code {self.process.poll()}: {self.logged()}"
        return self.reachable and bool(self.call("GET", "/health").json["leader"])

    def has_open(self, name: str) -> bool:
        """Whether the process has a file with this name open."""
        descriptors = Path(f"/proc/{self.process.pid}/fd")
        with suppress(FileNotFoundError):  # closed in the meantime
            return any(os.path.basename(os.readlink(entry)) == name for entry in descriptors.iterdir())
        return False

    def runner(self) -> int:
        """Return the process id of the agent's runner."""
        return until(lambda: next(iter(runners(self.spool)), 0), 30, "there is a runner")

    def runs(self) -> list[int]:
        """Return the process ids of all runs."""
        return runs(self.spool)

    def clean_up(self) -> None:
        """Kill the agent, its runner and all runs."""
        if self.alive:
            self.kill()
        sweep(self.spool)

    def logged(self) -> str:
        """Return the end of the logs of the agent and its runner."""
        text = ""
        for path in (self.log, self.spool / "runner.log"):
            with suppress(FileNotFoundError):
                text += f"\n---- {path}\n{path.read_bytes()[-8000:].decode(errors='replace')}"
        return text

    # ---- the API

    def call(self, method: str, path: str, body: object = None, *, headers: Mapping[str, str] | None = None) -> Answer:
        """Send a request as curl does, on a new connection and without a content type. Raises OSError or
        http.client.HTTPException if there is no complete answer."""
        connection = http.client.HTTPConnection(HOST, self.port, timeout=60)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), dict(headers or {}))
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()

    def get(self, path: str) -> Any:
        """Return the answer to a GET, which must have status 200."""
        answer = self.call("GET", path)
        assert answer.status == 200, f"GET {path}: {answer.status} {answer.body[:500]!r}"
        return answer.json

    def post(self, path: str, body: object = None, *, status: int = 200) -> Any:
        """Return the answer to a POST, which must have this status."""
        answer = self.call("POST", path, body)
        assert answer.status == status, f"POST {path}: {answer.status} {answer.body[:500]!r}"
        return answer.json

    def job(
        self, name: str, command: str, *, schedule: str = "@manually", path: str = "/v1/jobs", **fields: Any
    ) -> Any:
        """Create a job that runs a shell command. `config` adds to the executor's configuration."""
        config = {"command": command, "shell": "true", **fields.pop("config", {})}
        document = {"name": name, "schedule": schedule, "executor": "shell", "executor_config": config, **fields}
        return self.post(path, document, status=201)

    def change(self, name: str, **fields: Any) -> Any:
        """PATCH a job."""
        answer = self.call("PATCH", f"/v1/jobs/{name}", fields)
        assert answer.status == 200, answer.body
        return answer.json

    def run(self, name: str, **body: Any) -> int:
        """Trigger a run and return its group."""
        return self.post(f"/v1/jobs/{name}", body or None)["run"]["group"]

    def executions(self, name: str, query: str = "") -> list[Any]:
        """Return all executions of a job, and its fires that did not run, oldest first."""
        wanted = f"skipped=true&limit=500&output_size_limit=0{query}"
        found: list[Any] = []
        cursor = ""
        while True:
            answer = self.call("GET", f"/v1/jobs/{name}/executions?{wanted}{cursor}")
            assert answer.status == 200, answer.body
            found += answer.json
            following = answer.headers["X-Next-Cursor"]
            if not following:
                return found[::-1]
            cursor = f"&cursor={following}"

    def executions_until_disabled(self, name: str) -> list[Any]:
        """Like `executions`, without the last fires, which are skipped if they had not started when the job was
        disabled."""
        found = self.executions(name)
        while found and found[-1]["reason"] == "disabled":
            found.pop()
        return found

    def ended(self, name: str, group: int, within: float = 60) -> Any:
        """Wait until the newest attempt of a group has ended, and return that execution."""

        def look() -> Any:
            found = self.executions(name, f"&group={group}")
            return found[-1] if found and ExecutionState(found[-1]["state"]).is_final else None

        return until(look, within, f"group {group} of {name} ends")

    def output(self, execution: Any) -> bytes:
        """Return the stored output of an execution. If the execution has ended, first wait until all of its output is
        stored."""

        def look() -> Answer | None:
            answer = self.call("GET", f"{_path(execution)}/output")
            assert answer.status == 200, answer.body
            return answer if int(answer.headers["X-Output-Size"]) >= execution["output_size"] else None

        return until(look, 30, f"all output of {execution['id']} is stored").body

    def follow(self, path: str) -> Iterator[Sent]:
        """Yield the server-sent events of a path until the server ends the stream."""
        connection = http.client.HTTPConnection(HOST, self.port, timeout=60)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            assert response.status == 200, response.read()
            fields: dict[str, str] = {}
            for line in response:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    fields[name] = value
                elif "event" in fields:
                    yield Sent(time.monotonic(), fields["id"], fields["event"], json.loads(fields["data"]))
                    fields = {}
        finally:
            connection.close()

    def follow_output(self, execution: Any) -> Iterator[Sent]:
        """Yield an execution's output as it arrives, then its end."""
        return self.follow(f"{_path(execution)}/output?follow")


def fire_second(execution: Any) -> int:
    """Return the whole second at which an execution was due."""
    ns = parse_rfc3339(execution["fire_time"])
    assert ns % SECOND == 0, execution
    return ns // SECOND


def lateness(execution: Any, what: str = "decided_at", due: str = "fire_time") -> float:
    """Return the seconds from one of an execution's times to another."""
    return (parse_rfc3339(execution[what]) - parse_rfc3339(execution[due])) / SECOND


class Witness:
    """A file outside the node to which runs write. It shows what really ran."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def note(self, text: str = "$DKRON_EXECUTION_ID") -> str:
        """Return the shell command with which a run appends a line."""
        return f'echo "{text}" >> {self.path}'

    def lines(self) -> list[str]:
        return self.path.read_text().splitlines() if self.path.exists() else []


def runners(spool: Path) -> list[int]:
    """Return the process ids of the runners of this spool."""
    command = f"dkronpy.runner --spool {spool.absolute()}".encode()
    return [pid for pid, words in read_all("cmdline") if command in b" ".join(words)]


def runs(spool: Path) -> list[int]:
    """Return the process ids of the runs of this spool."""
    try:
        mark = b"DKRON_RUN=%b-" % (spool / "id").read_bytes().strip()
    except FileNotFoundError:
        return []
    return [pid for pid, words in read_all("environ") if any(word.startswith(mark) for word in words)]


def etcds(data: Path) -> list[int]:
    """Return the process ids of the etcd of the server with this data directory."""
    pids = []
    for pid, words in read_all("environ"):
        with suppress(FileNotFoundError, ProcessLookupError, PermissionError):  # it has just ended
            if b"DKRON_OWN_ETCD=1" in words and os.readlink(f"/proc/{pid}/cwd") == os.path.realpath(data / "etcd"):
                pids.append(pid)
    return pids


def sweep(spool: Path) -> None:
    """Kill the runners and the runs of this spool, and the etcd next to it."""

    def swept() -> bool:
        left = runners(spool) + runs(spool) + etcds(spool.parent)
        for pid in left:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return not left

    until(swept, 30, "every process is gone")


def _path(execution: Any) -> str:
    return f"/v1/jobs/{execution['job_name']}/executions/{execution['id']}"


def read_all(name: str) -> Iterator[tuple[int, list[bytes]]]:
    """Yield the NUL-separated words of this /proc file for every process."""
    for entry in os.listdir("/proc"):
        if entry.isdigit():
            with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                yield int(entry), Path(f"/proc/{entry}/{name}").read_bytes().split(b"\0")


def _state(pid: int) -> str:
    """Return the process state, such as `T` for a stopped process."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
