"""Imports the jobs that Dkron 2 to 4 has left in a server's data directory, without changing Dkron's files.

This "takeover" happens once, when the servers start. Each server offers the position of its Raft log in the store, and
the rules in `model/takeover.py` choose the one server that imports its directory."""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.jobs.restore import JobBackup
from dkronpy.cluster.config import TakeOver
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes.member import Member, has_zero_count
from dkronpy.core.model.runs.execution_spec import parse_execution
from dkronpy.core.planner.placement.targeting import expected_members
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.feature import FeatureHost
from dkronpy.features.migration.importer.dump import DumpError
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.kinds import TAKEOVER
from dkronpy.features.migration.model.takeover import DkronTakeoverState, RaftLogPosition
from dkronpy.features.migration.sources.dkron.data.directory import DkronData, is_data_dir, read_data_dir
from dkronpy.features.migration.sources.dkron.importer import convert_dump, read_time_field
from dkronpy.storage.catalog.writing import JobError, Writer
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.plain_text import join_names

log = logging.getLogger(__name__)

EDIT_AUTHOR: Final = "takeover"
POLL_INTERVAL_SECONDS: Final = 0.1
WRITE_RETRY_SECONDS: Final = 1.0
MAX_LISTED_JOBS: Final = 100
MAX_START_DELAY_NS: Final = 5 * SECOND
"""A fire that was due this shortly before Dkron's last write may not have started yet."""
PACKAGE_DATA_DIR: Final = Path("/dkron.data")
"""The directory in which Dkron keeps its data if it was installed from a system package."""
DKRON_1_FILE: Final = "dkron.db"


class DkronTakeover(Writer):
    """Carries out one server's part of the takeover, and sets `host.waiting` when it must wait for other servers."""

    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host.catalog.store, host.catalog.mirror, host.catalog.now)
        self._host = host
        self._settings = host.settings()
        self._name = self._settings.node_name
        self._raft_dir = self._settings.data_dir.absolute() / "raft"
        self._enabled = self._settings.take_over is not TakeOver.NEVER
        self._has_data = self._enabled and is_data_dir(self._settings.data_dir)
        self._newer_data_warning = ""
        """A warning if Dkron has used the directory since the takeover."""

    def check_addresses(self) -> None:
        """Warn if Dkron's clients and nodes can't reach this server, because its default addresses differ."""
        unset = [name for name in ("http_addr", "bind_addr") if name not in self._settings.given_fields]
        if self._has_data and unset:
            names = " and ".join(unset).replace("_", "-")
            log.warning("unlike Dkron, this server only listens on loopback by default: set %s", names)

    @property
    def _state(self) -> DkronTakeoverState:
        stored = self._mirror.get(TAKEOVER, None)
        return DkronTakeoverState() if stored is None else stored.value

    async def _update_state(self, change: Callable[[DkronTakeoverState], DkronTakeoverState]) -> None:
        await self._update(TAKEOVER, None, lambda old: change(old or DkronTakeoverState()))

    def blocking_reason(self) -> str | None:
        """Return why no job may fire yet, or None. A server without Dkron's data only waits for live servers."""
        state = self._state
        if state.ended or not state.logs:
            return None
        return state.describe_progress() if self._has_data or any(map(self._is_alive, state.logs)) else None

    def _is_alive(self, server: str) -> bool:
        return any(each.name == server and each.is_alive and not _is_dkron(each) for each in self._host.members())

    async def run(self) -> None:
        """Return once the cluster has Dkron's jobs, or needs none from this server. The mirror must be loaded. Raises
        StartError."""
        data = await self._read() if self._has_data and not self._state.ended else None
        if data is not None and not data.index:  # this server never joined Dkron's cluster
            data = None
            self._has_data = False
        while True:
            try:
                if data is not None:
                    await self._offer(data)
                elif self._name in self._state.logs and not self._state.ended:
                    await self._update_state(lambda state: state.without_offer(self._name))
                break
            except (StoreError, HistoryError) as error:
                log.warning("can't take over Dkron's jobs; trying again: %s", error)
                await asyncio.sleep(WRITE_RETRY_SECONDS)
        if self._has_data and self._state.taker:
            await self._check_for_newer_data(data)
        for warning in self.warnings():
            log.warning("%s", warning)

    async def _read(self) -> DkronData:
        try:
            return await asyncio.to_thread(read_data_dir, self._raft_dir.parent)
        except DumpError as error:
            fix = "To start without this directory, add --take-over=never"
            raise StartError(f"can't take over Dkron's jobs: {error}. {fix}") from error

    async def _offer(self, data: DkronData) -> None:
        """Offer this server's Raft log until the takeover ends, and import the data if this server is chosen."""
        own_log = RaftLogPosition(data.term, data.index, data.voters)
        last_message = ""

        def offering(state: DkronTakeoverState) -> DkronTakeoverState:
            used = any(not job.value.source for job in self._mirror.jobs.values())
            alone = self._settings.take_over is TakeOver.ALONE and not self._is_alive(state.taker)
            return state.with_offer(self._name, own_log, alone=alone, has_jobs=used, now=self._now())

        while not (state := self._state).ended:
            # The offer is checked in every round, because a starting server may switch to another server's store.
            if offering(state) != state:
                await self._update_state(offering)
            elif state.taker == self._name:
                await self._import_data(data, catch_up=state.newest_server == self._name and not state.missing_voters)
            else:
                if state.describe_progress() != last_message:
                    last_message = state.describe_progress()
                    log.info("%s", last_message)
                self._host.waiting.set()
                await asyncio.sleep(POLL_INTERVAL_SECONDS)

    # ---- the import

    async def _import_data(self, data: DkronData, *, catch_up: bool) -> None:
        """Write the jobs and executions. With `catch_up`, the fires since Dkron stopped are still due."""
        jobs = await asyncio.to_thread(convert_dump, data.dump, now=self._now())
        backup = await asyncio.to_thread(
            JobBackup, (job.document for job in jobs if not job.problem), self._mirror, ANY_NAMES
        )
        since = _unfired_since(data, jobs) if catch_up else {}
        try:
            await backup.store(self._host.catalog.jobs, by=EDIT_AUTHOR, since=since)
        except JobError as error:
            raise StartError(f"jobs have changed during the takeover ({error}): start this server again") from error
        imported = [job for job in jobs if not job.problem and job.name in backup.jobs]
        executions = sum([await self._write_executions(job) for job in imported])
        refused = [(job.name, job.problem) for job in jobs if job.problem]
        refused += [(name, str(error)) for name, error in backup.refused]
        _log_changes(imported, refused)
        left_out = tuple(name for name, _ in refused[:MAX_LISTED_JOBS])
        unplaced = tuple(self._without_nodes(backup.jobs)[:MAX_LISTED_JOBS])
        await self._update_state(lambda state: replace(state, ended=self._now(), left_out=left_out, unplaced=unplaced))
        counts = f"{len(imported)} of Dkron's {len(jobs)} jobs and {executions} executions"
        log.info("took over %s from %s; its files are unchanged", counts, self._raft_dir)

    async def _write_executions(self, job: ImportedJob) -> int:
        """Write the job's executions to the history, and return how many were valid."""
        parsed = []
        for execution in job.executions:
            try:
                parsed.append(parse_execution(execution, job.name))
            except SpecError as error:
                log.warning("left out Dkron's execution %s: %s", execution["group"], error, extra={"job": job.name})
        if parsed:
            await self._host.history.write([each for each, _ in parsed], [output for _, output in parsed if output])
        return len(parsed)

    # ---- warnings after the takeover

    async def _check_for_newer_data(self, data: DkronData | None) -> None:
        """Prepare a warning if this directory is newer than the imported one, as after a return to Dkron."""
        state = self._state
        try:
            if data is None and (self._raft_dir / "raft.db").stat().st_mtime_ns > state.ended:
                data = await asyncio.to_thread(read_data_dir, self._raft_dir.parent)
        except (DumpError, OSError) as error:
            log.warning("can't tell whether Dkron has run since the takeover: %s", error)
        if data is None or data.index <= state.logs[state.taker].index:
            return
        # If a quorum offered its logs, extra entries from before the takeover don't count: Dkron never committed them.
        if data.last_written > state.ended or state.missing_voters:
            fix = f"dkron import dkron {self._raft_dir} --replace imports them"
            self._newer_data_warning = f"{self._raft_dir} has changes that were not taken over: {fix}"

    def faults(self) -> list[str]:
        """Return a message if some nodes still run Dkron. Jobs that also have other nodes would skip them silently."""
        if remaining := sorted(member.name for member in self._host.members() if member.is_alive and _is_dkron(member)):
            return [f"Dkron still runs on {join_names(remaining)}: these nodes get no jobs until you replace it"]
        return []

    def warnings(self) -> list[str]:
        """Return warnings about jobs and nodes that have not moved from Dkron."""
        warnings = self.faults()
        is_empty = not self._has_data and not self._mirror.jobs
        if self._enabled and is_empty and (elsewhere := self._describe_other_data()):
            warnings.append(f"this server has no jobs, and Dkron's are in {elsewhere}")
        if self._has_data and (unplaced := self._without_nodes(self._state.unplaced)):
            fix = "start the nodes that had them, or give the jobs other tags"
            warnings.append(f"no node has the tags of Dkron's jobs {join_names(unplaced)}, so they don't run: {fix}")
        if self._has_data and (leftover := self._describe_unimported_data()) and is_data_dir(self._raft_dir.parent):
            warnings.append(f"{leftover}. To end this warning, move that directory away")
        return warnings

    def _without_nodes(self, names: Iterable[str]) -> list[str]:
        """Return the jobs that should run, but whose tags no node has."""
        nodes = self._host.nodes()
        jobs = (job for name in names if (job := self._mirror.definitions.get(name)) and not job.disabled)
        wanted = (job for job in jobs if not any(map(has_zero_count, job.tags.values())))
        return [job.name for job in wanted if not expected_members(job.tags, nodes)]

    def _describe_other_data(self) -> str:
        """Return another place where a Dkron has left its data, and how to import it."""
        hidden = os.path.isdir(PACKAGE_DATA_DIR) and not os.access(PACKAGE_DATA_DIR, os.X_OK)
        if hidden or is_data_dir(PACKAGE_DATA_DIR):
            fix = f"stop both, copy its raft/ to {self._raft_dir} for this server's user, and start again"
            return f"{PACKAGE_DATA_DIR}: {fix}"
        name = next(iter(self._settings.backend_machine), DKRON_1_FILE)
        if not os.path.isfile(name):
            return ""
        file = os.path.abspath(name)  # only now, because the working directory may be deleted
        return f"{file}: dkron import boltdb {file} imports them"

    def _describe_unimported_data(self) -> str:
        state = self._state
        command = f"dkron import dkron {self._raft_dir}"
        if state.ended and not state.taker:
            return f"Dkron's jobs were not taken over, because the cluster has jobs of its own: {command} adds them"
        if missing := [name for name in state.left_out if name not in self._mirror.jobs]:
            names = join_names(missing)
            return f"Dkron's jobs {names} were not taken over, and don't run: {command} --dry-run says why"
        return self._newer_data_warning


def _is_dkron(member: Member) -> bool:
    return "rpc_addr" in member.tags and "dkron_version" not in member.tags


def _unfired_since(data: DkronData, jobs: Sequence[ImportedJob]) -> dict[str, TimeNs]:
    """Return for each job the time after which Dkron has started none of its fires."""
    since = {}
    for source, job in zip(data.dump.jobs, jobs, strict=True):
        try:
            next_fire = read_time_field(source, "next")
        except ValueError:  # the next fire is after the year 2262, so none is overdue
            continue
        # Dkron stores a job's next fire before it starts a run, but not when it skips one, so `next` may be stale.
        run_starts = [run["group"] or 0 for run in job.executions]
        since[job.name] = max(next_fire - 1, data.last_written - MAX_START_DELAY_NS, *run_starts)
    return since


def _log_changes(imported: Sequence[ImportedJob], refused: Sequence[tuple[str, str]]) -> None:
    """Log each difference once, with the jobs that it concerns."""
    changes: dict[str, list[str]] = {}
    for job in imported:
        for change in job.changes:
            changes.setdefault(change.text, []).append(job.name)
    for text, names in changes.items():
        log.warning("Dkron's %s %s: %s", "job" if len(names) == 1 else "jobs", join_names(names), text)
    for name, problem in refused:
        log.error("Dkron's job %s was not taken over, and does not run: %s", name, problem)
