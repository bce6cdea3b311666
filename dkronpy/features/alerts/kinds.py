"""Declares the kinds of records that alerts keep in the store. Each declaration also says whether a standby cluster
copies the records, and what happens to them when a job or channel that they name is deleted."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.core.model.auth.activity import ObjectKind
from dkronpy.core.model.outage import OWNER
from dkronpy.core.values.differences import FieldValues
from dkronpy.features.alerts.model.channel import ChannelRecord
from dkronpy.features.alerts.model.notification import Absences, Alarm, Notification
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.model.untagged import Growth
from dkronpy.storage.catalog.keys import CONFIGURATION, LOCAL, SHARED
from dkronpy.storage.catalog.kinds import DeletedWithLast, Named, OnDelete, Quoted, Single, Standby


def jobs_of(silence: Silence) -> tuple[str, ...]:
    """Return the jobs without which a silence has no effect. A pattern also covers jobs that are created later."""
    return () if any("*" in name for name in silence.jobs) else silence.jobs


def channels_of(silence: Silence) -> tuple[str, ...]:
    """Return the channels without which a silence has no effect."""
    return () if any("*" in name or name == OWNER for name in silence.channels) else silence.channels


def _audit_fields(id: str, silence: Silence) -> tuple[ObjectKind, str, FieldValues]:
    """Describe a deleted silence for the audit log. The API later finds the end of a silence there by its id."""
    return ObjectKind.SILENCE, silence.job, {"id": id}


CHANNELS: Final = Named(
    "channels",
    ChannelRecord,
    replace(CONFIGURATION, standby=Standby.TWO_WAY, job=OnDelete.KEPT, channel=OnDelete.REFUSED),
)
NOTIFICATIONS: Final = Named("notifications", Notification, replace(LOCAL, job=OnDelete.KEPT, channel=OnDelete.KEPT))
"""Each record is a message to one channel, with its delivery status. The ids sort by creation time."""
SILENCES: Final = Named(
    "silences",
    Silence,
    replace(SHARED, job=DeletedWithLast(jobs_of, _audit_fields), channel=DeletedWithLast(channels_of, _audit_fields)),
)
"""The leader deletes the silences that have ended."""
ALARMS: Final = Quoted("alarms", Alarm, replace(LOCAL, job=OnDelete.DELETED_LATER, channel=OnDelete.DELETED_LATER))
ABSENCES: Final = Quoted("absences", Absences, LOCAL)
"""These records are unused, but the stores and backups of release 0.3.0 contain them."""
GROWTH: Final = Single("growth", Growth, LOCAL)

KINDS: Final = (CHANNELS, NOTIFICATIONS, SILENCES, ALARMS, ABSENCES, GROWTH)
