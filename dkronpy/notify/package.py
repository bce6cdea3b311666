"""Lets the notifier of a package deliver a message."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from dkronpy.model.channel import Channel, notifier_fault
from dkronpy.model.channel_secrets import split_secrets
from dkronpy.notify.http import NotSent, quoted
from dkronpy.plugins import Failed
from dkronpy.plugins.contract import Task
from dkronpy.plugins.process import work

TIMEOUT: Final = 50.0
"""Seconds until the message must have been delivered."""


async def send(channel: Channel, message: Mapping[str, Any]) -> None:
    """Raises NotSent."""
    if fault := notifier_fault(channel.notifier):
        raise NotSent(f"notifier {fault}")
    try:
        await work(Task("notifier", channel.notifier, channel.notifier_config, message, TIMEOUT))
    except Failed as error:
        secrets = split_secrets(channel)[1].values()
        why = quoted(str(error), secrets, 500)
        raise NotSent(f"notifier {channel.notifier} did not deliver the message{why}") from None
