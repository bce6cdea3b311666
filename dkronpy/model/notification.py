"""Outages of jobs, and the notifications about them.

An outage lasts from a job's first failure until it works again. The commit that records the failure also writes when
the message about it is due. Everything that is due together becomes one notification per channel."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Any, Final

import msgspec
from pydantic import Field

from dkronpy.model.document import Document
from dkronpy.model.fields import CHOICE, Duration, List, Name
from dkronpy.model.units import SECOND

OWNER: Final = "owner"
"""In place of a channel: mail to the job's `owner_email`."""
MAX_CHANNELS: Final = 20
DAY: Final = 86400 * SECOND


class Event(StrEnum):
    """What a message can be about."""

    FAILURE = "failure"
    """The job failed after its retries, did not run, started late or runs for too long."""
    RECOVERY = "recovery"
    """It works again."""
    UNUSUAL = "unusual"
    """It succeeded, but its output is suddenly empty or it took only a fraction of the usual time."""


class Notify(Document, frozen=True, gc=False, omit_defaults=True):
    """Who is told about a job, and of what. A list of channels is short for an object with only `to`."""

    to: Annotated[List[Name], Field(max_length=MAX_CHANNELS)] | None = None
    """Names of channels, or `owner` for mail to `owner_email`. An empty list: nobody. Missing: the channels whose rules
    match the job, or else the default ones."""
    on: Annotated[List[Annotated[Event, CHOICE]], Field(max_length=len(Event))] = (Event.FAILURE, Event.RECOVERY)
    every: Duration = DAY
    """How often to remind that the job still fails. 0s: never."""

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


class Outage(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The time during which a job does not work. Times in ns.

    A message is due at `due`, and another one at `recovery_due`. Messages due up to `Cursor.notified` have become
    notifications."""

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

    @property
    def of_job(self) -> bool:
        """Whether it concerns a job."""
        return self.problem not in (Problem.FAULT, Problem.TEST)


class Subject(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What a notification says about one job. `name` is that of the job, or that of an alarm if the problem is a
    fault of the cluster."""

    name: str
    outage: Outage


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


def title_of(title: str, text: str) -> str:
    """Return the title of an alarm or of its outage. Releases up to 0.2.0 record none: theirs is the first sentence."""
    return title or text.partition(". ")[0].rstrip(".") + "."
