"""A job's notification settings, and the outage records in its state from which the alerts create messages.

An outage lasts from a job's first failure until it works again. The commit that records the failure also records when
the message about it is due, so that a change of leader can't lose the message."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Annotated, Any, Final

import msgspec
from pydantic import AfterValidator, Field

from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MAX_DURATION_NS, Duration, List, Name, Text
from dkronpy.core.values.units import DAY, MINUTE, DurationNs, TimeNs, parse_duration_with_unit

OWNER_CHANNEL: Final = "owner"
"""The pseudo-channel that sends mail to the job's `owner_email`."""
MAX_CHANNELS: Final = 20
_MAX_NAMED_NODES: Final = 10


class NotifyEvent(StrEnum):
    """What a message can be about."""

    FAILURE = "failure"
    """The job failed after its retries, did not run, started late or runs for too long."""
    RECOVERY = "recovery"
    """The job works again."""
    UNUSUAL = "unusual"
    """The job succeeded, but its output is suddenly empty or it took only a fraction of the usual time."""


class Urgency(StrEnum):
    """Whether a job's messages may wake its users."""

    NORMAL = "normal"
    """Messages wait during a channel's quiet hours, and while the channel has reached its rate limit."""
    URGENT = "urgent"
    """Messages never wait."""


class Escalation(Document, frozen=True, gc=False, omit_defaults=True):
    """The channels that are notified next if nobody acknowledges a failure."""

    after: Duration = 30 * MINUTE
    """How long to wait after the notification."""
    to: Annotated[List[Name], Field(max_length=MAX_CHANNELS)] = ()
    """Names of channels, or `owner`."""

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        """Accept a single channel in place of a list."""
        match data:
            case {"to": str(name)}:
                return {**data, "to": [name]}
            case _:
                return data

    def check(self) -> None:
        if not self.to:
            raise ValueError("has no recipient: write a channel in to")


def _validate_threshold(text: str) -> str:
    with suppress(ValueError):
        if not text or (text.isdecimal() and 1 <= int(text) <= 1000):
            return text
        if not text.isdecimal() and parse_duration_with_unit(text) <= MAX_DURATION_NS:
            return text
    fix = "write a number of failures from 1 to 1000, such as 3, or a duration, such as 20m"
    raise ValueError(f"can't be {text[:40]!r}: {fix}")


_Events = Annotated[List[Annotated[NotifyEvent, CHOICE]], Field(max_length=len(NotifyEvent))]


class NotifySettings(Document, frozen=True, gc=False, omit_defaults=True):
    """Who is notified about a job, and of which events. A list of channels is short for an object with only `to`."""

    to: Annotated[List[Name], Field(max_length=MAX_CHANNELS)] | None = None
    """Names of channels, or `owner` for mail to `owner_email`. An empty list notifies nobody. Without this field, the
    channels whose rules match the job are used, or else the default channels."""
    on: _Events = (NotifyEvent.FAILURE, NotifyEvent.RECOVERY)
    """The events that cause a notification."""
    every: Duration = DAY
    """How often to send a reminder while the job still fails. `0s` turns reminders off."""
    after: Annotated[Text, AfterValidator(_validate_threshold)] = ""
    """How many runs in a row must fail before a notification is sent, such as `3`, or for how long the job must be
    failing, such as `20m`. By default, the first failure is reported."""
    level: Annotated[Urgency, CHOICE] = Urgency.NORMAL
    """Whether quiet hours and rate limits can delay the job's notifications."""
    escalate: Escalation | None = None
    """Who is notified next if nobody acknowledges a failure."""
    output: bool = False
    """Sends the output of every run that prints something to the mail recipients, like cron's `MAILTO`."""

    @property
    def min_failures(self) -> int:
        """The number of runs in a row that must fail before a notification is sent."""
        return int(self.after) if self.after.isdecimal() else 1

    @property
    def min_outage_duration(self) -> DurationNs:
        """How long the job must be broken before a notification is sent."""
        return parse_duration_with_unit(self.after) if self.after and not self.after.isdecimal() else 0

    @property
    def channels(self) -> tuple[str, ...]:
        """The channels in `to` and in the escalation."""
        return (*(self.to or ()), *(() if self.escalate is None else self.escalate.to))

    @property
    def channel_fields(self) -> Iterator[tuple[str, str]]:
        """The same channels as (field path, channel) pairs, for error messages."""
        for field, names in (("notify.to", self.to), ("notify.escalate.to", self.escalate and self.escalate.to)):
            for index, name in enumerate(names or ()):
                yield f"{field}.{index}", name

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        if isinstance(data, str):
            return {"to": [data]}
        return {"to": data} if isinstance(data, list) else data


class OutageKind(StrEnum):
    """What is wrong with a job, or with the cluster."""

    FAILED = "failed"
    """A run failed after its retries, or its retry has to wait."""
    MISSED = "missed"
    """A fire did not run."""
    LATE = "late"
    """A run started later than the job's `grace`, or has still not started."""
    LONG = "long"
    """A run takes longer than expected."""
    UNUSUAL = "unusual"
    FAULT = "fault"
    """The cluster has a fault."""
    TEST = "test"
    """Nothing is wrong: someone tests a channel."""


SLOW_OUTAGE_KINDS: Final = (OutageKind.LATE, OutageKind.LONG)
"""The kinds of outages whose runs may still succeed."""


def shorten_nodes(nodes: Sequence[str]) -> tuple[str, ...]:
    """Return the nodes as an `Outage` keeps them."""
    return (*nodes[:_MAX_NAMED_NODES], "") if len(nodes) > _MAX_NAMED_NODES else tuple(nodes)


class FailedWork(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The values with which a run has failed, and no later one has succeeded. `RunWork` explains the keys."""

    key: str = ""
    exact_key: str = ""
    label: str = ""
    """The values that differ from the defaults, such as `REGION=north`, without those that look like secrets."""
    is_scheduled: bool = False
    """Whether the job runs with these values by itself."""
    run_id: int = 0
    time: TimeNs = 0
    """The `chain_time` of the run. A rerun for an earlier time doesn't resolve the failure."""
    noticed: TimeNs = 0
    is_overtaken: bool = False
    """Whether a newer run has succeeded with other values."""


class Outage(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A period in which a job does not work.

    The leader chooses whom to notify at the time `due`, and again at `recovery_due`. Both have been handled if they are
    not later than `Cursor.notified`."""

    problem: OutageKind
    since: TimeNs
    """When the first of the failures ended, or was due to start."""
    due: TimeNs
    run_id: int = msgspec.field(default=0, name="group")
    """The id (`Execution.run_id`) of the first run that failed."""
    last: int = 0
    """The id of the last run that failed."""
    count: int = 1
    """The number of runs that failed."""
    node: str = ""
    """The unreachable node, if that is the reason. Outages with the same node share a notification."""
    detail: str = ""
    ended: TimeNs = 0
    """When the job worked again, or 0 if it is still broken."""
    recovery_due: TimeNs = 0
    """When the recovery message is due, or 0 if none is needed."""
    noticed: TimeNs = 0
    """When the newest failure was noticed."""
    title: str = ""
    """For a fault of the cluster or a test: the beginning of `detail`, which says what it is about."""
    where: tuple[str, ...] = ()
    """The nodes of the newest failure. An empty name at the end means that the list was shortened."""
    cause: str = ""
    """A cause from the output that other jobs may share, such as `db9 can't be reached`."""
    by_hand: bool = False
    """Whether users triggered all of the failed runs, or the run that ended the outage."""
    newest: OutageKind | None = None
    """The problem of the newest run, if it differs from `problem`."""
    overdue: bool = False
    """Whether one of its runs was late or took too long."""
    final: bool = False
    """Whether the job has had its last run before `count` reached the number in `notify.after`."""
    blocked_by: str = ""
    """The broken ancestor job that kept this job from running. There is no failed run then, only `detail`."""
    relapse: bool = False
    """Whether the outage began soon after the previous one. Recovery is then only reported once it has lasted."""
    continues: TimeNs = 0
    """The `due` of an earlier outage whose end was never reported. Its recipients get no second message."""
    mended_for: TimeNs = 0
    """If a rerun, or a step after one, has ended the outage: the scheduled time of that run."""
    undone: tuple[str, ...] = ()
    """Like `where`, further nodes that have yet to succeed: a rollout has skipped them, or the newest run has left them
    out."""
    work: tuple[FailedWork, ...] = ()
    """What has yet to succeed, the newest failure last. It is empty if the failed runs had no variables."""
    steps: tuple[str, ...] = ()
    """For a chain, the labels of the steps whose own outages report its newest failure."""

    @property
    def label(self) -> str:
        """The values of the newest failure that differ from the defaults."""
        return self.work[-1].label if self.work else ""

    @property
    def awaits_other_work(self) -> bool:
        """Whether it goes on although the job has succeeded, because that run had other values."""
        return not self.ended and any(one.is_overtaken for one in self.work)

    @property
    def spares_schedule(self) -> bool:
        """Whether only requests with values of their own have failed, and the job has succeeded since."""
        return bool(self.work) and all(one.is_overtaken and not one.is_scheduled for one in self.work)

    @property
    def concerns_job(self) -> bool:
        return self.problem not in (OutageKind.FAULT, OutageKind.TEST)

    def is_broken(self, at: TimeNs | None = None) -> bool:
        """Return whether the job is still broken, now or at the earlier time `at`. An unusual run does not count."""
        is_ongoing = not self.ended or (at is not None and at < self.ended)
        return is_ongoing and self.problem is not OutageKind.UNUSUAL


class Flapping(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A series of outages of one job that follow each other closely."""

    since: TimeNs
    """When the first outage began."""
    outages: int = 1
    failures: int = 1
    """The number of runs that failed since then."""
    runs: int = 1
    """The number of all runs since then."""
    longest: int = 0
    """The most runs in a row that failed before the newest outage."""
    ended: TimeNs = 0
    """The time since which the job has worked steadily, or 0 if the series is not over."""
    problem: OutageKind = OutageKind.FAILED
    newest: TimeNs = 0
    """When the newest outage began."""
    streak: int = 1
    """The number of runs that failed in the newest outage."""
    failed: TimeNs = 0
    """When the last of these failures was noticed."""

    @property
    def is_active(self) -> bool:
        """Whether the job counts as flapping, which it does from the third outage until the series is over."""
        return self.outages >= 3 and not self.ended


class DurationTrend(msgspec.Struct, frozen=True, gc=False):
    """A steady growth of a job's run time, from `first` at the time `since` to `last` now."""

    since: TimeNs
    first: DurationNs
    last: DurationNs


class NotificationReason(StrEnum):
    """Why a message mentions a job or an alarm."""

    NEWS = "news"
    """The job has broken, has become worse, is flapping, or works again."""
    REMINDER = "reminder"
    ESCALATED = "escalated"
    """Other recipients were notified, and nobody has acknowledged the failure."""
    UNSILENCED = "unsilenced"
    """The job is still broken after a silence has ended."""
    RETURNED = "returned"
    """The job is still broken after an acknowledgement has ended."""
    TAKEN = "taken"
    """A user has acknowledged the failure. This is only sent to incident services."""
    CLOSED = "closed"
    """The job was disabled or deleted while it was broken. This is only sent to incident services."""

    @property
    def is_first(self) -> bool:
        """Whether this may be the recipient's first message about the problem."""
        return self in (NotificationReason.NEWS, NotificationReason.ESCALATED)
