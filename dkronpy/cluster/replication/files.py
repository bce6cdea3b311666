"""What a server keeps in its data directory about the cluster that it belongs to."""

from __future__ import annotations

import os
import secrets
import shutil
import time
from enum import StrEnum
from functools import cached_property
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec

from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.values.units import SECOND
from dkronpy.runner.spool import replace_file, sync_directory
from dkronpy.storage.store.embedded.file import has_moved, mark_as_moved

SOCKET: Final = "client:0"
"""The name of etcd's socket. etcd wants the form of a host and a port."""
KEPT: Final = 12
"""The number of snapshots."""
_LONGEST_ADDRESS: Final = 107
"""Bytes in the path of a Unix socket."""


class ReplicationError(Exception):
    """This server can't do its part. The message says how to fix it."""


class Stage(StrEnum):
    """Where a server keeps the cluster's records."""

    NEW = "new"
    """Nowhere yet: it waits for other servers, or joins them."""
    ALONE = "alone"
    """In SQLite."""
    MEMBER = "member"
    """In the etcd that the servers run."""
    OUTSIDE = "outside"
    """In a store that others run."""


class Seat(msgspec.Struct, frozen=True):
    """A member of etcd. `url` is where the other members reach it. It has no `name` before its first start."""

    id: int
    name: str
    url: str
    voter: bool = True


class Membership(msgspec.Struct, frozen=True):
    """The content of `cluster.json`."""

    stage: Stage = Stage.NEW
    cluster: str = ""
    """A random id of the cluster. A server that has never had a store has none."""
    generation: int = 0
    """Counts the cluster's recoveries. What servers of an earlier generation have is obsolete."""
    era: str = ""
    """A random id of the etcd cluster."""
    seat: int = 0
    """This server's id in etcd."""
    settled: bool = False
    """False while this server joins or steps out. If it has a seat no longer, it then asks for a new one."""
    seats: tuple[Seat, ...] = ()
    """etcd's members, as last seen."""
    addresses: dict[str, str] = msgspec.field(default_factory=dict[str, str])
    """The RPC addresses of the other members, as last seen."""
    version: str = ""
    """The oldest version of etcd among the members, as last seen."""
    proven: str = ""
    """The version of etcd that has last worked with this member's data."""
    address: str = ""
    """This server's RPC address when it last ran. A copy of its disk looks there for the original."""
    newest: int = 0
    """The highest generation that another node of the cluster has announced."""

    @property
    def store_id(self) -> StoreId:
        return StoreId(self.cluster, self.generation)

    @property
    def voters(self) -> list[str]:
        return sorted(seat.name for seat in self.seats if seat.voter)

    def unseated(self) -> Membership:
        """Return the membership of a server that has to join this cluster again."""
        return self.at_stage(Stage.NEW, addresses=self.addresses)

    def at_stage(self, stage: Stage, addresses: dict[str, str]) -> Membership:
        """Return the membership of a server that belongs to this cluster, but not to its etcd."""
        return Membership(
            stage, self.cluster, self.generation, addresses=addresses, address=self.address, newest=self.newest
        )

    def recovered(self) -> Membership:
        """Return the membership of a server that continues this cluster alone, and supersedes all others."""
        return Membership(Stage.ALONE, self.cluster or new_id(), max(self.generation, self.newest) + 1)


def new_id() -> str:
    return secrets.token_hex(8)


class DataDirectory:
    """The files of a server's store. Methods raise OSError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.store = path / "store.db"
        self.old_store = path / "store.old.db"
        self.store_key = path / "store.key"
        self.etcd = path / "etcd"
        """etcd's working directory, with its socket, log and certificates."""
        self.etcd_data = self.etcd / "data"
        self.etcd_file = self.etcd_data / "member/snap/db"
        self.kept_etcd = self.etcd / "bin" / "etcd"
        """A copy of the program that has last worked here."""
        self.snapshots = path / "snapshots"
        self._membership = path / "cluster.json"

    def membership(self) -> Membership:
        """Return what the files allow this server to be. Raises ReplicationError."""
        try:
            saved = msgspec.json.decode(self._membership.read_bytes(), type=Membership)
        except FileNotFoundError:
            saved = Membership()
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise ReplicationError(
                f"{self._membership} is damaged ({error}): restore it from a backup, or start with an empty data "
                "directory to join the other servers again"
            ) from error
        if saved.stage is Stage.MEMBER:
            return saved if self.has_etcd_data() else saved.unseated()  # without its log, a member must not vote
        if self.store.exists() and not has_moved(self.store):
            return saved.at_stage(Stage.ALONE, addresses={})
        return saved if saved.stage is Stage.NEW else Membership()

    def save(self, membership: Membership) -> None:
        replace_file(self._membership, msgspec.json.format(msgspec.json.encode(membership)).decode() + "\n")

    @cached_property
    def etcd_address(self) -> str:
        """etcd's socket, as gRPC names it."""
        return f"unix:{quote(self.short_path(SOCKET), safe='/:')}"

    def short_path(self, name: str) -> str:
        """Return the path of a socket in etcd's directory. A long one goes through a descriptor, which stays open."""
        path = (self.etcd / name).absolute()
        return str(path) if len(bytes(path)) <= _LONGEST_ADDRESS else f"/proc/self/fd/{self._descriptor}/{name}"

    @cached_property
    def _descriptor(self) -> int:
        return os.open(self.etcd, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)

    def set_store_aside(self) -> None:
        """Make room for a new SQLite store. The old one stays until the next time."""
        if has_moved(self.store):
            self.store.unlink()
        elif self.store.exists():
            self.keep_as_old_store(self.store)

    def keep_as_old_store(self, store: Path) -> None:
        """Move the closed file of an embedded store to `old_store`, with what SQLite keeps beside it."""
        for suffix in ("-shm", "-wal", ""):
            file, old = Path(f"{store}{suffix}"), Path(f"{self.old_store}{suffix}")
            old.unlink(missing_ok=True)
            if file.exists():
                file.rename(old)

    def mark_store_as_moved(self) -> None:
        """Keep an older release from starting with an empty or outdated store."""
        if not has_moved(self.store):
            self.set_store_aside()
            mark_as_moved(self.store)

    def start_over(self, membership: Membership) -> None:
        """Let a stopped server continue its cluster alone, with an empty store. The other servers will join it."""
        self.set_store_aside()
        self.save(membership.recovered())
        self.set_etcd_data_aside()

    def has_etcd_data(self) -> bool:
        return any(self.etcd_data.glob("member/wal/*.wal"))

    def set_etcd_data_aside(self) -> None:
        """Make room for new data. The old data stays until the next time."""
        if self.etcd_data.exists():
            old = self.etcd_data.with_suffix(".old")
            if old.exists():
                shutil.rmtree(old)
            self.etcd_data.rename(old)

    def all_snapshots(self) -> list[Path]:
        """Return the snapshots, the newest last."""
        return sorted(self.snapshots.glob("*Z.db"))

    def snapshot_time(self) -> int:
        """Return when (ns) the newest snapshot was taken; 0 if there is none."""
        return max((file.stat().st_mtime_ns for file in self.all_snapshots()), default=0)

    def add_snapshot(self, store: Path, now: int) -> None:
        """Move the closed file of an embedded store to the snapshots, and delete the oldest ones.

        A snapshot that is dated after `now` (ns) was taken under a wrong clock. It gets a date just before this one,
        or it would pass for the newest and never be deleted."""
        self.snapshots.mkdir(mode=0o700, exist_ok=True)
        early = now
        for file in reversed([file for file in self.all_snapshots() if file > self._snapshot_at(now)]):
            early -= SECOND
            while self._snapshot_at(early).exists():
                early -= SECOND
            self._date_snapshot(file, early)
        self._date_snapshot(store, now)
        sync_directory(self.snapshots)
        for old in self.all_snapshots()[:-KEPT]:
            old.unlink()

    def _snapshot_at(self, at: int) -> Path:
        return self.snapshots / time.strftime("%Y-%m-%dT%H%M%SZ.db", time.gmtime(at // SECOND))

    def _date_snapshot(self, file: Path, at: int) -> None:
        os.utime(file, ns=(at, at))
        file.rename(self._snapshot_at(at))
