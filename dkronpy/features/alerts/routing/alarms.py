"""Decides which channels are notified of alarms (faults of the cluster) in each batch of notifications."""

from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.outage import NotificationReason, Outage, OutageKind
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import DAY, MINUTE, TimeNs
from dkronpy.features.alerts.model.notification import URGENT_ALARMS, Alarm, NotificationSubject
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.pending import NotificationBatch
from dkronpy.features.alerts.state.recipients import cluster_recipients
from dkronpy.features.alerts.state.silences import silent_until
from dkronpy.util.work import IncrementalWork

REBOOT_GRACE_NS: Final = 10 * MINUTE
"""How long a node may be gone before its alarm is sent. Notifications about the affected jobs don't wait for this."""


def find_alarm_reports(alerts: AlertState) -> dict[tuple[str, str, TimeNs], str]:
    """Map (channel, alarm name, end time or 0) to the id of the newest notification about each stored alarm. Nothing
    else records who knows of an alarm."""
    alarms = alerts.pending.alarms
    return {
        (notification.channel, subject.name, subject.outage.ended): id
        for id, notification in (alerts.outbox.notifications.items() if alarms else ())
        for subject in notification.subjects
        if subject.name in alarms
        and subject.outage.problem is OutageKind.FAULT
        and subject.outage.since == alarms[subject.name].since
    }


def evaluate_alarms(alerts: AlertState, batch: NotificationBatch) -> IncrementalWork[list[TimeNs]]:
    """Add new and ended alarms and daily reminders to the batch. Return the times at which to evaluate them again."""
    pending = alerts.pending
    now = alerts.scheduler.now
    reported = {key: alerts.outbox.notifications[id].made for key, id in find_alarm_reports(alerts).items()}
    times: list[TimeNs] = []
    for name, alarm in list(pending.alarms.items()):
        yield
        if pending.alarms.get(name) is not alarm:  # It has changed meanwhile, so the next batch evaluates it.
            continue
        if alarm.ended:
            del pending.alarms[name]
            pending.to_delete.append(("alarms", name))
        elif (not_before := _delayed_until(alerts.scheduler, alarm)) > now:
            times.append(not_before)
            continue
        outage = Outage(
            OutageKind.FAULT, alarm.since, now, node=alarm.node, detail=alarm.text, ended=alarm.ended, title=alarm.title
        )
        subject = NotificationSubject(name, outage, urgent=name in URGENT_ALARMS)
        for channel in cluster_recipients(alerts.outbox.channel_index.general, urgent=subject.urgent):
            if name == f"channel/{channel}":
                continue  # the alarm that a channel fails can't be delivered through that channel
            notified_at = reported.get((channel, name, 0), 0)
            if not alarm.ended:
                times.append(_notify_open_alarm(alerts, batch, subject, channel, notified_at))
            elif (channel, name, alarm.ended) in reported:
                continue  # the previous leader has already created this notification
            elif _should_notify_end(alerts, subject, channel, was_notified=notified_at > 0):
                batch.add((channel, ""), subject)
    return times


def _delayed_until(scheduler: SchedulerState, alarm: Alarm) -> TimeNs:
    """Return until when the notification of an alarm is delayed. An absent node may only be rebooting. If the node is
    already back, its alarm will end soon."""
    if any(member.name == alarm.node and member.is_alive for member in scheduler.nodes.members):
        return scheduler.now + MINUTE
    return alarm.since + REBOOT_GRACE_NS if alarm.node else 0


def _notify_open_alarm(
    alerts: AlertState, batch: NotificationBatch, subject: NotificationSubject, channel: str, notified_at: TimeNs
) -> TimeNs:
    """Notify the channel if it has had no message about the alarm for a day. Return when to evaluate that again."""
    now = alerts.scheduler.now
    if (silence := alerts.pending.find_silence(subject, channel, now)) is not None:
        return silent_until(silence, now) or now + DAY
    if notified_at + DAY > now:
        return notified_at + DAY
    occasion = NotificationReason.REMINDER if notified_at else NotificationReason.NEWS
    batch.add((channel, ""), replace(subject, occasion=occasion))
    return now + DAY


def _should_notify_end(alerts: AlertState, subject: NotificationSubject, channel: str, *, was_notified: bool) -> bool:
    """Return whether a channel learns of an alarm's end. A node's return is only reported if its absence was."""
    if alerts.outbox.channel(channel).keeps_incidents:
        return True  # the notification that opened the incident may have been pruned, and closing twice does no harm
    silence = alerts.pending.find_silence(subject, channel, alerts.scheduler.now)
    return silence is None and (was_notified or not subject.outage.node)
