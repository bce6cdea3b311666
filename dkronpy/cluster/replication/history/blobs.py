"""Carries large byte strings, *blobs*, from server to server over the RPC port, so that they bypass the store's Raft.

A blob is a file whose name is its hash and its size. Once a majority of the servers has it, the history's log may refer
to it. Every majority then includes a server from which the others can get it."""

import asyncio
import hashlib
import logging
import os
import time
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.cluster.rpc.app import Handler
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer, rpc_timeout
from dkronpy.cluster.rpc.endpoint import ChannelPool, RpcEndpoint
from dkronpy.util.files.durable import sync_directory

log = logging.getLogger(__name__)

PATH: Final = "/lanes/blobs"
CALL_TIMEOUT_SECONDS = 5.0
_AVOID_PEER_SECONDS: Final = 30.0
"""A peer that has failed is asked last for this long, because each call to it may take until the timeout."""


class BlobError(Exception):
    """Too few servers have taken a blob, or none has provided it."""


class PutBlob(msgspec.Struct, frozen=True, tag="put"):
    data: bytes


class GetBlob(msgspec.Struct, frozen=True, tag="get"):
    name: str


class BlobResponse(msgspec.Struct, frozen=True):
    data: bytes = b""
    error: str = ""


_ENDPOINT: Final = RpcEndpoint(PATH, PutBlob | GetBlob, BlobResponse)


def blob_name(data: bytes) -> str:
    return f"{hashlib.sha256(data).hexdigest()}-{len(data)}"


def blob_size(name: str) -> int:
    return int(name.rpartition("-")[2])


class Blobs:
    """The blobs of the server `name`, in `directory`. Set `dialer` before calling peers. `peers` has the RPC addresses
    of all other voters by name, in the order in which to ask them."""

    dialer: Dialer

    def __init__(self, directory: Path, name: str, keys: KeyProvider) -> None:
        self._directory = directory
        self._name = name
        self._keys = keys
        self._avoided_until: dict[str, float] = {}
        self.channels = ChannelPool(_ENDPOINT, name, keys)
        self.stored_at: dict[str, float] = {}
        """The monotonic time at which each of this server's blobs was written, or found on the disk."""

    async def load(self) -> None:
        """Find the blobs from before this server's start."""
        paths = await asyncio.to_thread(lambda: list(self._directory.glob("*")))
        self.stored_at |= dict.fromkeys((path.name for path in paths), time.monotonic())

    async def put(self, data: bytes, peers: Mapping[str, str]) -> str:
        """Store a blob durably on a majority of the servers, and return its name. Raises BlobError."""
        others = (len(peers) + 1) // 2
        await self._ask(peers, PutBlob(data), others, "too few servers take output")
        try:
            return await self._save(data)
        except BlobError as error:  # A server with a full disk may go on leading for minutes.
            await self._ask(peers, PutBlob(data), others + 1, f"{error}, and too few other servers take output")
            return blob_name(data)

    async def get(self, name: str, peers: Mapping[str, str]) -> bytes:
        """Return a blob from this server's disk, or else from a peer. Raises BlobError."""
        if data := await self._read(name):
            return data
        (response,) = await self._ask(peers, GetBlob(name), 1, "no server provides the next output")
        return response.data

    async def delete(self, names: Collection[str]) -> None:
        for name in names:
            self.stored_at.pop(name, None)
        try:
            await asyncio.to_thread(lambda: [(self._directory / name).unlink(missing_ok=True) for name in names])
        except OSError as error:
            log.warning("can't delete %s: %s", error.filename, error.strerror)

    def handler(self) -> Handler:
        """Return the handler of `PATH`."""
        return _ENDPOINT.request_handler(self._name, self._keys, self._respond)

    async def _respond(self, request: PutBlob | GetBlob) -> BlobResponse:
        if isinstance(request, GetBlob):
            data = await self._read(request.name)
            return BlobResponse(data, "" if data else "it has no copy")
        try:
            await self._save(request.data)
        except BlobError as error:
            return BlobResponse(error=str(error))
        return BlobResponse()

    async def _ask(
        self, peers: Mapping[str, str], request: PutBlob | GetBlob, count: int, failure: str
    ) -> list[BlobResponse]:
        """Ask one peer after the other until `count` have succeeded. Raises BlobError, which begins with `failure`."""
        responses: list[BlobResponse] = []
        reasons: list[str] = []
        now = time.monotonic()
        waiting = sorted(peers, key=lambda peer: self._avoided_until.get(peer, now) > now)
        while len(responses) < count:
            if not waiting:
                raise BlobError(f"{failure}: {', '.join(reasons) or 'no other server is known'}")
            peer = waiting.pop(0)
            try:
                async with rpc_timeout(CALL_TIMEOUT_SECONDS):
                    response = await self.channels.call(self.dialer, peer, peers[peer], request)
            except ConnectionError as error:
                self._avoided_until[peer] = time.monotonic() + _AVOID_PEER_SECONDS
                response = BlobResponse(error=str(error) if peers[peer] else "its address is unknown")
            if response.error:
                reasons.append(f"{peer} ({response.error})")
            else:
                responses.append(response)
        return responses

    async def _save(self, data: bytes) -> str:
        name = blob_name(data)
        self.stored_at[name] = time.monotonic()  # first, so that the remains of a failed write are deleted, too
        try:
            await asyncio.to_thread(_write_file, self._directory / name, data)
        except OSError as error:
            raise BlobError(f"can't write to {self._directory}: {error.strerror}") from error
        return name

    async def _read(self, name: str) -> bytes:
        """Return this server's copy of a blob, or nothing if it is missing or damaged."""
        try:
            data = await asyncio.to_thread((self._directory / name).read_bytes) if name in self.stored_at else b""
        except OSError as error:
            log.debug("can't read %s: %s", error.filename, error.strerror)
            return b""
        return data if blob_name(data) == name else b""


def _write_file(path: Path, data: bytes) -> None:
    if not path.parent.exists():
        path.parent.mkdir(mode=0o700, exist_ok=True)
        sync_directory(path.parent.parent)
    # A request may arrive twice. Without truncation, the second write leaves the first one intact.
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
    sync_directory(path.parent)
