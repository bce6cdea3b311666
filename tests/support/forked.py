"""`python -m MODULE` as a fork of a process that has already imported the agent and the runner.

Importing their modules takes most of the processor time of a short test. Apart from that, a forked process is like any
other: it has its own environment, files and exit code, and can be killed.
"""

import atexit
import ctypes
import gc
import importlib
import json
import os
import pkgutil
import runpy
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Any

from setproctitle import setproctitle

from dkronpy.cluster.node import runner_client
from dkronpy.core.model.job import Job
from dkronpy.core.values.fields import build_validator
from dkronpy.executors import found
from dkronpy.runner.invocation import strip_own_settings
from dkronpy.runner.protocol import RunnerError
from tests.support.faults.wall_clock import wait_for_own_clock

ROOT = Path(__file__).resolve().parents[2]
_IMPORTED = (
    "dkronpy.agent.server.agent",
    "dkronpy.storage.history.sqlite.history",
    "dkronpy.storage.history.store.history",
    "dkronpy.runner.__main__",
    "dkronpy.storage.store.embedded.store",
    "dkronpy.storage.store.etcd.store",
)
_IMPORTED_PACKAGES = ("dkronpy.cli", "dkronpy.console", "dkronpy.features")
"""Packages whose modules are all imported, although a real process loads each only when it needs it."""
_NEEDS_AN_EXTRA = "dkronpy.features.traces."

_addresses: dict[str, str] = {}
"""The sockets of the processes that fork, by the library that they load. Their forks know them, too."""
_starting = threading.Lock()


def start(module: Sequence[str], env: Mapping[str, str], log: Path, *, space: str = "", fork: bool = True) -> Process:
    """Start `python -m MODULE`, which appends its output to `log`. `module` includes the arguments, `space` is the
    network namespace.

    It gets an interpreter of its own if `fork` is false.
    """
    with log.open("ab") as output:
        if fork:
            return Forked(module, env, output, output, space)
        command = [sys.executable, "-m", *module]
        return subprocess.Popen(command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output)


class Forked:
    """A process with the methods of `subprocess.Popen` that tests use. Its standard input is empty."""

    def __init__(
        self, module: Sequence[str], env: Mapping[str, str], stdout: IO[Any], stderr: IO[Any], space: str = ""
    ) -> None:
        self.args = module
        self.returncode: int | None = None
        self._connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._connection.connect(_served(env))
        request = json.dumps([list(module), dict(env), space]).encode()
        socket.send_fds(self._connection, [request], [stdout.fileno(), stderr.fileno()])
        self.pid = int(self._connection.recv(100))

    def poll(self) -> int | None:
        return self.returncode if self._ended(0) else None

    def wait(self, timeout: float | None = None) -> int:
        if not self._ended(timeout):
            raise subprocess.TimeoutExpired(self.args, timeout or 0)
        assert self.returncode is not None
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def _ended(self, timeout: float | None) -> bool:
        if self.returncode is None and select.select([self._connection], [], [], timeout)[0]:
            self.returncode = int(self._connection.recv(100))
            self._connection.close()
        return self.returncode is not None


type Process = subprocess.Popen[bytes] | Forked


def run(module: Sequence[str], env: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
    """Run `python -m MODULE` to its end and return its output."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        code = Forked(module, env, output, errors).wait()
        output.seek(0)
        errors.seek(0)
        return subprocess.CompletedProcess(module, code, output.read(), errors.read())


def dkron(*words: str, env: Mapping[str, str] | None = None, code: int = 0) -> str:
    """Run a command, check its exit code, and return all that it prints."""
    done = run(["dkronpy", *words], env or {})
    assert done.returncode == code, f"{words}: {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout + done.stderr


def start_runner(spool: Path) -> list[str]:
    """Do what `runner_client._start_runner` does, with a fork."""
    done = run(["dkronpy.runner", "--spool", str(spool.absolute())], strip_own_settings(os.environ))
    if done.returncode:
        raise RunnerError(done.stderr.strip())
    return done.stdout.split()


def _served(env: Mapping[str, str]) -> str:
    """Start the process that forks, unless it runs. It ends with this one. Returns its address.

    The address is a file, which agents in other network namespaces can use, too. A library that the environment loads
    (libfaketime) needs a process of its own."""
    library = env.get("LD_PRELOAD", "")
    with _starting:
        if library not in _addresses:
            directory = tempfile.TemporaryDirectory()
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
                listener.bind(f"{directory.name}/socket")
                listener.listen()
                code = f"from tests.support import forked; forked._serve({listener.fileno()}, {library!r})"
                command = [sys.executable, "-c", code]
                options = {name: text for name, text in env.items() if name.startswith(("LD_PRELOAD", "FAKETIME_"))}
                server = subprocess.Popen(
                    command,
                    cwd=ROOT,
                    env=os.environ | options | {"PYTHONPATH": ""},  # a test's packages must not reach later tests
                    stdin=subprocess.PIPE,
                    pass_fds=[listener.fileno()],
                )
                _addresses[library] = listener.getsockname()
            atexit.register(directory.cleanup)
            atexit.register(server.communicate)
    return _addresses[library]


def _serve(descriptor: int, library: str) -> None:
    setproctitle("forks the agents of tests")  # the first title must be set before the environment changes
    for name in _IMPORTED:
        importlib.import_module(name)
    for package in _IMPORTED_PACKAGES:
        for module in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
            if not module.name.endswith(".__main__") and not module.name.startswith(_NEEDS_AN_EXTRA):
                importlib.import_module(module.name)
    for name in found._BUILT_IN_CLASSES:
        found.find(name)
    build_validator(Job)
    runner_client._start_runner = start_runner
    gc.freeze()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=descriptor) as listener:
        _addresses[library] = listener.getsockname()
        while listener in select.select([listener, sys.stdin], [], [])[0]:
            connection, _ = listener.accept()
            if not os.fork():
                listener.close()
                return _run(connection)
            connection.close()


def _run(connection: socket.socket) -> None:
    """Fork the process that was asked for, and report its process id and its exit code."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    request, files, _, _ = socket.recv_fds(connection, 1 << 20, 2)
    module, environment, space = json.loads(request)
    child = os.fork()
    if child:
        connection.send(str(child).encode())
        connection.send(str(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])).encode())
        os._exit(0)
    connection.close()
    for source, target in zip([os.open(os.devnull, os.O_RDONLY), *files], range(3), strict=True):
        os.dup2(source, target)
        os.close(source)
    if space:
        _enter(space)
    os.environ.clear()
    os.environ.update(environment)
    wait_for_own_clock()
    sys.path[1:1] = filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    sys.argv[1:] = module[1:]
    setproctitle(" ".join(["python", "-m", *module]))
    try:
        runpy.run_module(module[0], run_name="__main__", alter_sys=True)
    except SystemExit as end:
        if not isinstance(end.code, int):
            raise
        # End as Python does, but don't unload the modules: that takes longer than most commands.
        threading._shutdown()
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(end.code)


def _enter(space: str) -> None:
    """Move this process to a network namespace that `ip netns` has made."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open(f"/run/netns/{space}") as file:
        if libc.setns(file.fileno(), 0):
            raise OSError(ctypes.get_errno(), f"can't enter {space}")
