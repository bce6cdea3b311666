"""The notifications in the store: when each may be sent, in which order, and what became of it."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.model.channel import Channel
from dkronpy.model.notification import Notification, Occasion, Problem, Subject
from dkronpy.model.told import Receiver
from dkronpy.model.units import DAY, HOUR, MINUTE, SECOND
from dkronpy.planning.oncall.silences import quiet_until

MAX_SUBJECTS: Final = 100
"""How many jobs a notification lists."""
MAX_KEPT: Final = 500
"""How many notifications are kept."""
KEPT: Final = 30 * DAY
"""How long (ns) they are kept."""
FIRST_WAIT: Final = 10 * SECOND
"""The time (ns) before the second attempt. It doubles with each attempt."""
LONGEST_WAIT, LONGEST_URGENT_WAIT = 5 * MINUTE, MINUTE
TRIED_FOR: Final = 3 * DAY
"""How long (ns) the waits between a notification's attempts may add up to."""
_IMMINENT: Final = 3 * SECOND
"""A notification that is due within this time (ns) may be on its way before a change is committed."""
_OF_OWNER: Final = Channel()
"""The rules for mails to owners."""


class Delivery(msgspec.Struct, frozen=True):
    """The result of an attempt to send a notification at the time `at` (ns). Without an `error`, it was sent."""

    id: str
    at: int
    error: str = ""
    rejected: bool = False
    """Whether the receiver rejects it for good."""


class Outbox:
    """The channels, and the notifications to them."""

    def __init__(self, channels: Mapping[str, Channel], notifications: Mapping[str, Notification]) -> None:
        self.channels = dict(channels)
        self.notifications = {id: notifications[id] for id in sorted(notifications)}
        """By id, oldest first."""
        self.unwritten: dict[str, None] = {}
        """Ids of notifications that are new, changed or deleted."""
        self.deliveries: deque[Delivery] = deque()

    def channel(self, name: str) -> Channel:
        """Return a channel, or the rules for `owner`."""
        return self.channels.get(name, _OF_OWNER)

    def set_channel(self, name: str, channel: Channel | None, now: int) -> None:
        """Note that a channel has changed, which may have repaired it. Give up what was to be sent to a deleted one."""
        if channel is None:
            self.channels.pop(name, None)
            for id, notification in self._to((name, "")):
                if not notification.ended:
                    self._put(id, replace(notification, ended=now, error="the channel was deleted"))
            return
        self.channels[name] = channel
        for id, notification in self._waiting((name, ""), now):
            if notification.attempts or notification.digest:
                quiet = quiet_until(channel.quiet, now) if notification.digest else 0
                self._put(id, replace(notification, not_before=max(quiet, now)))

    def has_told(self, job: str, since: int) -> bool:
        """Whether a message about the job was sent at this time (ns) or later."""
        recent = (one for one in self.notifications.values() if one.ended >= since)
        return any(subject.name == job for notification in recent for subject in notification.subjects)

    def limit_delays(self, channel: str, node: str, now: int) -> bool:
        """Whether the news that jobs fail because this node is away waits for the channel's limit."""
        delayed = (one for _, one in self._waiting((channel, ""), now) if not one.attempts and not one.digest)
        return any(subject.outage.node == node for notification in delayed for subject in notification.subjects)

    def _put(self, id: str, notification: Notification | None) -> None:
        if notification is None:
            del self.notifications[id]
        else:
            self.notifications[id] = notification
        self.unwritten[id] = None

    def _to(self, receiver: Receiver) -> list[tuple[str, Notification]]:
        return [(id, one) for id, one in self.notifications.items() if _receiver(one) == receiver]

    def _waiting(self, receiver: Receiver, now: int) -> list[tuple[str, Notification]]:
        """Return the receiver's notifications that are neither sent nor on their way."""
        return [(id, one) for id, one in self._to(receiver) if not one.ended and one.not_before > now + _IMMINENT]

    # ---- adding

    def add(self, receiver: Receiver, subjects: Iterable[Subject], now: int) -> None:
        """Tell a receiver about each team: in one notification, and in one that waits for what it may not get now."""
        newest = {_topic(subject): subject for subject in subjects}
        for id, notification in self._waiting(receiver, now):
            for old in notification.subjects:
                if (topic := _topic(old)) in newest:
                    newest[topic] = _instead_of(old, newest[topic])
            self._withdraw(id, newest)
        by_team: dict[str, list[Subject]] = {}
        for subject in newest.values():
            by_team.setdefault(subject.team, []).append(subject)
        for team, own in by_team.items():
            self._add_of_team(receiver, team, own, now)

    def _add_of_team(self, receiver: Receiver, team: str, subjects: Sequence[Subject], now: int) -> None:
        channel = self.channel(receiver[0])
        quiet, recent = quiet_until(channel.quiet, now), self._recent(receiver, team, now)
        by_time: dict[int, list[Subject]] = {}
        for subject in subjects:
            times = recent.get(subject.owner, ()) if _is_limited(subject) else ()
            full = times[-channel.limit] + HOUR if len(times) >= channel.limit else 0
            calming = channel.keeps_incidents and subject.calms
            by_time.setdefault(0 if subject.urgent or calming else max(quiet, full), []).append(subject)
        for time, group in by_time.items():
            used = (len(recent.get(subject.owner, ())) for subject in group if _is_limited(subject))
            last = channel.limit > 1 and channel.limit - 1 in used
            blank = Notification(
                receiver[0], now, (), receiver[1], last=last, not_before=time, digest=0 < quiet == time
            )
            waiting = self._joinable(receiver, team, group, time, now) if time else None
            self._fill(*(waiting or ("", blank)), group)

    def _withdraw(self, id: str, outdated: Container[tuple[str, bool]]) -> None:
        """Take out of a notification what a newer one says better."""
        notification = self.notifications[id]
        left = tuple(subject for subject in notification.subjects if _topic(subject) not in outdated)
        if len(left) < len(notification.subjects) and (left or not notification.more):
            self._put(id, replace(notification, subjects=left) if left else None)

    def _recent(self, receiver: Receiver, team: str, now: int) -> dict[str, list[int]]:
        """Return, for each owner in a team, when the notifications of the last hour were made that count towards its
        limit."""
        recent: dict[str, list[int]] = {}
        for _, notification in self._to(receiver):
            if notification.made > now - HOUR and notification.team == team:
                for owner in {subject.owner for subject in notification.subjects if _is_limited(subject)}:
                    recent.setdefault(owner, []).append(notification.made)
        return recent

    def _joinable(
        self, receiver: Receiver, team: str, subjects: Sequence[Subject], time: int, now: int
    ) -> tuple[str, Notification] | None:
        """Return a notification of the team that waits for the same reason as subjects that must wait until `time`
        (ns). What the limit does not apply to joins none that may wait for the limit."""
        owners = {subject.owner for subject in subjects} if all(map(_is_limited, subjects)) else set[str]()
        for id, old in reversed(self._waiting(receiver, now)):
            same_wait = old.not_before == time or any(one.owner in owners for one in old.subjects)
            if same_wait and old.team == team and not old.attempts:
                return id, old
        return None

    def _fill(self, id: str, notification: Notification, subjects: Sequence[Subject]) -> None:
        """Add subjects to a notification, which is new if it has no id. Those that don't fit are only counted, unless
        each of them is an incident."""
        listed = (*notification.subjects, *subjects)
        if len(listed) > MAX_SUBJECTS:
            listed = tuple(sorted(listed, key=lambda subject: (subject.outage.of_job, _gravity(subject))))
        pages = [listed[start : start + MAX_SUBJECTS] for start in range(0, len(listed), MAX_SUBJECTS)]
        if not self.channel(notification.channel).keeps_incidents:
            notification, pages = replace(notification, more=notification.more + len(listed) - len(pages[0])), pages[:1]
        for page in pages:
            reminder = all(not subject.occasion.is_first and not subject.ended for subject in page)
            self._put(id or self._new_id(notification.made), replace(notification, subjects=page, reminder=reminder))
            id = ""

    def _new_id(self, made: int) -> str:
        """Return an id that sorts after all others."""
        return str(max(made, int(next(reversed(self.notifications), 0)) + 1))

    def forget_old(self, now: int) -> None:
        """Delete old notifications that were sent or given up. If there are too many, the team with the most loses its
        oldest."""
        counts, newer = Counter[str](), dict[str, int]()
        for id, notification in reversed(self.notifications.items()):
            if notification.ended:
                newer[id] = counts[notification.team]
                counts[notification.team] += 1
        for index, id in enumerate(sorted(newer, key=newer.__getitem__)):
            if index >= MAX_KEPT or self.notifications[id].made < now - KEPT:
                self._put(id, None)

    # ---- results

    def record(self, delivery: Delivery, now: int) -> None:
        """Record the result of an attempt, and when to try again. A success withdraws what older notifications say
        about the same topics, and releases all that failed before."""
        id, at, old = delivery.id, delivery.at, self.notifications.get(delivery.id)
        if old is None or old.ended:
            return
        new = replace(old, attempts=old.attempts + 1, error=delivery.error, rejected=delivery.rejected)
        longest = LONGEST_URGENT_WAIT if any(subject.urgent for subject in old.subjects) else LONGEST_WAIT
        if delivery.error and not delivery.rejected and new.attempts * longest < TRIED_FOR:
            self._put(id, replace(new, not_before=at + min(FIRST_WAIT << min(old.attempts, 20), longest)))
            return
        self._put(id, replace(new, ended=at))
        if delivery.error:
            return
        told = {_topic(subject) for subject in old.subjects}
        for other, notification in self._to(_receiver(old)):
            if other < id and not notification.ended:
                self._withdraw(other, told)
        for other, notification in self._waiting(_receiver(old), now):
            if notification.attempts:
                self._put(other, replace(notification, not_before=at))


def _receiver(notification: Notification) -> Receiver:
    return notification.channel, notification.address


def _topic(subject: Subject) -> tuple[str, bool]:
    """Subjects with the same topic outdate each other."""
    return subject.key, subject.trend is not None


def _is_limited(subject: Subject) -> bool:
    return subject.outage.of_job and not subject.urgent


def _instead_of(old: Subject, new: Subject) -> Subject:
    """Return a subject as it must be told if an older one about the same topic was never sent."""
    if old.ended or old.anew or old.occasion is Occasion.RETURNED:
        new = replace(new, anew=True)
    if old.ended or not old.occasion.is_first:
        return new
    if new.ended:
        return replace(new, outage=replace(new.outage, recovery_due=0))
    return new if new.occasion is Occasion.TAKEN else replace(new, occasion=old.occasion, by="")


# ---- The order of sending.


def in_order(unsent: Mapping[str, Notification], now: int) -> Iterator[tuple[str, Notification]]:
    """Yield the notifications that are due, the worst first. None overtakes an older one about the same topic."""
    due: list[tuple[str, Notification]] = []
    earlier: set[tuple[Receiver, tuple[str, bool]]] = set()
    for id, notification in sorted(unsent.items()):
        if notification.not_before <= now:
            topics = {(_receiver(notification), _topic(subject)) for subject in notification.subjects}
            if earlier.isdisjoint(topics):
                due.append((id, notification))
            earlier |= topics
    yield from sorted(due, key=lambda entry: min(map(_gravity, entry[1].subjects)))


def _gravity(subject: Subject) -> tuple[bool, ...]:
    """Sort the worst first."""
    problem = subject.outage.problem
    return (
        subject.ended > 0,
        not subject.urgent,
        problem is not Problem.FAULT,
        not subject.occasion.is_first,
        subject.flapping is not None,
        problem not in (Problem.FAILED, Problem.MISSED),
    )
