"""Prepares a starting node's process, data directory, ports, limits and tags."""

import asyncio
import errno
import fcntl
import logging
import os
import pwd
import signal
import tempfile
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Final

from dkronpy import __version__
from dkronpy.cluster.config import HostPort, Settings
from dkronpy.cluster.gossip.serf.members import TagsError, encode_tags
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes.enrolment import DEFAULT_TAGS
from dkronpy.core.model.nodes.limits import MAX_ANNOUNCED_BYTES, NodeLimits
from dkronpy.core.model.nodes.member import EXECUTORS_TAG, PROTOCOL_LEVEL, PROTOCOL_TAG
from dkronpy.util.net.hosts import join_host_port
from dkronpy.util.net.sockets import bind_socket
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

# ---- The process state that the agent inherits from its parent: signals and the working directory.

_IGNORED_BY_PYTHON: Final = frozenset({signal.SIGPIPE, signal.SIGXFSZ})


def reset_signals() -> None:
    """Stop ignoring and blocking signals. Otherwise TERM may not stop the agent. Its children would inherit that state,
    and the process that runs the jobs might not notice when they end."""
    for number in signal.valid_signals() - _IGNORED_BY_PYTHON:
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def check_working_directory(settings: Settings) -> None:
    """Raise StartError if the working directory has been deleted, and a setting is a relative path."""
    try:
        os.getcwd()
    except FileNotFoundError:
        for name, value in settings:
            if isinstance(value, Path) and not value.is_absolute():
                problem = f"{name.replace('_', '-')} is relative, but the working directory is deleted"
                raise StartError(f"{problem}: start the agent in another one") from None


# ---- The data directory and the ports.

REQUIRED_FREE_BYTES: Final = 4 << 20
REQUIRED_FREE_INODES: Final = 32
"""This many bytes and inodes are enough for all files of a new node."""


@contextmanager
def explain_write_errors(data_dir: Path) -> Generator[None]:
    """Raise StartError if the block can't write to the data directory. Components report a full disk in many ways, so
    after any error the disk itself is examined."""
    try:
        yield
    except (StartError, OSError) as error:
        alternative = "or choose another with --data-dir"
        if fault := _find_disk_fault(data_dir):
            raise StartError(f"the disk of the data directory {data_dir} {fault}, {alternative} ({error})") from error
        if isinstance(error, StartError):
            raise
        fix = f"let this user write there, {alternative}"
        raise StartError(f"the data directory {data_dir} can't be used: {error}; {fix}") from error


def _find_disk_fault(data_dir: Path) -> str:
    """Return what is wrong with the disk of a directory that need not exist, and how to fix that; "" if nothing is."""
    try:
        existing = next(path for path in (data_dir, *data_dir.absolute().parents) if path.is_dir())
        disk = os.statvfs(existing)
        if disk.f_files and disk.f_favail < REQUIRED_FREE_INODES and not disk.f_flag & os.ST_RDONLY:
            return "has no free inodes: delete some files there"
        with tempfile.TemporaryFile(dir=existing) as probe:
            os.posix_fallocate(probe.fileno(), 0, REQUIRED_FREE_BYTES)
    except OSError as error:
        return {
            errno.ENOSPC: "is full: free some space there",
            errno.EDQUOT: "has no quota left for this user: free some space there, raise the quota",
            errno.EROFS: "is read-only: mount it writable",
        }.get(error.errno or 0, "")
    return ""


def create_private_directory(path: Path) -> None:
    """Create the directory, readable only by its owner. Raises StartError."""
    with explain_write_errors(path):
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.chmod(0o700)


def lock_data_directory(data_dir: Path) -> IO[str]:
    """Lock the data directory for this process. Raises StartError if another agent uses it, or it can't be written."""
    with explain_write_errors(data_dir):
        file = os.fdopen(os.open(data_dir / "lock", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "a+")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        file.seek(0)
        owner = file.read().strip() or "another process"
        file.close()
        fix = "stop it, or choose another with --data-dir"
        raise StartError(f"the data directory {data_dir} is in use by {owner}: {fix}") from None
    try:
        file.truncate(0)
        os.write(file.fileno(), f"process {os.getpid()}".encode())
    except OSError as error:  # the lock holds, and the other files may have room already
        log.warning("can't record this process in %s: %s", data_dir / "lock", error.strerror)
    return file


def check_port(host: str, port: int, purpose: str) -> None:
    """Raise StartError if a TCP port can't be used. `purpose` names its setting."""
    try:
        bind_socket(host, port).close()
    except OSError as error:
        problem = f"can't listen on {join_host_port(host, port)} for {purpose}: {error.strerror}"
        raise StartError(f"{problem}; choose another address") from error


def is_in_container() -> bool:
    return "KUBERNETES_SERVICE_HOST" in os.environ or any(map(os.path.exists, ("/.dockerenv", "/run/.containerenv")))


def advise_on_loopback(settings: Settings, *, in_container: bool) -> list[str]:
    """Say what to add if a node that is meant for a network only listens on loopback by default. Dkron's chart and
    compose file rely on open ports, but have neither a key nor tokens, so anybody could run commands through them."""
    given = settings.given_fields
    if seeds := [*settings.join, *settings.retry_join]:
        is_networked = not all(isinstance(seed, HostPort) and seed.is_loopback for seed in seeds)
    else:
        is_networked = in_container and "bootstrap_expect" in given
    hints: list[str] = []
    if is_networked and "bind_addr" not in given:
        key = "" if settings.encrypt else ", and DKRON_ENCRYPT to the same key from dkron keygen"
        hints.append(
            "other machines and containers can't reach this node, because it only listens on loopback: on every node, "
            f"set DKRON_BIND_ADDR=0.0.0.0{key}"
        )
    if is_networked and in_container and settings.server and "http_addr" not in given:
        hints.append(
            "probes and users outside this container can't reach the API: set DKRON_HTTP_ADDR=:8080, and either "
            "DKRON_HTTP_TOKEN_FILE, or DKRON_ALLOW_UNAUTHENTICATED=true to let everyone run commands"
        )
    return hints


# ---- The node's *limits*: which users, executors and commands its jobs may use.

USER_LOOKUP_TIMEOUT_SECONDS: Final = 5.0
_LOOKUP_THREADS: Final = DaemonThreadPool("the user database")


async def read_limits(settings: Settings) -> NodeLimits:
    """Return the node's limits. Log a warning if they are too long to be sent to the servers in full."""
    own_user = await _look_up_own_user() if settings.job_user or settings.allow_su is not None else ""
    job_user = "" if settings.job_user == own_user else settings.job_user
    # `allow-su` also applies to the user of a job without `su`.
    user = "" if settings.allow_su is None else job_user or own_user
    limits = NodeLimits(settings.allow_su, settings.allow_executors, settings.allow_commands, user, job_user)
    if limits.for_announcement() != limits:
        log.warning(
            "allow-commands, allow-su and allow-executors have more than %d bytes together, so the servers don't know "
            "all of them, and may send runs that this node refuses: shorten them with patterns",
            MAX_ANNOUNCED_BYTES,
        )
    return limits


async def _look_up_own_user() -> str:
    try:
        async with asyncio.timeout(USER_LOOKUP_TIMEOUT_SECONDS):
            return await _LOOKUP_THREADS.run_shared(_read_user_name)
    except OSError as error:
        log.warning(
            "can't look up the agent's user (%s), so the servers may send runs that allow-su refuses: "
            "send HUP once the user database works",
            error.strerror or "no answer",
        )
        return ""


def _read_user_name() -> str:
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # a container's own user may have no entry
        return str(os.geteuid())


# ---- The tags that describe a node to the cluster. Gossip limits their total size.


def list_configured_tags(settings: Settings) -> dict[str, str]:
    return DEFAULT_TAGS | {"region": settings.region, "dc": settings.datacenter} | settings.tags


def build_tags(settings: Settings, executors: Sequence[str]) -> dict[str, str]:
    """Return this node's tags. Executors that don't fit are left out. Some tags exist twice, because old and new
    versions of Dkron name them differently. The user's tags can't override the tags that identify the node."""
    configurable = list_configured_tags(settings)
    fixed = {
        "node": settings.node_name,
        "server": str(settings.server).lower(),
        "version": __version__,
        "rpc_addr": settings.advertise_rpc_addr,
        "port": str(settings.advertise_rpc_port),
        "dkron_server": str(settings.server).lower(),
        "dkron_version": __version__,
        PROTOCOL_TAG: str(PROTOCOL_LEVEL),
        "dkron_rpc_addr": settings.advertise_rpc_addr,
        "http_addr": join_host_port(settings.http_host, settings.http_port),
        **({} if settings.http_scheme == "http" else {"http_scheme": settings.http_scheme}),
    }
    tags = configurable | fixed
    fitting: list[str] = []
    for name in executors:
        longer = {**tags, EXECUTORS_TAG: ",".join([*fitting, name])}
        if _fits_in_gossip(longer):
            fitting.append(name)
    if omitted := ", ".join(name for name in executors if name not in fitting):
        log.warning(
            "this node gets no jobs for %s, because its tags leave no room to announce that: shorten them", omitted
        )
    return {**tags, EXECUTORS_TAG: ",".join(fitting)} if fitting else tags


def add_tag_if_fits(tags: dict[str, str], name: str, value: str) -> dict[str, str]:
    longer = {**tags, name: value}
    return longer if _fits_in_gossip(longer) else tags


def _fits_in_gossip(tags: dict[str, str]) -> bool:
    try:
        encode_tags(tags)
    except TagsError:
        return False
    return True
