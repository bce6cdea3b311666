"""Decides which channels are notified of alarms (faults of the cluster). `batch.py` calls this for each batch of
notifications."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.outage import NotificationReason, Outage, OutageKind
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import DAY, MINUTE, TimeNs
from dkronpy.features.alerts.model.notification import Alarm, NotificationSubject
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.pending import NotificationBatch
from dkronpy.features.alerts.state.recipients import cluster_recipients
from dkronpy.features.alerts.state.silences import silent_until

URGENT_ALARMS: Final = ("fires", "scheduling")
"""These alarms are urgent because they can affect every job."""
REBOOT_GRACE_NS: Final = 10 * MINUTE
"""How long a node may be gone before its alarm is sent. Notifications about the affected jobs don't wait for this."""

_NotificationTimes = dict[tuple[str, str, TimeNs, TimeNs], TimeNs]
"""Maps (channel, alarm name, alarm start, alarm end or 0) to the creation time of the newest notification."""


def evaluate_alarms(alerts: AlertState, batch: NotificationBatch) -> list[TimeNs]:
    """Add new and ended alarms and daily reminders to the batch. Return the times at which to evaluate them again."""
    scheduler = alerts.scheduler
    pending = alerts.pending
    reported: _NotificationTimes = {
        (notification.channel, subject.name, subject.outage.since, subject.outage.ended): notification.made
        for notification in (alerts.outbox.notifications.values() if pending.alarms else ())
        for subject in notification.subjects
        if subject.outage.problem is OutageKind.FAULT
    }
    times: list[int] = []
    for name, alarm in list(pending.alarms.items()):
        outage = Outage(
            OutageKind.FAULT,
            alarm.since,
            scheduler.now,
            node=alarm.node,
            detail=alarm.text,
            ended=alarm.ended,
            title=alarm.title,
        )
        subject = NotificationSubject(name, outage, urgent=name in URGENT_ALARMS)
        candidates = cluster_recipients(alerts.outbox.channels, urgent=subject.urgent)
        # The alarm that a channel fails can't be delivered through that channel.
        channels = [channel for channel in candidates if name != f"channel/{channel}"]
        if alarm.ended:
            _notify_alarm_end(alerts, batch, subject, channels, reported)
            del pending.alarms[name]
            pending.to_delete.append(("alarms", name))
        elif (not_before := _delayed_until(scheduler, alarm)) > scheduler.now:
            times.append(not_before)
        else:
            times += _notify_open_alarm(alerts, batch, subject, channels, reported)
    return times


def _delayed_until(scheduler: SchedulerState, alarm: Alarm) -> TimeNs:
    """Return until when the notification of an alarm is delayed. An absent node may only be rebooting. If the node is
    already back, its alarm will end soon."""
    if any(member.name == alarm.node and member.is_alive for member in scheduler.members):
        return scheduler.now + MINUTE
    return alarm.since + REBOOT_GRACE_NS if alarm.node else 0


def _notify_open_alarm(
    alerts: AlertState,
    batch: NotificationBatch,
    subject: NotificationSubject,
    channels: list[str],
    reported: _NotificationTimes,
) -> Iterator[TimeNs]:
    """Notify the channels that have had no message about the alarm for a day. Yield when to evaluate it again."""
    pending = alerts.pending
    now = alerts.scheduler.now
    outage = subject.outage
    for channel in channels:
        notified_at = reported.get((channel, subject.name, outage.since, 0), 0)
        if (silence := pending.find_silence(subject, channel, now)) is not None:
            yield silent_until(silence, now) or now + DAY
        elif notified_at + DAY > now:
            yield notified_at + DAY
        else:
            occasion = NotificationReason.REMINDER if notified_at else NotificationReason.NEWS
            batch.subjects.setdefault((channel, ""), []).append(replace(subject, occasion=occasion))
            yield now + DAY


def _notify_alarm_end(
    alerts: AlertState,
    batch: NotificationBatch,
    subject: NotificationSubject,
    channels: list[str],
    reported: _NotificationTimes,
) -> None:
    """Notify channels of an alarm's end. A node's return only goes to the channels that knew of its absence."""
    outage = subject.outage
    for channel in channels:
        was_notified = (channel, subject.name, outage.since, 0) in reported
        if (channel, subject.name, outage.since, outage.ended) in reported:
            continue  # the previous leader has already created this notification
        if alerts.outbox.channel(channel).keeps_incidents:
            # The notification that opened the incident may have been pruned, and closing twice does no harm.
            should_notify = True
        else:
            silence = alerts.pending.find_silence(subject, channel, alerts.scheduler.now)
            should_notify = silence is None and (was_notified or not outage.node)
        if should_notify:
            batch.subjects.setdefault((channel, ""), []).append(subject)
