"""Combines floods of alarms, and of failures that are forwarded to a default channel.

Both reach the outbox one by one. When the network is down, thousands of separate messages would bury the channel, or
use up its hourly limit in the first second."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

from dkronpy.core.values.units import MINUTE, TimeNs
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject

FLOOD_MESSAGES: Final = 3
FLOOD_WINDOW_NS: Final = 5 * MINUTE
FLOOD_SPACING_NS: Final = MINUTE

FloodKind = Literal["alarm", "forwarded", "urgent forwarded"]


def flood_kind(subject: NotificationSubject) -> FloodKind | None:
    """Return the only kind of flood that can delay a subject, or None if none can."""
    if subject.instead_of:
        return "urgent forwarded" if subject.urgent else "forwarded"
    return None if subject.outage.concerns_job or subject.urgent else "alarm"


def flood_deadline(earlier: Iterable[Notification], now: TimeNs) -> TimeNs:
    """Return until when new subjects are collected, given the `earlier` messages of their kind. 0 means not at all."""
    times = (max(one.made, 0 if one.error else one.not_before) for one in earlier)  # A retry is no further message.
    recent = [time for time in times if now - FLOOD_WINDOW_NS < time <= now]
    deadline = max(recent) + FLOOD_SPACING_NS if len(recent) >= FLOOD_MESSAGES else 0
    return deadline if deadline > now else 0
