"""Stores what hosts report about external runs, which are runs of a job that something outside the cluster starts.

A host names its run by an `id` of its own. The cluster gives the run a `run_id`, a number close to its start time. A
fire counts as missed if no run is reported for it."""

import logging
import zlib
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.common_cause import EXAMINED_TAIL_BYTES, find_common_cause
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk, Reason, Trigger
from dkronpy.core.model.runs.external_run_spec import ExternalRunSpec
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.results.executions import MAX_ERROR_CHARS, with_result
from dkronpy.core.planner.results.external_runs import early_start_allowance, result_from_report
from dkronpy.core.planner.state.host_reports import EXTERNAL_RUN_RETENTION_NS
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.fields import MAX_TEXT_CHARS
from dkronpy.core.values.units import HOUR, SECOND, TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import NotExternalError, Now, Writer, guard_unchanged
from dkronpy.storage.history.contract import ExecutionQuery, History, HistoryError
from dkronpy.storage.store.contract import Put, Store

log = logging.getLogger(__name__)


MAX_RUN_ID_OFFSET_NS: Final = SECOND // 20
"""A run's id is up to this much later than its start, to keep it apart from a fire and from runs on other hosts."""
START_TOLERANCE_NS: Final = HOUR
"""A run in the history matches a report if their start times are this close. The host's clock may have been set."""
_FIRE_SEARCH_EXECUTIONS: Final = 20
"""The newest fire is looked for among this many executions, because unscheduled runs may have followed it."""
_COPY_CHUNK_BYTES: Final = 1 << 20


class ExternalRunWriter(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Now, history: History, feed: OutputFeed) -> None:
        super().__init__(store, mirror, now)
        self._history = history
        self._feed = feed

    async def put(self, name: str, id: str, spec: ExternalRunSpec, *, by: str) -> ExecutionKey:
        """Store what a host reports about its run `id`, and return the key of the run's execution. Reports may come
        late, repeatedly and in any order.

        Raises JobNotFoundError, NotExternalError, and HistoryError if the history is needed to recognise an old run."""
        while True:
            now = self._now()
            existing = self._get_report(name, id)
            new = _build_report(spec, now, by)
            if existing is None:
                job = self.require_external_job(name)
                started = new.started or now
                # A run stays in the store for some time after its end, so only old runs must be sought in the history.
                if started < now - EXTERNAL_RUN_RETENTION_NS // 2:
                    stored = await self._find_in_history(name, id, started)
                    if stored is not None:
                        return await self._replace_lost(stored, new)
                new = await self.complete_first_report(job, id, new)
            else:
                new = existing.value.merge(new)
                if not existing.value.host:
                    job = self.require_external_job(name)
                    new = replace(new, missed=await self._find_missed_fire(job, new.local or new.started or now))
            key = ExecutionKey(name, new.run_id, 1, new.host)
            report_key = self._keys.host_report(name, id)
            # Output that arrived before the first report was stored under a preliminary key without a host name.
            preliminary_key = None if existing is None or existing.value.host else ExecutionKey(name, new.run_id, 1, "")
            if preliminary_key is not None:
                await self._copy_output(preliminary_key, key)
            if new.failed and (existing is None or existing.value.finished is None):
                error_text = spec.error.encode(errors="replace") or await self.read_output_tail(name, new)
                new = replace(new, cause=find_common_cause(error_text, new.host))
            if existing is not None and new == existing.value:
                if await self._confirm_unchanged(report_key, existing):
                    return key
            elif await self._commit_report(report_key, existing, new):
                if preliminary_key is not None:  # more may have arrived before the commit
                    await self._copy_output(preliminary_key, key)
                    # Output can only be deleted together with its execution.
                    await self._history.write([Execution(*preliminary_key)], [])
                    await self._history.rewrite(name, {preliminary_key: None})
                return key

    async def put_output(self, name: str, id: str, offset: int, data: bytes) -> ExecutionKey:
        """Store part of a run's output, and return the key of the run's execution. The output may arrive before the
        first report of the run. Then the key is preliminary. Raises what `put` raises."""
        while True:
            existing = self._get_report(name, id)
            if existing is None:
                job = self.require_external_job(name)
                stored = await self._find_in_history(name, id)
                if stored is None:
                    now = self._now()
                    report = HostReport(self._allocate_run_id(job, id, now), max(now, job.created))
                    await self._commit_report(self._keys.host_report(name, id), None, report)
                    continue
                key = stored.key
            else:
                key = ExecutionKey(name, existing.value.run_id, 1, existing.value.host)
            await self._history.write_output(OutputChunk(*key, offset, data))
            self._feed.notify(key)
            # If the host is known by now, the output has to be stored under its name.
            if key.node or await self._confirm_unchanged(self._keys.host_report(name, id), existing):
                return key

    async def _commit_report(self, key: str, old: Versioned[HostReport] | None, new: HostReport) -> bool:
        return await self._commit([guard_unchanged(key, old)], [Put(key, encode(new))]) is not None

    async def read_output_tail(self, name: str, report: HostReport) -> bytes:
        """Return the end of a run's output, which may show why it failed, or nothing if the end has not arrived."""
        if not report.output_size:
            return b""
        key = ExecutionKey(name, report.run_id, 1, report.host)
        try:
            output = (await self._history.read_tails([key], tail=EXAMINED_TAIL_BYTES)).get(key)
        except HistoryError as error:
            log.warning("can't look for the cause of a failure: %s", error, extra={"job": name})
            return b""
        return output.data if output is not None and output.size >= report.output_size else b""

    def _get_report(self, name: str, id: str) -> Versioned[HostReport] | None:
        """Return the stored report of a run, if there is one. Raises JobNotFoundError."""
        self._require_job(name)
        return self._mirror.host_reports.get((name, id))

    def require_external_job(self, name: str) -> Job:
        """Return an external job. Raises JobNotFoundError or NotExternalError."""
        job = self._require_job(name)
        if not job.value.is_external:
            raise NotExternalError(name, job.value.executor)
        return job.value

    async def complete_first_report(self, job: Job, id: str, report: HostReport) -> HostReport:
        """Complete a run's first report: assign its id, and link the missed fire that the run makes up for."""
        started = report.started or report.finished or report.at
        missed = await self._find_missed_fire(job, report.local or started)
        at = max(report.at, job.created)  # the clock of the server that wrote the job may be ahead
        return replace(report, run_id=self._allocate_run_id(job, id, started), at=at, missed=missed)

    def _allocate_run_id(self, job: Job, id: str, started: TimeNs) -> int:
        return self._free_run_id(
            job.name, max(started, job.created) + 1 + zlib.crc32(id.encode()) % MAX_RUN_ID_OFFSET_NS
        )

    async def _find_in_history(self, name: str, id: str, started: TimeNs | None = None) -> Execution | None:
        """Return the execution of the run `id`. With `started`, the run must have started near that time."""
        for execution in await self._history.find_by_external_id(id):
            if execution.job == name and (started is None or abs(execution.run_id - started) <= START_TOLERANCE_NS):
                return execution
        return None

    async def _replace_lost(self, execution: Execution, report: HostReport) -> ExecutionKey:
        """Let a late result replace the state `lost`."""
        if execution.state is ExecutionState.LOST and report.finished is not None:
            await self._history.write([with_result(execution, result_from_report(execution.key, report))], [])
            self._feed.notify(execution.key)
        return execution.key

    async def _find_missed_fire(self, job: Job, started: TimeNs) -> int:
        """Return the group of the newest fire before this start if it was missed, or 0."""
        state = self._mirror.states.get(job.name)
        if state is None or (missed := state.value.last_missed) is None:
            return 0
        if missed < max(state.value.last_success or 0, state.value.last_error or 0) <= started:
            return 0  # the job has run since
        latest = started + min(MAX_CLOCK_SKEW_NS, early_start_allowance(readable_schedule(job), job, started))
        runs = self._mirror.executions.get(job.name, {}).values()
        if any(run.value.is_waiting and run.value.fire <= latest for run in runs):
            return 0  # the run belongs to a fire that waits for it
        query = ExecutionQuery(job=job.name, until=latest)
        try:
            page = await self._history.query(query, limit=_FIRE_SEARCH_EXECUTIONS)
        except HistoryError:
            return 0  # the run is recorded all the same, and the fire stays missed
        newest = next((e for e in page.executions if e.trigger is Trigger.SCHEDULE), None)
        if newest is None or newest.state is not ExecutionState.MISSED or newest.reason != Reason.NO_REPORT:
            return 0
        return newest.run_id if newest.count == 1 else 0  # a merged record stands for several fires

    async def _copy_output(self, old: ExecutionKey, new: ExecutionKey) -> None:
        """Copy output that arrived before the name of the host."""
        await self._history.catch_up()
        offset = 0
        while (piece := await self._history.read_output(*old, offset=offset, limit=_COPY_CHUNK_BYTES)).data:
            await self._history.write_output(OutputChunk(*new, piece.start, piece.data))
            offset = piece.start + len(piece.data)


def _build_report(spec: ExternalRunSpec, now: TimeNs, by: str) -> HostReport:
    """Convert a host's report, which arrived at `now`, into a record with times by the servers' clock."""
    clock_skew = 0 if spec.now is None else spec.now - now
    if abs(clock_skew) <= MAX_CLOCK_SKEW_NS:  # a small difference may just be the request's travel time
        clock_skew = 0
    # No reported time may lie in the future.
    clock_skew = max(clock_skew, (spec.started_at or 0) - now, (spec.finished_at or 0) - now)
    started = None if spec.started_at is None else max(spec.started_at - clock_skew, 0)
    end = None if spec.finished_at is None else max(spec.finished_at - clock_skew, started or 0)
    return HostReport(
        run_id=0,
        at=now,
        host=spec.host,
        started=started,
        local=(spec.started_at or 0) if clock_skew else 0,
        finished=end,
        exit_code=spec.exit_code,
        error=_shorten_error(spec.error),
        output_size=spec.output_size,
        usage=spec.usage,
        command=spec.command[:MAX_TEXT_CHARS],
        by=by,
    )


def _shorten_error(error: str) -> str:
    """Leave out the middle of a long error. The end is kept, because a program's last output says the most."""
    half = MAX_ERROR_CHARS // 2
    return error if len(error) <= MAX_ERROR_CHARS else f"{error[: half - 1]}…{error[-half:]}"
