"""Decides in which order notifications are sent, and which subjects come first in a long one."""

from collections.abc import Iterator, Mapping

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject

ReceiverTopic = tuple[RecipientKey, tuple[str, int]]


def topics_of(notification: Notification) -> set[ReceiverTopic]:
    return {(notification.receiver, subject.topic) for subject in notification.subjects}


def due_in_send_order(unsent: Mapping[str, Notification], now: TimeNs) -> Iterator[tuple[str, Notification]]:
    """Yield the due notifications, most severe first. None overtakes an older notification about the same job."""
    due: list[tuple[str, Notification]] = []
    earlier: set[ReceiverTopic] = set()
    for id, notification in sorted(unsent.items()):
        if notification.not_before <= now:
            topics = topics_of(notification)
            if earlier.isdisjoint(topics):
                due.append((id, notification))
            earlier |= topics
    yield from sorted(due, key=lambda entry: severity_of(entry[1]))


def severity_of(notification: Notification) -> tuple[bool, ...]:
    """Return a sort key that puts the most severe notification first."""
    return min(map(severity_key, notification.subjects), default=())


def severity_key(subject: NotificationSubject) -> tuple[bool, ...]:
    """Return a sort key that puts the most severe subject first."""
    problem = subject.outage.problem
    return (
        subject.ended > 0,
        not subject.urgent,
        problem is not OutageKind.FAULT,
        not subject.occasion.is_first,
        subject.flapping is not None,
        problem not in (OutageKind.FAILED, OutageKind.MISSED),
    )
