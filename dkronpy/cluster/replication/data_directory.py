"""Manages the files in a server's data directory: its store, etcd's data, snapshots and its cluster membership."""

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
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.storage.store.embedded.file import has_moved, mark_as_moved
from dkronpy.util.files.durable import replace_file, sync_directory

ETCD_SOCKET_NAME: Final = "client:0"
"""etcd requires the form HOST:PORT even for the name of a Unix socket."""
MAX_SNAPSHOTS: Final = 12
_MAX_SOCKET_PATH_BYTES: Final = 107


class ReplicationError(Exception):
    """This server can't take part in the replicated store. The message says how to fix that."""


class StoreStage(StrEnum):
    """Where a server keeps the cluster's records."""

    NEW = "new"
    """The server has no store yet. It waits for other servers, or is joining them."""
    ALONE = "alone"
    """The server is the only one, and uses SQLite."""
    MEMBER = "member"
    """The server is a member of the etcd cluster that the servers run themselves."""
    OUTSIDE = "outside"
    """The server uses an external store (`--backend`)."""


class EtcdMember(msgspec.Struct, frozen=True):
    """A member of etcd. `url` is where the other members reach it. It has no `name` before its first start."""

    id: int
    name: str
    url: str
    voter: bool = True


class Membership(msgspec.Struct, frozen=True):
    """The content of `cluster.json`: which cluster this server belongs to, and what it last knew about the members."""

    stage: StoreStage = StoreStage.NEW
    cluster: str = ""
    """A random id of the cluster. A server that has never had a store has none."""
    generation: int = 0
    """The number of times that `dkron cluster recover` was run. Data of an earlier generation is obsolete."""
    era: str = ""
    """A random id of the etcd cluster."""
    seat: int = 0
    """This server's member id in etcd."""
    settled: bool = False
    """False while this server joins or leaves etcd. If it finds itself removed in that state, it may join again."""
    seats: tuple[EtcdMember, ...] = ()
    """etcd's members, as last seen."""
    addresses: dict[str, str] = msgspec.field(default_factory=dict[str, str])
    """The RPC addresses of the other members, as last seen."""
    version: str = ""
    """The oldest version of etcd among the members, as last seen."""
    proven: str = ""
    """The version of etcd that has last worked with this member's data."""
    address: str = ""
    """This server's RPC address when it last ran. A server on a cloned disk checks whether the original runs there."""
    newest: int = 0
    """The highest generation that another node of the cluster has announced."""

    @property
    def store_id(self) -> StoreId:
        return StoreId(self.cluster, self.generation)

    @property
    def voters(self) -> list[str]:
        return sorted(member.name for member in self.seats if member.voter)

    def for_rejoining(self) -> Membership:
        """Return the membership of a server that has to join this cluster again."""
        return self.at_stage(StoreStage.NEW, addresses=self.addresses)

    def at_stage(self, stage: StoreStage, addresses: dict[str, str]) -> Membership:
        """Return the membership of a server that belongs to this cluster, but not to its etcd."""
        identity = Membership(stage, self.cluster, self.generation, newest=self.newest)
        return msgspec.structs.replace(identity, addresses=addresses, address=self.address)

    def after_recovery(self) -> Membership:
        """Return the membership of a server that continues this cluster alone, and supersedes all others."""
        return Membership(StoreStage.ALONE, self.cluster or new_id(), max(self.generation, self.newest) + 1)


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
        self.fallback_etcd_program = self.etcd / "bin" / "etcd"
        """A copy of the program that has last worked here."""
        self.snapshots = path / "snapshots"
        self._membership_file = path / "cluster.json"

    def load_membership(self) -> Membership:
        """Read `cluster.json`, and correct its stage to match the data that is on disk. Raises ReplicationError."""
        try:
            saved = msgspec.json.decode(self._membership_file.read_bytes(), type=Membership)
        except FileNotFoundError:
            saved = Membership()
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise ReplicationError(
                f"{self._membership_file} is damaged ({error}): restore it from a backup, or start with an empty data "
                "directory to join the other servers again"
            ) from error
        if saved.stage is StoreStage.MEMBER:
            return saved if self.has_etcd_data() else saved.for_rejoining()  # without its log, a member must not vote
        if self.store.exists() and not has_moved(self.store):
            return saved.at_stage(StoreStage.ALONE, addresses={})
        return saved if saved.stage is StoreStage.NEW else Membership()

    def save_membership(self, membership: Membership) -> None:
        replace_file(self._membership_file, msgspec.json.format(msgspec.json.encode(membership)).decode() + "\n")

    @cached_property
    def etcd_address(self) -> str:
        """etcd's socket, as gRPC names it."""
        return f"unix:{quote(self.socket_path(ETCD_SOCKET_NAME), safe='/:')}"

    def socket_path(self, name: str) -> str:
        """Return the path of a socket in etcd's directory, or an alias if the path is too long for a Unix socket."""
        path = (self.etcd / name).absolute()
        return str(path) if len(bytes(path)) <= _MAX_SOCKET_PATH_BYTES else f"/proc/self/fd/{self._descriptor}/{name}"

    @cached_property
    def _descriptor(self) -> int:
        return os.open(self.etcd, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)

    def set_store_aside(self) -> None:
        """Make room for a new SQLite store. The previous store is kept as `old_store`."""
        if has_moved(self.store):
            self.store.unlink()
        elif self.store.exists():
            self.keep_as_old_store(self.store)

    def keep_as_old_store(self, store: Path) -> None:
        """Move a closed SQLite store to `old_store`, together with its write-ahead log."""
        for suffix in ("-shm", "-wal", ""):
            file = Path(f"{store}{suffix}")
            old = Path(f"{self.old_store}{suffix}")
            old.unlink(missing_ok=True)
            if file.exists():
                file.rename(old)

    def mark_store_as_moved(self) -> None:
        """Replace the SQLite store with a marker, so that an older release can't start with empty or outdated data."""
        if not has_moved(self.store):
            self.set_store_aside()
            mark_as_moved(self.store)

    def start_over(self, membership: Membership) -> None:
        """Let a stopped server continue its cluster alone, with an empty store. The other servers will join it."""
        self.set_store_aside()
        self.save_membership(membership.after_recovery())
        self.set_etcd_data_aside()

    def has_etcd_data(self) -> bool:
        return any(self.etcd_data.glob("member/wal/*.wal"))

    def set_etcd_data_aside(self) -> None:
        """Rename etcd's data directory to `data.old`, which replaces any earlier one."""
        if self.etcd_data.exists():
            old = self.etcd_data.with_suffix(".old")
            if old.exists():
                shutil.rmtree(old)
            self.etcd_data.rename(old)

    def list_snapshots(self) -> list[Path]:
        """Return the snapshots, the newest last."""
        return sorted(self.snapshots.glob("*Z.db"))

    def latest_snapshot_time(self) -> TimeNs:
        """Return when the newest snapshot was taken, or 0 if there is none."""
        return max((file.stat().st_mtime_ns for file in self.list_snapshots()), default=0)

    def add_snapshot(self, store: Path, now: TimeNs) -> None:
        """Move a closed SQLite store into the snapshot directory, and delete the oldest snapshots.

        A snapshot that is dated after `now` was taken while the clock was wrong. It is backdated to just before `now`,
        because it would otherwise count as the newest and never be deleted."""
        self.snapshots.mkdir(mode=0o700, exist_ok=True)
        backdated_time = now
        for file in reversed([file for file in self.list_snapshots() if file > self._snapshot_path(now)]):
            backdated_time -= SECOND
            while self._snapshot_path(backdated_time).exists():
                backdated_time -= SECOND
            self._save_snapshot_as_of(file, backdated_time)
        self._save_snapshot_as_of(store, now)
        sync_directory(self.snapshots)
        for old in self.list_snapshots()[:-MAX_SNAPSHOTS]:
            old.unlink()

    def _snapshot_path(self, at: TimeNs) -> Path:
        return self.snapshots / time.strftime("%Y-%m-%dT%H%M%SZ.db", time.gmtime(at // SECOND))

    def _save_snapshot_as_of(self, file: Path, at: TimeNs) -> None:
        os.utime(file, ns=(at, at))
        file.rename(self._snapshot_path(at))
