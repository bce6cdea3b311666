"""Real engines of Docker and Podman, each in namespaces of its own: only its socket can be reached from outside.

They need root."""

import http.client
import io
import json
import os
import shlex
import signal
import socket
import tarfile
from abc import abstractmethod
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from tests.support.processes import read_all
from tests.support.programs import SYSTEM
from tests.support.servers import Server
from tests.support.waiting import until

needs_docker = [
    pytest.mark.needs("dockerd", "docker-registry", "busybox", "ip"),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can start an engine"),
]
IMAGE = "busybox:latest"
REGISTRY = "127.0.0.1:5000"
"""Its user is `anna` with the password `secret`."""

_COMMANDS = "cat echo env false head id seq sh sleep tail touch true wc yes"


def shell(command: str) -> str:
    """Return the option `command` for a shell's command."""
    return json.dumps(["sh", "-c", command])


class Engine(Server):
    """An engine with the image `busybox`. Containers need the network `none`."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.socket = folder / "engine.sock"
        self.url = f"unix://{self.socket}"

    def command(self) -> Sequence[str]:
        spaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        prepare = f"""
            ip link set lo up
            mount --bind {(SYSTEM / self.label / "ld.so.cache").resolve()} /etc/ld.so.cache
            # or Docker's engine would use a containerd that runs on the machine
            mount -t tmpfs none /run"""
        return ["unshare", *spaces, "sh", "-c", f"{prepare}\n{self.script()}\nwait"]

    @abstractmethod
    def script(self) -> str:
        """Return the shell commands that start the engine in the background."""

    def healthy(self) -> bool:
        try:
            self.call("GET", "/_ping")
        except OSError:
            return False
        if not self.call("GET", "/images/json"):
            self.add_first_image()
        return True

    def add_first_image(self) -> None:
        self.add_image("busybox")

    def add_image(self, name: str, **query: str) -> None:
        """Import the small image. `changes` is a line as in a Dockerfile."""
        self.call("POST", "/images/create", _image(), fromSrc="-", repo=name, tag="latest", **query)

    def call(
        self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None, **query: Any
    ) -> Any:
        """Call its API. Returns the JSON of the answer, or its text."""
        connection = _Connection(str(self.socket))
        try:
            data = body if isinstance(body, bytes) else json.dumps(body).encode()
            sent = {"Content-Type": "application/json"} | (headers or {})
            connection.request(method, f"{path}?{urlencode(query)}", None if body is None else data, sent)
            response = connection.getresponse()
            text = response.read().decode()
            assert response.status < 400, f"{method} {path}: {response.status} {text}"
        finally:
            connection.close()
        try:
            return json.loads(text)
        except ValueError:
            return text

    def containers(self) -> list[str]:
        """Return the names of all containers, also of those that have ended."""
        return [name for found in self.call("GET", "/containers/json", all="true") for name in found["Names"]]


class Docker(Engine):
    """Docker's engine, and a registry that it can reach."""

    label = "docker"

    def script(self) -> str:
        (self.folder / "users").write_text("anna:$2b$04$SaMhnZhn3OeTju5.332Xf.yiioxbVMSC8Oy1g5cJCbz19tdR.nKo2\n")
        registry = {
            "version": 0.1,
            "storage": {"filesystem": {"rootdirectory": str(self.folder / "registry")}},
            "http": {"addr": REGISTRY},
            "auth": {"htpasswd": {"realm": "test", "path": str(self.folder / "users")}},
        }
        (self.folder / "registry.json").write_text(json.dumps(registry))
        options = ["--storage-driver=vfs", "--iptables=false", "--ip6tables=false", "--bridge=none", "--live-restore"]
        places = [f"--{name}-root={self.folder / name}" for name in ("data", "exec")]
        engine = shlex.join(["dockerd", *options, *places, f"--host={self.url}", f"--pidfile={self.folder / 'pid'}"])
        return f"docker-registry serve {self.folder}/registry.json &\nwhile sleep 0.1; do {engine}; done &"

    @contextmanager
    def silent_registry(self) -> Generator[None]:
        pid = _process("docker-registry", f"{self.folder}/registry.json")
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    def restart(self, number: signal.Signals = signal.SIGKILL) -> None:
        """End the engine alone, without its containers, and wait until it is back."""
        pid = _process("dockerd", f"--host={self.url}")
        os.kill(pid, number)
        until(lambda: not os.path.exists(f"/proc/{pid}"), 30, "the engine is gone")
        self.wait_ready()


class Podman(Engine):
    """Podman's engine."""

    label = "podman"

    def script(self) -> str:
        places = f"--root={self.folder}/data --runroot={self.folder}/run"
        return f"""
            # crun rejects a mix of both versions of cgroups
            ! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified
            podman-engine {places} --storage-driver=vfs system service --time=0 {self.url} &"""


class _Connection(http.client.HTTPConnection):
    def __init__(self, path: str) -> None:
        super().__init__("docker", timeout=60)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(self._path)


def _process(program: str, argument: str) -> int:
    (pid,) = (
        pid for pid, words in read_all("cmdline") if words[0].endswith(program.encode()) and argument.encode() in words
    )
    return pid


def _image() -> bytes:
    """Return the files of a small image."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        archive.add((SYSTEM / "busybox").resolve(), "bin/busybox")
        for name in _COMMANDS.split():
            link = tarfile.TarInfo(f"bin/{name}")
            link.type, link.linkname = tarfile.SYMTYPE, "busybox"
            archive.addfile(link)
    return data.getvalue()
