"""Delivers messages. Each kind in `features/alerts/model/channel_kinds.py` has a module here, whose `COURIER` is its
courier."""

from __future__ import annotations

from abc import ABC, abstractmethod
from enum import IntEnum
from functools import cache
from importlib import import_module
from typing import Any, ClassVar, NamedTuple

from dkronpy.cluster.config import Settings
from dkronpy.core.model.outage import Problem
from dkronpy.features.alerts.messages.facts import Facts
from dkronpy.features.alerts.messages.message import Message
from dkronpy.features.alerts.messages.writing import payload
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Subject


class Severity(IntEnum):
    """How much attention something needs. Each service has its own words for it."""

    LOW = 1
    NORMAL = 2
    HIGH = 3


def severity_of(subject: Subject) -> Severity:
    if subject.ended or subject.outage.problem is Problem.UNUSUAL:
        return Severity.LOW
    if subject.urgent:
        return Severity.HIGH
    return Severity.NORMAL if subject.flapping is None else Severity.LOW


class Letter(NamedTuple):
    """What is delivered. The id is the same in each attempt, so that receivers can recognise a repetition."""

    id: str
    facts: Facts
    message: Message

    @property
    def severity(self) -> Severity:
        return max(severity_of(job.subject) for job in self.facts.jobs)

    def as_json(self) -> dict[str, Any]:
        """Return everything that it says, for programs."""
        return payload(self.id, self.facts, self.message)


class Courier(ABC):
    """Delivers to the channels of one kind. One object makes all attempts of a server."""

    longest: ClassVar[float | None] = 60.0
    """Seconds that an attempt may take; None if it limits each of its steps."""

    @abstractmethod
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        """Deliver a letter to a channel, which has its secrets. Raises NotSent."""

    @staticmethod
    def fault(channel: Channel, settings: Settings) -> str:
        """Return why this server can't deliver to a channel, which lacks its secrets, and the fix; "" if nothing speaks
        against it. Sends nothing."""
        return ""

    @staticmethod  # noqa: B027 -- most kinds have nothing to check
    def check(channel: Channel, sample: Letter) -> None:
        """Raise SpecError if a channel that is about to be stored could never take such a letter. Sends nothing."""


@cache
def courier_of(kind: str) -> type[Courier]:
    return import_module(f"{__name__}.{kind}").COURIER
