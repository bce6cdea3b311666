"""What the services that keep incidents have in common: one event for each subject, with the subject's key."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator
from hashlib import sha256
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.outage import Occasion, Problem
from dkronpy.features.alerts.messages.facts import Facts, JobFacts
from dkronpy.features.alerts.messages.http import NotSent
from dkronpy.features.alerts.messages.message import Link, Message, body_text, harmless
from dkronpy.features.alerts.messages.shortening import fitted, length
from dkronpy.features.alerts.messages.transports import Courier, Letter, Severity, severity_of
from dkronpy.features.alerts.messages.writing import write
from dkronpy.features.alerts.model.notification import Subject

_KEY: Final = 255
"""The most characters of a key. PagerDuty takes the fewest."""
_TEXT: Final = 15_000
"""The most characters of a text. Opsgenie takes the fewest."""
_AT_ONCE: Final = 8
"""How many events are on their way at a time."""
_REMEMBERED: Final = 1000
"""For how many partly delivered letters a courier knows what has arrived."""


class Incident(NamedTuple):
    """One subject, with a message and facts that are only about it."""

    key: str
    subject: Subject
    message: Message
    facts: Facts

    @property
    def title(self) -> str:
        return harmless(self.message.title)

    @property
    def text(self) -> str:
        """What follows the title. Services pass it on to chats, so it mentions nobody."""
        return fitted(self.message, lambda message: harmless(body_text(message)), lambda text: length(text) <= _TEXT)

    @property
    def links(self) -> tuple[Link, ...]:
        return tuple(link for section in self.message.sections for link in section.links)

    @property
    def severity(self) -> Severity:
        return Severity.LOW if self.subject.outage.problem is Problem.TEST else severity_of(self.subject)


class Desk(ABC):
    """A service that keeps incidents. All methods raise NotSent, and do nothing if there is nothing to change."""

    @abstractmethod
    async def trigger(self, incident: Incident) -> None:
        """Open the incident unless it is open."""

    @abstractmethod
    async def renew(self, incident: Incident) -> None:
        """End the incident and open a new one, which pages even if the old one was acknowledged."""

    @abstractmethod
    async def acknowledge(self, incident: Incident) -> None: ...

    @abstractmethod
    async def resolve(self, incident: Incident) -> None: ...

    @abstractmethod
    async def test(self, incident: Incident) -> None:
        """Show people an incident that does not stay open."""


_Step = Callable[[Incident], Awaitable[None]]


class IncidentCourier(Courier):
    """Remembers which events of a letter have arrived, so that the next attempt goes on from there."""

    def __init__(self) -> None:
        self._arrived: dict[str, set[tuple[str, bool]]] = {}
        """By letter: the key of each event, and whether it was about the end."""

    async def report(self, desk: Desk, letter: Letter) -> None:
        """Send an event for each subject, the most severe first. Raises NotSent."""
        arrived = self._arrived.setdefault(letter.id, set())
        if len(self._arrived) > _REMEMBERED:
            del self._arrived[next(iter(self._arrived))]
        # Of several subjects with one key, the last says what holds.
        newest = {job.subject.key: job for job in letter.facts.jobs}
        due = [job for key, job in newest.items() if (key, bool(job.subject.ended)) not in arrived]
        jobs = iter(sorted(due, key=lambda job: (bool(job.subject.ended), -severity_of(job.subject))))
        async with asyncio.TaskGroup() as group:
            senders = [group.create_task(_send(desk, letter, jobs, arrived)) for _ in range(_AT_ONCE)]
        if error := next(filter(None, (sender.result() for sender in senders)), None):
            raise error
        self._arrived.pop(letter.id, None)


async def _send(desk: Desk, letter: Letter, jobs: Iterator[JobFacts], arrived: set[tuple[str, bool]]) -> NotSent | None:
    """Send events until one fails, and return its error. So an event that is refused holds back no other, and a
    service that is down gets only a few requests."""
    for job in jobs:
        try:
            await _step(desk, job.subject)(_incident(letter, job))
        except NotSent as error:
            return error
        arrived.add((job.subject.key, bool(job.subject.ended)))
    return None


def _step(desk: Desk, subject: Subject) -> _Step:
    """A failure that ended before the service heard of it is resolved, too: an earlier attempt may have got through."""
    if subject.outage.problem is Problem.TEST:
        return desk.test
    if subject.ended or subject.occasion is Occasion.CLOSED:
        return desk.resolve
    if subject.occasion is Occasion.TAKEN:
        return desk.acknowledge
    return desk.renew if subject.anew or subject.occasion is Occasion.RETURNED else desk.trigger


def _incident(letter: Letter, job: JobFacts) -> Incident:
    subject = job.subject
    alone = replace(letter.facts.notification, subjects=(subject,), more=0, last=False, digest=False)
    facts = replace(letter.facts, notification=alone, jobs=(job,))
    key = letter.id if subject.outage.problem is Problem.TEST else subject.key  # a job may have the test's name
    if len(key) > _KEY:
        key = f"{key[: _KEY - 17]} {sha256(key.encode()).hexdigest()[:16]}"
    return Incident(key, subject, write(facts), facts)
