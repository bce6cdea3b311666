"""Turns notifications into messages, and delivers them to their channels."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from dkronpy.cluster.config import Settings
from dkronpy.core.model.outage import OWNER
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.messages.gathering import Gatherer
from dkronpy.features.alerts.messages.http import NotSent, Refused, Undeliverable
from dkronpy.features.alerts.messages.owners import owner_channel
from dkronpy.features.alerts.messages.transports import Letter, courier_of
from dkronpy.features.alerts.messages.writing import write
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord
from dkronpy.features.alerts.model.channel_kinds import KINDS
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.state.outbox import Delivery
from dkronpy.storage.catalog.mirror import Versioned
from dkronpy.storage.catalog.writers.secrets import Unusable

log = logging.getLogger(__name__)

LONGEST_REST: Final = 3600.0
"""The most seconds for which a receiver can ask to be left alone."""


class _Rest(NamedTuple):
    """The receiver of this version of a channel wants no request before `until` (ns)."""

    channel: Versioned[ChannelRecord] | None
    until: int
    error: str


class Messenger:
    """`channel` returns one of the `channels` with its secrets, or raises Unusable. `now` returns ns since the
    epoch."""

    def __init__(
        self,
        settings: Callable[[], Settings],
        gatherer: Gatherer,
        channels: Mapping[str, Versioned[ChannelRecord]],
        channel: Callable[[str], Channel],
        now: Callable[[], int],
    ) -> None:
        self._settings = settings
        self._gatherer = gatherer
        self._channels = channels
        self._channel = channel
        self._now = now
        self._couriers = {kind: courier_of(kind)() for kind in KINDS}
        self._rests: dict[str, _Rest] = {}

    async def attempt(self, id: str, notification: Notification) -> Delivery:
        """Send a message, and return the result. While the receiver wants no requests, fail without one."""
        channel, rest = self._channels.get(notification.channel), self._rests.get(notification.channel)
        if rest is not None and rest.channel == channel and self._now() < rest.until:
            return Delivery(id, self._now(), rest.error)
        try:
            await self.send(id, notification)
        except NotSent as error:
            if isinstance(error, Refused) and error.retry_after:
                until = self._now() + int(min(error.retry_after, LONGEST_REST) * SECOND)
                self._rests[notification.channel] = _Rest(channel, until, str(error))
            return Delivery(id, self._now(), str(error), rejected=isinstance(error, Undeliverable))
        except Exception as error:  # neither the leader nor the watchdog may stop because of a message
            log.exception("a message could not be sent", extra={"channel": notification.channel, "notification": id})
            return Delivery(id, self._now(), f"the server failed to send it: {type(error).__name__}; see its log")
        return Delivery(id, self._now())

    async def send(self, id: str, notification: Notification) -> None:
        """Write the message and deliver it to the notification's channel. The id is the same in each attempt, so that
        receivers can recognise a repetition. Raises NotSent."""
        settings, now = self._settings(), self._now()
        try:
            if notification.channel == OWNER:
                channel = owner_channel(notification.address, self._channels, self._channel, settings)
            else:
                channel = self._channel(notification.channel)
        except Unusable as error:
            raise NotSent(str(error)) from None
        facts = await self._gatherer.gather(notification, now, settings.public_url, separate=channel.keeps_incidents)
        courier = self._couriers[channel.kind]
        try:
            async with asyncio.timeout(courier.longest):
                await courier.deliver(channel, Letter(id, facts, write(facts)), settings)
        except TimeoutError:
            raise NotSent(f"the receiver took longer than {courier.longest:.0f} s") from None
