"""The outages in a job's state, and what its definition says about telling people of them.

An outage lasts from a job's first failure until it works again. The commit that records the failure also writes when
the message about it is due."""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from typing import Annotated, Any, Final

import msgspec
from pydantic import AfterValidator, Field

from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MAX_WAIT, Duration, List, Name, Text
from dkronpy.core.values.units import DAY, MINUTE, parse_with_unit

OWNER: Final = "owner"
"""In place of a channel: mail to the job's `owner_email`."""
MAX_CHANNELS: Final = 20


class Event(StrEnum):
    """What a message can be about."""

    FAILURE = "failure"
    """The job failed after its retries, did not run, started late or runs for too long."""
    RECOVERY = "recovery"
    """It works again."""
    UNUSUAL = "unusual"
    """It succeeded, but its output is suddenly empty or it took only a fraction of the usual time."""


class Urgency(StrEnum):
    """Whether a job is worth waking people."""

    NORMAL = "normal"
    """Its messages wait while a channel is quiet or has reached its limit."""
    URGENT = "urgent"
    """Its messages never wait."""


class Escalation(Document, frozen=True, gc=False, omit_defaults=True):
    """Who is told next if nobody takes a failure."""

    after: Duration = 30 * MINUTE
    """The time since the message."""
    to: Annotated[List[Name], Field(max_length=MAX_CHANNELS)] = ()
    """Names of channels, or `owner`."""

    @classmethod
    def expanded(cls, data: Any) -> Any:
        """Take one channel without a list."""
        match data:
            case {"to": str(name)}:
                return {**data, "to": [name]}
            case _:
                return data

    def check(self) -> None:
        if not self.to:
            raise ValueError("names nobody: write a channel in to")


def _threshold(text: str) -> str:
    fix = "write a number of failures from 1 to 1000, such as 3, or a duration, such as 20m"
    try:
        valid = not text or (1 <= int(text) <= 1000 if text.isdecimal() else parse_with_unit(text) <= MAX_WAIT)
    except ValueError:
        valid = False
    if not valid:
        raise ValueError(f"can't be {text[:40]!r}: {fix}")
    return text


class Notify(Document, frozen=True, gc=False, omit_defaults=True):
    """Who is told about a job, and of what. A list of channels is short for an object with only `to`."""

    to: Annotated[List[Name], Field(max_length=MAX_CHANNELS)] | None = None
    """Names of channels, or `owner` for mail to `owner_email`. An empty list: nobody. Missing: the channels whose rules
    match the job, or else the default ones."""
    on: Annotated[List[Annotated[Event, CHOICE]], Field(max_length=len(Event))] = (Event.FAILURE, Event.RECOVERY)
    every: Duration = DAY
    """How often to remind that the job still fails. 0s: never."""
    after: Annotated[Text, AfterValidator(_threshold)] = ""
    """How many runs in a row must fail before somebody is told, such as 3, or for how long the job must be broken, such
    as 20m. Empty: the first failure is told."""
    level: Annotated[Urgency, CHOICE] = Urgency.NORMAL
    """`urgent` wakes people: neither quiet times nor limits hold its messages back."""
    escalate: Escalation | None = None
    """Who is told next if nobody takes a failure."""

    @property
    def failures(self) -> int:
        """How many runs in a row must fail before somebody is told."""
        return int(self.after) if self.after.isdecimal() else 1

    @property
    def patience(self) -> int:
        """For how long (ns) the job must be broken before somebody is told."""
        return parse_with_unit(self.after) if self.after and not self.after.isdecimal() else 0

    @property
    def channels(self) -> tuple[str, ...]:
        """All channels that it names."""
        return (*(self.to or ()), *(() if self.escalate is None else self.escalate.to))

    @property
    def named(self) -> Iterator[tuple[str, str]]:
        """The same channels, each after the job's field that names it."""
        for field, names in (("notify.to", self.to), ("notify.escalate.to", self.escalate and self.escalate.to)):
            for index, name in enumerate(names or ()):
                yield f"{field}.{index}", name

    @classmethod
    def expanded(cls, data: Any) -> Any:
        if isinstance(data, str):
            return {"to": [data]}
        return {"to": data} if isinstance(data, list) else data


class Problem(StrEnum):
    """What is wrong with a job, or with the cluster."""

    FAILED = "failed"
    """A run failed after its retries."""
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


SLOW: Final = (Problem.LATE, Problem.LONG)
"""The problems of runs that may still succeed."""


class Outage(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The time during which a job does not work. Times in ns.

    The leader decides who is told at `due`, and again at `recovery_due`. It has done so up to `Cursor.notified`."""

    problem: Problem
    since: int
    """When the first of the failures ended, or was due to start."""
    due: int
    group: int = 0
    """The run that failed first."""
    last: int = 0
    """The run that failed last."""
    count: int = 1
    """The number of runs that failed."""
    node: str = ""
    """The node that is away, if that is the reason. Outages with the same node share a notification."""
    detail: str = ""
    ended: int = 0
    """When the job worked again; 0: it doesn't yet."""
    recovery_due: int = 0
    """0: nobody needs to know that it ended."""
    noticed: int = 0
    """When the newest failure was noticed."""
    title: str = ""
    """For a fault of the cluster or a test: the beginning of `detail`, which says what it is about."""
    where: tuple[str, ...] = ()
    """The nodes on which the newest failure happened. An empty name stands for more of them."""
    cause: str = ""
    """What other jobs may fail for, too, in words: `db9 can't be reached`. It comes from the output."""
    by_hand: bool = False
    """Whether people started all of its runs, or the one that ended it."""
    newest: Problem | None = None
    """The problem of the newest run, if that is another one."""
    overdue: bool = False
    """Whether one of its runs was late or took too long."""
    blocked_by: str = ""
    """The broken job above this one, if that is the reason. `detail` says so in words, and the job has no such run."""
    relapse: bool = False
    """Whether it began soon after the outage before it. People then hear of its end only when that has lasted."""
    continues: int = 0
    """The `due` of an earlier outage whose end nobody was told. For whoever knows that one, this one is no news."""

    @property
    def of_job(self) -> bool:
        """Whether it concerns a job."""
        return self.problem not in (Problem.FAULT, Problem.TEST)

    def is_broken(self, at: int | None = None) -> bool:
        """Whether the job doesn't work, or still did not at an earlier time. A job with an unusual run works."""
        lasts = not self.ended or (at is not None and at < self.ended)
        return lasts and self.problem is not Problem.UNUSUAL


class Flapping(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Outages of a job that follow each other closely. Times in ns."""

    since: int
    """When the first one began."""
    outages: int = 1
    failures: int = 1
    """The number of runs that failed since then."""
    runs: int = 1
    """The number of all runs since then."""
    longest: int = 0
    """The most runs in a row that failed before the newest outage."""
    ended: int = 0
    """Since when the job has stayed well; 0 if it hasn't."""
    problem: Problem = Problem.FAILED
    newest: int = 0
    """When the newest outage began."""
    streak: int = 1
    """How many runs failed in it."""
    failed: int = 0
    """When the last of them was noticed."""

    @property
    def lasts(self) -> bool:
        """Whether the job flaps: from the third outage on, until it has stayed well."""
        return self.outages >= 3 and not self.ended


class Trend(msgspec.Struct, frozen=True, gc=False):
    """A job's runs take longer each day: `first` (ns) at the time `since` (ns), and `last` (ns) now."""

    since: int
    first: int
    last: int


class Occasion(StrEnum):
    """Why a message mentions a job or an alarm."""

    NEWS = "news"
    """It has broken, has become worse, flaps, or works again."""
    REMINDER = "reminder"
    ESCALATED = "escalated"
    """Others were told, and nobody has taken it."""
    UNSILENCED = "unsilenced"
    """It is still broken after a silence."""
    RETURNED = "returned"
    """It is still broken, although somebody had taken it."""
    TAKEN = "taken"
    """Somebody has taken it. Only for channels that keep incidents."""
    CLOSED = "closed"
    """The job was disabled or deleted while it was broken. Only for channels that keep incidents."""

    @property
    def is_first(self) -> bool:
        """Whether the receiver may not have heard of the trouble before."""
        return self in (Occasion.NEWS, Occasion.ESCALATED)
