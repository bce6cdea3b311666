"""The options of a container, and the address of its engine."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, Final, Literal, NamedTuple
from urllib.parse import urlsplit

from dkronpy.core.options.shell import SH
from dkronpy.executors.contract import ExecutorOptions
from dkronpy.plugins.options import Command, Secret, Size
from dkronpy.util.tls.outgoing import default_context

# ---- Where the engine listens: what the clients of Docker and Podman use, too.

_SYSTEM: Final = ("/var/run/docker.sock", "/run/podman/podman.sock")
_OF_USER: Final = ("docker.sock", "podman/podman.sock")
"""The sockets of engines that run without root, below the user's runtime directory."""
_PORT: Final = 2375
_TLS_PORT: Final = 2376


class Address(NamedTuple):
    """`socket` is the path of a Unix socket, or empty."""

    url: str
    socket: str = ""
    tls: ssl.SSLContext | None = None


def check_host(field: str, host: str) -> None:
    """Raise ValueError that names the field unless `host` is a supported address."""
    try:
        parts = urlsplit(host)
        remote = parts.scheme in ("tcp", "http", "https") and parts.netloc and parts.port != 0
        usable = parts.path if parts.scheme == "unix" else remote
    except ValueError:
        usable = False
    if not usable:
        raise ValueError(f"{field}: {host[:80]!r} can't be used: write unix://PATH or tcp://HOST:PORT")


def find_address(host: str, environment: Mapping[str, str]) -> Address:
    """Return the engine's address. `host` comes first, then the environment, then the usual sockets.

    Raises ValueError that says what is missing."""
    field, host = next(
        ((name, value) for name, value in (("host", host), *_named(environment)) if value),
        ("", ""),
    )
    if not host:
        usable, problem = _usual(environment)
        if not usable:
            raise ValueError(problem)
        return Address("http://engine", usable)
    check_host(field, host)
    if host.startswith("unix:"):
        path = urlsplit(host).path
        if problem := _unusable(path):
            raise ValueError(f"{field}: {problem}")
        return Address("http://engine", path)
    secure = host.startswith("https:") or (host.startswith("tcp:") and bool(environment.get("DOCKER_TLS_VERIFY")))
    parts = urlsplit(host)
    url = f"http{'s' if secure else ''}://{parts.netloc.removesuffix(':')}"
    if parts.scheme == "tcp" and parts.port is None:
        url += f":{_TLS_PORT if secure else _PORT}"
    return Address(url, tls=_tls(environment) if secure else None)


def _named(environment: Mapping[str, str]) -> Sequence[tuple[str, str]]:
    return [(name, environment.get(name, "")) for name in ("DOCKER_HOST", "CONTAINER_HOST")]


def _usual(environment: Mapping[str, str]) -> tuple[str, str]:
    """Return the first usual socket that can be used, or else why there is none."""
    runtime = Path(environment.get("XDG_RUNTIME_DIR") or f"/run/user/{os.geteuid()}")
    problem = "it needs a socket of Docker or Podman: install one of them, or set DOCKER_HOST for the agent"
    for path in (*_SYSTEM, *(str(runtime / name) for name in _OF_USER)):
        if not (unusable := _unusable(path)):
            return path, ""
        if os.path.exists(path):
            problem = unusable
    return "", problem


def _unusable(path: str) -> str:
    if not os.path.exists(path):
        return f"there is no socket {path}: start the engine, or correct the path"
    if not os.access(path, os.R_OK | os.W_OK):
        return f"the agent's user may not use {path}: add it to the group of that socket"
    return ""


def _tls(environment: Mapping[str, str]) -> ssl.SSLContext:
    """Return what Docker's client would use: the files in DOCKER_CERT_PATH. Raises ValueError."""
    folder = Path(environment.get("DOCKER_CERT_PATH") or Path.home() / ".docker")
    try:
        context = default_context(folder / "ca.pem")
        context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
    except OSError as error:
        raise ValueError(f"DOCKER_CERT_PATH: can't use ca.pem, cert.pem and key.pem in {folder}: {error}") from error
    return context


# ---- What a job says about its container, and how the engine's API says it.

_NAME: Final = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+")
_IMAGE: Final = re.compile(r"(?!.*:/)\w[\w.:/@-]*", re.ASCII)
_LEAST_MEMORY: Final = 6 << 20
"""Docker rejects less."""
_PROPAGATIONS: Final = frozenset(("private", "rprivate", "shared", "rshared", "slave", "rslave"))
_BIND_ONLY: Final = frozenset(("z", "Z", "U"))
"""The options of a mount that the API only knows in its short form."""


class DockerOptions(ExecutorOptions, frozen=True, kw_only=True):
    image: Annotated[str, "The image, such as alpine:3.20."]
    command: Annotated[Command, "The command and its arguments. Default: the image's."] = ()
    shell: Annotated[
        bool, "Runs the command by the image's /bin/sh instead of its entrypoint. Only then do pipes, > and && work."
    ] = False
    entrypoint: Annotated[Command, "Replaces the image's entrypoint."] = ()
    env: Annotated[dict[str, str], "Environment variables."] = {}  # noqa: RUF012
    volumes: Annotated[
        tuple[str, ...],
        "Mounts as SOURCE:TARGET or SOURCE:TARGET:ro. The source is a path on the host, or the name of a volume.",
    ] = ()
    user: Annotated[str, "The user or user:group to run as. Default: the image's."] = ""
    working_dir: Annotated[str, "The working directory. Default: the image's."] = ""
    network: Annotated[str, "A network's name, host or none. Default: the engine's."] = ""
    mem_limit: Annotated[Size, "The most memory that the container may use."] = 0
    cpus: Annotated[float, "How many processors it may use, such as 0.5."] = 0
    pids_limit: Annotated[int, "How many processes it may have."] = 0
    pull_policy: Annotated[Literal["missing", "always", "never"], "When to pull the image."] = "missing"
    registry_user: Annotated[str, "The user for the image's registry. Default: the node's own login."] = ""
    registry_password: Annotated[Secret, "The password or token for the registry. Write it as {secret: NAME}."] = ""
    name: Annotated[str, "The container's name. Default: one that begins with dkron-."] = ""
    init: Annotated[bool, "Adds a small first process, which passes signals on and reaps processes."] = False
    tty: Annotated[bool, "Gives the container a terminal."] = False
    host: Annotated[str, "The engine: unix://PATH or tcp://HOST:PORT. Default: the node's."] = ""

    def __post_init__(self) -> None:
        if _known(self.image) and not _IMAGE.fullmatch(self.image):
            raise ValueError(f"image: {self.image[:80]!r} is not the name of an image: write one such as alpine:3.20")
        if self.shell and not self.command:
            raise ValueError("shell: has nothing to run: write command, or remove shell")
        if self.shell and self.entrypoint:
            raise ValueError("entrypoint: can't be combined with shell, which replaces it: begin the command with it")
        for volume in filter(_known, self.volumes):
            mount(volume)
        if 0 < self.mem_limit < _LEAST_MEMORY:
            raise ValueError("mem_limit: must be at least 6MB")
        for field in ("cpus", "pids_limit"):
            if getattr(self, field) < 0:
                raise ValueError(f"{field}: must not be negative")
        if self.name and _known(self.name) and not _NAME.fullmatch(self.name):
            raise ValueError("name: must have at least two characters of a-z, A-Z, 0-9, '_', '.' and '-'")
        if bool(self.registry_user) != bool(self.registry_password):
            given, other = ("user", "password") if self.registry_user else ("password", "user")
            raise ValueError(f"registry_{other}: write it, too, or leave out registry_{given}")
        if self.host and _known(self.host):
            check_host("host", self.host)


def _known(text: str) -> bool:
    """Whether a text has no secret that is still to be filled in."""
    return "{{" not in text


def mount(volume: str) -> dict[str, Any] | None:
    """Return the mount that `SOURCE:TARGET[:OPTIONS]` means, None if the API only knows it in this form. Raises
    ValueError."""
    source, _, rest = volume.partition(":")
    target, _, flags = rest.partition(":")
    options = set(filter(None, flags.split(",")))
    if not source or not target.startswith("/"):
        fix = "write SOURCE:TARGET, with the target's whole path, such as /srv/data:/data"
        raise ValueError(f"volumes: {volume[:80]!r} is not a mount: {fix}")
    if unknown := options - {"ro", "rw", "nocopy"} - _PROPAGATIONS - _BIND_ONLY:
        raise ValueError(f"volumes: {volume[:80]!r} has an unknown option, {min(unknown)[:80]!r}: write ro or rw")
    if options & _BIND_ONLY:
        return None
    mount: dict[str, Any] = {"Source": source, "Target": target, "ReadOnly": "ro" in options}
    if not source.startswith("/"):
        return {"Type": "volume", **mount, "VolumeOptions": {"NoCopy": "nocopy" in options}}
    propagation = next(iter(options & _PROPAGATIONS), "")
    return {"Type": "bind", **mount} | ({"BindOptions": {"Propagation": propagation}} if propagation else {})


def container(options: DockerOptions, env: Mapping[str, str], labels: Mapping[str, str]) -> dict[str, Any]:
    """Return what the API needs to create the container."""
    mounts = {volume: mount(volume) for volume in options.volumes}
    host = {
        "Binds": [volume for volume, found in mounts.items() if found is None],
        "Mounts": [found for found in mounts.values() if found is not None],
        "NetworkMode": options.network,
        "Memory": options.mem_limit,
        "NanoCpus": round(options.cpus * 1e9),
        "PidsLimit": options.pids_limit or None,
        "Init": options.init or None,
        "LogConfig": {"Type": "none"},  # the run keeps the output
    }
    return {
        "Image": options.image,
        "Cmd": list(options.command) or None,
        "Entrypoint": list(SH if options.shell else options.entrypoint) or None,
        "Env": [f"{name}={value}" for name, value in env.items()],
        "User": options.user,
        "WorkingDir": options.working_dir,
        "Tty": options.tty,
        "AttachStdout": True,
        "AttachStderr": True,
        "Labels": dict(labels),
        "HostConfig": host,
    }
