"""Watches a server's job directory (`--job-dir`), and keeps the cluster's jobs in line with the files in it."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.api.base.known_names import names_in
from dkronpy.core.model.job import Job, count_dependents
from dkronpy.core.model.records import ConcurrencyGroup
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.dsari.config_files import directory_signature
from dkronpy.features.dsari.jobs import JobDirectoryContent, load_job_directory
from dkronpy.features.dsari.kinds import SOURCES
from dkronpy.features.dsari.model import RELEASE_OFFSET_NS, SourceRecord, SourceReport, SourceState
from dkronpy.features.dsari.values import DsariConfigError
from dkronpy.storage.catalog import writing
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.tasks import wait_for_event
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

# ---- Writes the directory's jobs and concurrency groups to the store, and removes those that have disappeared.
#
# Each write fails if the job has changed since it was read, so several servers and users can write at the same time.

JOBS_PER_BATCH: Final = 100
"""The number of jobs handled before other tasks get a turn."""


@dataclass(eq=False)
class DirectoryJobWriter:
    """Writes the content of the directory `source` while `is_current` returns true. Jobs that have disappeared are
    disabled and marked (`Job.removed_from`); with `delete` they are deleted."""

    catalog: Catalog
    source: str
    by: str
    delete: bool
    is_current: Callable[[], bool]

    async def define(self, jobs: Mapping[str, Job], groups: Mapping[str, int]) -> list[str]:
        """Write the jobs and groups that differ. Returns the problems. Raises StoreError."""
        problems = [await self._define_group(name, slots) for name, slots in groups.items()]
        dependents = count_dependents(jobs.values())
        problems += await self._write_each(jobs, lambda name: self._put(jobs[name], dependents[name]))
        return [problem for problem in problems if problem]

    def find_missing(self, jobs: Mapping[str, Job], groups: Mapping[str, int]) -> tuple[list[str], list[str]]:
        """Return the stored jobs and groups that came from the directory but are no longer in it."""
        stored_jobs = self.catalog.mirror.jobs.items()
        stored_groups = self.catalog.mirror.concurrency_groups.items()
        missing_jobs = [name for name, job in stored_jobs if name not in jobs and self._is_owned(job.value)]
        missing_groups = [name for name, group in stored_groups if name not in groups and self._is_owned(group.value)]
        return missing_jobs, missing_groups

    async def remove(self, jobs: Iterable[str], groups: Iterable[str]) -> list[str]:
        """Disable or delete missing jobs and groups. Returns the problems. Raises StoreError."""
        problems = await self._write_each(jobs, self._remove)
        for name in groups:
            if self.is_current():
                await self._remove_group(name)
        return problems

    def describe_orphans(self, jobs: Mapping[str, Job]) -> list[str]:
        """Return a problem for each job whose parent is no longer in the directory."""
        known = self.catalog.mirror.jobs
        return [
            f"job {name}: its parent {parent} is disabled, because it is no longer in {self.source}"
            for name, job in jobs.items()
            for parent in job.parents
            if parent in known and known[parent].value.removed_from == self.source
        ]

    def _is_owned(self, record: Job | ConcurrencyGroup) -> bool:
        """Whether a job or group is to be removed once the directory no longer defines it. With `delete`, that includes
        jobs that another server has only disabled."""
        return record.source == self.source or (self.delete and record.removed_from == self.source)

    async def _put(self, job: Job, dependents: int) -> None:
        """Store a job, unless that would overwrite a different job that a user created. Raises JobError, StoreError."""
        current = self.catalog.mirror.jobs.get(job.name)
        old = None if current is None else current.value
        if old is not None and _is_user_created(old):
            as_user_job = replace(job, since=old.since, created=old.created, source="")
            if as_user_job != old:
                fix = "delete or rename one of them"
                raise writing.JobError("name", f"a different job of this name exists outside this directory: {fix}")
        await self.catalog.jobs.put(job, by=self.by, dependents=dependents)
        if old is not None and old.removed_from:
            log.info("job is back in its directory: enabled again", extra={"directory": self.source, "job": job.name})

    async def _remove(self, name: str) -> None:
        """Disable or delete a job. Fails if the store does, or if other jobs depend on a job that is to be deleted."""
        while (job := self.catalog.mirror.jobs.get(name)) is not None and self._is_owned(job.value):
            try:
                if self.delete:
                    await self.catalog.jobs.delete(name, by=self.by, expect=job.revision, take=True)
                    outcome = "deleted"
                else:
                    disabled = replace(job.value, source="", removed_from=self.source, disabled=True)
                    await self.catalog.jobs.put(disabled, by=self.by, expect=job.revision, take=True)
                    outcome = "disabled until it is back; its history is kept"
            except writing.EditConflictError, writing.JobNotFoundError:
                continue  # changed or deleted in the meantime
            log.warning("job is no longer in its directory: %s", outcome, extra={"directory": self.source, "job": name})
            return

    async def _define_group(self, name: str, slots: int) -> str:
        """Define a group. Returns the problem, or an empty string. Raises StoreError."""
        group = self.catalog.mirror.concurrency_groups.get(name)
        old = ConcurrencyGroup(slots) if group is None else group.value
        if group is not None and _is_user_created(old) and old.max != slots:
            return f"concurrency group {name}: a different group of this name exists outside this directory: delete it"
        try:
            if group is None or (old.max, old.source) != (slots, self.source):
                await self.catalog.groups.define(name, slots, old.description, by=self.by, source=self.source)
        except writing.JobError as error:
            return f"concurrency group {name}: {error}"
        return ""

    async def _remove_group(self, name: str) -> None:
        """Delete a group, or only detach it from the directory. It then keeps its limit for other jobs that use it."""
        group = self.catalog.mirror.concurrency_groups.get(name)
        if group is None or not self._is_owned(group.value):
            return
        writer = self.catalog.groups
        is_used = any(name in job.value.concurrency_groups for job in self.catalog.mirror.jobs.values())
        if self.delete and not is_used:
            await writer.undefine(name, by=self.by, source=self.source)
        else:
            old = group.value
            await writer.define(name, old.max, old.description, by=self.by, take=True, removed_from=self.source)
        log.warning("concurrency group %s is no longer in its directory", name, extra={"directory": self.source})

    async def _write_each(self, names: Iterable[str], write: Callable[[str], Awaitable[None]]) -> list[str]:
        """Call `write` for each job while the content is current. Retries jobs that need another one first, such as
        dependents whose parents come later. Returns the problems."""
        remaining = list(names)
        problems: list[str] = []
        while remaining:
            deferred: dict[str, writing.JobError] = {}
            for number, name in enumerate(remaining, 1):
                if not self.is_current():
                    return problems
                if number % JOBS_PER_BATCH == 0:
                    await asyncio.sleep(0)
                try:
                    await write(name)
                except (writing.ParentNotFoundError, writing.HasDependentsError) as error:
                    deferred[name] = error
                except writing.JobError as error:
                    problems.append(f"job {name}: {error}")
            if len(deferred) == len(remaining):
                return problems + [f"job {name}: {error}" for name, error in deferred.items()]
            remaining = list(deferred)
        return problems


def _is_user_created(record: Job | ConcurrencyGroup) -> bool:
    """Whether a job or group has never belonged to a directory."""
    return not (record.source or record.removed_from)


# ---- Decides which server's files apply if the servers have different versions of the directory.


class DirectoryVersions(writing.Writer):
    """Stores the current version of each directory. The newest files win, and the larger digest breaks a tie."""

    def is_current(self, directory: str, digest: str) -> bool:
        """Whether the version with this digest is the current one, as far as this server knows."""
        source = self._mirror.table(SOURCES).get(directory)
        return source is not None and source.value.digest == digest

    async def claim(self, directory: str, digest: str, modified_at: TimeNs, *, by: str, force: bool) -> bool:
        """Make a version the current one, unless another server's is newer and `force` is false. Return whether the
        version is current afterwards."""

        def make(old: SourceRecord | None) -> SourceRecord:
            changed = modified_at + RELEASE_OFFSET_NS
            if old is not None:
                if old.digest == digest:
                    return old
                if force or old.by == by:  # this server's earlier files are older, whatever their times say
                    changed = max(changed, old.newest + 1)
                elif (old.newest, old.digest) > (changed, digest):
                    return old
            return SourceRecord(digest, changed, self._now(), by)

        _, record = await self._update(SOURCES, directory, make)
        return record.digest == digest


# ---- Notices when the directory changes.
#
# The watcher checks the directory twice a second, and applies it once a change has settled, or at once after `reload`.
# Jobs record the directory they come from (`Job.source`). Jobs that disappear are removed only after some seconds, as
# files can be missing for a moment while they are saved or copied. An invalid directory changes nothing. Unchanged jobs
# are not written, so several servers can follow the same directory.

POLL_INTERVAL_SECONDS: Final = 0.5
RETRY_DELAY_SECONDS: Final = 5.0
"""Seconds until the same content is applied again, if the store failed or jobs have disappeared."""


class JobWatcher:
    """Follows one server's job directory. With `delete`, jobs that disappear are deleted
    instead of disabled."""

    def __init__(self, path: Path, node: str, catalog: Catalog, *, keeps_files: bool, delete: bool = False) -> None:
        self.report = SourceReport(str(path))
        """The result of the last attempt."""
        self._path = path
        self._node = node
        self._catalog = catalog
        self._mirror = catalog.mirror
        # Versions are dated by the system's clock, because that clock also dates this server's files.
        self._versions = DirectoryVersions(catalog.store, catalog.mirror, time.time_ns)
        self._keeps_files = keeps_files
        self._delete = delete
        self._threads = DaemonThreadPool(f"the job directory {path}")
        self._reload = asyncio.Event()
        self._included: Path | None = None
        """The directory of further files, according to the last configuration."""
        self._pending_removal_digest = ""
        """The digest of the last applied content, if jobs had disappeared from it."""

    def reload(self) -> None:
        """Apply the directory at once, even if another server has newer files."""
        self._reload.set()

    async def run(self) -> None:
        """Follow the directory until cancelled."""
        await self._mirror.loaded.wait()
        previous: object = None
        applied: object = None
        names: object = None
        force = False
        while True:
            force = force or self._reload.is_set()
            self._reload.clear()
            current = await self._threads.run(directory_signature, self._path, self._included)
            if self.report.state is SourceState.REFUSED and names != self._count_names():
                applied = None
            # The files must be the same in two polls in a row, so that a save in progress is not read.
            if force or (current == previous and current != applied):
                names = self._count_names()
                if await self._sync(force=force):
                    applied = current
                    force = False
                else:
                    applied = None
                    await wait_for_event(self._reload, RETRY_DELAY_SECONDS)
            previous = current
            await wait_for_event(self._reload, POLL_INTERVAL_SECONDS)

    async def _sync(self, *, force: bool) -> bool:
        """Read the directory and apply it. Returns false if that must be repeated."""
        directory = self.report.directory
        try:
            content = await self._threads.run(self._read)
        except DsariConfigError as error:
            self._report(SourceState.REFUSED, None, map(str, error.problems))
            return True
        except Exception as error:
            # A file must never stop the server. This is a bug: `_read` should have rejected the file.
            log.exception("cannot read the job directory", extra={"directory": directory})
            self._report(SourceState.REFUSED, None, [f"the directory can't be read: {error!r}"])
            return True
        merged = content.merged
        self._included = merged.include_dir
        try:
            problems = None
            # If this server's content is the current one, its new content is newer, even if its files are older.
            latest = force or self._versions.is_current(directory, self.report.digest)
            if await self._versions.claim(directory, merged.digest, merged.modified_at, by=self._node, force=latest):
                problems = await self._apply(content, wait_for_missing=not force)
        except StoreError as error:
            self._report(SourceState.PENDING, content, [f"cannot write to the store: {error}"])
            return False
        if problems is None or not self._versions.is_current(directory, merged.digest):
            source = self._mirror.table(SOURCES).get(directory)
            who = "another server" if source is None else source.value.by
            newer = f"{who} has newer files in {self._path}: update these files, or send HUP to use them"
            self._report(SourceState.OUTDATED, content, [newer])
            return True
        self._report(SourceState.APPLIED, content, problems)
        return not self._pending_removal_digest

    async def _apply(self, content: JobDirectoryContent, *, wait_for_missing: bool) -> list[str]:
        """Write what differs. Removes missing jobs at once, or with `wait_for_missing` when the same content is applied
        again. Returns the problems. Raises StoreError."""
        source = self.report.directory
        digest = content.merged.digest
        groups = content.config.groups
        author = f"directory {self._path} on {self._node}"
        is_current = partial(self._versions.is_current, source, digest)
        writer = DirectoryJobWriter(self._catalog, source, author, self._delete, is_current)
        problems = await writer.define(content.jobs, groups)
        missing = writer.find_missing(content.jobs, groups)
        if any(missing) and wait_for_missing and self._pending_removal_digest != digest:
            self._pending_removal_digest = digest
            return problems
        self._pending_removal_digest = ""
        return [*problems, *await writer.remove(*missing), *writer.describe_orphans(content.jobs)]

    def _read(self) -> JobDirectoryContent:
        """Read and check everything. Runs in a thread, because it can take seconds. Raises DsariConfigError."""
        # The table is copied because the event loop changes it while this thread reads.
        stored = [job.value for job in self._mirror.jobs.copy().values()]
        names = names_in(self._mirror, self._mirror.table(CHANNELS), keeps_files=self._keeps_files)
        source = self.report.directory
        return load_job_directory(self._path, names, source=source, now=self._catalog.now(), stored=stored)

    def _count_names(self) -> tuple[object, ...]:
        """Return a value that changes when something is created that a refused job may have lacked."""
        mirror = self._mirror
        tables = (mirror.calendars, mirror.table(CHANNELS), mirror.concurrency_groups, mirror.roles, mirror.secrets)
        return *map(len, tables), mirror.settings

    def _report(self, state: SourceState, content: JobDirectoryContent | None, problems: Iterable[str]) -> None:
        old = self.report
        new = replace(old, state=state, at=self._catalog.now(), problems=tuple(problems))
        if content is not None:
            merged = content.merged
            jobs = tuple(sorted(content.jobs))
            warnings = tuple(map(str, content.warnings))
            new = replace(new, digest=merged.digest, files=merged.files, jobs=jobs, warnings=warnings)
        self.report = new
        extra = {"directory": new.directory, "state": new.state.value}
        for warning in new.warnings if new.warnings != old.warnings else ():
            log.warning("job directory: %s", warning, extra=extra)
        for problem in new.problems:
            log.error("job directory: %s", problem, extra=extra)
        if state is SourceState.REFUSED:
            log.error("invalid job directory: its jobs stay as they are", extra=extra)
        elif state is SourceState.APPLIED:
            log.info("job directory applied: %d jobs", len(new.jobs), extra=extra)
