"""Turns pending outages and alarms into notifications, one batch at a time, as a part of the leader's planning.

A batch first records in each job's state who is notified, then writes the notifications, and finally stores its id in
`Cursor.notified`. That may take several commits. A batch whose id was never stored has
no effect on the jobs' notification logs, so the next leader repeats it."""

import math
from itertools import repeat
from typing import Final

from msgspec.structs import replace

from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.routing.alarms import evaluate_alarms, find_alarm_reports
from dkronpy.features.alerts.routing.blocked import descendants_of_broken
from dkronpy.features.alerts.routing.evaluation import JobEvaluation
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.chains import list_chain_members
from dkronpy.features.alerts.state.outbox import MAX_SUBJECTS
from dkronpy.features.alerts.state.pending import NotificationBatch
from dkronpy.features.alerts.state.silences import is_over, next_window, silent_until
from dkronpy.util.work import IncrementalWork

MAX_EVALUATIONS_PER_COMMIT: Final = 500
MAX_NOTIFICATIONS_PER_COMMIT: Final = 100
MAX_SUBJECTS_PER_COMMIT: Final = MAX_NOTIFICATIONS_PER_COMMIT * MAX_SUBJECTS
"""These limits keep a large batch from delaying scheduled runs. A leader that blocked on it would even be replaced, and
so would each next leader that repeated the batch."""


def plan_notifications(alerts: AlertState, planned: Batch, now: TimeNs) -> None:
    """Record delivery results, start or continue a batch, and write as many changes as fit into the commit."""
    scheduler = alerts.scheduler
    pending = alerts.pending
    outbox = alerts.outbox
    for _ in range(min(len(outbox.deliveries), MAX_NOTIFICATIONS_PER_COMMIT)):
        delivery = outbox.deliveries.popleft()
        outbox.record_delivery(delivery, now)
        outbox.note_broken_again(delivery.id, scheduler.states)
    if outbox.forwarded_jobs:  # the fallback channels must be logged, so that they get the recovery too
        pending.add(outbox.forwarded_jobs, now)
        outbox.forwarded_jobs.clear()
    due = pending.next_batch_time
    if pending.batch is None and scheduler.cursor.notified == pending.last_batch_id and due is not None and due <= now:
        for id in [id for id, silence in pending.silences.items() if is_over(silence, now)]:
            _end_silence(alerts, id)
        if not pending.last_batch_id:
            # If the cursor had no id, the next leader would take this batch's first notifications for all of them.
            pending.last_batch_id = 1
            planned.cursor = scheduler.cursor = replace(scheduler.cursor, notified=1)
        new_batch = pending.begin_batch(scheduler.states, now)
        # Jobs are taken from the end of the list, so this puts the dependents of broken jobs after the other jobs.
        members = list_chain_members(new_batch.jobs, scheduler.jobs.get)  # They share silences and urgency.
        relatives = [name for name in members if name in pending.open_jobs or name in pending.awaiting_success]
        descendants = descendants_of_broken(scheduler, new_batch.jobs)
        new_batch.jobs = [*dict.fromkeys([*descendants, *relatives, *new_batch.jobs])]
        new_batch.last_messages = outbox.last_messages()
    if (batch := pending.batch) is not None:
        if (
            scheduler.other_cluster.is_in_charge
        ):  # this cluster is a standby, and the active cluster notifies about jobs
            batch.jobs.clear()
        for _ in range(MAX_EVALUATIONS_PER_COMMIT):
            if not batch.jobs or not planned.has_room(Cost.RECORD):
                break
            _evaluate_job(alerts, planned, batch, batch.jobs.pop())
        if not batch.jobs:
            batch.completion = batch.completion or _make_notifications(alerts, batch)
            for _ in range(MAX_NOTIFICATIONS_PER_COMMIT):
                next(batch.completion, None)
    _write_batch(alerts, planned)


def _evaluate_job(alerts: AlertState, planned: Batch, batch: NotificationBatch, name: str) -> None:
    scheduler = alerts.scheduler
    pending = alerts.pending
    job = scheduler.known_job(name)
    evaluation = JobEvaluation(alerts, batch, name)
    evaluation.run()
    if evaluation.state != scheduler.state(name):
        planned.set_state(scheduler.states, name, evaluation.state)
    pending.schedule_evaluation(name, evaluation.next_evaluation)
    for jobs, belongs in ((pending.open_jobs, evaluation.is_open), (pending.watched_jobs, evaluation.watched)):
        (jobs.add if belongs else jobs.discard)(name)
    if name in pending.awaiting_success:
        has_broken_step = job is not None and any(scheduler.state(step).is_broken_or_flapping for step in job.steps)
        for id, silence in pending.silence_index.of_job(name).items():
            # An acknowledgement (`taken`) needs no success to end: disabling the job ends it too.
            has_succeeded = (evaluation.state.last_success or 0) > silence.since
            is_over_anyway = silence.taken and job is not None and (job.disabled or not has_broken_step)
            is_settled = job is None or (not evaluation.is_unhealthy and (is_over_anyway or has_succeeded))
            if silence.until_success and is_settled:
                _end_silence(alerts, id)


def _end_silence(alerts: AlertState, id: str) -> None:
    alerts.pending.set_silence(id, None, alerts.scheduler.now)
    alerts.pending.to_delete.append(("silences", id))


def _make_notifications(alerts: AlertState, batch: NotificationBatch) -> IncrementalWork[None]:
    """Complete the batch, and yield once for each notification's worth of work."""
    pending = alerts.pending
    now = alerts.scheduler.now
    times = yield from evaluate_alarms(alerts, batch)
    pending.schedule_evaluation("", min(times, default=None))
    # A flood must not postpone these batches, because that would prolong the silences.
    for silence in pending.silences.values():
        for time in filter(None, (silent_until(silence, now) or next_window(silence, now), silence.until)):
            pending.start_batch_by(time)
    for (receiver, team), subjects in batch.subjects.items():
        for start in range(0, len(subjects), MAX_SUBJECTS_PER_COMMIT):
            part = subjects[start : start + MAX_SUBJECTS_PER_COMMIT]
            alerts.outbox.add(receiver, team, part, alerts.scheduler.now)
            yield from repeat(None, math.ceil(len(part) / MAX_SUBJECTS))
    yield from alerts.outbox.prune(now, keep={*find_alarm_reports(alerts).values()})
    pending.batch = None
    pending.last_batch_id = batch.id


def _write_batch(alerts: AlertState, planned: Batch) -> None:
    """Write the notifications. After the last one, complete the batch and delete the ended alarms and silences."""
    pending = alerts.pending
    outbox = alerts.outbox
    while outbox.unwritten and planned.has_room(Cost.RECORD):
        id = next(iter(outbox.unwritten))
        del outbox.unwritten[id]
        planned.put("notifications", id, outbox.notifications.get(id))
    if outbox.unwritten or pending.batch is not None:
        return
    if alerts.scheduler.cursor.notified != pending.last_batch_id:
        planned.cursor = alerts.scheduler.cursor = replace(alerts.scheduler.cursor, notified=pending.last_batch_id)
    while pending.to_delete and planned.has_room(Cost.RECORD):
        planned.handled_requests.add(pending.to_delete.pop())
