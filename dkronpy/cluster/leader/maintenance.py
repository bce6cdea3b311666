"""Runs the leader's maintenance of the history: pruning, archiving the audit log, indexing output, and deletions."""

import asyncio
import functools
import logging
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.clocks import ClockJumpDetector, wall_clock_offset
from dkronpy.cluster.leader.history_writer import HistoryWriter
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.cluster.leader.statistics import StatisticsWriter
from dkronpy.cluster.leader.trash import TrashKeeper
from dkronpy.core.model.job import Job
from dkronpy.core.model.retention import JobRetention, retention_overrides
from dkronpy.core.planner.batch import Inbox
from dkronpy.core.values.units import HOUR, UNLIMITED_AGE_OR_SIZE, DurationNs, TimeNs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.history.contract import AuditLog, AuditQuery, History, HistoryError, OutputLimit, RetentionPolicy
from dkronpy.storage.store.contract import Delete, Guard, Store, StoreConflictError, StoreError
from dkronpy.util.logs import FirstFailureLogger
from dkronpy.util.periodic import aligned_delay, run_periodically
from dkronpy.util.tasks import start_critical_task
from dkronpy.util.time_slices import cooperatively

log = logging.getLogger(__name__)
JobTable = Mapping[str, Versioned[Job]]

# ---- Deletes history that retention no longer keeps.

PRUNE_INTERVAL_SECONDS = 10.0
PRUNE_BATCH_DELAY_SECONDS = 0.02
CLOCK_TRUSTED_AFTER_NS = HOUR
"""After this long without a jump, the clock is trusted for every age limit. A wrong clock could wipe the history."""


async def prune_history(history: History, settings: Settings, jobs: JobTable, is_leader: Callable[[], bool]) -> None:
    """Delete expired history while this server leads, until cancelled. `jobs` has those with limits of their own."""
    retention = default_retention(settings)
    default = retention
    overrides = dict[str, RetentionPolicy]()
    policies_expire_at = 0.0
    has_more = False
    failures = FirstFailureLogger(log)
    jump_detector = ClockJumpDetector(wall_clock_offset(time.time_ns()))
    stable_since = time.monotonic_ns()
    while True:
        now = time.time_ns()
        leads = is_leader()
        if jump_detector.check(wall_clock_offset(now)) or not leads:
            has_more = False
            stable_since = time.monotonic_ns()
        try:
            if leads:
                # A busy history may always have more to delete, and must still follow changed limits.
                if not has_more or time.monotonic() >= policies_expire_at:
                    policies_expire_at = time.monotonic() + PRUNE_INTERVAL_SECONDS
                    stable_for = time.monotonic_ns() - stable_since
                    default = without_untrusted_age_limits(retention, stable_for)
                    overrides = await _job_policies(jobs, retention, stable_for)
                has_more = await history.prune(default, overrides=overrides, now=now)
            failures.succeeded()
        except HistoryError as error:
            has_more = False
            failures.failed("can't delete old history, trying again: %s", error)
        await asyncio.sleep(PRUNE_BATCH_DELAY_SECONDS if has_more else aligned_delay(PRUNE_INTERVAL_SECONDS))


def default_retention(settings: Settings) -> RetentionPolicy:
    """Return what the history keeps of jobs without limits of their own."""
    return RetentionPolicy(
        settings.retention_count,
        settings.retention_age,
        settings.retention_size,
        settings.retention_failed_count,
        settings.retention_failed_age,
        settings.retention_output,
    )


def output_limit(settings: Settings, jobs: JobTable) -> OutputLimit:
    """Return how much the history keeps of each job's outputs: what the job says, or else the settings."""

    def limit(name: str) -> int:
        own = None if (job := jobs.get(name)) is None else job.value.retention.output
        return settings.retention_output if own is None else own or UNLIMITED_AGE_OR_SIZE

    return limit


def without_untrusted_age_limits(policy: RetentionPolicy, stable_for: DurationNs) -> RetentionPolicy:
    """Return the policy without the age limits that are longer than the time since the clock last jumped."""

    def trusted(age: DurationNs | None) -> DurationNs | None:
        return age if age is None or stable_for >= min(age, CLOCK_TRUSTED_AFTER_NS) else UNLIMITED_AGE_OR_SIZE

    return replace(policy, age=trusted(policy.age), failed_age=trusted(policy.failed_age))


async def _job_policies(jobs: JobTable, default: RetentionPolicy, stable_for: DurationNs) -> dict[str, RetentionPolicy]:
    """Return the policies of jobs that have their own. What such a policy leaves out comes from `default`."""

    @functools.cache
    def policy(retention: JobRetention) -> RetentionPolicy:
        return without_untrusted_age_limits(replace(default, **retention_overrides(retention)), stable_for)

    return {name: policy(job.value.retention) async for name, job in cooperatively([*jobs.items()])}


# ---- Copies the audit log from the store to the history, and deletes what is no longer kept in either.

AUDIT_INTERVAL_SECONDS: Final = 10.0
ARCHIVED_EVENTS_IN_STORE: Final = 1000
"""How many audit events stay in the store after they were archived."""
MAX_EVENTS_IN_STORE: Final = 10_000
"""How many audit events the store keeps if the history has no audit log."""
_EVENTS_PER_WRITE: Final = 500


class AuditArchiver:
    """Moves audit events to the history's `audit_log`, if it has one, and deletes events older than `retention`."""

    def __init__(self, store: Store, mirror: Mirror, audit_log: AuditLog | None, retention: DurationNs | None) -> None:
        self._store = store
        self._mirror = mirror
        self._audit_log = audit_log
        self._retention = retention
        self._copied: dict[str, int] = {}
        """The store revision of each event that has been copied to the history."""

    async def run(self, is_leader: Callable[[], bool]) -> None:
        """Work while this server leads, until cancelled."""
        jump_detector = ClockJumpDetector(wall_clock_offset(time.time_ns()))
        stable_since = time.monotonic_ns()

        async def archive() -> None:
            nonlocal stable_since
            now = time.time_ns()
            if jump_detector.check(wall_clock_offset(now)):
                stable_since = time.monotonic_ns()
            if is_leader():
                trusted = time.monotonic_ns() - stable_since >= min(self._retention or 0, CLOCK_TRUSTED_AFTER_NS)
                await self.archive_once(now if trusted else 0)
            else:
                self._copied.clear()

        warning = "can't move acts to the history, trying again"
        errors = (StoreError, HistoryError)
        await run_periodically(archive, AUDIT_INTERVAL_SECONDS, wait_first=True, retry_on=errors, warning=warning)

    async def archive_once(self, now: TimeNs) -> None:
        """Copy and delete events once. `now` is 0 if the clock can't be trusted. Raises StoreError and HistoryError."""
        # Ids begin with the zero-padded time, so they sort by age.
        cutoff_id = "" if self._retention is None else f"{max(now - self._retention, 0):020d}"
        events = self._mirror.audit_events
        if self._audit_log is None:
            ids = sorted(events)
            old = ids[:-MAX_EVENTS_IN_STORE]
            await self._delete_from_store(old + [id for id in ids[len(old) :] if id < cutoff_id])
            return
        await self._copy(self._audit_log)
        old = sorted(events)[:-ARCHIVED_EVENTS_IN_STORE]
        await self._delete_from_store([id for id in old if self._copied.get(id) == events[id].revision])
        # A replicated history would send even a deletion of nothing through the store to all servers.
        if cutoff_id and await self._audit_log.list_newest(AuditQuery(before=cutoff_id), 1):
            await self._audit_log.prune(cutoff_id)

    async def _copy(self, audit_log: AuditLog) -> None:
        events = dict(self._mirror.audit_events)
        self._copied = {id: revision for id, revision in self._copied.items() if id in events}
        new = [id for id, entry in events.items() if self._copied.get(id) != entry.revision]
        for start in range(0, len(new), _EVENTS_PER_WRITE):
            batch = new[start : start + _EVENTS_PER_WRITE]
            await audit_log.write({id: events[id].value for id in batch})
            self._copied |= {id: events[id].revision for id in batch}

    async def _delete_from_store(self, ids: Sequence[str]) -> None:
        """Delete events from the store, unless they have changed meanwhile."""
        key = self._mirror.keys.audit_event
        # Each event takes two parts of a commit: a guard and a deletion.
        size = self._store.max_parts // 2
        for start in range(0, len(ids), size):
            events = self._mirror.audit_events
            batch = ids[start : start + size]
            guards = [Guard(key(id), events[id].revision) for id in batch if id in events]
            if not guards:
                continue
            try:
                await self._store.commit(guards, [Delete(guard.key) for guard in guards])
            except StoreConflictError:
                return  # the next round deletes the others


# ---- Indexes the outputs in the history for searches by text.

INDEX_INTERVAL_SECONDS = 60.0
"""Seconds between rounds. Outputs that change during a round are indexed once in the next."""
MAX_INDEXING_TIME_FRACTION = 0.1
"""Indexing pauses between batches, so that it doesn't keep results from being written."""


async def index_outputs(history: History, is_leader: Callable[[], bool]) -> None:
    """Index outputs until cancelled. A shared index is only updated by the leader, a local one by every server."""
    failures = FirstFailureLogger(log)
    while True:
        started_at = time.monotonic()
        has_more = False
        if history.has_local_index or is_leader():
            try:
                has_more = await history.update_text_index()
                failures.succeeded()
            except HistoryError as error:
                failures.failed("can't index outputs in the history, trying again: %s", error)
        pause = (time.monotonic() - started_at) * (1 / MAX_INDEXING_TIME_FRACTION - 1)
        await asyncio.sleep(pause if has_more else INDEX_INTERVAL_SECONDS)


# ---- Deletes histories, deleted jobs' records and ephemeral jobs in batches, while the leader continues.

DELETE_RETRY_SECONDS = 2.0
BATCH_DELAY_SECONDS = 0.1
"""The pause after a batch, in which the next one gathers."""
JOBS_PER_BATCH = 250
_BatchWork = Callable[[Mapping[str, TimeNs]], Awaitable[None]]


@dataclass(eq=False, repr=False)
class DeletionQueue:
    """Deletes in the background, reports finished deletions to the scheduler's inbox, and then calls `_wake`."""

    _resources: LeaderResources
    _inbox: Inbox
    _statistics: StatisticsWriter
    _writer: HistoryWriter
    _wake: Callable[[], None]
    _queue: asyncio.Queue[Callable[[], Awaitable[None]]] = field(default_factory=asyncio.Queue)
    _deleted_jobs: dict[str, TimeNs] = field(default_factory=dict)
    """The jobs to purge, each up to a time."""
    _ephemeral_jobs: dict[str, TimeNs] = field(default_factory=dict)
    """The jobs to delete, each with the time of the edit that the scheduler knows."""

    def __post_init__(self) -> None:
        self._trash = TrashKeeper(self._resources)

    def count_waiting_jobs(self) -> int:
        """Return how many jobs wait to be deleted or purged."""
        return len(self._ephemeral_jobs) + len(self._deleted_jobs)

    async def run(self) -> None:
        """Carry out deletions until cancelled."""
        async with asyncio.TaskGroup() as group:
            start_critical_task(group, self._trash.run(CLOCK_TRUSTED_AFTER_NS), "the trash")
            while True:
                await (await self._queue.get())()

    def add(self, work: Callable[[], Awaitable[None]]) -> None:
        """Add other work, for which later deletions have to wait."""
        self._queue.put_nowait(work)

    def clear_history(self, name: str) -> None:
        """Delete a job's history, as a record in the store requests."""

        async def work() -> None:
            request = self._resources.mirror.clears.get(name)
            if request is not None:
                until = request.value.until
                await self._writer.flush_jobs({name: until})  # Queued results would bring their runs back.
                async with self._statistics.write_lock:
                    await _retry(lambda: self._resources.history.delete(name, until=until), HistoryError)
                self._inbox.cleared.append((name, until))
                self._wake()

        self._queue.put_nowait(work)

    def purge_job(self, name: str, until: TimeNs) -> None:
        """Delete what a deleted job leaves behind, up to a time: its history, edits, links and ping URL. If the job
        is in the trash, its history and edits move there first."""
        self._add_to_batch(self._deleted_jobs, name, until, self._purge)

    def delete_job(self, job: Job) -> None:
        """Delete an ephemeral job that has succeeded."""
        self._add_to_batch(self._ephemeral_jobs, job.name, job.since, self._delete_jobs)

    def delete_retired(self, job: Job) -> None:
        """Delete a retired step or chain, unless it has been written again since."""

        async def delete() -> None:
            stored = self._resources.mirror.jobs.get(job.name)
            if stored is None or stored.value.since != job.since:
                return
            try:
                await self._resources.catalog.chains.delete(job.name, by=job.retired_by, expect=stored.revision)
            except JobError as error:
                log.warning("can't delete a job that an apply has removed: %s", error, extra={"job": job.name})

        self.add(lambda: _retry(delete, StoreError))

    def _add_to_batch(self, waiting: dict[str, TimeNs], name: str, time: TimeNs, work: _BatchWork) -> None:
        if not waiting:
            self.add(functools.partial(self._run_batch, waiting, work))
        waiting[name] = time

    async def _run_batch(self, waiting: dict[str, TimeNs], work: _BatchWork) -> None:
        batch = {name: waiting.pop(name) for name in [*islice(waiting, JOBS_PER_BATCH)]}
        if is_behind := bool(waiting):
            self.add(functools.partial(self._run_batch, waiting, work))
        await work(batch)
        await asyncio.sleep(0 if is_behind else BATCH_DELAY_SECONDS)

    async def _purge(self, jobs: Mapping[str, TimeNs]) -> None:
        await self._writer.flush_jobs(jobs)  # A repeated result or late output would bring its run back.
        await _retry(lambda: self._trash.keep(jobs), (StoreError, HistoryError))
        async with self._statistics.write_lock:
            await _retry(lambda: self._resources.history.delete_many(jobs), HistoryError)
        await _retry(lambda: self._resources.catalog.jobs.purge(jobs), StoreError)
        self._inbox.purged.extend(jobs.items())
        self._wake()

    async def _delete_jobs(self, jobs: Mapping[str, TimeNs]) -> None:
        refusals = await _retry(lambda: self._resources.catalog.jobs.delete_ephemeral(jobs), StoreError)
        for name, error in refusals.items():
            log.warning("can't delete an ephemeral job that has succeeded: %s", error, extra={"job": name})


async def _retry[Value](
    work: Callable[[], Awaitable[Value]], expected: type[Exception] | tuple[type[Exception], ...]
) -> Value:
    return await retry(work, expected, "can't delete the records of jobs yet", lambda: DELETE_RETRY_SECONDS)
