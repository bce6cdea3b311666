"""The records that alerts keep in the store."""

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


def _audited(id: str, silence: Silence) -> tuple[ObjectKind, str, FieldValues]:
    """The explanation of who was told finds the end of a silence by its id in the audit log."""
    return ObjectKind.SILENCE, silence.job, {"id": id}


CHANNELS: Final = Named(
    "channels",
    ChannelRecord,
    replace(CONFIGURATION, standby=Standby.TWO_WAY, job=OnDelete.KEPT, channel=OnDelete.REFUSED),
)
NOTIFICATIONS: Final = Named("notifications", Notification, replace(LOCAL, job=OnDelete.KEPT, channel=OnDelete.KEPT))
"""A message to one channel, and whether it was sent. Ids sort by the time when they were made."""
SILENCES: Final = Named(
    "silences",
    Silence,
    replace(SHARED, job=DeletedWithLast(jobs_of, _audited), channel=DeletedWithLast(channels_of, _audited)),
)
"""The leader deletes the silences that have ended."""
ALARMS: Final = Quoted("alarms", Alarm, replace(LOCAL, job=OnDelete.DELETED_LATER, channel=OnDelete.DELETED_LATER))
ABSENCES: Final = Quoted("absences", Absences, LOCAL)
"""Release 0.3.0 has left these records. They are not used."""
GROWTH: Final = Single("growth", Growth, LOCAL)

KINDS: Final = (CHANNELS, NOTIFICATIONS, SILENCES, ALARMS, ABSENCES, GROWTH)
