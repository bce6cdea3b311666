"""Decides who is told of the cluster's faults."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.outage import Occasion, Outage, Problem
from dkronpy.core.planner.board import Board
from dkronpy.core.values.units import DAY, MINUTE
from dkronpy.features.alerts.model.notification import Alarm, Subject
from dkronpy.features.alerts.state.agenda import Round
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.recipients import cluster_recipients
from dkronpy.features.alerts.state.silences import silent_until

URGENT: Final = ("fires", "scheduling")
"""The alarms that wake people, because any job may be affected."""
REBOOT: Final = 10 * MINUTE
"""How long (ns) a node may be gone before that is told. The jobs that it affects don't wait for this."""

_Reported = dict[tuple[str, str, int, int], int]
"""When (ns) the newest notification about an alarm was made, by channel and the alarm's name, `since` and `ended`."""


def review_alarms(alerts: Alerts, round: Round) -> list[int]:
    """Add to the round the alarms that are new or have ended, or that were told a day ago. Return the times (ns) at
    which to look at them again."""
    board, agenda = alerts.board, alerts.agenda
    reported: _Reported = {
        (notification.channel, subject.name, subject.outage.since, subject.outage.ended): notification.made
        for notification in (alerts.outbox.notifications.values() if agenda.alarms else ())
        for subject in notification.subjects
        if subject.outage.problem is Problem.FAULT
    }
    times: list[int] = []
    for name, alarm in list(agenda.alarms.items()):
        outage = Outage(
            Problem.FAULT,
            alarm.since,
            board.now,
            node=alarm.node,
            detail=alarm.text,
            ended=alarm.ended,
            title=alarm.title,
        )
        subject = Subject(name, outage, urgent=name in URGENT)
        everybody = cluster_recipients(alerts.outbox.channels, urgent=subject.urgent)
        channels = [channel for channel in everybody if name != f"channel/{channel}"]
        if alarm.ended:
            _tell_end(alerts, round, subject, channels, reported)
            del agenda.alarms[name]
            agenda.finished.append(("alarms", name))
        elif (patience := _patience(board, alarm)) > board.now:
            times.append(patience)
        else:
            times += _tell_open(alerts, round, subject, channels, reported)
    return times


def _patience(board: Board, alarm: Alarm) -> int:
    """Return until when (ns) an alarm is held back: its node may only be rebooting, or is back. The alarm then ends
    a little later, unless the node goes away again."""
    if any(member.name == alarm.node and member.alive for member in board.members):
        return board.now + MINUTE
    return alarm.since + REBOOT if alarm.node else 0


def _tell_open(
    alerts: Alerts, round: Round, subject: Subject, channels: list[str], reported: _Reported
) -> Iterator[int]:
    """Tell the channels that have not heard of the alarm for a day. Yield when to look again."""
    agenda, now, outage = alerts.agenda, alerts.board.now, subject.outage
    for channel in channels:
        told = reported.get((channel, subject.name, outage.since, 0), 0)
        if (silence := agenda.silence_of(subject, channel, now)) is not None:
            yield silent_until(silence, now) or now + DAY
        elif told + DAY > now:
            yield told + DAY
        else:
            occasion = Occasion.REMINDER if told else Occasion.NEWS
            round.news.setdefault((channel, ""), []).append(replace(subject, occasion=occasion))
            yield now + DAY


def _tell_end(alerts: Alerts, round: Round, subject: Subject, channels: list[str], reported: _Reported) -> None:
    """Tell of an alarm's end. A node's return only goes to the channels that heard that it was gone."""
    outage = subject.outage
    for channel in channels:
        heard = (channel, subject.name, outage.since, 0) in reported
        if (channel, subject.name, outage.since, outage.ended) in reported:
            continue  # by the leader before
        if alerts.outbox.channel(channel).keeps_incidents:
            wanted = True  # its record may be gone, and closing twice does no harm
        else:
            wanted = (heard or not outage.node) and alerts.agenda.silence_of(subject, channel, alerts.board.now) is None
        if wanted:
            round.news.setdefault((channel, ""), []).append(subject)
