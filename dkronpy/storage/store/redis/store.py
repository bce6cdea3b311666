"""The store in Redis 6.2 or later, shared by several servers.

A commit is one script, and Redis runs nothing else meanwhile. The script also logs the changes in a stream for the
watches. Redis answers once its append-only file is as safe as it is configured to be; its replicas follow later.
"""

from __future__ import annotations

import logging
from contextlib import aclosing
from typing import TYPE_CHECKING, Any

from redis import RedisError as RedisError  # fails here if the package is missing

from dkronpy.storage.store.connections import CommitTasks, Failure
from dkronpy.storage.store.contract import (
    Compacted,
    Conflict,
    Entry,
    OutcomeUnknown,
    Page,
    Store,
    StoreFull,
    Unavailable,
    check_size,
)
from dkronpy.storage.store.redis.data import (
    CHANGES,
    COMMIT,
    ENTRIES,
    PAGE,
    STATE,
    commit_arguments,
    entry,
    logged,
    page_arguments,
    page_entries,
)
from dkronpy.storage.store.redis.machines import CommandRejected, Machines, information, machine_at, script_call
from dkronpy.storage.store.watches import Watches

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Sequence

    from dkronpy.storage.store.contract import Event, Guard, Operation, StoreAccess, StoreOptions
    from dkronpy.storage.store.redis.data import Command
    from dkronpy.storage.store.redis.machines import Wire
    from dkronpy.storage.store.watches import Commit

log = logging.getLogger(__name__)

_NEWEST: Command = ["HGET", STATE, "revision"]
_READ_AT_ONCE = 64
"""The number of stream entries in one answer."""


class RedisStore(Store):
    """Connects to the Redis whose servers, or whose Sentinels, are `machines`.

    If a server fails or is not the master, the store uses the next one. Each try of a call takes at most about
    `timeout` seconds, and a commit is retried only if nothing was written. A watch that can't resume for `patience`
    seconds ends with Unavailable.
    """

    max_parts = 256

    def __init__(self, access: StoreAccess) -> None:
        """Raises ValueError for an invalid address."""
        if not access.machines:
            raise ValueError("redis needs at least one address: write it as host:port")
        self._addresses = [machine_at(machine) for machine in access.machines]
        self._tls = any(machine.tls for machine in self._addresses) or any(access.tls_files)
        self._access = access
        self._opened: _Log | None = None
        self._commits = CommitTasks()
        self._newest = 0
        """The newest revision of this store's own commits."""

    async def open(self) -> None:
        machines = Machines(self._addresses, self._access, tls=self._tls)
        try:
            await _warn(await machines.connection(), self._access.timeout)
        except BaseException:
            await machines.close()
            raise
        self._opened = _Log(machines, self._access.timeout)
        self._watches = Watches(self._opened, self._access.patience)

    async def close(self) -> None:
        opened, self._opened = self._opened, None
        if opened is None:
            return
        await self._commits.finish()
        await self._watches.close(self._newest, self._access.timeout)
        await opened.machines.close()

    async def get(self, key: str) -> Entry | None:
        held = await self._log().read(["HGET", ENTRIES, key.encode()])
        return None if held is None else entry(key, held)

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        command = script_call(PAGE, page_arguments(prefix, after, limit))
        revision, more, packed = await self._log().read(command)
        return Page(page_entries(packed), int(revision), bool(more))

    async def watch(self, prefix: str, revision: int) -> AsyncGenerator[Sequence[Event], None]:
        """Also raises Compacted if Redis has lost commits that it had answered, for example in a failover."""
        self._log()
        async with aclosing(self._watches.watch(prefix, revision)) as watch:
            async for events in watch:
                yield events

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Finishes even if the calling task is cancelled. Raises ValueError for a key that has no UTF-8 form (a lone
        surrogate)."""
        check_size(guards, operations, self.max_parts)
        command = script_call(COMMIT, commit_arguments(guards, operations))
        return await self._commits.run(self._transact(self._log().machines, guards, command))

    async def failing_members(self) -> dict[str, str]:
        return await self._log().machines.failing_members()

    def _log(self) -> _Log:
        if self._opened is None:
            raise Unavailable("the store is not open")
        return self._opened

    async def _transact(self, machines: Machines, guards: Sequence[Guard], command: Command) -> int:
        why = ""
        for _ in range(2):
            wire = await machines.connection()
            try:
                revision: int = await wire.call(*command, seconds=self._access.timeout)
            except OutcomeUnknown as error:
                machines.leave(wire, str(error))
                raise
            except CommandRejected as error:
                why = str(error)
                match error.failure:
                    case Failure.REJECTED:
                        break
                    case Failure.FULL:
                        raise StoreFull(
                            f"redis has no room: raise maxmemory, or free space on its disk ({why})"
                        ) from error
                    case _:
                        machines.leave(wire, why)
            else:
                if revision < 0:
                    raise Conflict(guards[-revision - 1].key)
                self._newest = max(self._newest, revision)
                return revision
        raise Unavailable(f"redis rejected a commit: {why}")


def create(options: StoreOptions) -> Store:
    return RedisStore(options.access)


class _Log:
    """Reads from Redis. It is the change log for the watches."""

    def __init__(self, machines: Machines, seconds: float) -> None:
        """A call may take `seconds`."""
        self.machines = machines
        self._seconds = seconds

    async def read(self, command: Command) -> Any:
        """Run a command that changes nothing and return the answer. Raises Unavailable."""
        why = ""
        for _ in range(2):
            wire = await self.machines.connection()
            try:
                return await wire.call(*command, seconds=self._seconds)
            except OutcomeUnknown as error:
                why = str(error)
            except CommandRejected as error:
                why = str(error)
                if error.failure is not Failure.RETRY:
                    break
            self.machines.leave(wire, why)
        raise Unavailable(f"redis did not answer a read: {why}")

    async def after(self, revision: int) -> Sequence[Commit]:
        newest = await self.read(_NEWEST)
        entries = await self.read(["XRANGE", CHANGES, f"({revision}-0", "+", "COUNT", _READ_AT_ONCE])
        if not entries and int(newest or 0) != revision:
            raise _gap(revision)
        return _connected(entries, revision)

    async def follow(self, revision: int) -> AsyncGenerator[Sequence[Commit]]:
        wire = await self.machines.second_connection()
        try:
            if int(await wire.call(*_NEWEST, seconds=self._seconds) or 0) < revision:
                raise _gap(revision)
            block = max(1, int(self._seconds * 1000))
            while True:
                after = f"{revision}-0"
                command: Command = ["XREAD", "COUNT", _READ_AT_ONCE, "BLOCK", block, "STREAMS", CHANGES, after]
                entries = await wire.call(*command, seconds=2 * self._seconds)
                commits = _connected(entries[0][1], revision) if entries else []
                if commits:
                    revision = commits[-1][0].revision
                yield commits
        except (CommandRejected, OutcomeUnknown) as error:
            raise Unavailable(f"redis did not return its changes: {error}") from error
        finally:
            await wire.close()


def _connected(found: Sequence[Any], revision: int) -> list[Commit]:
    """Return the commits in these stream entries. Raises Compacted unless the first one directly follows `revision`."""
    commits: list[Commit] = []
    for each in found:
        before, events = logged(each)
        if before != revision:
            raise _gap(revision)
        commits.append(events)
        revision = events[0].revision
    return commits


def _gap(revision: int) -> Compacted:
    return Compacted(f"changes after revision {revision} are no longer kept, or redis has lost that revision")


async def _warn(wire: Wire, seconds: float) -> None:
    """Log a warning if Redis may lose commits that it has answered. Raises Unavailable."""
    try:
        if (await information(wire, seconds)).get("aof_enabled") == "0":
            log.warning(
                "redis at %s has no append-only file and loses commits when it restarts: start it with "
                "--appendonly yes --appendfsync always",
                wire.machine,
            )
            return
        _, policy = await wire.call("CONFIG GET", "appendfsync", seconds=seconds)
    except CommandRejected as error:
        log.debug("redis at %s does not report how it keeps its data: %s", wire.machine, error)
    except OutcomeUnknown as error:
        raise Unavailable(str(error)) from error
    else:
        if policy != b"always":
            log.warning(
                "redis at %s may lose the last second if its machine fails: start it with --appendfsync always",
                wire.machine,
            )
