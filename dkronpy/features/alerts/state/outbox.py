"""The notifications in the store: when each may be sent, in which order, and what became of it."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.alert_state import Receiver
from dkronpy.core.model.job import JobState
from dkronpy.core.model.outage import OWNER, Occasion, Problem
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Notification, Subject
from dkronpy.features.alerts.state.recipients import defaults
from dkronpy.features.alerts.state.silences import quiet_until
from dkronpy.features.alerts.state.timing import SPACING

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
LastWords = dict[Receiver, tuple[Notification, Subject]]


class _Story(NamedTuple):
    """What news about several jobs has in common."""

    cause: str
    """A node that is away, or what their outputs name."""
    good: bool


class Delivery(msgspec.Struct, frozen=True):
    """The result of an attempt to send a notification at the time `at` (ns). Without an `error`, it was sent."""

    id: str
    at: int
    error: str = ""
    rejected: bool = False
    """Whether the receiver rejects it for good."""


class Outbox:
    """The channels, and the notifications to them."""

    def __init__(
        self, channels: Mapping[str, Channel], notifications: Mapping[str, Notification], changed: Mapping[str, int]
    ) -> None:
        self.channels = dict(channels)
        self.changed = dict(changed)
        """When (ns) each channel was last changed."""
        self.notifications = {id: notifications[id] for id in sorted(notifications)}
        """By id, oldest first."""
        self.unwritten: dict[str, None] = {}
        """Ids of notifications that are new, changed or deleted."""
        self.deliveries: deque[Delivery] = deque()
        self.forwarded = [one.name for old in notifications.values() for one in old.subjects if one.instead_of]
        """Jobs whose news went to default channels, which the agenda has yet to learn."""

    def channel(self, name: str) -> Channel:
        """Return a channel, or the rules for `owner`."""
        return self.channels.get(name, _OF_OWNER)

    def set_channel(self, name: str, channel: Channel | None, now: int) -> None:
        """Note that a channel has changed, which may have repaired it. Give up what was to be sent to a deleted one."""
        if channel is None:
            self.channels.pop(name, None)
            self.give_up_deleted(now)
            return
        self.channels[name], self.changed[name] = channel, now
        for id, notification in self._waiting((name, ""), now):
            if notification.attempts or notification.digest:
                quiet = quiet_until(channel.quiet, now) if notification.digest else 0
                self._put(id, replace(notification, not_before=max(quiet, now)))

    def give_up_deleted(self, now: int) -> None:
        """Give up what was to be sent to channels that no longer exist."""
        for id, one in list(self.notifications.items()):
            if not one.ended and one.channel != OWNER and one.channel not in self.channels:
                self._put(id, self._forward(replace(one, ended=now, error="the channel was deleted"), now))

    def may_have_told(self, job: str, since: int) -> bool:
        """Whether a message about the job was sent at this time (ns) or later, or may be on its way. It says what held
        then."""
        recent = (one for one in self.notifications.values() if not 0 < one.ended < since)
        return any(subject.name == job for notification in recent for subject in notification.subjects)

    def last_words(self) -> dict[str, LastWords]:
        """Return the newest message about each job, also if it still waits."""
        newest: dict[str, LastWords] = {}
        for notification in sorted(self.notifications.values(), key=lambda one: (not one.ended, one.ended)):
            receiver = _receiver(notification)
            for subject in notification.subjects:
                if subject.outage.of_job and subject.trend is None:
                    newest.setdefault(subject.name, {})[receiver] = notification, subject
        return newest

    def delays(self, receiver: Receiver, key: str, now: int) -> bool:
        """Whether news waits because it was not urgent."""
        return any(one.key == key and not one.urgent for _, old in self._waiting(receiver, now) for one in old.subjects)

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
        collected = self._collected(receiver, team, now)
        limited: set[int] = set()
        for subject in subjects:
            times = recent.get(subject.owner, ()) if _is_limited(subject) else ()
            full = times[-channel.limit] + HOUR if len(times) >= channel.limit else 0
            at_once = subject.urgent or (channel.keeps_incidents and subject.calms)
            time = max(quiet, full) or collected.get(_story(subject), 0)
            by_time.setdefault(0 if at_once else time, []).append(subject)
            limited.add(full)
        for time, group in by_time.items():
            used = (len(recent.get(subject.owner, ())) for subject in group if _is_limited(subject))
            last = channel.limit > 1 and channel.limit - 1 in used
            blank = Notification(
                receiver[0], now, (), receiver[1], last=last, not_before=time, digest=0 < quiet == time
            )
            owners = {subject.owner for subject in group if time in limited}
            waiting = self._joinable(receiver, team, owners, time, now) if time else None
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

    def _collected(self, receiver: Receiver, team: str, now: int) -> dict[_Story | None, int]:
        """Return until when (ns) news is collected about each cause that the receiver has just been told of."""
        times: dict[_Story | None, int] = {}
        for _, one in self._to(receiver):
            on_its_way = not one.ended and now - MINUTE < one.not_before <= now + _IMMINENT
            sent = one.ended if one.sent else now if on_its_way else 0
            if sent + HOUR > now and one.team == team:
                for story in filter(None, map(_story, one.subjects)):
                    times[story] = max(times.get(story, 0), sent + (HOUR if story.good else SPACING))
        return {story: time for story, time in times.items() if time > now}

    def _joinable(
        self, receiver: Receiver, team: str, owners: Container[str], time: int, now: int
    ) -> tuple[str, Notification] | None:
        """Return a notification of the team that waits until `time` (ns), or that is about the jobs of one of the
        `owners`, who have reached the limit."""
        for id, old in reversed(self._waiting(receiver, now)):
            same_wait = time - MINUTE < old.not_before <= time or any(one.owner in owners for one in old.subjects)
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
        if delivery.error and (delivery.rejected or old.attempts):
            new = self._forward(new, now)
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

    def note_broken_again(self, id: str, states: Mapping[str, JobState]) -> None:
        """Note which good news of a notification was out of date when it was sent just now."""
        notification = self.notifications.get(id)
        if notification is None or not notification.sent:
            return
        good = {one.name: states[one.name].outage for one in notification.subjects if one.ended and one.name in states}
        if names := tuple(name for name, outage in good.items() if outage and outage.is_broken(notification.ended)):
            self._put(id, replace(notification, broken_again=names))

    # ---- what can't be delivered

    def _forward(self, failed: Notification, now: int) -> Notification:
        """Give the bad news of a notification to each default channel once, and return it with a note of that. What
        was itself forwarded has gone to all of them already."""
        subjects = [
            replace(one, instead_of=failed.channel, undelivered=failed.error)
            for one in failed.subjects
            if one.outage.of_job and not _is_good_news(one) and not one.instead_of
        ]
        names = [name for name in defaults(self.channels) if name not in (failed.channel, *failed.offered_to)]
        for name in names:
            new = self._unknown_to(name, subjects, failed.made)
            self.add((name, ""), new, now)
            self.forwarded += [one.name for one in new]
            if new and failed.more:
                self._count_unlisted(name, failed)
        return replace(failed, offered_to=(*failed.offered_to, *names))

    def _unknown_to(self, channel: str, subjects: Sequence[Subject], since: int) -> list[Subject]:
        """Return the subjects that concern a channel, and that it has not been given anyway since this time (ns)."""
        known: dict[tuple[str, bool], int] = {}
        for _, other in self._to((channel, "")):
            for one in () if 0 < other.ended < since else other.subjects:
                known[_topic(one)] = max(known.get(_topic(one), 0), one.outage.due)
        if self.channels[channel].keeps_incidents:
            subjects = [one for one in subjects if not one.ended and one.trend is None]
        return [one for one in subjects if known.get(_topic(one), 0) < one.outage.due]

    def _count_unlisted(self, channel: str, failed: Notification) -> None:
        """Add the jobs that a forwarded notification has only counted to the channel's next one."""
        for id, one in reversed(self._to((channel, ""))):
            if id in self.unwritten and not one.ended and one.team == failed.team:
                self._put(id, replace(one, more=one.more + failed.more))
                return


def _is_good_news(subject: Subject) -> bool:
    """Whether it only calms a receiver that has heard of the trouble."""
    return subject.is_recovery or subject.occasion in (Occasion.TAKEN, Occasion.CLOSED)


def _story(subject: Subject) -> _Story | None:
    """Return the story with which a subject is collected. What another channel could not take has waited enough."""
    outage = subject.outage
    cause = outage.node or outage.cause
    collected = cause and outage.of_job and subject.occasion is Occasion.NEWS and not subject.instead_of
    return _Story(cause, _is_good_news(subject)) if collected else None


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
