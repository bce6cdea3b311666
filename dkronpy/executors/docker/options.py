"""Defines the options of `docker` jobs, and finds the address of the *engine*, the daemon of Docker or Podman."""

import os
import re
import ssl
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Final, Literal, NamedTuple
from urllib.parse import urlsplit

from dkronpy.core.options.shell import SHELL_ARGV
from dkronpy.core.options.strict import STRICT_DESCRIPTION
from dkronpy.core.options.strict_code import build_shell_words
from dkronpy.executors.contract import ExecutorOptions
from dkronpy.plugins.options import Command, Secret, Size
from dkronpy.util.tls.outgoing import default_context

# ---- The engine's address comes from the job, the environment or the usual sockets. Docker's contexts are not read.

_SYSTEM_SOCKETS: Final = ("/var/run/docker.sock", "/run/podman/podman.sock")
_ROOTLESS_SOCKETS: Final = ("docker.sock", "podman/podman.sock")
"""The sockets of engines that run without root, below the user's runtime directory."""
_PLAIN_PORT: Final = 2375
_TLS_PORT: Final = 2376


class EngineAddress(NamedTuple):
    """Where an engine listens. `socket` is the path of a Unix socket, or empty for TCP."""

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


def find_address(host: str, environment: Mapping[str, str]) -> EngineAddress:
    """Return the engine's address. `host` comes first, then the environment, then the usual sockets.

    Raises ValueError that says what is missing."""
    field = "host"
    if not host:
        field = "DOCKER_HOST" if environment.get("DOCKER_HOST") else "CONTAINER_HOST"
        host = environment.get(field, "")
    if not host:
        return EngineAddress("http://engine", _find_default_socket(environment))
    check_host(field, host)
    if host.startswith("unix:"):
        path = urlsplit(host).path
        if problem := _find_socket_problem(path):
            raise ValueError(f"{field}: {problem}")
        return EngineAddress("http://engine", path)
    secure = host.startswith("https:") or (host.startswith("tcp:") and bool(environment.get("DOCKER_TLS_VERIFY")))
    parts = urlsplit(host)
    url = f"http{'s' if secure else ''}://{parts.netloc.removesuffix(':')}"
    if parts.scheme == "tcp" and parts.port is None:
        url += f":{_TLS_PORT if secure else _PLAIN_PORT}"
    return EngineAddress(url, tls=_load_tls_context(environment) if secure else None)


def _find_default_socket(environment: Mapping[str, str]) -> str:
    """Return the first default socket that can be used. Raises ValueError that says why there is none."""
    runtime = Path(environment.get("XDG_RUNTIME_DIR") or f"/run/user/{os.geteuid()}")
    problem = "it needs a socket of Docker or Podman: install one of them, or set DOCKER_HOST for the agent"
    for path in (*_SYSTEM_SOCKETS, *(str(runtime / name) for name in _ROOTLESS_SOCKETS)):
        if not (unusable := _find_socket_problem(path)):
            return path
        if os.path.exists(path):
            problem = unusable
    raise ValueError(problem)


def _find_socket_problem(path: str) -> str:
    if not os.path.exists(path):
        return f"there is no socket {path}: start the engine, or correct the path"
    if not os.access(path, os.R_OK | os.W_OK):
        return f"the agent's user may not use {path}: add it to the group of that socket"
    return ""


def _load_tls_context(environment: Mapping[str, str]) -> ssl.SSLContext:
    """Return a TLS context from the files in DOCKER_CERT_PATH, as Docker's client does. Raises ValueError."""
    folder = Path(environment.get("DOCKER_CERT_PATH") or Path.home() / ".docker")
    try:
        context = default_context(folder / "ca.pem")
        context.load_cert_chain(folder / "cert.pem", folder / "key.pem", password=_refuse_password)
    except OSError as error:
        raise ValueError(f"DOCKER_CERT_PATH: can't use ca.pem, cert.pem and key.pem in {folder}: {error}") from error
    return context


def _refuse_password() -> str:
    """Stand in for OpenSSL's prompt, which would make the agent wait for its terminal."""
    raise OSError("the key is encrypted: write it without a password")


# ---- The job's options, and their translation to the engine's API.

_NAME_PATTERN: Final = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+")
_IMAGE_PATTERN: Final = re.compile(r"(?!.*:/)\w[\w.:/@-]*", re.ASCII)
_MIN_MEMORY_BYTES: Final = 6 << 20
"""Docker rejects less."""
_PROPAGATION_OPTIONS: Final = frozenset(("private", "rprivate", "shared", "rshared", "slave", "rslave"))
_BIND_ONLY_OPTIONS: Final = frozenset(("z", "Z", "U"))
"""The API only accepts these mount options in the strings of `Binds`, and not in `Mounts`."""


class DockerOptions(ExecutorOptions, frozen=True, kw_only=True):
    image: Annotated[str, "The image, such as alpine:3.20."]
    command: Annotated[Command, "The command and its arguments. Default: the image's."] = ()
    shell: Annotated[
        bool,
        "Runs the command with the image's /bin/sh instead of its entrypoint. Needed for pipes, > and &&. Write the "
        "command as text, not as a list.",
    ] = False
    strict: Annotated[bool, STRICT_DESCRIPTION] = False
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
    cpus: Annotated[float, "How many CPUs the container may use, such as 0.5."] = 0
    pids_limit: Annotated[int, "How many processes the container may have."] = 0
    pull_policy: Annotated[Literal["missing", "always", "never"], "When to pull the image."] = "missing"
    registry_user: Annotated[str, "The user for the image's registry. Default: the agent user's docker login."] = ""
    registry_password: Annotated[Secret, "The password or token for the registry. Write it as {secret: NAME}."] = ""
    name: Annotated[str, "The container's name. The default begins with dkron-."] = ""
    init: Annotated[
        bool, "Adds an init process that forwards signals. Without it, a shell ignores the stop signal."
    ] = False
    tty: Annotated[bool, "Gives the container a terminal, which keeps stdout and stderr in order."] = False
    host: Annotated[
        str, "The engine: unix://PATH or tcp://HOST:PORT. Default: the agent's DOCKER_HOST, or the usual sockets."
    ] = ""

    def __post_init__(self) -> None:
        if _is_literal(self.image) and not _IMAGE_PATTERN.fullmatch(self.image):
            raise ValueError(f"image: {self.image[:80]!r} is not the name of an image: write one such as alpine:3.20")
        if self.shell and not self.command:
            raise ValueError("shell: has nothing to run: write command, or remove shell")
        if self.shell and self.entrypoint:
            raise ValueError("entrypoint: can't be combined with shell, which replaces it: begin the command with it")
        for volume in filter(_is_literal, self.volumes):
            parse_mount(volume)
        if 0 < self.mem_limit < _MIN_MEMORY_BYTES:
            raise ValueError("mem_limit: must be at least 6MB")
        for field in ("cpus", "pids_limit"):
            if getattr(self, field) < 0:
                raise ValueError(f"{field}: must not be negative")
        if self.name and _is_literal(self.name) and not _NAME_PATTERN.fullmatch(self.name):
            raise ValueError("name: must have at least two characters of a-z, A-Z, 0-9, '_', '.' and '-'")
        if bool(self.registry_user) != bool(self.registry_password):
            given, other = ("user", "password") if self.registry_user else ("password", "user")
            raise ValueError(f"registry_{other}: write it, too, or leave out registry_{given}")
        if self.host and _is_literal(self.host):
            check_host("host", self.host)


def _is_literal(text: str) -> bool:
    """Whether a text has no secret that is still to be filled in."""
    return "{{" not in text


def parse_mount(volume: str) -> dict[str, Any] | None:
    """Convert `SOURCE:TARGET[:OPTIONS]` to an entry of the API's `Mounts`. Return None if the text must go into `Binds`
    instead. Raises ValueError."""
    source, _, rest = volume.partition(":")
    target, _, flags = rest.partition(":")
    options = set(filter(None, flags.split(",")))
    if not source or not target.startswith("/"):
        fix = "write SOURCE:TARGET, with the target's whole path, such as /srv/data:/data"
        raise ValueError(f"volumes: {volume[:80]!r} is not a mount: {fix}")
    if unknown := options - {"ro", "rw", "nocopy"} - _PROPAGATION_OPTIONS - _BIND_ONLY_OPTIONS:
        raise ValueError(f"volumes: {volume[:80]!r} has an unknown option, {min(unknown)[:80]!r}: write ro or rw")
    if options & _BIND_ONLY_OPTIONS:
        return None
    mount: dict[str, Any] = {"Source": source, "Target": target, "ReadOnly": "ro" in options}
    if not source.startswith("/"):
        return {"Type": "volume", **mount, "VolumeOptions": {"NoCopy": "nocopy" in options}}
    if propagations := options & _PROPAGATION_OPTIONS:
        mount["BindOptions"] = {"Propagation": propagations.pop()}
    return {"Type": "bind", **mount}


def build_container_config(options: DockerOptions, env: Mapping[str, str], labels: Mapping[str, str]) -> dict[str, Any]:
    """Return the body of the request that creates the container."""
    mounts = {volume: parse_mount(volume) for volume in options.volumes}
    host = {
        "Binds": [volume for volume, entry in mounts.items() if entry is None],
        "Mounts": [entry for entry in mounts.values() if entry is not None],
        "NetworkMode": options.network,
        "Memory": options.mem_limit,
        "NanoCpus": round(options.cpus * 1e9),
        "PidsLimit": options.pids_limit or None,
        "Init": options.init or None,
        "LogConfig": {"Type": "none"},  # dkronpy stores the output itself
    }
    return {
        "Image": options.image,
        "Cmd": list(build_shell_words(options.command, strict=options.shell and options.strict)) or None,
        "Entrypoint": list(SHELL_ARGV if options.shell else options.entrypoint) or None,
        "Env": [f"{name}={value}" for name, value in env.items()],
        "User": options.user,
        "WorkingDir": options.working_dir,
        "Tty": options.tty,
        "AttachStdout": True,
        "AttachStderr": True,
        "Labels": dict(labels),
        "HostConfig": host,
    }
