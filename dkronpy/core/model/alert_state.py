"""What the leader remembers so that people get few messages: who knows what, and what is usual. Times in ns."""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from dkronpy.core.model.outage import Occasion, Trend

Receiver: TypeAlias = tuple[str, str]
"""A channel, and the mail address if the channel is `owner`."""


class Heard(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A receiver knows that a job is broken, or that it flaps."""

    receiver: Receiver
    since: int
    """When the first message could reach it."""
    said: int
    """When the newest message was made."""
    about: int = 0
    """The `due` of the outage that it knows, which changes when that gets worse. 0: it knows that the job flaps."""
    owed: Occasion | None = None
    """During a silence: what it is told afterwards, if the job is still broken."""
    by: str = ""
    """Who made that silence."""


class Knowledge(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What people know about a job. `trend` is when the newest trend that they were told was noticed."""

    heard: tuple[Heard, ...] = ()
    trend: int = 0


class Told(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What people know about a job `after` the round of messages that ends when `Cursor.notified` reaches `round`.

    A round may take several commits. If its leader dies, the next one goes by what they knew `before`."""

    round: int = 0
    after: Knowledge = Knowledge()
    before: Knowledge = Knowledge()

    def at(self, notified: int) -> Knowledge:
        """Return what people know when the rounds up to this one have ended."""
        return self.after if self.round <= notified else self.before


class Pace(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """How long a job took on the latest days on which it succeeded."""

    days: tuple[tuple[int, int], ...] = ()
    """The day since the epoch, and the seconds that its first success took; oldest first."""
    trend: Trend | None = None
    noticed: int = 0
    """When that trend was noticed."""
