"""Keeps the leader's notifications: merges and delays them, schedules retries, and falls back to default channels.

A notification has one *subject* for each job or alarm that it is about. A receiver is a pair of channel name and mail
address. The address is only set for the pseudo-channel `owner`, which mails a job's owner."""

from collections import Counter, deque
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import OWNER_CHANNEL, NotificationReason
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND, TimeNs
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.alerts.state.floods import forwarding_deadline
from dkronpy.features.alerts.state.notification_index import NotificationEntries, NotificationIndex
from dkronpy.features.alerts.state.recipients import ChannelIndex, default_channels
from dkronpy.features.alerts.state.send_order import severity_key
from dkronpy.features.alerts.state.silences import quiet_until
from dkronpy.features.alerts.state.timing import MESSAGE_SPACING_NS
from dkronpy.util.work import IncrementalWork

MAX_SUBJECTS: Final = 100
MAX_KEPT_NOTIFICATIONS: Final = 500
RETENTION_NS: Final = 30 * DAY
FIRST_RETRY_DELAY_NS: Final = 10 * SECOND
MAX_RETRY_DELAY_NS: Final = 5 * MINUTE
MAX_URGENT_RETRY_DELAY_NS: Final = MINUTE
RETRY_PERIOD_NS: Final = 3 * DAY
"""A notification is given up when the delays between its attempts add up to this time."""
_SEND_MARGIN_NS: Final = 3 * SECOND
"""A notification that is due this soon is not changed, because it may be sent before the change is committed."""
_OWNER_CHANNEL_DEFAULTS: Final = Channel()
LastMessages = dict[RecipientKey, tuple[Notification, NotificationSubject]]


class _CauseKey(NamedTuple):
    """The key by which the failures, or the recoveries, of several jobs are collected into one message."""

    cause: str
    """The name of an absent node, or a cause that was found in the jobs' output."""
    is_recovery: bool


class DeliveryResult(msgspec.Struct, frozen=True):
    """The result of an attempt to send a notification. An empty `error` means success."""

    id: str
    at: TimeNs
    error: str = ""
    rejected: bool = False
    """Whether the receiver has rejected the notification permanently."""


class Outbox:
    def __init__(
        self, channels: Mapping[str, Channel], notifications: Mapping[str, Notification], changed: Mapping[str, TimeNs]
    ) -> None:
        self.channels = dict(channels)
        self._channel_index: ChannelIndex | None = None
        self.channel_edit_times = dict(changed)
        self.notifications = {id: notifications[id] for id in sorted(notifications)}
        """The notifications by id, oldest first."""
        self._index = NotificationIndex(self.notifications)
        self.unwritten: dict[str, None] = {}
        """The ids of the new, changed or deleted notifications that remain to be committed, as an ordered set."""
        self.deliveries: deque[DeliveryResult] = deque()
        self.forwarded_jobs = [one.name for old in notifications.values() for one in old.subjects if one.instead_of]
        """The jobs whose messages went to default channels as a fallback, and that must be evaluated again."""

    @property
    def channel_index(self) -> ChannelIndex:
        if self._channel_index is None:
            self._channel_index = ChannelIndex(self.channels)
        return self._channel_index

    def channel(self, name: str) -> Channel:
        """Return a channel. `owner` has no record, and gets the default settings."""
        return self.channels.get(name, _OWNER_CHANNEL_DEFAULTS)

    def set_channel(self, name: str, channel: Channel | None, now: TimeNs) -> None:
        """Apply a changed or deleted (None) channel. An edit may have repaired it, so retry its messages at once."""
        self._channel_index = None
        if channel is None:
            self.channels.pop(name, None)
            self.give_up_deleted(now)
            return
        self.channels[name] = channel
        self.channel_edit_times[name] = now
        for id, notification in _waiting(self._index.postponed((name, "")), now):
            quiet_end = quiet_until(channel.quiet, now) if notification.digest else 0
            self._put(id, replace(notification, not_before=max(quiet_end, now)))

    def give_up_deleted(self, now: TimeNs) -> None:
        """Give up what was to be sent to channels that no longer exist."""
        for id, notification in list(self.notifications.items()):
            exists = notification.channel == OWNER_CHANNEL or notification.channel in self.channels
            if not notification.ended and not exists:
                self._put(id, self._forward(replace(notification, ended=now, error="the channel was deleted"), now))

    def may_have_notified(self, job: str, since: TimeNs) -> bool:
        """Return whether a message about the job was sent at `since` or later, or still waits. A message shows the
        job's state at the time of sending."""
        return any(not 0 < one.ended < since for _, one in self._index.naming(job))

    def last_messages(self) -> dict[str, LastMessages]:
        """Return the newest message for each job and receiver, including unsent messages."""
        newest: dict[str, LastMessages] = {}
        for notification in sorted(self.notifications.values(), key=lambda one: (not one.ended, one.ended)):
            for subject in notification.subjects:
                if subject.outage.concerns_job and subject.has_outage:
                    newest.setdefault(subject.name, {})[notification.receiver] = notification, subject
        return newest

    def is_delayed(self, receiver: RecipientKey, key: str, now: TimeNs) -> bool:
        """Return whether a message about the job or alarm `key` waits because it was not urgent."""
        waiting = _waiting(self._index.about(receiver, [key]), now)
        return any(one.key == key and not one.urgent for _, old in waiting for one in old.subjects)

    def has_topic(self, receiver: RecipientKey, subject: NotificationSubject) -> bool:
        """Return whether the receiver has a notification with the subject's topic, sent or not."""
        found = self._index.about(receiver, [subject.key])
        return any(one.topic == subject.topic for _, old in found for one in old.subjects)

    def _put(self, id: str, notification: Notification | None) -> None:
        self._index.update(id, self.notifications.get(id), notification)
        if notification is None:
            del self.notifications[id]
        else:
            self.notifications[id] = notification
        self.unwritten[id] = None

    # ---- adding

    def add(self, receiver: RecipientKey, team: str, subjects: Iterable[NotificationSubject], now: TimeNs) -> None:
        """Queue one team's subjects for a receiver. They replace waiting subjects about the same job or alarm."""
        newest = {subject.topic: subject for subject in subjects}
        for id, notification in _waiting(self._index.about(receiver, (key for key, _ in newest)), now):
            for old in notification.subjects:
                if old.topic in newest:
                    newest[old.topic] = _supersede(old, newest[old.topic])
            self._withdraw(id, newest)
        self._schedule(receiver, team, [*newest.values()], now)

    def _schedule(self, receiver: RecipientKey, team: str, entries: list[NotificationSubject], now: TimeNs) -> None:
        """Group subjects by the time when they may be sent (0 for now). Quiet hours, the channel's hourly limit, a
        recent message about the same cause, and a flood of forwarded failures can each delay a subject."""
        channel = self.channel(receiver[0])
        quiet_end = quiet_until(channel.quiet, now)
        all_owners = {subject.owner for subject in entries if _is_rate_limited(subject)}
        recent = {owner: self._recent_times(receiver, team, owner, now) for owner in all_owners}
        by_time: dict[TimeNs, list[NotificationSubject]] = {}
        grouped = self._grouping_deadlines(receiver, team, now) if any(map(_cause_key, entries)) else {}
        forwarding_deadlines = {
            urgent: forwarding_deadline(self._index.forwarded(receiver, team, urgent=urgent), now + _SEND_MARGIN_NS)
            for urgent in {subject.urgent for subject in entries if subject.instead_of}
        }
        limited: set[TimeNs] = set()
        for subject in entries:
            times = recent[subject.owner] if _is_rate_limited(subject) else ()
            limited_until = times[-channel.limit] + HOUR if len(times) >= channel.limit else 0
            at_once = channel.keeps_incidents and subject.is_ended_or_acknowledged
            time = 0 if subject.urgent else max(quiet_end, limited_until) or grouped.get(_cause_key(subject), 0)
            if subject.instead_of and not time:
                time = forwarding_deadlines[subject.urgent]
            by_time.setdefault(0 if at_once else time, []).append(subject)
            limited.add(limited_until)
        for time, group in by_time.items():
            used = (len(recent[subject.owner]) for subject in group if _is_rate_limited(subject))
            last = channel.limit > 1 and channel.limit - 1 in used
            digest = 0 < quiet_end == time
            blank = Notification(receiver[0], now, (), receiver[1], last=last, not_before=time, digest=digest)
            owners = {subject.owner for subject in group if time in limited}
            waiting = self._find_joinable(receiver, team, owners, time, now) if time else None
            self._add_subjects(*(waiting or ("", blank)), group)

    def _withdraw(self, id: str, outdated: Container[tuple[str, int]]) -> None:
        """Remove outdated subjects from a notification, and delete the notification if nothing remains."""
        notification = self.notifications[id]
        remaining = tuple(subject for subject in notification.subjects if subject.topic not in outdated)
        if len(remaining) < len(notification.subjects) and (remaining or not notification.more):
            self._put(id, replace(notification, subjects=remaining) if remaining else None)

    def _recent_times(self, receiver: RecipientKey, team: str, owner: str, now: TimeNs) -> list[TimeNs]:
        """Return the creation times of the notifications that count towards a job owner's hourly limit."""
        return [
            notification.made
            for _, notification in self._index.of_owner(receiver, team, owner)
            if notification.made > now - HOUR
            and any(subject.owner == owner and _is_rate_limited(subject) for subject in notification.subjects)
        ]

    def _grouping_deadlines(self, receiver: RecipientKey, team: str, now: TimeNs) -> dict[_CauseKey | None, TimeNs]:
        """Return until when further messages are collected, for each cause that was recently sent to the receiver."""
        times: dict[_CauseKey | None, TimeNs] = {}
        for _, notification in self._index.of_team(receiver, team):
            is_being_sent = not notification.ended and now - MINUTE < notification.not_before <= now + _SEND_MARGIN_NS
            sent = now if is_being_sent else 0
            if notification.sent:
                sent = notification.ended
            if sent + HOUR > now:
                for cause in filter(None, map(_cause_key, notification.subjects)):
                    times[cause] = max(times.get(cause, 0), sent + (HOUR if cause.is_recovery else MESSAGE_SPACING_NS))
        return {cause: time for cause, time in times.items() if time > now}

    def _find_joinable(
        self, receiver: RecipientKey, team: str, owners: Container[str], time: TimeNs, now: TimeNs
    ) -> tuple[str, Notification] | None:
        """Return a waiting notification of the team to which subjects can be added. It either waits until about `time`,
        or is about one of the `owners`, who have reached the hourly limit."""
        for id, old in reversed(_waiting(self._index.of_team(receiver, team), now)):
            same_wait = time - MINUTE < old.not_before <= time or any(one.owner in owners for one in old.subjects)
            if same_wait and not old.attempts:
                return id, old
        return None

    def _add_subjects(self, id: str, notification: Notification, subjects: Sequence[NotificationSubject]) -> None:
        """Add subjects to a notification, which is new if `id` is empty. Jobs beyond the limit are only counted,
        except for paging services, which need every subject and get further notifications."""
        listed = (*notification.subjects, *subjects)
        pages = _paginate(listed, every_job=self.channel(notification.channel).keeps_incidents)
        unlisted = notification.more + len(listed) - sum(map(len, pages))
        for page in pages:
            reminder = all(not subject.occasion.is_first and not subject.ended for subject in page)
            more = unlisted if page is pages[-1] else 0
            new = replace(notification, subjects=page, reminder=reminder, more=more)
            self._put(id or self._new_id(notification.made), new)
            id = ""

    def _new_id(self, made: TimeNs) -> str:
        """Return an id that sorts after all others."""
        return str(max(made, int(next(reversed(self.notifications), 0)) + 1))

    def prune(self, now: TimeNs, keep: Container[str]) -> IncrementalWork[None]:
        """Delete expired notifications that were sent or given up. If too many remain, delete the oldest notifications
        of the team and channel that have the most. The ids in `keep` are never deleted."""
        counts = Counter[tuple[str, str]]()
        newer_count = dict[str, int]()
        for id, notification in reversed(self.notifications.items()):
            if notification.ended:
                kind = notification.team, notification.channel
                newer_count[id] = -1 if id in keep else counts[kind]
                counts[kind] += 1
        for index, id in enumerate(sorted(newer_count, key=newer_count.__getitem__)):
            is_expired = self.notifications[id].made < now - RETENTION_NS
            if id not in keep and (is_expired or index >= MAX_KEPT_NOTIFICATIONS):
                self._put(id, None)
                yield

    # ---- results

    def record_delivery(self, delivery: DeliveryResult, now: TimeNs) -> None:
        """Record the result of an attempt, and schedule a retry if it failed."""
        id = delivery.id
        at = delivery.at
        old = self.notifications.get(delivery.id)
        if old is None or old.ended:
            return
        new = replace(old, attempts=old.attempts + 1, error=delivery.error, rejected=delivery.rejected)
        max_delay = MAX_URGENT_RETRY_DELAY_NS if any(subject.urgent for subject in old.subjects) else MAX_RETRY_DELAY_NS
        if delivery.error and (delivery.rejected or old.attempts):
            new = self._forward(new, now)
        if delivery.error and not delivery.rejected and new.attempts * max_delay < RETRY_PERIOD_NS:
            # The delay doubles with each attempt. Deriving it from the stored count lets it survive a change of leader.
            self._put(id, replace(new, not_before=at + min(FIRST_RETRY_DELAY_NS << min(old.attempts, 20), max_delay)))
            return
        self._put(id, replace(new, ended=at))
        if delivery.error:
            return
        # Older unsent messages about the same jobs are out of date now.
        sent_topics = {subject.topic for subject in old.subjects}
        for other, notification in self._index.about(old.receiver, (key for key, _ in sent_topics)):
            if other < id and not notification.ended:
                self._withdraw(other, sent_topics)
        # The receiver works again, so its other failed notifications needn't wait for their retry times.
        for other, notification in _waiting(self._index.postponed(old.receiver), now):
            if notification.attempts:
                self._put(other, replace(notification, not_before=at))

    def note_broken_again(self, id: str, states: Mapping[str, JobState]) -> None:
        """Record which recovered jobs in a notification had failed again by the time it was sent."""
        notification = self.notifications.get(id)
        if notification is None or not notification.sent:
            return
        ended = (subject for subject in notification.subjects if subject.ended)
        recovered = [subject.name for subject in ended if subject.occasion is not NotificationReason.CLOSED]
        outages = {name: states[name].outage for name in recovered if name in states}
        if names := tuple(name for name, outage in outages.items() if outage and outage.is_broken(notification.ended)):
            self._put(id, replace(notification, broken_again=names))

    # ---- falling back to the default channels

    def _forward(self, failed: Notification, now: TimeNs) -> Notification:
        """Copy the job failures in an undeliverable notification to each default channel once, and return the
        notification with these channels recorded. Subjects that are such copies themselves are not forwarded again."""
        subjects = [
            replace(subject, instead_of=failed.channel, undelivered=failed.error)
            for subject in failed.subjects
            if subject.outage.concerns_job and not _is_good_news(subject) and not subject.instead_of
        ]
        defaults = default_channels(self.channel_index.general)
        names = [name for name in defaults if name not in (failed.channel, *failed.offered_to)]
        for name in names:
            new = self._news_for(name, subjects, failed.made)
            self.add((name, ""), failed.team, new, now)
            self.forwarded_jobs += [subject.name for subject in new]
            if new and failed.more:
                self._count_unlisted(name, failed)
        return replace(failed, offered_to=(*failed.offered_to, *names))

    def _news_for(self, channel: str, subjects: list[NotificationSubject], since: TimeNs) -> list[NotificationSubject]:
        """Return the subjects that suit a channel, except any that it has received since `since` or is about to."""
        known: dict[tuple[str, int], int] = {}
        for _, other in self._index.about((channel, ""), (subject.key for subject in subjects)):
            for subject in () if 0 < other.ended < since else other.subjects:
                known[subject.topic] = max(known.get(subject.topic, 0), subject.outage.due)
        if self.channels[channel].keeps_incidents:
            subjects = [subject for subject in subjects if not subject.ended and subject.has_outage]
        return [subject for subject in subjects if known.get(subject.topic, 0) < subject.outage.due]

    def _count_unlisted(self, channel: str, failed: Notification) -> None:
        """Add the number of unlisted jobs in a forwarded notification to the default channel's new notification."""
        for id, notification in reversed(self._index.of_team((channel, ""), failed.team)):
            if id in self.unwritten and not notification.ended:
                self._put(id, replace(notification, more=notification.more + failed.more))
                return


def _paginate(subjects: tuple[NotificationSubject, ...], *, every_job: bool) -> list[tuple[NotificationSubject, ...]]:
    """Divide subjects among notifications. Every alarm is listed, because it would otherwise be reported again."""
    if len(subjects) <= MAX_SUBJECTS:
        return [subjects]
    subjects = tuple(sorted(subjects, key=lambda subject: (subject.outage.concerns_job, severity_key(subject))))
    alarm_count = sum(not subject.outage.concerns_job for subject in subjects)
    split = alarm_count if alarm_count > MAX_SUBJECTS // 2 else 0  # So many alarms would crowd the jobs out.
    parts = subjects[:split], subjects[split : None if every_job else split + MAX_SUBJECTS]
    return [part[start : start + MAX_SUBJECTS] for part in parts for start in range(0, len(part), MAX_SUBJECTS)]


def _waiting(notifications: NotificationEntries, now: TimeNs) -> NotificationEntries:
    """Return the unsent notifications that can still be changed safely."""
    soon = now + _SEND_MARGIN_NS
    return [(id, one) for id, one in notifications if not one.ended and one.not_before > soon]


def _is_good_news(subject: NotificationSubject) -> bool:
    """Return whether the subject only resolves or acknowledges an outage that the receiver knows of."""
    return subject.is_recovery or subject.occasion in (NotificationReason.TAKEN, NotificationReason.CLOSED)


def _cause_key(subject: NotificationSubject) -> _CauseKey | None:
    """Return the subject's common cause, or None. A forwarded subject has none, because it has waited long enough."""
    outage = subject.outage
    cause = outage.node or outage.cause
    grouped = cause and outage.concerns_job and subject.occasion is NotificationReason.NEWS and not subject.instead_of
    return _CauseKey(cause, _is_good_news(subject)) if grouped else None


def _is_rate_limited(subject: NotificationSubject) -> bool:
    return subject.outage.concerns_job and not subject.urgent


def _supersede(old: NotificationSubject, new: NotificationSubject) -> NotificationSubject:
    """Adjust the subject `new` for replacing `old`, which was never sent and which the receiver doesn't know."""
    if old.ended or old.anew or old.occasion is NotificationReason.RETURNED:
        new = replace(new, anew=True)
    if old.ended or not old.occasion.is_first:
        return new
    if new.ended:
        return replace(new, outage=replace(new.outage, recovery_due=0))
    return new if new.occasion is NotificationReason.TAKEN else replace(new, occasion=old.occasion, by="")
