"""The steps of starting a node: preparing its data directory and ports, building its tags, and joining the cluster."""

from __future__ import annotations

import asyncio
import errno
import fcntl
import logging
import os
import tempfile
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Final, Protocol

from dkronpy import __version__
from dkronpy.cluster.config import HostPort, Settings
from dkronpy.cluster.config.settings import GOSSIP_PORT
from dkronpy.cluster.discovery.providers import GossipEndpoint
from dkronpy.cluster.discovery.search import ProviderSearch, announce
from dkronpy.cluster.gossip.serf.members import TagsError, encode_tags
from dkronpy.cluster.metrics.statsd import Statsd
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes.member import EXECUTORS_TAG, Member
from dkronpy.core.values.units import SECOND
from dkronpy.util.backoff import Backoff
from dkronpy.util.net.hosts import join_host_port
from dkronpy.util.net.sockets import bind_socket
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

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
        if fault := _find_disk_fault(data_dir):
            raise StartError(
                f"the disk of the data directory {data_dir} {fault}, or choose another with --data-dir ({error})"
            ) from error
        if isinstance(error, StartError):
            raise
        raise StartError(
            f"the data directory {data_dir} can't be used: {error}; let this user write there, or choose another with "
            "--data-dir"
        ) from error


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
        raise StartError(
            f"the data directory {data_dir} is in use by {owner}: stop it, or choose another with --data-dir"
        ) from None
    try:
        file.truncate(0)
        os.write(file.fileno(), f"process {os.getpid()}".encode())
    except OSError as error:  # the lock holds, and the other files may have room already
        log.warning("can't note this process in %s: %s", data_dir / "lock", error.strerror)
    return file


def check_port(host: str, port: int, purpose: str) -> None:
    """Raise StartError if a TCP port can't be used. `purpose` names its setting."""
    try:
        bind_socket(host, port).close()
    except OSError as error:
        raise StartError(
            f"can't listen on {join_host_port(host, port)} for {purpose}: {error.strerror}; choose another address"
        ) from error


# ---- The tags that describe a node to the cluster. Gossip limits their total size.


def build_member(settings: Settings) -> Member:
    """Return this node as a member of the cluster. Some tags exist twice, because old and new versions of Dkron name
    them differently. The user's tags can't override the tags that identify the node."""
    rpc_addr = settings.advertise_rpc_addr
    configurable = {"role": "dkron", "region": settings.region, "dc": settings.datacenter} | settings.tags
    fixed = {
        "node": settings.node_name,
        "server": str(settings.server).lower(),
        "version": __version__,
        "rpc_addr": rpc_addr,
        "port": str(settings.advertise_rpc_port),
        "dkron_server": str(settings.server).lower(),
        "dkron_version": __version__,
        "dkron_rpc_addr": rpc_addr,
        "http_addr": join_host_port(settings.http_host, settings.http_port),
        **({} if settings.http_scheme == "http" else {"http_scheme": settings.http_scheme}),
    }
    return Member(settings.node_name, settings.advertise_host, settings.advertise_port, configurable | fixed)


def build_tags(settings: Settings, executors: Sequence[str]) -> dict[str, str]:
    """Return this node's tags, including one that lists its executors. Executors that don't fit are left out."""
    tags = build_member(settings).tags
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
    """Add an optional tag, if it fits."""
    longer = {**tags, name: value}
    return longer if _fits_in_gossip(longer) else tags


def _fits_in_gossip(tags: dict[str, str]) -> bool:
    try:
        encode_tags(tags)
    except TagsError:
        return False
    return True


# ---- Joining the cluster. Nodes are often started together, so the first retries come soon, later ones at
# `retry-interval`.

_FIRST_JOIN_DELAY_SECONDS: Final = 0.5


class GossipJoiner(Protocol):
    """The methods of the gossip layer that `join_cluster` uses."""

    @property
    def address(self) -> tuple[str, int]:
        """Where other members reach this node."""
        ...

    def members(self) -> Sequence[Member]: ...

    async def join(self, addresses: Sequence[tuple[str, int]]) -> int:
        """Join through each address. Return how many answered."""
        ...


async def join_cluster(gossip: GossipJoiner, settings: Settings) -> None:
    """Try the addresses in the setting `join` once, and those in `retry-join` until a node responds. With mDNS, a
    server also announces itself until cancelled. Raises an exception group with StartError after `retry-max`
    attempts."""
    interval = settings.retry_interval / SECOND
    async with asyncio.TaskGroup() as group:
        for lookup in settings.lookups:
            if settings.server and lookup.provider == "mdns":
                start_critical_task(
                    group, announce(lookup, settings.node_name, GossipEndpoint(*gossip.address), interval), "mDNS"
                )
        if settings.join:
            await gossip.join([(address.host, address.port) for address in settings.join])
        if settings.retry_join:
            await _retry_join(gossip, settings, interval)


async def _retry_join(gossip: GossipJoiner, settings: Settings, interval: float) -> None:
    """Retry until another node is reached. All attempts within one `interval` count as one, so that the quick first
    retries don't use up `retry-max`."""
    configured = [(entry.host, entry.port) for entry in settings.retry_join if isinstance(entry, HostPort)]
    searches = [ProviderSearch(lookup) for lookup in settings.lookups]
    clock = asyncio.get_running_loop().time
    attempts = 0
    counted_at = float("-inf")
    backoff = Backoff(_FIRST_JOIN_DELAY_SECONDS, interval)
    while True:
        results = await asyncio.gather(*(search.find_endpoints() for search in searches))
        discovered = [(host, port or settings.bind_port or GOSSIP_PORT) for result in results for host, port in result]
        # The response may come from this node itself, under another address, so a second live member is required.
        if await gossip.join([*configured, *discovered]) and sum(member.is_alive for member in gossip.members()) > 1:
            return
        if clock() - counted_at >= interval:
            attempts = attempts + 1
            counted_at = clock()
        if attempts == settings.retry_max:
            raise StartError(f"could not join any node in {attempts} attempts: check retry-join and the network")
        await asyncio.sleep(backoff.next_delay())


def create_statsd_sinks(settings: Settings) -> list[Statsd]:
    """Return a sink for each statsd server in the settings."""
    sinks: list[Statsd] = []
    for address, tags in ((settings.statsd_addr, None), (settings.dog_statsd_addr, settings.dog_statsd_tags)):
        if address is not None:
            sinks.append(Statsd(address.host, address.port, settings.node_name, tags))
    return sinks
