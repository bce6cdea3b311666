"""Looks up a job's failure, and the records from which `explain_notifications.py` explains who was notified of it."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.api.base.context import ApiContext, ContextUser
from dkronpy.api.base.schemas import ToldReceiverSchema, ToldSchema
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.jobs.audit_log import first_id_at, read_audit_events
from dkronpy.api.runs.explain_records import due_time
from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.outage import Outage
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.run import Run, group_by_run
from dkronpy.core.schedule.wording import TimeFormatter
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, TimeNs
from dkronpy.features.alerts.api.explain_notifications import (
    FailureRecords,
    FailureStreak,
    JobFailure,
    NotificationExplainer,
    subjects_of,
)
from dkronpy.features.alerts.api.scope import AlertScope
from dkronpy.features.alerts.kinds import CHANNELS, NOTIFICATIONS, SILENCES
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.chains import as_routed, list_stand_ins
from dkronpy.features.alerts.store.silences import rebuild_silences
from dkronpy.storage.catalog.chains import find_blocking_ancestors
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.history.contract import AuditQuery, ExecutionQuery
from dkronpy.storage.history.rules import FAILED_STATES

_MAX_READ_RECORDS: Final = 1000
"""How many executions, and how many audit events, are read before and after a failure."""
_FAILED_STATES: Final = frozenset({*FAILED_STATES, ExecutionState.MISSED})


class FailureFinder(ContextUser):
    """Finds the failures of one job, as one caller may see them. It takes a snapshot, so it serves one response."""

    def __init__(self, context: ApiContext, visibility: Visibility, job: Job) -> None:
        super().__init__(context)
        self._visibility = visibility
        self._job = job
        self._state = state_of(self._mirror, job.name)
        self._notified = 0 if self._mirror.cursor is None else self._mirror.cursor.value.notified
        self._notifications = [stored.value for _, stored in sorted(self._mirror.table(NOTIFICATIONS).items())]
        notified = (subject.outage for one in self._notifications for subject in subjects_of(job.name, one))
        self._outages = [*notified, *filter(None, [self._state.outage])]
        """The job's outages (periods of failure), oldest first. An outage may be listed several times."""
        self._stand_ins = list_stand_ins(job, self._state.outage)

    async def find_newest(self, now: TimeNs) -> JobFailure | None:
        own = self._state.outage
        if (own is None or own.ended or own.blocked_by) and (blocked := self.find_blocked(now)) is not None:
            return blocked
        failed, _ = await self._executions.page(ExecutionQuery(job=self._job.name, states=_FAILED_STATES), limit=1)
        run_id = max([0, *(one.run_id for one in failed), *(one.last for one in self._outages[-1:])])
        return await self.find_for_run(run_id) if run_id else None

    async def find_for_run(self, run_id: int) -> JobFailure | None:
        """Return the failure of a run; None if nothing went wrong, or the run is not on record."""
        run = await self._executions.of_run(self._job.name, run_id)
        if not run:
            return None
        failure = JobFailure(_end_time(run), run)
        failed = any(one.state.is_final and not (one.success or one.is_excused) for one in run)
        return failure if failed or any(map(failure.is_part_of, self._outages)) else None

    def find_blocked(self, at: TimeNs) -> JobFailure | None:
        """Return the job's failure if a record says that it waited for a broken ancestor at that time."""
        own = next((one for one in reversed(self._outages) if one.since <= at), None)
        if own is not None and own.blocked_by and (at < own.ended if own.ended else own is self._state.outage):
            return JobFailure(own.since, blocked=self._visibility.redact_outage(self._job.name, own).detail)
        for name in sorted(find_blocking_ancestors(self._mirror, self._job)):
            outage = state_of(self._mirror, name).outage
            if outage is not None and outage.since <= at and self._visibility.sees(name):
                return JobFailure(outage.since, blocked=f"it waits for {name}, which is broken")
        return None

    async def explain(self, failure: JobFailure, edits: Sequence[Edit], now: TimeNs, show: TimeFormatter) -> ToldSchema:
        outage = self._state.outage
        notified = self._state.told
        outage = outage if outage is not None and failure.is_part_of(outage) else None
        job = next((edit.job for edit in reversed(edits) if edit.since <= failure.at), None)
        decided = failure.at + self._settings().notify_after + (job.notify.min_outage_duration if job else 0)
        stops = (edit.since for edit in edits if edit.job is not None and (edit.job.disabled or edit.job.shadow))
        streak = await self._find_streak(failure, outage)
        if outage is not None:
            due = outage.due if outage.due > self._notified else 0
        else:  # a blocked job only gets an outage when the message about the job above it is due
            due = decided if failure.blocked and now < decided else 0
        records = FailureRecords(
            name=self._job.name,
            job=job and as_routed(job, self._mirror.definitions.get),
            stand_ins=self._stand_ins,
            now=now,
            channels={name: stored.value for name, stored in self._mirror.table(CHANNELS).items()},
            notifications=self._notifications,
            silences=await self._find_silences(streak.last_success, decided),
            streak=streak,
            nodes=[one.node for one in failure.failed_attempts if one.node] or (() if outage is None else outage.where),
            decision_time=decided,
            due=due,
            log=() if outage is None or notified is None else notified.log_at(self._notified).heard,
            disabled_at=next((since for since in stops if since > failure.at), 0),
        )
        at = due_time(failure.run[0]) if failure.run else failure.at
        about = f"About the run of {show(at)}" if failure.run else f"Blocked since {show(at)}: {failure.blocked}"
        verdicts = NotificationExplainer(failure, records, show).explain()
        receivers = [ToldReceiverSchema(channel, *verdict) for channel, verdict in verdicts.items()]
        return ToldSchema(format_rfc3339(at), str(failure.run_id or ""), about, receivers)

    async def _find_streak(self, failure: JobFailure, outage: Outage | None) -> FailureStreak:
        """Return the series of failed runs: from the `outage` if the job's state has it, or else from the history."""
        reader = self._executions
        query = ExecutionQuery(job=self._job.name)
        run_id = failure.run_id or failure.at
        earlier, complete = await reader.newest(replace(query, until=run_id), _MAX_READ_RECORDS)
        runs = group_by_run(earlier)
        last_success = max((end for end in _success_times(runs) if end < failure.at), default=0)
        if outage is not None:
            return FailureStreak(last_success, outage.ended, outage.since, outage.count)
        later = list[list[Execution]]()
        length = MINUTE
        whole = True
        # The history returns the newest runs first, so look for the next success in growing steps.
        while whole and not _success_times(later) and run_id + length // 4 < (self._state.last_success or 0) + MINUTE:
            found, whole = await reader.newest(
                replace(query, since=run_id + 1, until=run_id + length), _MAX_READ_RECORDS
            )
            later = group_by_run(found) if whole else []
            length *= 4
        ended = min(_success_times(later), default=0)
        failed = [run for run in (*runs, *later) if last_success < _end_time(run) < ended and _is_failure(run)]
        is_start_known = last_success > 0 or (complete and await reader.count(query) >= self._state.ended_count)
        count = sum(run[0].count for run in failed) if is_start_known else 0
        return FailureStreak(last_success, ended, min(map(_end_time, failed), default=0), count)

    async def _find_silences(self, last_success: TimeNs, time: TimeNs) -> list[Silence]:
        """Return the silences that were created before `time`, unless the job's last success has ended them."""
        # Ended silences are deleted from the store, so they are rebuilt from the audit log.
        query = AuditQuery(
            kind=ObjectKind.SILENCE, names=frozenset({self._job.name, "", *self._stand_ins}), allowed=True
        )
        sides = replace(query, since=first_id_at(time)), replace(query, before=first_id_at(time))
        events = [one for side in sides for _, one in await read_audit_events(self._context, side, _MAX_READ_RECORDS)]
        audited = rebuild_silences(reversed(events)).items()
        silences = {id: one for id, one in audited if not one.until_success or one.since > last_success}
        silences |= {id: stored.value for id, stored in self._mirror.table(SILENCES).items()}
        seen = AlertScope(self._context, self._visibility).sees_silence
        relevant = (one for one in silences.values() if one.since <= time and one.job in (query.names or ()))
        return [one if seen(one) else replace(one, by="", reason="") for one in relevant]


def _end_time(run: Sequence[Execution]) -> TimeNs:
    return max(one.finished or one.decided for one in run)


def _success_times(runs: Sequence[Sequence[Execution]]) -> list[TimeNs]:
    return [_end_time(run) for run in runs if Run(run).succeeded]


def _is_failure(run: Sequence[Execution]) -> bool:
    attempts = Run(run).last_attempts()
    return any((one.state in _FAILED_STATES or one.counts_as_missed) and not one.ended_by for one in attempts)
