"""Notifications about outages, and the alarms of the cluster.

Everything that is due together becomes one notification per channel and team."""

from __future__ import annotations

import msgspec

from dkronpy.core.model.outage import Flapping, Occasion, Outage, Problem, Trend


class Subject(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What a notification says about one job. `name` is that of the job, or that of an alarm if the problem is a
    fault of the cluster."""

    name: str
    outage: Outage
    """The newest one. If it has ended, `recovery_due` says whether the receiver knew of it."""
    occasion: Occasion = Occasion.NEWS
    by: str = ""
    """Who has taken or silenced it, if that is the occasion."""
    urgent: bool = False
    owner: str = msgspec.field(default="", name="team")
    """The job's owner. Within a team, each has a limit of its own."""
    flapping: Flapping | None = None
    """If this is about a job that flaps, or has stopped that."""
    trend: Trend | None = None
    """If this is about a job that takes longer each day. The outage is then only a stand-in."""
    anew: bool = False
    """Whether the receiver may still have an incident open for earlier trouble, which this must not join."""
    team: str = msgspec.field(default="", name="roles")
    """The job's team. Teams share no message and no limit."""
    instead_of: str = ""
    """The channel that should have been told, or `owner`, if a default channel is told in its place."""
    undelivered: str = ""
    """Why that channel was not told."""

    @property
    def ended(self) -> int:
        """When (ns) the trouble ended; 0 if it lasts. A job that flaps is in trouble between its outages, too."""
        return self.outage.ended if self.flapping is None else self.flapping.ended

    @property
    def is_recovery(self) -> bool:
        """Whether it only tells the end of trouble that the receiver knew of."""
        return self.ended > 0 and self.outage.recovery_due > 0

    @property
    def calms(self) -> bool:
        """Whether it says that the trouble is over, or that somebody works on it."""
        return self.ended > 0 or self.occasion is Occasion.TAKEN

    @property
    def key(self) -> str:
        """What it is about, such as `job backup` or `fault disk/n1`. It names the incident at a paging service."""
        return f"{'fault' if self.outage.problem is Problem.FAULT else 'job'} {self.name}"


class Notification(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A message to one channel. It stays in the store for some time after it was sent. Times in ns."""

    channel: str
    made: int
    subjects: tuple[Subject, ...]
    address: str = ""
    """The receiver's mail address if the channel is `owner`."""
    more: int = 0
    """How many further jobs it is about, if it is about too many to list."""
    reminder: bool = False
    """Whether its outages have been reported before."""
    last: bool = False
    """Whether the channel's limit is reached, so that later messages are held back for some time."""
    not_before: int = 0
    """When to send it, or to try again."""
    attempts: int = 0
    ended: int = 0
    """When it was sent or given up; 0: neither yet."""
    error: str = ""
    """Why the last attempt failed."""
    digest: bool = False
    """Whether it collects what happens while its channel is quiet."""
    rejected: bool = False
    """Whether it was given up at once, because the receiver rejects it for good."""
    offered_to: tuple[str, ...] = ()
    """The default channels that were offered its bad news, because it could not be delivered."""
    broken_again: tuple[str, ...] = ()
    """The jobs that had failed again by the time their good news was sent."""

    @property
    def team(self) -> str:
        """The team of all its subjects."""
        return self.subjects[0].team if self.subjects else ""

    @property
    def sent(self) -> bool:
        return self.ended > 0 and not self.error


class Alarm(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A fault of the cluster that a server has noticed. The leader deletes it once the end of the fault has become a
    notification. Times in ns."""

    text: str
    """What is wrong and what to do, in one or two sentences."""
    since: int
    by: str
    """The server that noticed it, and that ends it."""
    node: str = ""
    """The node that is away, if that is the fault."""
    ended: int = 0
    title: str = ""
    """The beginning of `text`, which says what is wrong and names no job."""


def node_of_alarm(name: str) -> str:
    """Return the node that the alarm of this name is about; "" if there is none."""
    kind, _, node = name.partition("/")
    return "" if kind in ("channel", "standby") else node


def title_of(title: str, text: str) -> str:
    """Return the title of an alarm or of its outage. Releases up to 0.2.0 record none: theirs is the first sentence."""
    return title or text.partition(". ")[0].rstrip(".") + "."


class Absences(msgspec.Struct, frozen=True, gc=False):
    """How long a node's latest short absences `took`, oldest first, and when it `returned` from the last one. Only
    release 0.3.0 uses this, but its stores and backups must still open."""

    took: tuple[int, ...]
    returned: int
