"""The leader's upkeep of the history: pruning, copying the audit log, indexing and deleting."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.clocks import Jumps, apart
from dkronpy.cluster.leader.figures import FigureKeeper
from dkronpy.cluster.leader.resources import Resources
from dkronpy.core.model.job import Job
from dkronpy.core.model.retention import NO_LIMIT, limits
from dkronpy.core.planner.step import Inbox
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror, Versioned
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.history.contract import AuditLog, History, HistoryError, OutputLimit, Retention
from dkronpy.storage.store.contract import MAX_PARTS, Conflict, Delete, Guard, Store, StoreError
from dkronpy.util.logs import FirstFailure

log = logging.getLogger(__name__)

# ---- Deletes history that retention no longer keeps.

PRUNING, PRUNING_BATCH = 10.0, 0.02
"""Seconds between searches for expired history, and between batches while there is more to delete."""
TRUSTED = 3600 * SECOND
"""After this time (ns) without a jump, a clock is trusted for every age limit. A wrong clock could delete history for
good."""


async def prune(
    history: History, settings: Settings, jobs: Mapping[str, Versioned[Job]], leading: Callable[[], bool]
) -> None:
    """Delete expired history while this server leads, until cancelled."""
    retention = retention_of(settings)
    default, own = retention, dict[str, Retention]()
    more, failures = False, FirstFailure(log)
    jumps, since = Jumps(apart(time.time_ns())), time.monotonic_ns()
    while True:
        now, leads = time.time_ns(), leading()
        if jumps.check(apart(now)) or not leads:
            more, since = False, time.monotonic_ns()
        try:
            if leads:
                if not more:
                    steady = time.monotonic_ns() - since
                    default = trusted_limits(retention, steady)
                    own = {name: trusted_limits(policy, steady) for name, policy in _own(jobs, retention).items()}
                more = await history.prune(default, own=own, now=now)
            failures.succeeded()
        except HistoryError as error:
            more = False
            failures.failed("can't delete old history, trying again: %s", error)
        await asyncio.sleep(PRUNING_BATCH if more else PRUNING)


def retention_of(settings: Settings) -> Retention:
    """Return what the history keeps of jobs without limits of their own."""
    return Retention(
        settings.retention_count,
        settings.retention_age,
        settings.retention_size,
        settings.retention_failed_count,
        settings.retention_failed_age,
        settings.retention_output,
    )


def output_limit(settings: Settings, jobs: Mapping[str, Versioned[Job]]) -> OutputLimit:
    """Return how much the history keeps of each job's outputs: what the job says, or else the settings."""

    def limit(name: str) -> int:
        job = jobs.get(name)
        own = {} if job is None else limits(job.value.retention)
        return own.get("output", settings.retention_output)

    return limit


def trusted_limits(policy: Retention, steady: int) -> Retention:
    """Return the policy without the age limits that are longer than the clock has been `steady` (ns)."""

    def trusted(age: int | None) -> int | None:
        return age if age is None or steady >= min(age, TRUSTED) else NO_LIMIT

    return replace(policy, age=trusted(policy.age), failed_age=trusted(policy.failed_age))


def _own(jobs: Mapping[str, Versioned[Job]], default: Retention) -> dict[str, Retention]:
    """Return the policies of jobs that have their own. What such a policy leaves out comes from `default`."""
    policies: dict[str, Retention] = {}
    for name, job in jobs.items():
        if own := limits(job.value.retention):
            policies[name] = replace(default, **own)
    return policies


# ---- Copies the audit log from the store to the history, and deletes what is no longer kept in either.

EVERY: Final = 10.0
"""Seconds between two rounds."""
KEPT: Final = 1000
"""How many entries stay in the store after they are in the history. Servers of older releases show only these."""
KEPT_ALONE: Final = 10_000
"""How many entries the store keeps if they have no other place."""
_AT_ONCE: Final = 500


class AuditKeeper:
    """`audit_log` is the history's; None if the entries stay in the store. `retention` (ns) limits their age."""

    def __init__(self, store: Store, mirror: Mirror, audit_log: AuditLog | None, retention: int | None) -> None:
        self._store = store
        self._mirror = mirror
        self._audit_log = audit_log
        self._retention = retention
        self._copied: dict[str, int] = {}
        """The revision of each entry of the store that is in the history."""

    async def run(self, leading: Callable[[], bool]) -> None:
        """Work while this server leads, until cancelled."""
        failures = FirstFailure(log)
        jumps, since = Jumps(apart(time.time_ns())), time.monotonic_ns()
        while True:
            await asyncio.sleep(EVERY)
            now = time.time_ns()
            if jumps.check(apart(now)):
                since = time.monotonic_ns()
            if not leading():
                self._copied.clear()
                continue
            trusted = time.monotonic_ns() - since >= min(self._retention or 0, TRUSTED)
            try:
                await self.step(now if trusted else 0)
                failures.succeeded()
            except (StoreError, HistoryError) as error:
                failures.failed("can't move acts to the history, trying again: %s", error)

    async def step(self, now: int) -> None:
        """Do one round. `now` (ns) is 0 if the clock can't be trusted to tell the age of entries. Raises StoreError and
        HistoryError."""
        expired = "" if self._retention is None else f"{max(now - self._retention, 0):020d}"
        entries = self._mirror.activity
        if self._audit_log is None:
            ids = sorted(entries)
            old = ids[:-KEPT_ALONE]
            await self._forget(old + [id for id in ids[len(old) :] if id < expired])
            return
        await self._copy(self._audit_log)
        await self._forget([id for id in sorted(entries)[:-KEPT] if self._copied.get(id) == entries[id].revision])
        if expired:
            await self._audit_log.prune(expired)

    async def _copy(self, audit_log: AuditLog) -> None:
        entries = dict(self._mirror.activity)
        self._copied = {id: revision for id, revision in self._copied.items() if id in entries}
        new = [id for id, entry in entries.items() if self._copied.get(id) != entry.revision]
        for start in range(0, len(new), _AT_ONCE):
            part = new[start : start + _AT_ONCE]
            await audit_log.write({id: entries[id].value for id in part})
            self._copied |= {id: entries[id].revision for id in part}

    async def _forget(self, ids: Sequence[str]) -> None:
        """Delete entries from the store, unless they have changed meanwhile."""
        key = self._mirror.keys.audit_entry
        for start in range(0, len(ids), MAX_PARTS // 2):
            part = [
                (id, entry) for id in ids[start : start + MAX_PARTS // 2] if (entry := self._mirror.activity.get(id))
            ]
            if not part:
                continue
            try:
                await self._store.commit(
                    [Guard(key(id), entry.revision) for id, entry in part], [Delete(key(id)) for id, _ in part]
                )
            except Conflict:
                return  # the next round deletes the others


# ---- Indexes the outputs in the history for searches by text.

INDEXING = 60.0
"""Seconds between rounds. Outputs that change during a round are indexed once in the next."""
SHARE = 0.1
"""The most of its time that a round spends on the history, so that recording goes on."""


async def index_outputs(history: History, leading: Callable[[], bool]) -> None:
    """Index outputs while this server leads, or always if the index is its own, until cancelled."""
    failures = FirstFailure(log)
    while True:
        began, more = time.monotonic(), False
        if history.own_index or leading():
            try:
                more = await history.index()
                failures.succeeded()
            except HistoryError as error:
                failures.failed("can't index outputs in the history, trying again: %s", error)
        await asyncio.sleep((time.monotonic() - began) * (1 / SHARE - 1) if more else INDEXING)


# ---- Deletes histories, deleted jobs' records and ephemeral jobs, one after the other, while the leader continues.

RETRY = 2.0
"""Seconds between attempts."""


class Deletion:
    """A queue of deletions. `wake` is called when the inbox has something new."""

    def __init__(self, resources: Resources, inbox: Inbox, figures: FigureKeeper, wake: Callable[[], None]) -> None:
        self._resources = resources
        self._inbox = inbox
        self._figures = figures
        self._wake = wake
        self._queue: asyncio.Queue[Callable[[], Awaitable[None]]] = asyncio.Queue()

    async def run(self) -> None:
        """Carry out deletions until cancelled."""
        while True:
            await (await self._queue.get())()

    def clear_history(self, name: str) -> None:
        """Delete a job's history, as a record in the store requests."""

        async def work() -> None:
            request = self._resources.mirror.clears.get(name)
            if request is not None:
                await self._delete_history(name, request.value.until)
                self._inbox.cleared.append((name, request.value.until))
                self._wake()

        self._queue.put_nowait(work)

    def purge_job(self, name: str, until: int) -> None:
        """Delete what a deleted job leaves behind, up to a time (ns): its history, edits, links and ping URL."""

        async def work() -> None:
            await self._delete_history(name, until)
            await delete_records(self._resources.store, self._resources.keys, name, until)
            self._inbox.purged.append(name)
            self._wake()

        self._queue.put_nowait(work)

    def delete_job(self, name: str) -> None:
        """Delete an ephemeral job that has succeeded."""

        async def work() -> None:
            try:
                await self._resources.catalog.jobs.delete(name, by="ephemeral")
            except JobError as error:
                log.warning("can't delete an ephemeral job that has succeeded: %s", error, extra={"job": name})
            except StoreError as error:
                log.warning("can't delete an ephemeral job yet, trying again: %s", error, extra={"job": name})
                await asyncio.sleep(RETRY)
                self.delete_job(name)

        self._queue.put_nowait(work)

    async def _delete_history(self, name: str, until: int) -> None:
        async def work() -> None:
            await self._resources.history.delete(name, until=until)

        async with self._figures.writing:
            await _retry(work, HistoryError, name)


async def delete_records(store: Store, keys: Keys, name: str, until: int) -> None:
    """Delete the job's edits, links and ping URL up to `until` (ns), and repeat that until the store accepts it."""
    last = keys.edit(name, until)

    async def work() -> None:
        ping = await store.get(keys.ping(name))
        if ping is not None and keys.ping.decode(ping.value).since <= until:
            await store.commit([Guard(ping.key, ping.revision)], [Delete(ping.key)])
        while True:
            page = await store.list(keys.edit.prefix(name), limit=MAX_PARTS)
            old = [entry.key for entry in page.entries if entry.key <= last]
            if not old:
                break
            await store.commit([], [Delete(key) for key in old])
        while True:
            page = await store.list(keys.link.prefix(name))
            links = [entry.key for entry in page.entries if keys.link.decode(entry.value).since <= until]
            if not links:
                return
            await store.commit([], [Delete(key) for key in links[:MAX_PARTS]])

    await _retry(work, StoreError, name)


async def _retry(work: Callable[[], Awaitable[None]], expected: type[Exception], name: str) -> None:
    failures = FirstFailure(log)
    while True:
        try:
            return await work()
        except expected as error:
            failures.failed("can't delete a job's records yet, trying again: %s", error, job=name)
            await asyncio.sleep(RETRY)
