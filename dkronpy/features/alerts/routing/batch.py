"""Turns what people have to be told into notifications, in rounds.

A round first notes in each job's state who is told, then writes the notifications, and ends when the cursor says so.
That may take several commits. A round that did not end counts for nothing, so the next leader repeats it."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.step import Step
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.routing.alarms import review_alarms
from dkronpy.features.alerts.routing.blocked import below_broken
from dkronpy.features.alerts.routing.review import Review
from dkronpy.features.alerts.state.agenda import Round
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.silences import is_over, next_window, silent_until

REVIEWS: Final = 500
"""The most jobs that are looked at in one step, so that fires don't wait."""


def notify(alerts: Alerts, step: Step, now: int) -> None:
    """Record deliveries, go on with the round that is due, and write what has changed while the step has room."""
    board, agenda, outbox = alerts.board, alerts.agenda, alerts.outbox
    while outbox.deliveries:
        delivery = outbox.deliveries.popleft()
        outbox.record(delivery, now)
        outbox.note_broken_again(delivery.id, board.states)
    if outbox.forwarded:  # those channels must hear of the end, too
        agenda.add(outbox.forwarded, now)
        outbox.forwarded.clear()
    due = agenda.next_round
    if agenda.round is None and board.cursor.notified == agenda.notified and due is not None and due <= now:
        for id in [id for id, silence in agenda.silences.items() if is_over(silence, now)]:
            _end_silence(alerts, id)
        begun = agenda.begin_round(board.states, now)
        begun.jobs = [*dict.fromkeys([*below_broken(board, begun.jobs), *begun.jobs])]
        begun.last_words = outbox.last_words()
    if (round := agenda.round) is not None:
        if board.hold.active:  # the scheduler in charge tells of the jobs
            round.jobs.clear()
        for _ in range(REVIEWS):
            if not round.jobs or not step.room(1):
                break
            _review(alerts, step, round, round.jobs.pop())
        if not round.jobs:
            _make_notifications(alerts, round)
    _write(alerts, step)


def _review(alerts: Alerts, step: Step, round: Round, name: str) -> None:
    board = alerts.board
    agenda, job = alerts.agenda, board.known_job(name)
    review = Review(alerts, round, job or Job(name))
    review.run()
    if review.state != board.state(name):
        step.set_state(board.states, name, review.state)
    agenda.look_again(name, review.again)
    for jobs, belongs in ((agenda.open, review.is_open), (agenda.watched, review.watched)):
        (jobs.add if belongs else jobs.discard)(name)
    if name in agenda.awaited:
        for id, silence in list(agenda.silences.items()):
            if silence.until_success and silence.job == name and (job is None or _is_done(silence, review)):
                _end_silence(alerts, id)


def _is_done(silence: Silence, review: Review) -> bool:
    """Whether a silence that waits for a success is over. One for a taken failure also ends if the job is disabled."""
    return not review.in_trouble and (silence.taken or (review.state.last_success or 0) > silence.since)


def _end_silence(alerts: Alerts, id: str) -> None:
    alerts.agenda.set_silence(id, None, alerts.board.now)
    alerts.agenda.finished.append(("silences", id))


def _make_notifications(alerts: Alerts, round: Round) -> None:
    agenda, now = alerts.agenda, alerts.board.now
    times = review_alarms(alerts, round)
    for silence in agenda.silences.values():
        times += filter(None, (silent_until(silence, now) or next_window(silence, now), silence.until))
    agenda.look_again("", min(times, default=None))
    for receiver, subjects in round.news.items():
        alerts.outbox.add(receiver, subjects, now)
    alerts.outbox.forget_old(now)
    agenda.round, agenda.notified = None, round.id


def _write(alerts: Alerts, step: Step) -> None:
    """Write the notifications. Once they all are, end their round and delete what it has finished."""
    board, agenda, outbox = alerts.board, alerts.agenda, alerts.outbox
    while outbox.unwritten and step.room(1):
        id = next(iter(outbox.unwritten))
        del outbox.unwritten[id]
        step.put("notifications", id, outbox.notifications.get(id))
    if outbox.unwritten or agenda.round is not None:
        return
    if board.cursor.notified != agenda.notified:
        step.cursor = board.cursor = replace(board.cursor, notified=agenda.notified)
    while agenda.finished and step.room(1):
        step.done.add(agenda.finished.pop())
