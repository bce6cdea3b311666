"""Delivers messages through a notifier plug-in, which another installed Python package provides."""

from __future__ import annotations

from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import NotSent, quoted
from dkronpy.features.alerts.messages.transports import Courier, Letter
from dkronpy.features.alerts.model.channel import Channel, notifier_fault
from dkronpy.features.alerts.model.channel_secrets import split_secrets
from dkronpy.plugins import Failed
from dkronpy.plugins.contract import Task
from dkronpy.plugins.process import work

TIMEOUT: Final = 50.0


class NotifierCourier(Courier):
    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        if fault := notifier_fault(channel.notifier):
            raise NotSent(f"notifier {fault}")
        try:
            await work(Task("notifier", channel.notifier, channel.notifier_config, outgoing.as_json(), TIMEOUT))
        except Failed as error:
            secrets = split_secrets(channel)[1].values()
            why = quoted(str(error), secrets, 500)
            raise NotSent(f"notifier {channel.notifier} did not deliver the message{why}") from None

    @staticmethod
    def fault(channel: Channel, settings: Settings) -> str:
        return notifier_fault(channel.notifier)


TRANSPORT: Final = NotifierCourier
