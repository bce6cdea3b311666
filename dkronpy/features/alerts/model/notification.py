"""Defines the stored records of notifications and of cluster alarms.

The leader combines everything that is due at the same time into one notification for each channel and team. A job's
team is derived from the access roles that cover the job."""

from typing import Final

import msgspec

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.outage import DurationTrend, Flapping, NotificationReason, Outage, OutageKind
from dkronpy.core.values.units import DurationNs, TimeNs

URGENT_ALARMS: Final = ("fires", "scheduling")
"""These alarms are urgent because they can affect every job."""


class ApprovalRequest(msgspec.Struct, frozen=True, gc=False):
    """Who may approve a waiting run, and until when."""

    role: str
    until: TimeNs


class NotificationSubject(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The entry for one job or one cluster alarm in a notification. `name` is the name of the job or alarm."""

    name: str
    outage: Outage
    """The newest outage. If it has ended, its `recovery_due` is positive if the receiver knew of the outage."""
    occasion: NotificationReason = NotificationReason.NEWS
    by: str = ""
    """The user who acknowledged or silenced the failure, if the notification is about that."""
    urgent: bool = False
    owner: str = msgspec.field(default="", name="team")
    """The job's owner. A channel's hourly limit applies to each owner in a team separately."""
    flapping: Flapping | None = None
    """Set if the job keeps failing and recovering, or has just stopped doing so."""
    trend: DurationTrend | None = None
    """Set if the job takes longer each day. `outage` is then only a placeholder."""
    anew: bool = False
    """Whether a paging service must open a new incident, because an earlier incident may still be open there."""
    team: str = msgspec.field(default="", name="roles")
    """The job's team. Different teams never share a notification or an hourly limit."""
    instead_of: str = ""
    """The channel (or `owner`) that could not be notified, if this entry goes to a default channel as a fallback."""
    undelivered: str = ""
    """The reason why the channel `instead_of` could not be notified."""
    opened_as: str = ""
    """The name of the job's incident, if a rename has made it differ from the job's name."""
    request: ApprovalRequest | None = None
    """Set if the run `outage.run_id` waits for approval. The rest of `outage` is then only a placeholder."""
    stand_ins: tuple[str, ...] = ()
    """For a step its chain, and for a chain some of its steps. A silence that names all of them covers the job."""

    @property
    def has_outage(self) -> bool:
        """Whether `outage` is more than a placeholder."""
        return self.trend is None and self.request is None

    @property
    def problem(self) -> str:
        """The name of the problem, as programs get it."""
        return self.outage.problem if self.request is None else "approval"

    @property
    def ended(self) -> TimeNs:
        """The time when the outage ended, or 0. For a flapping job, this is the time when the flapping ended."""
        return self.outage.ended if self.flapping is None else self.flapping.ended

    @property
    def is_recovery(self) -> bool:
        """Whether the entry only reports the end of an outage that the receiver knew of."""
        return self.ended > 0 and self.outage.recovery_due > 0

    @property
    def is_ended_or_acknowledged(self) -> bool:
        return self.ended > 0 or self.occasion is NotificationReason.TAKEN

    @property
    def key(self) -> str:
        """An identifier such as `job backup` or `fault disk/n1`. It also names the incident at a paging service."""
        return f"{'fault' if self.outage.problem is OutageKind.FAULT else 'job'} {self.opened_as or self.name}"

    @property
    def topic(self) -> tuple[str, int]:
        """A newer subject replaces an older subject with the same topic."""
        return self.key, self.outage.run_id if self.request else self.trend is not None


class Notification(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A message to one channel, created at the time `made`. It stays in the store for a while after it was sent."""

    channel: str
    made: TimeNs
    subjects: tuple[NotificationSubject, ...]
    address: str = ""
    """The receiver's mail address if the channel is `owner`."""
    more: int = 0
    """The number of affected jobs that did not fit into `subjects`."""
    reminder: bool = False
    """Whether its outages have been reported before."""
    last: bool = False
    """Whether this message uses up the channel's hourly limit, so that later messages are delayed."""
    not_before: TimeNs = 0
    """The earliest time of the next attempt to send."""
    attempts: int = 0
    ended: TimeNs = 0
    """The time when the notification was sent or given up, or 0 while it waits."""
    error: str = ""
    """Why the last attempt failed."""
    digest: bool = False
    """Whether the notification collects the events of the channel's quiet hours."""
    rejected: bool = False
    """Whether the receiver has permanently rejected the notification, so that it was given up at once."""
    offered_to: tuple[str, ...] = ()
    """The default channels that were used as a fallback, because the notification could not be delivered."""
    broken_again: tuple[str, ...] = ()
    """The jobs that had failed again by the time their recovery was sent."""

    @property
    def receiver(self) -> RecipientKey:
        return self.channel, self.address

    @property
    def team(self) -> str:
        """The team, which is the same for all subjects."""
        return self.subjects[0].team if self.subjects else ""

    @property
    def sent(self) -> bool:
        return self.ended > 0 and not self.error


class Alarm(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A fault of the cluster that a server has noticed. The leader deletes it after notifying users of its end."""

    text: str
    """What is wrong and what to do, in one or two sentences."""
    since: TimeNs
    by: str
    """The server that noticed the fault and is responsible for ending the alarm."""
    node: str = ""
    """The node that is away, if that is the fault."""
    ended: TimeNs = 0
    title: str = ""
    """The beginning of `text`, which says what is wrong and names no job."""


def node_of_alarm(name: str) -> str:
    """Return the node in an alarm's name, such as `n1` in `disk/n1`, or "" if the alarm is not about one node."""
    kind, _, node = name.partition("/")
    return "" if kind in ("channel", "standby") else node


def alarm_title(title: str, text: str) -> str:
    """Return an alarm's title. Releases up to 0.2.0 store no title, so fall back to the text's first sentence."""
    return title or text.partition(". ")[0].rstrip(".") + "."


class LegacyAbsences(msgspec.Struct, frozen=True, gc=False):
    """How long a node's latest short absences `took`, oldest first, and when it `returned` from the last one. Only
    release 0.3.0 uses this, but its stores and backups must still open."""

    took: tuple[DurationNs, ...]
    returned: TimeNs
