"""Silences: times when people hear nothing of some failures. Runs and checks go on.

A maintenance window is a silence that recurs. Taking a failure is a silence that says who works on it."""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import Annotated, Final

import msgspec
from pydantic import AfterValidator, Field

from dkronpy.core.model.calendar import Blackout, Blackouts
from dkronpy.core.model.names import is_named
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import MAX_ENTRIES, Duration, Key, List, SpecError, Text, Time
from dkronpy.core.values.units import HOUR, SECOND

# ---- The record.

TAKEN_FOR: Final = 4 * HOUR
"""How long (ns) a failure stays taken, unless the person names a time."""

Patterns = Annotated[List[Key], Field(max_length=MAX_ENTRIES)]


class Silence(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Holds back the messages for which every given condition holds. It is never changed, only deleted. When it ends,
    people are told what is still broken."""

    jobs: tuple[str, ...] = ()
    """Names of jobs. `*` stands for any text."""
    nodes: tuple[str, ...] = ()
    """Names of nodes: their alarms, and runs that failed only there."""
    channels: tuple[str, ...] = ()
    """Names of channels, or `owner`."""
    until: int | None = None
    """When (ns) it ends."""
    until_success: bool = False
    """Whether it ends when its job works again. It must name exactly one job."""
    windows: tuple[Blackout, ...] = ()
    """The times when it applies, if it is a maintenance window. Their default time zone is the cluster's."""
    reason: str = ""
    taken: bool = False
    """Whether `by` has taken the failure of its one job."""
    since: int = 0
    by: str = ""
    handed_over_by: str = ""
    """Who has passed the failure to `by`; "" if they took it themselves."""

    @property
    def job(self) -> str:
        """The one job that it names; "" if it names none, several, or a pattern."""
        return self.jobs[0] if len(self.jobs) == 1 and "*" not in self.jobs[0] else ""

    def covers(self, job: str, nodes: Sequence[str], channel: str) -> bool:
        """Whether it is about a message to this channel, whatever the time. `job` is "" for an alarm, and `nodes` are
        those on which something went wrong."""
        return (
            (not self.jobs or (job != "" and is_named(job, self.jobs)))
            and (not self.nodes or (len(nodes) > 0 and all(is_named(node, self.nodes) for node in nodes)))
            and (not self.channels or is_named(channel, self.channels))
        )


# ---- What users write.


def _lasting(ns: int) -> int:
    if ns < SECOND:
        raise ValueError("must be at least 1s: write a duration, such as 2h")
    return ns


_Lasting = Annotated[Duration, AfterValidator(_lasting)]

MAX_PERSON: Final = 60
"""The most characters in a person's name."""


def _person(name: str) -> str:
    name = " ".join(name.split())
    if not name.isprintable():
        raise ValueError("has characters that can't be shown: write a name")
    return name


_Person = Annotated[str, Field(max_length=MAX_PERSON), AfterValidator(_person)]


class SilenceSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A request for a silence."""

    jobs: Patterns = ()
    nodes: Patterns = ()
    channels: Patterns = ()
    duration: _Lasting = msgspec.field(default=0, name="for")
    until: Time = None
    until_success: bool | None = None
    windows: Blackouts = ()
    reason: Text = ""
    name: _Person = ""
    """The name to show instead of the author's."""

    def check(self) -> None:
        if not (self.jobs or self.nodes or self.channels):
            raise ValueError("the silence has no condition: name jobs, nodes or channels; jobs: ['*'] are all")
        if self.duration and self.until:
            raise ValueError("the silence has two ends: give either for or until")

    def silence(self, now: int, by: str, broken: Container[str]) -> Silence:
        """Return the silence that begins now (ns). `broken` are the jobs that are in an outage. Raises SpecError."""
        until = now + self.duration if self.duration else self.until
        silence = Silence(self.jobs, self.nodes, self.channels, until, windows=self.windows, reason=self.reason)
        until_success = self.until_success
        if until_success is None:
            until_success = silence.job != "" and not self.windows and (silence.job in broken or until is None)
        if until_success and not silence.job:
            raise SpecError([("until_success", "needs exactly one job, without *: use for or until instead")])
        if not (until or until_success or self.windows):
            raise SpecError([("for", "is missing: say how long the silence lasts, such as 2h")])
        return msgspec.structs.replace(silence, until_success=until_success, since=now, by=self.name or by)


class TakeSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A request to take a failure, or to pass it to somebody else."""

    duration: _Lasting = msgspec.field(default=TAKEN_FOR, name="for")
    reason: Text | None = None
    """None keeps the note of whoever has it now."""
    name: _Person = ""
    """The name to show instead of the author's."""
    to: _Person = ""
    """Who gets it, if not the author."""

    def silence(self, job: str, now: int, by: str, note: str) -> Silence:
        """Return the silence that begins now (ns). `note` is the reason of the one that it replaces."""
        author = self.name or by
        return Silence(
            (job,),
            until=now + self.duration,
            until_success=True,
            reason=note if self.reason is None else self.reason,
            taken=True,
            since=now,
            by=self.to or author,
            handed_over_by="" if self.to in ("", author) else author,
        )
