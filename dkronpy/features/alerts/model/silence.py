"""Defines silences, which suppress notifications about some jobs, nodes or channels. The jobs keep running.

A maintenance window is a recurring silence. Acknowledging a failure creates a silence that names who works on it."""

from collections.abc import Container, Sequence
from typing import Annotated, Final

import msgspec
from pydantic import AfterValidator, Field

from dkronpy.core.model.calendar import Blackout, Blackouts
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import MAX_MAP_ENTRIES, Duration, List, MapKey, SpecError, Text, Time
from dkronpy.core.values.units import HOUR, SECOND, DurationNs, TimeNs

# ---- The record.

DEFAULT_ACKNOWLEDGE_DURATION_NS: Final = 4 * HOUR

NamePatterns = Annotated[List[MapKey], Field(max_length=MAX_MAP_ENTRIES)]


class Silence(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Suppresses the messages that match all of its non-empty conditions. A silence is never changed, only deleted.
    When it ends, users are notified of the jobs that are still broken."""

    jobs: tuple[str, ...] = ()
    """Names of jobs. `*` stands for any text."""
    nodes: tuple[str, ...] = ()
    """Names of nodes. The silence covers their alarms, and runs that failed only on these nodes."""
    channels: tuple[str, ...] = ()
    """Names of channels, or `owner`."""
    until: TimeNs | None = None
    until_success: bool = False
    """Whether the silence ends when its job works again. It must then name exactly one job."""
    windows: tuple[Blackout, ...] = ()
    """The recurring times of a maintenance window. Their default time zone is the cluster's."""
    reason: str = ""
    taken: bool = False
    """Whether the silence is an acknowledgement: the user `by` works on the failure of its only job."""
    since: TimeNs = 0
    by: str = ""
    handed_over_by: str = ""
    """The user who assigned the failure to `by`, or "" if `by` acknowledged it personally."""

    @property
    def job(self) -> str:
        """The silence's only job, or "" if it names no job, several jobs, or a pattern."""
        return self.jobs[0] if len(self.jobs) == 1 and "*" not in self.jobs[0] else ""

    def covers(self, job: str, nodes: Sequence[str], channel: str, stand_ins: Sequence[str] = ()) -> bool:
        """Return whether the silence matches a message to `channel`, regardless of the time. `job` is "" for an alarm,
        and `nodes` are the nodes on which something went wrong. Naming all `stand_ins` is like naming the job."""
        names_stand_ins = len(stand_ins) > 0 and all(matches_any_pattern(name, self.jobs) for name in stand_ins)
        return (
            (not self.jobs or names_stand_ins or (job != "" and matches_any_pattern(job, self.jobs)))
            and (not self.nodes or (len(nodes) > 0 and all(matches_any_pattern(node, self.nodes) for node in nodes)))
            and (not self.channels or matches_any_pattern(channel, self.channels))
        )


# ---- The bodies of API requests.


def _check_duration(ns: DurationNs) -> DurationNs:
    if ns < SECOND:
        raise ValueError("must be at least 1s: write a duration, such as 2h")
    return ns


_SilenceDuration = Annotated[Duration, AfterValidator(_check_duration)]

MAX_USER_NAME_CHARS: Final = 60


def _normalize_user_name(name: str) -> str:
    name = " ".join(name.split())
    if not name.isprintable():
        raise ValueError("has characters that can't be shown: write a name")
    return name


_UserName = Annotated[str, Field(max_length=MAX_USER_NAME_CHARS), AfterValidator(_normalize_user_name)]


class SilenceSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A request for a silence."""

    jobs: NamePatterns = ()
    nodes: NamePatterns = ()
    channels: NamePatterns = ()
    duration: _SilenceDuration = msgspec.field(default=0, name="for")
    until: Time = None
    until_success: bool | None = None
    windows: Blackouts = ()
    reason: Text = ""
    name: _UserName = ""
    """The name to show instead of the author's."""

    def check(self) -> None:
        if not (self.jobs or self.nodes or self.channels):
            raise ValueError("the silence has no condition: name jobs, nodes or channels; jobs: ['*'] are all")
        if self.duration and self.until:
            raise ValueError("for and until can't be combined: give one of them")

    def to_silence(self, now: TimeNs, by: str, broken: Container[str]) -> Silence:
        """Return a silence that begins now. `broken` has the names of all broken jobs. Raises SpecError."""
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


class AcknowledgeSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A request to acknowledge a failure, or to assign it to another user."""

    duration: _SilenceDuration = msgspec.field(default=DEFAULT_ACKNOWLEDGE_DURATION_NS, name="for")
    reason: Text | None = None
    """A note. Without it, the note of the current acknowledgement is kept."""
    name: _UserName = ""
    """The name to show instead of the author's."""
    to: _UserName = ""
    """The user to whom the failure is assigned. The default is the author."""

    def to_silence(self, job: str, now: TimeNs, by: str, note: str) -> Silence:
        """Return the acknowledgement as a silence. `note` is the reason in the acknowledgement that it replaces."""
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
