"""Delivers messages by mail."""

from __future__ import annotations

from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import NotSent
from dkronpy.features.alerts.messages.mail import Mailer, compose, sender_of, server_of
from dkronpy.features.alerts.messages.transports import Courier, Letter
from dkronpy.features.alerts.model.channel import Channel


class MailCourier(Courier):
    longest = None  # each SMTP command has its own timeout

    def __init__(self) -> None:
        self._mailer = Mailer()

    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        assert channel.mail is not None
        server, sender, to = server_of(channel.mail, settings), sender_of(channel.mail, settings), channel.mail.to
        mail = compose(outgoing.id, outgoing.facts.notification, outgoing.message, sender, to, outgoing.facts.now)
        await self._mailer.send(outgoing.id, mail, server, to, settings)

    @staticmethod
    def fault(channel: Channel, settings: Settings) -> str:
        try:
            server_of(channel.mail, settings)
        except NotSent as error:
            return str(error)
        return ""


TRANSPORT: Final = MailCourier
