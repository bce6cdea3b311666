"""Turns pending outages and alarms into notifications, one batch at a time, as a part of the leader's planning.

A batch first records in each job's state who is notified, then writes the notifications, and finally stores its id in
`Cursor.notified`. That may take several *steps* (atomic commits of limited size). A batch whose id was never stored has
no effect on the jobs' notification logs, so the next leader repeats it."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.step import Step
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.routing.alarms import review_alarms
from dkronpy.features.alerts.routing.blocked import below_broken
from dkronpy.features.alerts.routing.review import Review
from dkronpy.features.alerts.state.agenda import Round
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.silences import is_over, next_window, silent_until

REVIEWS: Final = 500
"""This limit keeps a large batch from delaying scheduled runs."""


def notify(alerts: Alerts, step: Step, now: TimeNs) -> None:
    """Record delivery results, start or continue a batch, and write as many changes as fit into the step."""
    board, pending, outbox = alerts.board, alerts.agenda, alerts.outbox
    while outbox.deliveries:
        delivery = outbox.deliveries.popleft()
        outbox.record(delivery, now)
        outbox.note_broken_again(delivery.id, board.states)
    if outbox.forwarded:  # the fallback channels must be logged, so that they get the recovery too
        pending.add(outbox.forwarded, now)
        outbox.forwarded.clear()
    due = pending.next_round
    if pending.round is None and board.cursor.notified == pending.notified and due is not None and due <= now:
        for id in [id for id, silence in pending.silences.items() if is_over(silence, now)]:
            _end_silence(alerts, id)
        new_batch = pending.begin_round(board.states, now)
        # Jobs are taken from the end of the list, so this puts the dependents of broken jobs after the other jobs.
        new_batch.jobs = [*dict.fromkeys([*below_broken(board, new_batch.jobs), *new_batch.jobs])]
        new_batch.last_words = outbox.last_words()
    if (batch := pending.round) is not None:
        if board.hold.active:  # this cluster is a standby, and the active cluster notifies about jobs
            batch.jobs.clear()
        for _ in range(REVIEWS):
            if not batch.jobs or not step.room(1):
                break
            _evaluate_job(alerts, step, batch, batch.jobs.pop())
        if not batch.jobs:
            _make_notifications(alerts, batch)
    _write_batch(alerts, step)


def _evaluate_job(alerts: Alerts, step: Step, batch: Round, name: str) -> None:
    board = alerts.board
    pending, job = alerts.agenda, board.known_job(name)
    evaluation = Review(alerts, batch, job or Job(name))
    evaluation.run()
    if evaluation.state != board.state(name):
        step.set_state(board.states, name, evaluation.state)
    pending.look_again(name, evaluation.again)
    for jobs, belongs in ((pending.open, evaluation.is_open), (pending.watched, evaluation.watched)):
        (jobs.add if belongs else jobs.discard)(name)
    if name in pending.awaited:
        for id, silence in list(pending.silences.items()):
            if silence.until_success and silence.job == name and (job is None or _is_silence_over(silence, evaluation)):
                _end_silence(alerts, id)


def _is_silence_over(silence: Silence, evaluation: Review) -> bool:
    """Return whether an `until_success` silence is over. An acknowledgement also ends if the job is disabled."""
    return not evaluation.in_trouble and (silence.taken or (evaluation.state.last_success or 0) > silence.since)


def _end_silence(alerts: Alerts, id: str) -> None:
    alerts.agenda.set_silence(id, None, alerts.board.now)
    alerts.agenda.finished.append(("silences", id))


def _make_notifications(alerts: Alerts, batch: Round) -> None:
    pending, now = alerts.agenda, alerts.board.now
    times = review_alarms(alerts, batch)
    for silence in pending.silences.values():
        times += filter(None, (silent_until(silence, now) or next_window(silence, now), silence.until))
    pending.look_again("", min(times, default=None))
    for receiver, subjects in batch.news.items():
        alerts.outbox.add(receiver, subjects, now)
    alerts.outbox.forget_old(now)
    pending.round, pending.notified = None, batch.id


def _write_batch(alerts: Alerts, step: Step) -> None:
    """Write the notifications. After the last one, complete the batch and delete the ended alarms and silences."""
    board, pending, outbox = alerts.board, alerts.agenda, alerts.outbox
    while outbox.unwritten and step.room(1):
        id = next(iter(outbox.unwritten))
        del outbox.unwritten[id]
        step.put("notifications", id, outbox.notifications.get(id))
    if outbox.unwritten or pending.round is not None:
        return
    if board.cursor.notified != pending.notified:
        step.cursor = board.cursor = replace(board.cursor, notified=pending.notified)
    while pending.finished and step.room(1):
        step.done.add(pending.finished.pop())
