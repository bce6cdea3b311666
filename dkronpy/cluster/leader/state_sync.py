"""Loads the scheduler state for a new leader, and then feeds it the changes that users write to the store.

The mirror is the server's in-memory copy of the store. An edit of a job is adopted once the leader schedules by it."""

from collections.abc import Sequence
from functools import partial
from typing import Final
from urllib.parse import unquote

import msgspec

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import ExecutionKey, parse_execution_id
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.planner.state.state_table import StateTable
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.time_slices import cooperatively

WATCH_GAP_MESSAGE: Final = "the watch of the store was interrupted for so long that edits are missing"
_JOBS_PER_READ: Final = 250
_READ_RETRY_SECONDS: Final = 0.2


async def load_scheduler_state(resources: LeaderResources, epoch: int) -> SchedulerState:
    """Build the scheduler state from the mirror. The caller must subscribe to the mirror before it awaits anything
    else. Raises LeadershipLostError."""
    mirror = resources.mirror
    read_edits = partial(read_unadopted_edits, resources.catalog)
    edits = await retry(read_edits, StoreError, "can't read the edits of jobs yet", lambda: _READ_RETRY_SECONDS)
    now = resources.now()
    reload_count = mirror.reload_count
    concurrent_changes = list[RecordChange]()
    content = take_snapshot(mirror, edits, now)
    prepared = resources.take_timeline()
    if fires_suspended := bool(resources.suspension.reason):
        content = _without_fires(content)
        prepared = None
    scheduler = SchedulerState(
        content, epoch=epoch, rng=resources.rng, now=now, load_incrementally=True, prepared=prepared
    )
    scheduler.compiling = mirror.compiler.pending_jobs
    if fires_suspended:
        scheduler.suspended_jobs = {name for name, job in mirror.jobs.items() if not job.value.disabled}
    with mirror.subscribed(concurrent_changes.extend):
        # Loading 100,000 jobs takes seconds. If the event loop were blocked that long, the other servers would replace
        # this leader, and then every successor for the same reason.
        async for _ in cooperatively(scheduler.loading):
            pass
    if mirror.reload_count != reload_count:
        raise LeadershipLostError(WATCH_GAP_MESSAGE)
    resources.suspension.attach(scheduler, fires_suspended=fires_suspended)
    for change in concurrent_changes:
        apply_change(scheduler, change, fires_suspended=bool(resources.suspension.reason))
    return scheduler


def apply_change(scheduler: SchedulerState, change: RecordChange, *, fires_suspended: bool) -> bool:
    """Pass a change in the store to the scheduler state, and return whether the leader may have work to do. With
    `fires_suspended`, schedules and planned triggers are left out."""
    inbox = scheduler.inbox
    name = change.name
    new = change.new
    match change.kind:
        case "edits":
            inbox.edits.append((name, _unscheduled_edit(new) if fires_suspended else new))
            if new.job is None or new.job.disabled:
                scheduler.suspended_jobs.discard(name)
            elif fires_suspended:
                scheduler.suspended_jobs.add(name)
        case "jobs" | "activity" | "runs" | "runparts":  # most changes
            return False
        case "states":
            if new is None:
                return False
            if new.adopted:  # Only the leader's own writes set `adopted`.
                scheduler.states.share(name, new)
                return False
            inbox.states.append((name, new))
        case "triggers" if new is not None and not (fires_suspended and new.is_planned):
            inbox.triggers.append((name, int(change.key), new))
        case "kills" if new is not None:
            inbox.kills.append((ExecutionKey(name, *parse_execution_id(change.key)), new.by))
        case "hostreports" if new is not None:
            inbox.reports.append((name, change.key, new))
        case "imported" if new is not None:
            scheduler.imported_runs[name] = new
        case "backfills":
            inbox.backfills.append((name, new))
        case "pause":
            scheduler.pause = new
        case "settings":
            scheduler.env = {} if new is None else new.env
        case "groups":
            scheduler.set_group(unquote(name), new)
        case "timezone" | "renames":
            return True
        case _:
            return False
    return True


async def read_unadopted_edits(catalog: Catalog) -> dict[str, Sequence[Edit]]:
    """Return the edits of every job that has changed since its adoption, up to what the mirror shows.

    The edits of a job are read once, and later ones come from the mirror's watch. So this ends even if jobs are edited
    all the time. Take the snapshot before anything else is awaited, or newer edits are missing."""
    mirror = catalog.mirror
    by_job: dict[str, list[Edit]] = {}
    reload_count = mirror.reload_count

    def changed(changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if change.kind == "edits" and change.name in by_job:
                _append_if_newer(by_job[change.name], change.new)

    with mirror.subscribed(changed):
        while True:
            if mirror.reload_count != reload_count:
                reload_count = mirror.reload_count
                by_job.clear()
            missing = _find_jobs_to_read(catalog, by_job)
            if not missing:
                return {name: edits for name, edits in by_job.items() if edits}
            for start in range(0, len(missing), _JOBS_PER_READ):
                await _read_edits(catalog, missing[start : start + _JOBS_PER_READ], by_job)


async def _read_edits(catalog: Catalog, names: Sequence[str], by_job: dict[str, list[Edit]]) -> None:
    """Put the unadopted edits of these jobs into `by_job`, to which the watch appends in the meantime."""
    unknown: list[str] = []
    for name in names:
        recent = catalog.recent_edits.find(name)
        by_job[name] = recent or []
        if recent is None:
            unknown.append(name)
    if not unknown:
        return
    for name, stored in zip(unknown, await catalog.jobs.list_edits_of_each(unknown), strict=True):
        edits = [edit for edit in stored if edit.since >= _adopted_at(catalog.mirror, name)]
        for edit in by_job[name]:
            _append_if_newer(edits, edit)
        by_job[name] = edits


def _find_jobs_to_read(catalog: Catalog, by_job: dict[str, list[Edit]]) -> list[str]:
    """Return the jobs whose edits have to be read. A new job needs no reading: its only edit is added to `by_job`."""
    mirror = catalog.mirror
    marked = (name for name in mirror.tombstones if name not in mirror.jobs and name not in mirror.unadopted)
    missing = [name for name in marked if name not in by_job]
    for name in mirror.unadopted:
        if name not in mirror.jobs:
            if name not in by_job:
                missing.append(name)
            continue
        job = mirror.jobs[name].value
        edits = by_job.get(name)
        if edits and edits[-1].since >= job.since:
            continue
        if name not in mirror.states and name not in mirror.tombstones and job.since == job.created:
            dependents = catalog.recent_edits.announced_dependents.get(name, 0)
            by_job[name] = [Edit(job.since, job=job, dependents=dependents)]
        else:
            missing.append(name)
    return missing


def _append_if_newer(edits: list[Edit], edit: Edit) -> None:
    if not edits or edit.since > edits[-1].since:
        edits.append(edit)


def take_snapshot(mirror: Mirror, edits: dict[str, Sequence[Edit]], now: TimeNs) -> SchedulerSnapshot:
    """Return the mirror's content in the scheduler's form. If no leader has run yet, scheduling begins at `now`."""
    run_records = [record.value for record in mirror.run_records.values()]
    return SchedulerSnapshot(
        jobs=mirror.definitions.copy(),
        states=StateTable(mirror.states, mirror.notable_states),
        executions=[execution.value for runs in mirror.executions.values() for execution in runs.values()],
        triggers={key: trigger.value for key, trigger in mirror.triggers.items()},
        kills={key: kill.value.by for key, kill in mirror.kills.items()},
        edits=edits,
        cursor=Cursor(now) if mirror.cursor is None else mirror.cursor.value,
        calendars=mirror.compiler.exclusions.records,
        pause=None if mirror.pause is None else mirror.pause.value,
        env={} if mirror.settings is None else mirror.settings.value.env,
        backfills={name: backfill.value for name, backfill in mirror.backfills.items()},
        dependents={run: record.value.children for run, record in mirror.run_records.items() if record.value.children},
        imported={name: runs.value for name, runs in mirror.imported.items()},
        reports={run: report.value for run, report in mirror.host_reports.items()},
        former_steps={key: record.value for key, record in mirror.table(mirror.keys.former_step).items()},
        node_limits=mirror.node_limits,
        run_parts=[*mirror.table(mirror.keys.run_part)],
        roster={name: record.value for name, record in mirror.table(mirror.keys.roster).items()},
        reports_sent=frozenset(run.executions[index].key for run in run_records for index in run.reports_sent),
        group_limits={name: group.value.max for name, group in mirror.concurrency_groups.items()},
        per_node_groups=[name for name, group in mirror.concurrency_groups.items() if group.value.per_node],
    )


def _adopted_at(mirror: Mirror, name: str) -> TimeNs:
    state = mirror.states.get(name)
    return 0 if state is None else state.value.adopted


# ---- Hiding schedules while another scheduler is in charge, as on a standby cluster.


def _without_fires(snapshot: SchedulerSnapshot) -> SchedulerSnapshot:
    """Return the snapshot with all schedules disabled, and without planned triggers."""
    jobs = {name: _unscheduled(job) for name, job in snapshot.jobs.items()}
    edits = {name: [_unscheduled_edit(edit) for edit in of_job] for name, of_job in snapshot.edits.items()}
    triggers = {key: trigger for key, trigger in snapshot.triggers.items() if not trigger.is_planned}
    return msgspec.structs.replace(snapshot, jobs=jobs, edits=edits, triggers=triggers)


def _unscheduled_edit(edit: Edit) -> Edit:
    return edit if edit.job is None else msgspec.structs.replace(edit, job=_unscheduled(edit.job))


def _unscheduled(job: Job) -> Job:
    """Return the job disabled. A step or a job with parents stays enabled, so that what has begun here can finish."""
    return job if job.parents or job.chain else msgspec.structs.replace(job, disabled=True)
