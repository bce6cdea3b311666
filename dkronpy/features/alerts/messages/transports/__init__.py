"""Defines the interface of transports, which deliver messages. Each kind of channel in
`features/alerts/model/channel_kinds.py` has a module of its name here, which exports its class as `TRANSPORT`."""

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
    """How much attention a message needs. Each transport maps this to the priorities of its service."""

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
    """A message with its source data. The id is the same in each attempt, so that receivers can drop duplicates."""

    id: str
    facts: Facts
    message: Message

    @property
    def severity(self) -> Severity:
        return max(severity_of(job.subject) for job in self.facts.jobs)

    def as_json(self) -> dict[str, Any]:
        """Return the JSON payload that web hooks and notifier plug-ins get."""
        return payload(self.id, self.facts, self.message)


class Courier(ABC):
    """Delivers to all channels of one kind. A server has one instance, which can keep state between attempts."""

    longest: ClassVar[float | None] = 60.0
    """The time limit of one attempt. None means that the transport limits each of its steps itself."""

    @abstractmethod
    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        """Deliver a message. `channel` includes its decrypted secrets. Raises DeliveryError."""

    @staticmethod
    def fault(channel: Channel, settings: Settings) -> str:
        """Return why this server can't deliver to a channel and how to fix that, or "". Nothing is sent, and `channel`
        comes without its secrets."""
        return ""

    @staticmethod  # noqa: B027 -- most kinds have nothing to check
    def check(channel: Channel, sample: Letter) -> None:
        """Raise SpecError if a channel that is about to be stored could never deliver `sample`. Nothing is sent."""


@cache
def courier_of(kind: str) -> type[Courier]:
    return import_module(f"{__name__}.{kind}").TRANSPORT
